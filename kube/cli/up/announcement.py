"""The message that ``kube up`` prints when the cluster is ready."""

import json
import sys
from pathlib import Path

import click

from kube.cluster.names import Facts


def print_ready_message(facts: Facts, path: Path, *, as_json: bool, detached: bool = False) -> None:
    """Prints that the cluster is ready and how to reach it. ``path`` is the kubeconfig path as the user wrote it."""
    if as_json:
        click.echo(json.dumps(facts))
    else:
        nodes, replicas = _pluralize(facts["nodes"], "node"), _pluralize(facts["replicas"], "store replica")
        where = f"{replicas} in {facts['store']}"
        if facts["store"] == "memory":
            where = f"{replicas}, in memory"
        elif not facts["replicas"]:
            where = f"store: {facts['store']}"
        state = "is ready"
        if waiting := facts.get("nodesWithoutPodCIDR"):
            state = "serves its API"
            nodes += f", {waiting} not Ready without a pod CIDR from the controller nodeipam"
        click.echo(f"Kubernetes {facts['version']} {state} at {facts['server']} ({nodes}, {where})")
        runtime, reason = facts["runtime"], facts["runtimeReason"]
        if detached or reason or runtime != "simulated":
            click.echo(f"Containers: {runtime}{f' ({reason})' if reason else ''}")
        for target, port in facts.get("published", {}).items():
            owner = "" if target.startswith(("service/", "svc/")) else " of the nodes"
            click.echo(f"Port: 127.0.0.1:{port} leads to {target}{owner}")
        for service, address in facts.get("services", {}).items():
            click.echo(f"Service {service} is at {address}")
        if images := facts.get("imagesWithoutRule"):
            click.echo(f"These images have no rule in --programs, so they run nothing: {', '.join(images)}")
        if facts.get("hasHostImages"):
            click.echo("With host images, anyone who can create a pod can run any program on this machine.")
        if sys.platform == "win32":  # its shells don't expand ~ for other programs
            path = path.expanduser()
        click.echo(f"Try:  kubectl --kubeconfig {path} get nodes")
        if "dashboard" in facts:
            click.echo(f"Open: {facts['dashboard']}")
        if "etcd" in facts:
            click.echo(f"      etcdctl --endpoints {facts['etcd']} get /registry --prefix --keys-only")


def _pluralize(number: int, thing: str) -> str:
    """Formats a count with its noun, such as ``1 node`` or ``2 nodes``."""
    return f"{number} {thing}" if number == 1 else f"{number} {thing}s"

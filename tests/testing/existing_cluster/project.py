"""Runs pytest on a user's project, and reads a cluster's objects without the code under test."""

import os
import re
import subprocess
import sys
from pathlib import Path
from textwrap import dedent

from kube.testing import BlockingClient
from tests.e2e.harness import REPOSITORY
from tests.platforms.home import home_variables

DISPOSABLE = {"metadata": {"labels": {"kube-actors.dev/disposable": "true"}}}
HEADER = """
import os, subprocess, sys, time, pytest, kube
from kube.testing import BlockingClient

def build(kind, name, version="v1", metadata={}, **fields):
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, **metadata}, **fields}

def build_workload(kind, name, **spec):
    pod = {"metadata": {"labels": {"app": name}}, "spec": {"containers": [{"name": "main", "image": "web"}]}}
    return build(kind, name, "apps/v1", spec={"selector": {"matchLabels": {"app": name}}, "template": pod, **spec})
"""
exec(HEADER, _helpers := {})  # the outer tests build the same objects
build, build_workload = _helpers["build"], _helpers["build_workload"]


def start_pytest(folder: Path, source: str, *arguments: str, **variables: str) -> subprocess.Popen[str]:
    if source:
        (folder / "test_it.py").write_text(HEADER + dedent(source))
    plugins = ("-p", "pytest_kube_actors", "-p", "pytest_asyncio.plugin", "-p", "no:cacheprovider")
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    return subprocess.Popen(
        [sys.executable, "-m", "pytest", "-vv", "--tb=short", *plugins, *arguments],
        cwd=folder,
        env=environment
        | home_variables(folder)
        | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTHONPATH": str(REPOSITORY), "COLUMNS": "300"}
        | variables,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        encoding="utf-8",
        start_new_session=True,
    )


def run_pytest(folder: Path, source: str, *arguments: str, **variables: str) -> str:
    return start_pytest(folder, source, *arguments, **variables).communicate()[0]


def read_outcomes(output: str) -> dict[str, str]:
    """A skipped test has its reason. An error in a teardown replaces the test's own outcome."""
    found = re.findall(r"^\S+::(\S+) (PASSED|FAILED|ERROR|SKIPPED \(.*\))", output, re.MULTILINE)
    return {
        name: outcome.removeprefix("SKIPPED (needs a cluster of its own: ").removesuffix(")")
        for name, outcome in found
    }


def list_objects(client: BlockingClient) -> set[tuple[str, str, str]]:
    """Leaves out Events, which controllers may write at any later time."""
    kinds = (
        *(
            "namespaces",
            "nodes",
            "configmaps",
            "secrets",
            "serviceaccounts",
            "services",
            "endpoints",
            "endpointslices",
        ),
        *(
            "pods",
            "replicasets",
            "deployments",
            "statefulsets",
            "controllerrevisions",
            "jobs",
            "cronjobs",
            "leases",
        ),
        *(
            "persistentvolumeclaims",
            "persistentvolumes",
            "roles",
            "rolebindings",
            "clusterroles",
            "clusterrolebindings",
        ),
        *("customresourcedefinitions", "validatingwebhookconfigurations", "apiservices"),
    )
    return {(kind, each.metadata.name, each.metadata.uid) for kind in kinds for each in client.list(kind)}

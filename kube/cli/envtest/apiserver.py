"""The program ``kube-apiserver`` of ``kube envtest``: turns upstream's flags into the arguments of ``Cluster``."""

import gc
import os
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any, Final

import click

from kube.cli.errors import warn
from kube.cli.flags.access_options import access, access_options
from kube.cli.flags.kubernetes_version import kubernetes_version_option
from kube.cli.flags.text import HOST, listed

_LISTS: Final = (
    "--api-audiences",
    "--authorization-mode",
    "--disable-admission-plugins",
    "--enable-admission-plugins",
    "--feature-gates",
    "--runtime-config",
)
"""envtest repeats a flag for each of its values."""
_FIXED: Final = {
    "--allow-privileged": "true",
    "--audit-log-format": "json",
    "--audit-log-truncate-enabled": "false",
    "--audit-log-version": "audit.k8s.io/v1",
    "--audit-webhook-mode": "batch",
    "--audit-webhook-truncate-enabled": "false",
    "--audit-webhook-version": "audit.k8s.io/v1",
    "--service-account-extend-token-expiration": "true",
    "--service-account-lookup": "true",
}
"""Flags that can have only one value."""
_HARMLESS: Final = {
    "--advertise-address": "the address of --bind-address is advertised",
    "--audit-log-batch-*": "each event is written at once",
    "--audit-log-compress": "old files stay as they are",
    "--audit-log-mode": "each event is written at once",
    "--audit-webhook-batch-*-size": "batches have up to 400 events",
    "--audit-webhook-batch-throttle-*": "batches are sent one after the other",
    "--audit-webhook-initial-backoff": "the first retry comes after 10 s",
    "--etcd-servers": "the data is kept in this process",
    "--profiling": "there is no Go profiler",
    "--shutdown-*": "the server stops at once",
    "--vmodule": "-v sets the level of the whole log",
}
_NODE_CONTROLLERS: Final = ("nodeipam", "nodelifecycle")
"""Without them a node does not become Ready, and keeps its first taint."""


class _Command(click.Command):
    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Reads flags in envtest's form, ``--name=value``, or ``--name`` for true."""
        lists, others = dict[str, list[str]](), list[str]()
        for arg in args:
            flag, equals, value = arg.partition("=")
            if why := next((why for pattern, why in _HARMLESS.items() if fnmatchcase(flag, pattern)), ""):
                warn([f"{flag} has no effect: {why}"])
            elif flag in _FIXED:
                if (value if equals else "true") != _FIXED[flag]:
                    raise click.UsageError(f"{flag} can only be {_FIXED[flag]} here")
            elif flag in _LISTS and equals:
                lists.setdefault(flag, []).extend(listed(value))
            else:
                others.append(f"-{arg}" if flag == "-v" else arg)
        if len({arg for arg in others if arg.startswith("--service-account-issuer=")}) > 1:
            raise click.UsageError(
                "--service-account-issuer: there can be only one issuer here, so use envtest's Set, not Append"
            )
        joined = [f"{flag}={','.join(dict.fromkeys(values))}" for flag, values in lists.items()]
        return super().parse_args(ctx, others + joined)


@click.command(cls=_Command)
@click.option("--nodes", default=0, hidden=True)
@click.option("--controllers", default="", hidden=True)
@kubernetes_version_option
@click.option("--bind-address", default="127.0.0.1", type=HOST, help="The address to serve the API at.")
@click.option("--secure-port", default=6443, type=click.IntRange(1, 65535), help="Its port.")
@click.option(
    "--cert-dir",
    required=True,
    type=click.Path(path_type=Path, file_okay=False),
    help="The folder with apiserver.crt and apiserver.key. They are made if they are missing.",
)
@click.option("--service-cluster-ip-range", default="10.0.0.0/24", help="The addresses of Services.")
@click.option("--enable-admission-plugins", default="", help="Plugins besides the default ones.")
@click.option("--disable-admission-plugins", default="", help="Default plugins to leave out.")
@click.option("--runtime-config", default="", help="API versions to serve: GROUP/VERSION=true.")
@click.option(
    "--feature-gates", default="", help="NAME=true or NAME=false. Most gates must keep their default."
)
@click.option("-v", "--v", default=0, help="The log has warnings at 0, information from 1, and all from 4.")
@access_options
def apiserver(  # noqa: PLR0917  # click passes them by name
    nodes: int,
    controllers: str,
    kubernetes_version: str | None,
    bind_address: str,
    secure_port: int,
    cert_dir: Path,
    service_cluster_ip_range: str,
    enable_admission_plugins: str,
    disable_admission_plugins: str,
    runtime_config: str,
    feature_gates: str,
    v: int,
    **others: Any,
) -> None:
    """The API server of kube-actors with the flags of kube-apiserver, for envtest."""
    gc.disable()  # the start makes hardly any garbage; the running cluster enables it again
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
    # envtest asks for the help before each start, so the help comes without the cluster.
    from kube.base import logging  # noqa: PLC0415  # see above
    from kube.cli.envtest import features, process  # noqa: PLC0415  # as above
    from kube.cli.runner import run  # noqa: PLC0415  # as above

    logging.configure(level="DEBUG" if v >= 4 else "INFO" if v >= 1 else "WARNING")
    if nodes and "Node" not in listed(others["authorization_mode"]):  # RBAC gives kubelets no rights
        others["authorization_mode"] = f"Node,{others['authorization_mode']}"
    settings = features.settings(
        runtime_config, feature_gates, enable_admission_plugins, disable_admission_plugins, kubernetes_version
    )
    settings |= access(others) | {
        "nodes": nodes,
        "scheduler": nodes > 0,
        "controllers": (*listed(controllers), *(_NODE_CONTROLLERS if nodes else ())),
        "leader_election": False,
        "namespace_deletion_delay": 0,
        "listen": (bind_address, secure_port),
        "test_bench": True,
        "service_cluster_ip_range": service_cluster_ip_range,
        "serving_certificate": process.serving_certificate(cert_dir, bind_address),
        "watches_first": True,
    }
    run(process.serve(settings))


if __name__ == "__main__":
    apiserver(prog_name="kube-apiserver")

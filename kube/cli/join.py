"""``kube join``: adds this machine as a node to a cluster that runs elsewhere."""

import asyncio
import socket
from pathlib import Path
from typing import Any, Final

import click

from kube.base import logging
from kube.cli.errors import CommandError
from kube.cli.flags.directory import DATA_DIRECTORY
from kube.cli.flags.options import (
    add_image_registry_options,
    image_directory,
    log_level_option,
    port_option,
    runtime_option,
    taint_option,
)
from kube.cli.flags.programs import add_image_rule_options, load_image_rules
from kube.cli.flags.tracing import add_tracing_cli_options, load_tracing_options
from kube.cli.runner import exit_on_ctrl_c, install_stop_handlers, run, run_until_stopped
from kube.client.errors import KubeconfigError
from kube.client.kubeconfig.connection import normalize_server_url
from kube.cluster.nodes.errors import NodeError
from kube.cluster.nodes.join.joined_node import JoinOptions, run_joined_node
from kube.cluster.nodes.join.token import JoinToken
from kube.cri.registries import RegistrySettings

FOLDER: Final = Path("~/.kube/kube-actors-nodes")
API_PORT: Final = 6443


@click.command()
@click.argument("host", metavar="HOST[:PORT]")
@click.option(
    "--token", help="The token that kube token create has printed. A node that joined before needs none."
)
@click.option(
    "--discovery-token-ca-cert-hash",
    "ca_cert_hash",
    default="",
    metavar="sha256:HASH",
    help="The hash of the cluster's CA certificate. A kubeadm token needs it.",
)
@click.option("--node-name", help="The name of the new node.  [default: this machine's name]")
@click.option(
    "--node-ip",
    help="The address at which the API server reaches this machine.  [default: the local address of the "
    "connection to HOST]",
)
@taint_option
@port_option
@runtime_option
@add_image_registry_options
@add_image_rule_options
@click.option(
    "--data-dir",
    type=DATA_DIRECTORY,
    help=f"The directory for the node's certificate and volumes.  [default: {FOLDER}/NAME]",
)
@click.option(
    "--keep-containers",
    is_flag=True,
    help="Keep real containers running when the command exits. The next kube join adopts them. Give it this "
    "option too, or it removes them on exit.",
)
@add_tracing_cli_options
@log_level_option
def join(  # noqa: PLR0917  # click passes the options as keyword arguments
    host: str,
    token: str | None,
    ca_cert_hash: str,
    node_name: str | None,
    node_ip: str | None,
    taint: bool | None,
    port: int | None,
    runtime: str | None,
    plain_http: tuple[str, ...],
    registry_mirrors: dict[str, list[str]],
    programs: tuple[str, ...],
    programs_file: Path | None,
    data_dir: Path | None,
    keep_containers: bool,
    log_level: str,
    **traces: Any,
) -> None:
    """Make this machine a node of the cluster at HOST. Ctrl-C stops the node.

    The --token identifies the cluster's CA, so that the node cannot join the wrong cluster. The node gets its
    own certificate and renews it. After a restart, the same command reuses that certificate.
    """
    exit_on_ctrl_c()
    logging.configure(level=log_level.upper())
    name = node_name or socket.gethostname().lower()
    try:
        server = normalize_server_url(host if "://" in host else f"https://{host}")
        parsed = JoinToken.parse(token, ca_cert_hash) if token else None
    except KubeconfigError:
        raise CommandError(f"{host!r} is not a host; write HOST or HOST:PORT") from None
    except ValueError as error:
        raise CommandError(f"--token: {error}") from None
    folder = (data_dir or FOLDER / name).expanduser()
    wanted = JoinOptions(
        with_default_port(server),
        parsed,
        name,
        node_ip,
        port,
        folder,
        runtime or "simulated",
        keep_containers,
    )
    wanted = wanted._replace(
        rules=load_image_rules(programs, programs_file),
        registries=RegistrySettings.from_options(plain_http, registry_mirrors),
        tracing=load_tracing_options(traces["tracing_config_file"], traces["tracing_endpoint"]),
        image_dir=image_directory(),
        taint=taint,
    )
    try:
        run(_run_node_until_stopped(wanted))
    except NodeError as error:
        raise CommandError(str(error)) from None


async def _run_node_until_stopped(wanted: JoinOptions) -> None:
    stopped = asyncio.Event()
    install_stop_handlers(stopped.set)
    async with run_joined_node(wanted) as system:
        click.echo(f"The node {wanted.name} has joined the cluster at {wanted.server}")
        await run_until_stopped(stopped, system.wait())


def with_default_port(server: str) -> str:
    """Adds the default port of ``kube up`` to a URL that has no port."""
    host = server.partition("://")[2]
    has_port = ":" in host.rpartition("]")[2]
    return server if has_port else f"{server}:{API_PORT}"

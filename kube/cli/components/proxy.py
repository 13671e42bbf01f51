"""``kube proxy``: runs only kube-proxy, against any API server."""

import math
import socket
from contextlib import AsyncExitStack
from ipaddress import ip_address, ip_network
from pathlib import Path

import click

from kube.actors.network.kube_proxy import KubeProxy, WaitUntilSynced
from kube.actors.runtime.system import ActorSystem
from kube.cli.components.component import RUNNING_MESSAGE, Say, add_component_cli_options, run_component
from kube.cli.errors import CommandError
from kube.cli.runner import run
from kube.client.http.transport import HTTPTransport
from kube.proxy import modes
from kube.proxy.network import ProcessNetworkNamespace
from kube.proxy.proxier import ProxierError
from kube.proxy.proxy_health import ProxyHealthServer


def _parse_nodeport_addresses(_: object, __: object, text: str) -> tuple[str, ...]:
    """Parses ``--nodeport-addresses``, which is ``primary`` or a list of CIDRs. Raises click.BadParameter."""
    parts = tuple(part.strip() for part in text.split(",") if part.strip())
    if parts == ("primary",):
        return parts
    try:
        return tuple(str(ip_network(part, strict=False)) for part in parts)
    except ValueError as error:
        raise click.BadParameter(f"{error}; write primary or ranges such as 10.0.0.0/8") from None


def _validate_bind_address(_: object, __: object, text: str) -> str:
    """Raises click.BadParameter if the bind address is invalid."""
    ip, _, port = text.rpartition(":")
    try:
        if text:
            ip_address(ip.strip("[]"))
            range(1, 65536).index(int(port))
    except ValueError:
        raise click.BadParameter(f"{text!r} is not an address such as 0.0.0.0:10256") from None
    return text


@click.command()
@add_component_cli_options
@click.option("--node-name", help="The node in whose network this runs.  [default: the host's name]")
@click.option(
    "--proxy-mode",
    type=click.Choice(["auto", "nftables", "userspace"]),
    default="auto",
    show_default=True,
    help="How traffic is forwarded. auto uses nftables if available.",
)
@click.option(
    "--nodeport-addresses",
    default="primary",
    show_default=True,
    metavar="CIDR[,CIDR]",
    callback=_parse_nodeport_addresses,
    help="Open node ports only at the node's addresses in these ranges; primary means the addresses in the "
    "Node's status.",
)
@click.option(
    "--healthz-bind-address",
    "healthz",
    default="0.0.0.0:10256",
    show_default=True,
    callback=_validate_bind_address,
    help="The address of /healthz and /livez. An empty one turns them off.",
)
@click.option(
    "--metrics-bind-address",
    "status",
    default="127.0.0.1:10249",
    show_default=True,
    callback=_validate_bind_address,
    help="The address of /metrics and /proxyMode. An empty one turns them off.",
)
@click.option(
    "--cleanup", is_flag=True, help="Remove the rules that an earlier kube-proxy has left, and exit."
)
def proxy(  # noqa: PLR0917  # click passes the options as keyword arguments
    kubeconfig: Path | None,
    log_level: str,
    node_name: str | None,
    proxy_mode: modes.Mode,
    nodeport_addresses: tuple[str, ...],
    healthz: str,
    status: str,
    cleanup: bool,
) -> None:
    """Run a standalone kube-proxy against an API server.

    It needs root, because it modifies its network namespace. In nftables mode, its rules remain after it
    stops, so connections keep working until it restarts.
    """
    name = node_name or socket.gethostname().lower()
    if cleanup:
        try:
            run(modes.remove_proxy_rules(ProcessNetworkNamespace()))
        except ProxierError as error:
            raise CommandError(f"cannot remove the rules: {error}") from None
        return

    async def start(system: ActorSystem, transport: HTTPTransport, _stack: AsyncExitStack, say: Say) -> None:
        network, clock = ProcessNetworkNamespace(), system.clock
        try:
            mode, make = await modes.select_proxier_factory(
                network, clock, system.rng.fork("proxy"), proxy_mode
            )
        except ProxierError as error:
            raise CommandError(f"--proxy-mode {proxy_mode}: {error}") from None
        health = ProxyHealthServer(mode, clock, network, healthz, status)
        actor = await system.start(
            lambda: KubeProxy(transport, name, make, health, nodeport_addresses), name="kube-proxy"
        )
        await actor.ask(WaitUntilSynced(), timeout=math.inf)
        say(RUNNING_MESSAGE)

    run_component(f"proxy of node {name}", kubeconfig, log_level, start)

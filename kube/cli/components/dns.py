"""``kube dns``: runs only the cluster DNS server, against any API server."""

from contextlib import AsyncExitStack
from pathlib import Path

import click

from kube.actors.network.dns import (
    ClusterDns,
    ClusterDnsSettings,
    WaitForDnsReady,
    parse_upstream_dns_servers,
)
from kube.actors.runtime.errors import AskTimeoutError
from kube.actors.runtime.system import ActorSystem
from kube.cli.components.component import (
    CONNECT_SECONDS,
    RUNNING_MESSAGE,
    Say,
    add_component_cli_options,
    run_component,
)
from kube.cli.errors import CommandError
from kube.cli.flags.text import HOST
from kube.client.http.transport import HTTPTransport
from kube.dns.server import make_socket_binder


@click.command()
@add_component_cli_options
@click.option("--host", default="127.0.0.1", show_default=True, type=HOST, help="The address to listen at.")
@click.option(
    "--port",
    default=53,
    show_default=True,
    type=click.IntRange(0, 65535),
    help="The port. 0 picks a free one.",
)
@click.option(
    "--cluster-domain",
    default="cluster.local",
    show_default=True,
    help="The domain of the names of Services and pods.",
)
@click.option(
    "--upstream",
    "servers",
    type=HOST,
    multiple=True,
    help="A DNS server to forward all other names to. Can be repeated.  [default: those of /etc/resolv.conf]",
)
@click.option(
    "--verify-pods",
    is_flag=True,
    help="Resolve pod names only for pods that exist. This watches all pods.",
)
def dns(  # noqa: PLR0917  # click passes the options as keyword arguments
    kubeconfig: Path | None,
    log_level: str,
    host: str,
    port: int,
    cluster_domain: str,
    servers: tuple[str, ...],
    verify_pods: bool,
) -> None:
    """Run a standalone DNS server against an API server. It resolves Service and pod names."""
    settings = ClusterDnsSettings(
        domain=cluster_domain.strip(".").lower(),
        upstreams=parse_upstream_dns_servers(servers or None),
        verify_pods=verify_pods,
    )

    async def start(system: ActorSystem, transport: HTTPTransport, _stack: AsyncExitStack, say: Say) -> None:
        listen = make_socket_binder(host, port)
        try:
            actor = await system.start(lambda: ClusterDns(transport, listen, settings), name="cluster-dns")
            address, chosen = await actor.ask(WaitForDnsReady(), timeout=CONNECT_SECONDS)
        except AskTimeoutError:
            raise CommandError(
                "the API server does not list Services, EndpointSlices and namespaces"
            ) from None
        except OSError as error:
            raise CommandError(f"cannot listen at {host}:{port}: {error.strerror}") from None
        say(f"at {address}:{chosen} {RUNNING_MESSAGE}")

    run_component("DNS server", kubeconfig, log_level, start)

"""The flags for the metrics and health server of a standalone component."""

import errno
from collections.abc import Callable, Mapping
from contextlib import AsyncExitStack
from functools import partial, wraps
from pathlib import Path
from typing import Any

import click

from kube.actors.component_api import ComponentHttpsServer
from kube.actors.runtime.system import ActorSystem
from kube.apiserver.endpoints.health import Check
from kube.apiserver.pki import KeyPair
from kube.apiserver.server import ListenError
from kube.base.logging import get_logger
from kube.cli.errors import CommandError
from kube.cli.flags.key_pair import load_key_pair
from kube.cli.flags.options import SERVER
from kube.client.interface import Transport
from kube.client.kubeconfig.connection import Connection
from kube.client.typed import TypedClient


def make_serving_options_decorator(usual_port: int) -> Callable[[Callable[..., None]], Callable[..., None]]:
    """Returns a decorator that adds the flags for a component's /metrics and /healthz server, such as --secure-port."""
    file = click.Path(path_type=Path, dir_okay=False, exists=True)
    options = (
        click.option(
            "--bind-address",
            default="127.0.0.1",
            show_default=True,
            help="The address of /metrics and /healthz, over HTTPS.",
        ),
        click.option(
            "--secure-port",
            type=click.IntRange(0, 65535),
            help=f"The port of /metrics and /healthz; 0 disables them.  [default: {usual_port}, or none if that is in use]",
        ),
        click.option(
            "--tls-cert-file", type=file, help="The server's certificate, PEM; by default a new one."
        ),
        click.option("--tls-private-key-file", type=file, help="The private key of the certificate, PEM."),
    )

    def decorate(function: Callable[..., None]) -> Callable[..., None]:
        @wraps(function)
        def command(
            *,
            bind_address: str,
            secure_port: int | None,
            tls_cert_file: Path | None,
            tls_private_key_file: Path | None,
            **arguments: Any,
        ) -> None:
            if secure_port != 0:
                pair = load_key_pair(tls_cert_file, tls_private_key_file)
                serve = partial(
                    _start_metrics_server,
                    pair=pair,
                    host=bind_address,
                    port=secure_port,
                    usual_port=usual_port,
                )
                click.get_current_context().meta[SERVER] = serve
            function(**arguments)

        found: Callable[..., None] = command
        for option in reversed(options):
            found = option(found)
        return found

    return decorate


async def _start_metrics_server(
    system: ActorSystem,
    transport: Transport,
    connection: Connection,
    stack: AsyncExitStack,
    readiness: Mapping[str, Check],
    *,
    pair: KeyPair | None,
    host: str,
    port: int | None,
    usual_port: int,
) -> None:
    """Starts the metrics server. If no port was given and the default port is in use, the component runs
    without a metrics server. Raises CommandError.
    """
    api = ComponentHttpsServer(TypedClient(transport), system.metrics, system.clock, connection.ca, pair)
    for name, check in readiness.items():
        api.health.add(name, check, "readyz")
    try:
        await api.listen(host, usual_port if port is None else port)
    except ListenError as error:
        is_busy = getattr(error.__cause__, "errno", None) == errno.EADDRINUSE
        if port is not None or not is_busy:
            raise CommandError(f"{error}; --bind-address and --secure-port choose another address") from None
        get_logger(__name__).info("no metrics are served", error=str(error))
    else:
        stack.push_async_callback(api.aclose)

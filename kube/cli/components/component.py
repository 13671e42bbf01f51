"""Shared code for the commands that run a single component against any API server."""

import asyncio
import os
from collections.abc import Awaitable, Callable, Mapping
from contextlib import AsyncExitStack
from functools import partial, wraps
from pathlib import Path
from typing import Any, Final

import click

from kube.actors.runtime.system import ActorSystem
from kube.apimachinery.errors import ApiError
from kube.base import logging
from kube.base.clock import SystemClock
from kube.base.metrics import Metrics
from kube.cli.errors import CommandError, error_with_path
from kube.cli.flags.options import SERVER, log_level_option
from kube.cli.flags.tracing import add_tracing_cli_options, load_tracing_options
from kube.cli.runner import exit_on_ctrl_c, install_stop_handlers, run, run_until_stopped
from kube.client import errors
from kube.client.http.transport import HTTPTransport
from kube.client.kubeconfig import in_cluster
from kube.client.kubeconfig import kubeconfig as files
from kube.client.kubeconfig.connection import Connection
from kube.client.kubeconfig.reloading import KubeconfigCredentials, follow_credentials
from kube.tracing.options import TracingOptions
from kube.tracing.standalone import create_cause_factory

Say = Callable[[str], None]
Start = Callable[[ActorSystem, HTTPTransport, AsyncExitStack, Say], Awaitable[None]]
"""A function that starts a component. ``Say`` prints a status line. The exit stack takes the component's
cleanup, and is closed after the actors have stopped.
"""
ReadinessChecks = Mapping[str, Callable[[ActorSystem], Awaitable[str]]]
"""The checks of ``/readyz``, by name. Each returns a problem, or ""."""
RUNNING_MESSAGE: Final = "runs against"
STANDBY_MESSAGE: Final = "stands by, since another process leads, at"

CONNECT_SECONDS: Final = 10.0
"""The timeout for the API server's first response, as in upstream's WaitForAPIServer."""


def add_component_cli_options(function: Callable[..., None]) -> Callable[..., None]:
    """Adds the ``kubeconfig`` and ``log_level`` options, and the tracing flags that ``run_component`` applies."""

    @wraps(function)
    def command(**arguments: Any) -> None:
        exit_on_ctrl_c()
        traces = load_tracing_options(arguments.pop("tracing_config_file"), arguments.pop("tracing_endpoint"))
        click.get_current_context().obj = traces
        function(**arguments)

    kubeconfig = click.option(
        "--kubeconfig",
        type=click.Path(path_type=Path, dir_okay=False),
        help="The kubeconfig for the API server. In a pod, the default is the pod's service account.",
    )
    return log_level_option(add_tracing_cli_options(kubeconfig(command)))


def run_component(
    what: str, path: Path | None, log_level: str, start: Start, readiness: ReadinessChecks | None = None
) -> None:
    """Run a component until the process is asked to stop. Raises CommandError, click.UsageError."""
    logging.configure(level=log_level.upper())
    context = click.get_current_context()
    run(
        _run_component_until_stopped(
            what,
            *load_connection(path),
            start,
            context.obj,
            serve=context.meta.get(SERVER),
            readiness=readiness or {},
        )
    )


async def _run_component_until_stopped(
    what: str,
    connection: Connection,
    credentials: KubeconfigCredentials | None,
    start: Start,
    traces: TracingOptions | None,
    *,
    serve: Any,
    readiness: ReadinessChecks,
) -> None:
    def print_status(does: str) -> None:
        click.echo(f"The {what} {does} {connection.server}")

    stopped = asyncio.Event()
    install_stop_handlers(stopped.set)
    clock, metrics = SystemClock(), Metrics()
    async with AsyncExitStack() as stack:
        own = create_cause_factory(traces, clock, stack)
        transport = HTTPTransport(
            connection, clock=clock, credentials=credentials, tracer=own.tracer, metrics=metrics
        )
        stack.push_async_callback(transport.aclose)
        await _check_api_reachable(transport, connection)
        async with ActorSystem(clock=clock, metrics=metrics, causes=own) as system:
            if serve is not None:
                checks: dict[str, object] = {
                    name: partial(check, system) for name, check in readiness.items()
                }
                checks["shutdown"] = lambda: "process is shutting down" * stopped.is_set()
                await serve(system, transport, connection, stack, checks)
            await start(system, transport, stack, print_status)
            await run_until_stopped(stopped, system.wait())


async def _check_api_reachable(transport: HTTPTransport, connection: Connection) -> None:
    """Raises CommandError with a one-line message if the API server does not respond."""
    try:
        async with asyncio.timeout(CONNECT_SECONDS):
            await transport.get_raw("/version")
    except (ApiError, TimeoutError, OSError) as error:
        why = str(error) or "no response"
        raise CommandError(f"cannot reach the API server at {connection.server}: {why}") from None


def load_connection(path: Path | None) -> tuple[Connection, KubeconfigCredentials | None]:
    """Loads the connection settings for the API server. Raises CommandError or click.UsageError."""
    if path is None and in_cluster.build_in_cluster_entries(os.environ) is None:
        # Don't default to kubectl's current context: it may be any cluster, and most clusters already run
        # these components.
        raise click.UsageError("Missing option '--kubeconfig'.")
    try:
        config = files.load(path)
        connection = config.checked_connection()
        return connection, follow_credentials(config, None, connection)
    except errors.KubeconfigError as error:
        raise error_with_path(path, error) from None

"""Implements ``PodProgram.serve``."""

import asyncio
import logging
import sys
from collections.abc import Callable
from contextlib import nullcontext, suppress
from typing import Any, Final

from kube.base.extras import build_pip_install_command

_DRAIN_SECONDS: Final = 24 * 3600.0
"""The pod's grace period limits the wait for requests, so the server's own limit must not come first."""
_BACKLOG: Final = 1024


async def serve(
    app: Any, address: tuple[str, int], logger: logging.Logger, is_killed: Callable[[], bool]
) -> None:
    web = sys.modules.get("aiohttp.web")
    if web is not None and isinstance(app, web.Application):
        await _serve_aiohttp(app, address, logger, is_killed)
    elif callable(app):
        await _serve_asgi(app, address, logger, is_killed)
    else:
        raise TypeError(f"serve takes an aiohttp.web.Application or an ASGI application, not {app!r}")


async def _serve_aiohttp(
    app: Any, address: tuple[str, int], logger: logging.Logger, is_killed: Callable[[], bool]
) -> None:
    from aiohttp import web  # noqa: PLC0415  # lazy import: an ASGI application does not need it

    runner = web.AppRunner(app, logger=logger, access_log=None, shutdown_timeout=_DRAIN_SECONDS)
    await runner.setup()
    server = runner.server
    assert server is not None

    def drop_connections() -> None:
        server.handler_cancellation = True
        for connection in server.connections:
            if connection.transport is not None:
                connection.transport.abort()

    try:
        await web.TCPSite(runner, *address, backlog=_BACKLOG).start()
        await asyncio.Event().wait()
    finally:
        if is_killed():
            drop_connections()
        try:
            await runner.cleanup()
        finally:
            drop_connections()


async def _serve_asgi(
    app: Any, address: tuple[str, int], logger: logging.Logger, is_killed: Callable[[], bool]
) -> None:
    calls: dict[Any, None] = {}

    async def call_app(scope: Any, receive: Any, send: Any) -> None:
        async def send_unless_killed(message: Any) -> None:
            if not is_killed():  # Starlette would report the cancellation of its lifespan as a failure
                await send(message)

        calls[task := asyncio.current_task()] = None
        try:
            await app(scope, receive, send_unless_killed if scope["type"] == "lifespan" else send)
        except asyncio.CancelledError:
            if not is_killed():  # uvicorn would log the cancellation as the application's error
                raise
        except Exception:
            # An application without a lifespan raises an exception, and reports no failure.
            if scope["type"] != "lifespan" or server.lifespan.startup_failed or server.started:
                logger.exception("the application has raised an exception")
            raise
        finally:
            del calls[task]

    server = _create_uvicorn_server(call_app, address)
    try:
        with suppress(SystemExit):
            await server.serve()
        raise RuntimeError("the application has failed to start")
    except asyncio.CancelledError:
        if server.started and not is_killed():
            await server.shutdown()
        raise
    finally:
        for listener in getattr(server, "servers", ()):
            listener.close()
        for connection in tuple(server.server_state.connections):
            connection.transport.abort()
        for task in calls:
            task.cancel()


def _create_uvicorn_server(app: Any, address: tuple[str, int]) -> Any:
    try:
        import uvicorn  # noqa: PLC0415  # an optional dependency
    except ImportError:
        raise ImportError(
            f"an ASGI application needs uvicorn: {build_pip_install_command('uvicorn')}"
        ) from None
    # Every client of a Service is 127.0.0.1, whose X-Forwarded-For header uvicorn would trust.
    config = uvicorn.Config(app, *address, log_config=None, proxy_headers=False, backlog=_BACKLOG)
    server: Any = uvicorn.Server(config)
    server.capture_signals = nullcontext
    server.install_signal_handlers = nullcontext  # its name before uvicorn 0.29
    return server

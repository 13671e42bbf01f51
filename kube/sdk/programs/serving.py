"""Implements ``PodProgram.serve``."""

import inspect
import logging
import sys
from collections.abc import Callable
from contextlib import closing, suppress
from typing import Any, Final

lazy import uvicorn
lazy from aiohttp import web

from kube.base.acceptor import close_servers
from kube.base.process.forks import close_in_forks, close_listeners_in_forks
from kube.base.unpatched import asyncio
lazy from kube.sdk.programs.wsgi import WSGIAdapter

_DRAIN_SECONDS: Final = 24 * 3600.0
"""The pod's grace period limits the wait for requests, so the server's own limit must not come first."""
_BACKLOG: Final = 1024


async def serve(
    app: Any,
    address: tuple[str, int],
    logger: logging.Logger,
    is_killed: Callable[[], bool],
    *,
    threads: int = 10,
    owns_process: bool = False,
) -> None:
    """With ``owns_process``, requests are logged as by the application's usual server."""
    if is_aiohttp_application(app):
        access_log = logging.getLogger("aiohttp.access") if owns_process else None
        await _serve_aiohttp(app, address, logger, is_killed, access_log)
    elif accepts_arguments(app, 3):
        await _serve_asgi(app, address, logger, is_killed)
    elif accepts_arguments(app, 2):
        if owns_process:
            logging.getLogger("uvicorn.access").disabled = True
        with closing(WSGIAdapter(app, threads)) as adapter:
            await _serve_asgi(adapter, address, logger, is_killed)
    else:
        raise TypeError(f"serve takes an aiohttp.web.Application, an ASGI or a WSGI application, not {app!r}")


def is_aiohttp_application(app: object) -> bool:
    web = sys.modules.get("aiohttp.web")
    return web is not None and isinstance(app, web.Application)


def accepts_arguments(function: Any, count: int) -> bool:
    """An ASGI application takes three arguments, a WSGI application two, and a pod's function one."""
    try:
        signature = inspect.signature(function, follow_wrapped=False)
        signature.bind(*range(count))
    except TypeError:
        return False
    except ValueError:  # a compiled function may have no signature
        return True
    return True


async def _serve_aiohttp(
    app: Any,
    address: tuple[str, int],
    logger: logging.Logger,
    is_killed: Callable[[], bool],
    access_log: logging.Logger | None,
) -> None:
    runner = web.AppRunner(app, logger=logger, access_log=access_log, shutdown_timeout=_DRAIN_SECONDS)
    await runner.setup()
    server = runner.server
    assert server is not None

    uploads = _track_uploads(server)
    on_connected = server.connection_made
    server.connection_made = lambda handler, transport: on_connected(handler, close_in_forks(transport))  # type: ignore[method-assign]  # aiohttp has no hook

    def drop_connections() -> None:
        server.handler_cancellation = True
        for connection in server.connections:
            if connection.transport is not None:
                connection.transport.abort()

    loop = asyncio.get_running_loop()
    listeners: list[asyncio.Server] = []
    try:
        listeners.append(await loop.create_server(server, *address, backlog=_BACKLOG, start_serving=False))
        close_listeners_in_forks(listeners[0])
        await listeners[0].start_serving()
        await asyncio.Event().wait()
    finally:
        if is_killed():
            drop_connections()
        try:
            await close_servers(listeners)
            if is_killed():  # more connections may have arrived
                drop_connections()
            # Once its cleanup has begun, aiohttp reads no more of a request's body.
            while uploads and not is_killed():
                await next(iter(uploads)).wait()
            await runner.cleanup()
        finally:
            drop_connections()


def _track_uploads(server: Any) -> dict[asyncio.Event, None]:
    """Returns a live set with an event for each request whose body is still arriving."""
    uploads: dict[asyncio.Event, None] = {}
    handle = server.request_handler

    async def handle_upload(request: Any) -> Any:
        done = asyncio.Event()

        def finish() -> None:
            uploads.pop(done, None)
            done.set()

        uploads[done] = None
        request.content.on_eof(finish)
        try:
            return await handle(request)
        finally:
            finish()

    server.request_handler = lambda request: (
        handle(request) if request.content.is_eof() else handle_upload(request)
    )
    return uploads


async def _serve_asgi(
    app: Any, address: tuple[str, int], logger: logging.Logger, is_killed: Callable[[], bool]
) -> None:
    calls: dict[Any, None] = {}

    async def call_app(scope: Any, receive: Any, send: Any) -> None:
        async def send_lifespan(message: Any) -> None:
            if not is_killed():  # Starlette would report the cancellation of its lifespan as a failure
                if message.get("message") and sys.exception() is None:
                    logger.error("%s: %s", message["type"], message["message"])
                await send({"type": message["type"]})  # uvicorn would log the message without the pod's name

        calls[task := asyncio.current_task()] = None
        try:
            await app(scope, receive, send_lifespan if scope["type"] == "lifespan" else send)
        except asyncio.CancelledError:
            if not is_killed():  # uvicorn would log the cancellation as the application's error
                raise
        except Exception:
            # An application without a lifespan raises an exception, and reports no failure.
            if server.lifespan.startup_failed or server.started:
                logger.exception("the application has raised an exception")
            if scope["type"] != "http":
                raise
            await _respond_with_error(send)
        finally:
            del calls[task]

    server = _create_uvicorn_server(call_app, address)
    try:
        # Server.serve would also install signal handlers, and has no option against that.
        await server.startup()
        if server.started:
            for listener in server.servers:
                close_listeners_in_forks(listener)
            await server.main_loop()
        raise RuntimeError("the application has failed to start")
    except SystemExit as error:  # uvicorn exits if it can't listen
        raise RuntimeError(
            f"the application has failed to start: {error.__context__ or 'see above'}"
        ) from None
    except asyncio.CancelledError:
        await close_servers(getattr(server, "servers", ()))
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


async def _respond_with_error(send: Any) -> None:
    """Does what uvicorn would, which would also log the exception again, for each request and without the pod's name."""
    headers = [(b"content-type", b"text/plain; charset=utf-8"), (b"connection", b"close")]
    with suppress(RuntimeError):  # the response has begun
        await send({"type": "http.response.start", "status": 500, "headers": headers})
        await send({"type": "http.response.body", "body": b"Internal Server Error"})


def _create_uvicorn_server(app: Any, address: tuple[str, int]) -> Any:
    # Every client of a Service is 127.0.0.1, whose X-Forwarded-For header uvicorn would trust.
    config = uvicorn.Config(app, *address, log_config=None, proxy_headers=False, backlog=_BACKLOG)
    server: Any = uvicorn.Server(config)
    config.load()

    class Connections(set[Any]):
        def add(self, connection: Any) -> None:
            super().add(connection)
            # uvicorn sets the transport right after this call.
            asyncio.get_running_loop().call_soon(lambda: close_in_forks(connection.transport))

    server.server_state.connections = Connections()
    server.lifespan = config.lifespan_class(config)
    return server

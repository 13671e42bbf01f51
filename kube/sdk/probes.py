"""The HTTP server for a controller's probes and metrics. Like controller-runtime's, it has no authentication."""

import socket
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress

from kube.apiserver.endpoints.paths import METRICS_TYPE
from kube.apiserver.http.messages import HttpRequest, HttpResponse, text_response
from kube.apiserver.server import Server


@asynccontextmanager
async def serve_probes(
    address: tuple[str, int], checks: dict[str, Callable[[], str]], render_metrics: Callable[[], bytes]
) -> AsyncIterator[str]:
    """Yields the server's URL. ``checks`` maps paths to functions that return a problem, or "". Raises ListenError."""

    async def handle(request: HttpRequest) -> HttpResponse:
        if request.path == "/metrics":
            return HttpResponse(200, render_metrics(), METRICS_TYPE)
        if request.path not in checks:
            return text_response(404, "404 page not found\n")
        problem = checks[request.path]()
        return text_response(500, f"{problem}\n") if problem else text_response(200, "ok")

    server = Server(handle, host=address[0] or "0.0.0.0", port=address[1], tls=None)
    await server.start()
    try:
        if not address[0]:
            with suppress(OSError):  # the host may have no IPv6
                server.serve(socket.create_server(("::", server.port), family=socket.AF_INET6))
        yield server.url
    finally:
        await server.stop()

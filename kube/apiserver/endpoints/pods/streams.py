"""Serves pod log, exec, attach and port-forward streams. Used by the API server for in-process kubelets, and
by the HTTP server of a standalone kubelet.
"""

from base64 import b64encode
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import aclosing
from functools import partial
from typing import Final

lazy from aiohttp import web

from kube.apimachinery.errors import bad_request
from kube.apimachinery.gofmt import format_value
from kube.apiserver.endpoints.pods import portforward, remotecommand
from kube.apiserver.endpoints.pods.kubelets import Connect
from kube.apiserver.http.messages import (
    HandlerResponse,
    HttpRequest,
    HttpResponse,
    HttpUpgrade,
    UpgradableConnection,
    text_response,
)
from kube.apiserver.http.upgrade import validate_websocket_handshake
from kube.cri.streaming import Run
lazy from kube.apiserver.http.websocket import accept_websocket

_LOG_PROTOCOLS: Final = ("binary.k8s.io", "base64.binary.k8s.io")
_WEBSOCKET_INTERNAL_ERROR: Final = 1011
"""With the normal code, a log that was cut off would look complete."""
_SPDY_HEADER: Final = "X-Stream-Protocol-Version"


def serve_log(request: HttpRequest, pieces: AsyncGenerator[bytes]) -> HandlerResponse:
    if request.upgrade != "websocket":
        return HttpResponse(200, pieces, "text/plain")
    protocol = negotiate_subprotocol(request, _LOG_PROTOCOLS, ())
    if isinstance(protocol, HttpResponse):
        return protocol
    return HttpUpgrade(partial(_send_log, pieces, protocol))


def serve_remote_command(
    request: HttpRequest, options: remotecommand.Command, open_: Callable[[], Run]
) -> HandlerResponse:
    """Serves exec or attach. ``open_`` raises LookupError if the container is not running."""
    if not (options.stdin or options.stdout or options.stderr):
        return text_response(400, "you must specify at least 1 of stdin, stdout, stderr")
    try:
        run = open_()
    except LookupError as error:
        return text_response(500, str(error.args[0]))
    protocol = negotiate_subprotocol(request, remotecommand.WEBSOCKET_PROTOCOLS, remotecommand.SPDY_PROTOCOLS)
    if isinstance(protocol, HttpResponse):
        return protocol
    return HttpUpgrade(
        remotecommand.RemoteCommandSession(run, options, protocol).upgrade_connection_and_serve
    )


def serve_port_forward(
    request: HttpRequest, ports: Sequence[int], connect: Connect, pod: str
) -> HandlerResponse:
    """Serves port-forward. ``ports`` come from the query and are only needed for WebSockets without SPDY."""
    protocol = negotiate_subprotocol(request, portforward.WEBSOCKET_PROTOCOLS, portforward.SPDY_PROTOCOLS)
    if isinstance(protocol, HttpResponse):
        return protocol
    if request.upgrade == "websocket" and protocol != portforward.SPDY_TUNNEL_PROTOCOL and not ports:
        return text_response(400, 'query parameter "port" is required')
    return HttpUpgrade(portforward.PortForwardSession(connect, pod, ports, protocol).upgrade)


async def _send_log(
    pieces: AsyncGenerator[bytes],
    protocol: str,
    connection: UpgradableConnection,
    request: HttpRequest,
    response: HttpUpgrade,
) -> None:
    """Sends an empty WebSocket message, then one message per log chunk."""

    async def serve(socket: web.WebSocketResponse) -> None:
        async def send_log_chunk(piece: bytes) -> None:
            if protocol.startswith("base64."):
                await socket.send_str(b64encode(piece).decode())
            else:
                await socket.send_bytes(piece)

        with connection.cancel_on_disconnect():
            try:
                async with aclosing(pieces):
                    await send_log_chunk(b"")
                    async for piece in pieces:
                        await send_log_chunk(piece)
            except ConnectionError:
                await socket.close(code=_WEBSOCKET_INTERNAL_ERROR)
            else:
                await socket.close()

    await accept_websocket(connection, request, response.headers, serve, protocol=protocol)


def negotiate_subprotocol(
    request: HttpRequest, websocket: Sequence[str], spdy: Sequence[str]
) -> str | HttpResponse:
    """Returns the first subprotocol offered by the client that the server supports, or an error response if
    there is no match.

    Returns "" for a WebSocket that offers no subprotocol. Raises ApiError 400 if the request is not a valid
    upgrade.
    """
    if not request.upgrade:
        raise bad_request("Upgrade request required")
    is_websocket = request.upgrade == "websocket"
    if is_websocket:
        validate_websocket_handshake(request)
    name, known = ("Sec-WebSocket-Protocol", websocket) if is_websocket else (_SPDY_HEADER, spdy)
    offered = [each.strip() for value in request.headers.getall(name, ()) for each in value.split(",")]
    for protocol in offered:
        if protocol in known:
            return protocol
    if is_websocket:
        if not offered:
            return ""
        return text_response(
            403,
            f"requested protocol(s) are not supported: {format_value(offered)}; supports {format_value(known)}",
        )
    if not offered:
        return text_response(400, f"unable to upgrade: header {_SPDY_HEADER} does not exist in request")
    why = f"client supports {format_value(offered)}, server accepts {format_value(known)}"
    response = text_response(403, f"unable to upgrade: unable to negotiate protocol: {why}")
    response.headers += [("X-Accepted-Stream-Protocol-Versions", protocol) for protocol in known]
    return response

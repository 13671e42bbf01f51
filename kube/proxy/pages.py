"""Serves HTTP health checks in a node's network namespace."""

import socket
from collections.abc import Callable

from kube.base.process.forks import close_in_forks
from kube.base.reserve_guard import must_reject
from kube.base.unpatched import asyncio
from kube.base.wire.pages import Reply, SimpleHttpResponse, SingleRequestHTTPProtocol
from kube.proxy.network import NodeNetworkNamespace


class _GuardedProtocol(SingleRequestHTTPProtocol):
    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(close_in_forks(transport))
        if must_reject(transport.get_extra_info("socket")):
            transport.close()


async def start_http_server(
    network: NodeNetworkNamespace, ip: str, port: int, page: Callable[[str], SimpleHttpResponse]
) -> asyncio.Server:
    """Starts an HTTP server that responds to each request with ``page(path)``. Raises OSError."""

    def handle_request(_method: str, target: str, reply: Reply) -> None:
        reply(page(target.partition("?")[0]))

    listening = await network.open_socket(socket.AF_INET6 if ":" in ip else socket.AF_INET)
    try:
        listening.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if ":" in ip:
            listening.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        listening.bind((ip, port))
        return await asyncio.get_running_loop().create_server(
            lambda: _GuardedProtocol(handle_request), sock=listening
        )
    except OSError:
        listening.close()
        raise

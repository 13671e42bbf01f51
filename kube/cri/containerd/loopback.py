"""Lets containerd reach registries and proxies on the host's localhost from the node's network namespace.

This process listens on the node's localhost and forwards connections to the same port on the host.
"""

import ipaddress
import socket
import sys
from urllib.parse import urlsplit

from kube.base.concurrency.tasks import TaskOwner
from kube.base.streams import open_connection
from kube.base.unpatched import asyncio
from kube.cri.relay import start_proxy_task

assert sys.platform == "linux", "only Linux has namespaces"

from kube.cri.machine import NodeLinuxNamespaces  # noqa: E402  # must follow the platform check


class LoopbackRegistryForwarder:
    def __init__(self, machine: NodeLinuxNamespaces) -> None:
        self._machine = machine
        self._servers: dict[tuple[str, int], asyncio.Server] = {}
        # Ignore forwarding errors here. containerd sees the connection fail and reports that itself.
        self._tasks = TaskOwner("registries", on_error=lambda *_: None)

    async def forward_port(self, url: str) -> None:
        """Makes a loopback URL on the host reachable from the node's network namespace, by forwarding its
        port. Other URLs are ignored. Raises RuntimeServiceError.
        """
        address = _loopback_address(url)
        if address is None or address in self._servers:
            return
        listening = await self._machine.open_socket(socket.AF_INET6 if ":" in address[0] else socket.AF_INET)
        listening.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            listening.bind(address)
        except OSError:  # another server on the node already uses the port, so do not forward it
            listening.close()
            return

        def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            start_proxy_task(self._tasks, (reader, writer), lambda: open_connection(*address))

        self._servers[address] = await asyncio.start_server(accept, sock=listening)

    async def aclose(self) -> None:
        for server in self._servers.values():
            server.close()
        await self._tasks.aclose()


def _loopback_address(url: str) -> tuple[str, int] | None:
    """Returns the host and port of a loopback URL with an explicit port, and otherwise None."""
    try:
        parts = urlsplit(url)
        host = "127.0.0.1" if parts.hostname == "localhost" else parts.hostname or ""
        return (host, parts.port) if parts.port and ipaddress.ip_address(host).is_loopback else None
    except ValueError:
        return None

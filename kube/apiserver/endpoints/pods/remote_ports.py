"""Tunnels to the ports of pods on other machines through their kubelet, because the pod network may not be
routable from here.
"""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from socket import socket, socketpair
from typing import Final

from kube.base.cache import LruCache
from kube.base.concurrency.tasks import TaskOwner, wait_for_task
from kube.base.outgoing.errors import format_connection_error
from kube.base.streams import open_connection
from kube.cri.interface import RuntimeServiceError
from kube.cri.relay import PodPortRelay
from kube.cri.stream_client import PORT_FORWARD_PROTOCOL, Dial, Streams, forward_port, open_spdy_channels

REFUSAL_SECONDS: Final = 0.1
"""How many seconds to wait for an error after first connecting to a pod's port. Kubelets report only
failures, so the connection counts as open if no error arrives in time.
"""
_CACHE_SIZE: Final = 1024


class RemotePodPortTunnels:
    def __init__(self, find: Callable[[str], Awaitable[str]], dial: Dial) -> None:
        """``find`` returns the URL of a node's kubelet, and ``dial`` connects to its host and port."""
        self._find = find
        self._dial = dial
        self._relay = PodPortRelay(self._connect)
        # Tunnel errors are not logged, because the client sees either the error or a closed connection.
        self._tunnels = TaskOwner("tunnels to pods", on_error=lambda *_: None)
        self._open: LruCache[tuple[str, int], None] = LruCache(_CACHE_SIZE)

    async def open_tunnel_to_pod_port(
        self, node: str, namespace: str, pod: str, port: int
    ) -> tuple[str, int]:
        """Returns a local address that forwards to the pod's port. It is valid for a few seconds. Raises
        ApiError, or RuntimeServiceError if the port is closed.
        """
        return await self._relay.get_local_address(f"{node}/{namespace}/{pod}", port)

    async def aclose(self) -> None:
        await self._relay.aclose()
        await self._tunnels.aclose()

    async def _connect(self, target: str, port: int) -> Streams:
        """``target`` is "node/namespace/pod". Raises ApiError or RuntimeServiceError."""
        node, pod = target.split("/", 1)
        url = await self._find(node)
        near, far = socketpair()
        tunnel = self._tunnels.start(
            self._tunnel_socket_over_spdy(f"{url}/portForward/{pod}", port, far), name=target
        )
        if (target, port) not in self._open:
            if await wait_for_task(tunnel, REFUSAL_SECONDS) and (why := tunnel.exception()) is not None:
                near.close()
                raise why
            self._open[target, port] = None
        return await open_connection(sock=near)

    async def _tunnel_socket_over_spdy(self, url: str, port: int, far: socket) -> None:
        """Forwards the socket's traffic to a pod's port through the kubelet. Raises RuntimeServiceError."""
        reader, writer = await open_connection(sock=far)
        try:
            async with open_spdy_channels(url, PORT_FORWARD_PROTOCOL, dial=self._dial) as channels:
                await forward_port(channels, port, reader, writer)
        except TimeoutError:
            raise RuntimeServiceError("the kubelet did not respond") from None
        except OSError as error:
            raise RuntimeServiceError(format_connection_error(error, url.split("/")[2])) from None
        finally:
            writer.close()
            with suppress(OSError):
                await writer.wait_closed()

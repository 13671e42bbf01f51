"""Forwards UDP packets. Each client has its own socket to its endpoint, so that replies can be routed back."""

import socket
from collections.abc import Iterable
from typing import Any, Final

from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.process.descriptors import require_free_descriptor
from kube.base.unpatched import asyncio
from kube.proxy.endpoints import Address
from kube.proxy.network import SocketFactory
from kube.proxy.userspace.tcp import EndpointChooser

IDLE_SECONDS: Final = 30.0
MAX_FLOWS: Final = 4096
MAX_BUFFERED_PACKETS: Final = 16
"""How many packets of a client are buffered until its socket is open."""


class _Flow(asyncio.DatagramProtocol):
    """The socket that connects one client with its endpoint."""

    def __init__(self, listener: UdpListener, client: Any, endpoint: Address) -> None:
        self._listener = listener
        self._client = client
        self.endpoint = endpoint
        self.used = 0.0
        self._transport: asyncio.DatagramTransport | None = None
        self._waiting: list[bytes] = []
        self._is_closed = False

    def connection_made(self, transport: Any) -> None:
        self._transport = transport
        if self._is_closed:
            transport.close()
            return
        waiting, self._waiting = self._waiting, []
        for data in waiting:
            transport.sendto(data)

    def send(self, data: bytes) -> None:
        if self._transport is not None:
            self._transport.sendto(data)
        elif len(self._waiting) < MAX_BUFFERED_PACKETS:
            self._waiting.append(data)

    def datagram_received(self, data: bytes, _: Any) -> None:
        self._listener.send_to_client(data, self._client)

    def error_received(self, _: Exception) -> None:
        """Drops the flow when the endpoint rejects a packet, so that the next packet may go to another endpoint."""
        self._listener.close_flow(self._client)

    def close(self) -> None:
        self._is_closed = True
        if self._transport is not None:
            self._transport.close()


class UdpListener(asyncio.DatagramProtocol):
    def __init__(
        self, network: SocketFactory, choose: EndpointChooser, tasks: TaskOwner, clock: Clock
    ) -> None:
        self._network = network
        self._choose = choose
        self._tasks = tasks
        self._clock = clock
        self._flows: dict[Any, _Flow] = {}
        """The flows by client, least recently used first."""
        self._transport: asyncio.DatagramTransport | None = None

    async def listen(self, listening: socket.socket, address: Address) -> None:
        """Binds the socket and starts receiving packets. Raises OSError."""
        listening.bind(address)
        loop = asyncio.get_running_loop()
        self._transport, _ = await loop.create_datagram_endpoint(lambda: self, sock=listening)

    def datagram_received(self, data: bytes, client: Any) -> None:
        now = self._clock.monotonic()
        flow = self._flows.pop(client, None)
        if flow is None:
            self._close_idle_flows(now)
            endpoint = next(iter(self._choose(client[0])), None)
            if endpoint is None:
                return
            flow = _Flow(self, client, endpoint)
            self._tasks.start(self._open_flow(flow), name="flow")
        self._flows[client] = flow
        flow.used = now
        flow.send(data)

    def send_to_client(self, data: bytes, client: Any) -> None:
        if self._transport is not None:
            self._transport.sendto(data, client)

    def close_flow(self, client: Any) -> None:
        if (flow := self._flows.pop(client, None)) is not None:
            flow.close()

    def close_stale_flows(self, endpoints: Iterable[Address]) -> None:
        """Closes every flow whose endpoint is not in ``endpoints``."""
        for client in [client for client, flow in self._flows.items() if flow.endpoint not in endpoints]:
            self.close_flow(client)

    def close(self) -> None:
        self.close_stale_flows(())
        if self._transport is not None:
            self._transport.close()

    def _close_idle_flows(self, now: float) -> None:
        while self._flows:
            client, flow = next(iter(self._flows.items()))
            if len(self._flows) < MAX_FLOWS and now - flow.used < IDLE_SECONDS:
                return
            self.close_flow(client)

    async def _open_flow(self, flow: _Flow) -> None:
        family = socket.AF_INET6 if ":" in flow.endpoint[0] else socket.AF_INET
        made = None
        try:
            require_free_descriptor()
            made = await self._network.open_socket(family, socket.SOCK_DGRAM)
            made.connect(flow.endpoint)
            await asyncio.get_running_loop().create_datagram_endpoint(lambda: flow, sock=made)
        except OSError as error:
            if made is not None:
                made.close()
            flow.error_received(error)

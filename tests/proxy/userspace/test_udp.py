import asyncio
import socket
from contextlib import closing

import pytest

from kube.base.concurrency.tasks import TaskOwner
from kube.proxy.userspace import udp
from tests.clock import FakeClock
from tests.platforms import needs
from tests.store.waiting import until

pytestmark = needs.namespaces  # only real nodes forward UDP

A, B, C = (("127.0.0.1", port) for port in (1, 2, 3))


class World(asyncio.DatagramProtocol):
    """An endpoint, and the sockets that a listener opens to it. Tests pass packets to the listener directly."""

    def __init__(self, tasks):
        self.tasks, self.clock = tasks, FakeClock()
        self.endpoints, self.received, self.sockets = [], [], []
        self.has_sockets = True
        self.listener = udp.UdpListener(self, lambda _: self.endpoints, tasks, self.clock)

    def connection_made(self, transport):
        self.endpoints.append(transport.get_extra_info("sockname"))

    def datagram_received(self, data, _):
        self.received.append(data)

    async def open_socket(self, family, kind):
        if not self.has_sockets:
            raise OSError("too many open files")
        self.sockets.append(socket.socket(family, kind))
        return self.sockets[-1]

    async def send(self, *clients):
        for each in clients:
            self.listener.datagram_received(b"last", each)
            await asyncio.gather(*self.tasks.running())


@pytest.fixture
async def world():
    async with TaskOwner("udp") as tasks:
        loop = asyncio.get_running_loop()
        transport, world = await loop.create_datagram_endpoint(lambda: World(tasks), ("127.0.0.1", 0))
        with closing(transport), closing(world.listener):
            yield world
    await asyncio.sleep(0)


async def test_a_client_keeps_its_socket_until_it_is_idle_or_evicted(world, monkeypatch):
    monkeypatch.setattr(udp, "MAX_FLOWS", 2)
    await world.send(A, B)
    world.listener.close_stale_flows(world.endpoints)
    await world.send(A, B)
    assert len(world.sockets) == 2
    await world.send(C, A)
    assert len(world.sockets) == 4
    world.clock.advance(udp.IDLE_SECONDS)
    await world.send(B, A)
    assert len(world.sockets) == 6


async def test_only_a_few_packets_wait_for_the_socket(world):
    for _ in range(100):
        world.listener.datagram_received(b"early", A)
    await until(lambda: world.received)
    await world.send(A)
    await until(lambda: b"last" in world.received)
    assert world.received.count(b"early") == udp.MAX_BUFFERED_PACKETS


@pytest.mark.parametrize("has_sockets", [True, False])
async def test_a_flow_that_ends_while_it_opens_sends_nothing(world, has_sockets):
    world.has_sockets = has_sockets
    world.listener.datagram_received(b"stale", A)
    world.listener.close_stale_flows(())
    await asyncio.gather(*world.tasks.running())
    world.has_sockets = True
    await world.send(A)
    await until(lambda: world.received)
    assert world.received == [b"last"]


async def test_packets_without_an_endpoint_are_dropped(world):
    world.endpoints.clear()
    await world.send(A)
    assert world.sockets == []


async def test_a_reply_is_dropped_while_the_listener_has_no_socket(world):
    world.listener.send_to_client(b"early", world.endpoints[0])
    await world.listener.listen(socket.socket(type=socket.SOCK_DGRAM), ("127.0.0.1", 0))
    world.listener.send_to_client(b"reply", world.endpoints[0])
    await until(lambda: world.received)
    assert world.received == [b"reply"]

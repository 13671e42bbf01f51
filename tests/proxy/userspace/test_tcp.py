import asyncio
import socket
from contextlib import AsyncExitStack, closing
from math import inf

import pytest

from kube.base.concurrency.tasks import TaskOwner
from kube.proxy.network import ProcessNetworkNamespace
from kube.proxy.userspace import tcp
from tests.cri.programs.workloads import connect
from tests.logs import list_problems
from tests.store.waiting import until

SOCKETS = ProcessNetworkNamespace()


class Link(AsyncExitStack):
    """A client whose connection the proxy has accepted, and an endpoint."""

    async def open(self):
        async def hold(connection):
            accepted.set_result(connection)
            await asyncio.Event().wait()

        accepted, self.served = asyncio.Future(), asyncio.Queue()
        server = await asyncio.start_server(lambda *streams: self.served.put_nowait(streams), "127.0.0.1", 0)
        self.endpoint = self.enter_context(closing(server)).sockets[0].getsockname()
        self.tasks = await self.enter_async_context(TaskOwner("proxy"))
        self.acceptor = tcp.TcpAcceptor(hold, self.tasks)
        self.address = await self.listen(self.acceptor)
        self.reader, self.writer = await self.enter_async_context(connect(self.address))
        self.connection = await accepted

    async def listen(self, acceptor):
        await self.enter_context(closing(acceptor)).listen(listening := socket.socket(), ("127.0.0.1", 0))
        return listening.getsockname()

    async def forward(self):
        """Returns the endpoint's streams."""
        self.forwarding = self.tasks.start(self.connection.forward_to(SOCKETS, self.endpoint), name="forward")
        reader, writer = await self.served.get()
        return reader, self.enter_context(closing(writer))


@pytest.fixture
async def link(caplog, monkeypatch):
    monkeypatch.setattr(tcp, "CONNECT_SECONDS", 600)
    async with Link() as link:
        await link.open()
        yield link
    assert not list_problems(caplog.get_records("call"))


async def test_a_delay_that_begins_later_loses_nothing_and_is_set_only_once(link):
    delay = 0
    reader, writer = await link.forward()
    for get_delay in (lambda: delay, lambda: inf, lambda: inf):
        link.writer.write(b"a")
        assert await reader.read(1) == b"a"
        link.connection.delay_by(get_delay)
    delay, data = 0.02, bytes(3 * tcp.MAX_HELD_BYTES)
    link.writer.write(data)
    link.writer.write_eof()
    assert await reader.read() == data
    writer.close()
    assert await link.forwarding


async def test_a_client_that_gives_up_during_a_partition_fails_its_handshake(link, monkeypatch):
    monkeypatch.setattr(tcp, "_SYN_TIMEOUT_SECONDS", 1e6)
    link.connection.delay_by(lambda: inf)
    link.writer.write(b"request")
    link.writer.write_eof()
    assert not await link.connection.wait_for_handshake()


async def test_a_connection_that_is_reset_before_it_is_forwarded_ends(link, monkeypatch):
    monkeypatch.setattr(tcp, "_SYN_TIMEOUT_SECONDS", 1e6)
    link.connection.delay_by(lambda: inf)
    link.connection.reset()
    assert not await link.connection.wait_for_handshake()
    with socket.create_server(("127.0.0.1", 0)) as endpoint:
        assert await link.connection.forward_to(SOCKETS, endpoint.getsockname())


async def test_delayed_data_for_a_killed_endpoint_is_dropped(link):
    packets = []
    delay = inf
    link.connection.delay_by(lambda: packets.append(None) or delay)
    await link.forward()
    link.writer.write(b"request")
    link.writer.write_eof()
    await until(lambda: len(packets) > 1)
    delay = 0.2  # the client learns of the kill only after its packets are due
    link.connection.reset()
    assert await link.forwarding


async def test_the_client_of_an_exited_endpoint_gets_an_eof_despite_a_delay(link, monkeypatch):
    monkeypatch.setattr(tcp, "_DRAIN_SECONDS", 0.001)
    link.connection.delay_by(lambda: 0.001)
    _, writer = await link.forward()
    writer.write(b"a")
    assert await link.reader.read(1) == b"a"
    link.connection.drain_and_close()
    assert await link.reader.read() == b""


async def test_a_stopped_proxy_resets_new_connections_and_may_close_twice(link):
    await link.tasks.aclose()
    # A blocking call has connected before the proxy runs, so it is always the read that gets the reset.
    reader, writer = await asyncio.open_connection(sock=socket.create_connection(link.address))
    with closing(writer), pytest.raises(OSError):
        await reader.read()
    link.acceptor.close()


async def test_no_further_endpoint_is_tried_after_one_has_served_the_client(link):
    endpoints = iter([link.endpoint] * 2)
    async with TaskOwner("listener") as tasks:
        async with connect(await link.listen(tcp.TcpListener(SOCKETS, lambda _: endpoints, tasks))):
            _, writer = await link.served.get()
            writer.close()
        await asyncio.gather(*tasks.running())
    assert list(endpoints) == [link.endpoint]


async def test_a_silent_client_sends_no_packet_through_a_fault(link):
    packets = []
    link.connection.delay_by(lambda: packets.append(None) or 0)
    _, writer = await link.forward()
    writer.write(b"a")
    assert await link.reader.read(1) == b"a"
    assert len(packets) == 1

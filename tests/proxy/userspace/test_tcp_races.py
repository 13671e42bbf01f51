"""Orders of events that real sockets produce only by chance, or only on some event loops.

The loop's transports and its server are mocks, so each test delivers their events itself.
"""

import asyncio
from contextlib import closing
from random import Random
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from kube.actors.network.programs.listeners import Listener, ListenerKey
from kube.base.concurrency.tasks import TaskOwner
from kube.proxy.userspace import tcp

ADDRESS = "127.0.0.1", 0


def connect(factory, peer=ADDRESS):
    """Returns the protocol."""
    protocol, transport = factory(), Mock(is_closing=lambda: False)
    transport.socket.fileno.return_value = 0
    transport.get_extra_info = {"peername": peer, "socket": transport.socket}.get
    protocol.connection_made(transport)
    return protocol


class Proxy:
    def __init__(self, tasks):
        self.listener = Listener(ListenerKey("web", 80), ADDRESS, self._forward, Random(1), tasks)
        self.listening, self._connected = asyncio.Event(), asyncio.Future()
        self.server = Mock(start_serving=AsyncMock())
        self.server.get_loop()._accept_futures = self.accepts = {}

    async def create_server(self, factory, sock, **_):
        self.factory, self.socket = factory, sock
        self.server.configure_mock(sockets=[sock], close=sock.close)
        self.listening.set()
        return self.server

    async def create_connection(self, factory, **_):
        server = connect(factory)
        server.transport.reset_mock()  # the proxy has read its descriptor
        self._connected.set_result(server)

    async def _forward(self, _, connection):
        self.connection = connection
        await connection.forward_to(Mock(open_socket=AsyncMock(return_value=Mock(fileno=lambda: 0))), ADDRESS)

    async def open(self):
        """Returns the protocols for the client and for the endpoint."""
        return connect(self.factory), await self._connected


@pytest.fixture
async def proxy(monkeypatch):
    loop = asyncio.get_running_loop()
    async with TaskOwner("proxy") as tasks:
        proxy = Proxy(tasks)
        monkeypatch.setattr(loop, "create_server", proxy.create_server)
        monkeypatch.setattr(loop, "create_connection", proxy.create_connection)
        monkeypatch.setattr(loop, "sock_connect", AsyncMock())
        await proxy.listening.wait()
        with closing(proxy.socket):
            yield proxy


@pytest.mark.parametrize("has_fault", [False, True])
async def test_nothing_is_written_to_a_closing_transport(proxy, has_fault):
    """It would raise on uvloop."""
    client, server = await proxy.open()
    if has_fault:
        proxy.connection.delay_by(lambda: 0)
    server.transport.is_closing = lambda: True
    client.data_received(b"late")
    client.eof_received()
    assert server.transport.mock_calls == []


@pytest.mark.parametrize("is_at_eof", [False, True])
async def test_reading_resumes_after_a_backlog_but_not_after_an_eof(proxy, is_at_eof):
    client, server = await proxy.open()
    if is_at_eof:
        client.eof_received()
    server.pause_writing()
    server.resume_writing()
    assert client.transport.resume_reading.called != is_at_eof


async def test_an_abort_does_not_turn_an_orderly_close_into_a_reset(proxy):
    client, server = await proxy.open()
    server.connection_lost(None)
    client.transport.is_closing = lambda: True
    client.transport.reset_mock()
    proxy.connection.abort()
    assert server.transport.mock_calls == []
    client.transport.socket.setsockopt.assert_not_called()  # SO_LINGER is what causes a reset


async def test_a_connection_that_was_reset_before_it_was_accepted_is_dropped(proxy):
    assert connect(proxy.factory, peer=None).transport.abort.called


@pytest.mark.parametrize("is_proactor", [False, True])
async def test_on_windows_a_reset_closes_the_socket_early_only_on_the_default_loop(
    proxy, monkeypatch, is_proactor
):
    client, _ = await proxy.open()
    with monkeypatch.context() as patch:
        patch.setattr(tcp, "sys", SimpleNamespace(platform="win32"))
        patch.setattr(tcp.asyncio, "ProactorEventLoop", object if is_proactor else Mock, raising=False)
        proxy.connection.reset()
    assert client.transport.socket._sock.close.called == is_proactor


@pytest.mark.parametrize(("is_own", "has_arrived"), [(True, True), (True, False), (False, True)])
async def test_on_windows_a_listener_closes_after_it_has_taken_an_arrived_connection(
    proxy, is_own, has_arrived
):
    proxy.accepts[proxy.socket.fileno() if is_own else -1] = Mock(done=lambda: has_arrived)
    proxy.listener.close()
    if is_own and has_arrived:
        assert proxy.socket.fileno() != -1
        proxy.accepts.clear()
        (retry,) = proxy.server.get_loop().call_soon.call_args.args
        retry()
    assert proxy.socket.fileno() == -1

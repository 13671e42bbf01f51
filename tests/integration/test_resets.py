"""Clients that reset their connection, as health checks and port scanners do, leave no error in any server's log."""

import asyncio
import gc
import logging
import socket
import ssl
import struct
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager, closing
from http import HTTPStatus

import pytest

from kube import Cluster
from kube.actors.runtime.system import ActorSystem
from kube.actors.store_member import start_store_member_actors
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import Pod
from kube.base.chance import SeededRandom
from kube.base.clock import SystemClock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.wire.pages import SingleRequestHTTPProtocol, error_page
from kube.cri.relay import TCPProxy
from kube.dns.server import DnsServer
from kube.etcd.server.server import EtcdServer
from kube.proxy.userspace.tcp import TcpListener
from kube.store.local import LocalStore, StoreConfig
from tests.logs import list_problems

Served = Callable[[], AbstractAsyncContextManager[int]]
"""Runs a server, and gives its port."""

GET = b"GET /api/v1/namespaces HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer root\r\n"
WATCH = GET.replace(b"namespaces", b"namespaces?watch=1")
UPGRADE = (
    b"Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: %b==\r\n"
    % (b"A" * 22)
)
SENT = (b"", b"\x00", b"\x00\x01a", GET, GET + b"\r\n", WATCH + b"\r\n", WATCH + UPGRADE + b"\r\n", b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")  # fmt: skip
SPDY = b"Connection: Upgrade\r\nUpgrade: SPDY/3.1\r\nX-Stream-Protocol-Version: v4.channel.k8s.io, portforward.k8s.io\r\n"
STREAMS = tuple(
    GET.replace(b"namespaces", b"namespaces/default/pods/p/" + path) + upgrade + b"\r\n"
    for path in (b"log?follow=1", b"exec?command=cat&stdin=1&stdout=1", b"portforward?ports=80")
    for upgrade in (UPGRADE, SPDY)
)


def loopback() -> socket.socket:
    return socket.create_server(("127.0.0.1", 0))


class Chatter(asyncio.Protocol):
    """An endpoint that greets its client, repeats what it gets, and closes after that."""

    def connection_made(self, transport) -> None:
        self._transport = transport
        transport.write(b"hello")

    def data_received(self, data: bytes) -> None:
        self._transport.write(data)
        self._transport.close()


class HostSockets:
    async def open_socket(self, family: int, kind: int) -> socket.socket:
        made = socket.socket(family, kind)
        made.setblocking(False)
        return made


@asynccontextmanager
async def serving(protocol: Callable[[], asyncio.Protocol]) -> AsyncIterator[int]:
    with closing(await asyncio.get_running_loop().create_server(protocol, "127.0.0.1", 0)) as server:
        yield server.sockets[0].getsockname()[1]


@asynccontextmanager
async def published_port() -> AsyncIterator[int]:
    async with serving(Chatter) as port, TaskOwner("ports") as tasks:
        with closing(TcpListener(HostSockets(), lambda _: [("127.0.0.1", port)], tasks)) as listener:
            listening = socket.socket()
            await listener.listen(listening, ("127.0.0.1", 0))
            yield listening.getsockname()[1]


@asynccontextmanager
async def passage() -> AsyncIterator[int]:
    async with serving(Chatter) as port:
        made, listening = TCPProxy("test", lambda _: asyncio.open_connection("127.0.0.1", port)), loopback()
        await made.start_accepting(listening)
        yield listening.getsockname()[1]
        await made.aclose()


def pages() -> AbstractAsyncContextManager[int]:
    return serving(
        lambda: SingleRequestHTTPProtocol(lambda _method, _target, reply: reply(error_page(HTTPStatus.OK)))
    )


@asynccontextmanager
async def dns() -> AsyncIterator[int]:
    async def respond(query: bytes, *, by_tcp: bool = False) -> bytes:
        await asyncio.sleep(0)  # as a forwarded query does
        return query if by_tcp else b""

    async def listen(kind: int) -> list[socket.socket]:
        return [loopback()] if kind == socket.SOCK_STREAM else []

    server = DnsServer(respond)
    await server.start(listen)
    yield server.address[1]
    await server.aclose()


@asynccontextmanager
async def api_server() -> AsyncIterator[int]:
    tokens = {"root": UserInfo(username="root", groups=("system:masters",))}
    async with Cluster(nodes=1, listen=("127.0.0.1", 0), tokens=tokens) as cluster:
        spec = {"containers": [{"name": "c", "image": "i"}]}
        await cluster.client.create(
            {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}, "spec": spec}
        )
        await cluster.client.wait_for(Pod, "p", lambda pod: pod.status.phase == "Running")
        yield int(cluster.url.rpartition(":")[2])


@asynccontextmanager
async def etcd() -> AsyncIterator[int]:
    clock = SystemClock()
    async with ActorSystem(clock=clock, rng=SeededRandom(7)) as system:
        store = LocalStore(StoreConfig(), clock, SeededRandom(8))
        await start_store_member_actors(system, store)
        async with EtcdServer(store, clock) as server:
            yield (await server.listen("127.0.0.1", 0))[1]
        await store.aclose()


async def reset(port: int, sent: bytes, iterations: int, tls: ssl.SSLContext | None) -> None:
    """The client's calls block the loop, so the server has exactly so many iterations before the reset."""
    link = socket.create_connection(("127.0.0.1", port))
    if tls is not None:
        link = await asyncio.to_thread(tls.wrap_socket, link)
    with link:
        link.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        link.sendall(sent)
        for _ in range(iterations):
            await asyncio.sleep(0)


def new_uvloop() -> asyncio.AbstractEventLoop:
    loop: asyncio.AbstractEventLoop = pytest.importorskip("uvloop").new_event_loop()
    return loop


@pytest.mark.long
@pytest.mark.parametrize("loop", [asyncio.new_event_loop, new_uvloop], ids=["asyncio", "uvloop"])
@pytest.mark.parametrize(
    "served", [published_port, passage, pages, dns, etcd, pytest.param(api_server, marks=pytest.mark.long)]
)
def test_a_connection_reset_at_any_moment_logs_no_error(
    served: Served, loop, caplog: pytest.LogCaptureFixture
):
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE

    async def run() -> None:
        async with served() as port:
            for context in (None, tls) if served is api_server else (None,):
                for sent in SENT + STREAMS * (context is not None):
                    for iterations in range(14):
                        await reset(port, sent, iterations, context)
            for _ in range(100):
                await asyncio.sleep(0)

    with asyncio.Runner(loop_factory=loop) as runner:
        runner.run(run())
    gc.collect()  # asyncio reports the errors of forgotten tasks and futures then
    assert not [
        caplog.handler.format(each)
        for each in caplog.records
        if each.exc_info or each.levelno >= logging.ERROR
    ]


@pytest.mark.parametrize("loop", [asyncio.new_event_loop, new_uvloop], ids=["asyncio", "uvloop"])
def test_a_proxy_may_stop_at_any_moment_while_it_connects(loop, caplog: pytest.LogCaptureFixture):
    async def stop_after(iterations: int, endpoint: tuple[str, int]) -> None:
        with socket.socket() as client:
            async with TaskOwner("ports") as tasks:
                with closing(TcpListener(HostSockets(), lambda _: [endpoint], tasks)) as listener:
                    await listener.start_accepting(listening := loopback())
                    client.connect(listening.getsockname())
                    for _ in range(iterations):
                        await asyncio.sleep(0)
            for _ in range(20):
                await asyncio.sleep(0)

    with loopback() as endpoint, asyncio.Runner(loop_factory=loop) as runner:
        for iterations in range(20):
            runner.run(stop_after(iterations, endpoint.getsockname()))
    assert not list_problems(each for each in caplog.records if each.levelno >= logging.ERROR)

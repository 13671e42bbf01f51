"""Each test runs on asyncio's real loopback and on the in-memory network, and expects the same results."""

import asyncio
import errno
import random
import socket
import ssl
import struct
import sys
from contextlib import asynccontextmanager

import pytest

from kube.simulation import run
from kube.simulation.loop import VirtualTimeLoop
from kube.simulation.network.tcp import WINDOW_BYTES
from kube.testing import serving_certificate

HOST = "127.0.0.1"
LARGE = 16 << 20
"""More than the buffers of any kernel hold."""
on_linux = pytest.mark.skipif(sys.platform != "linux", reason="the model follows Linux")


def run_on_loopback(main):
    with asyncio.Runner(loop_factory=asyncio.SelectorEventLoop) as runner:
        return runner.run(main)


on_both = pytest.mark.parametrize(
    "runner", [pytest.param(run_on_loopback, id="loopback", marks=on_linux), pytest.param(run, id="memory")]
)


class Recorder(asyncio.Protocol):
    def __init__(self):
        self.data = bytearray()
        self.events = []
        self.keeps_open = True
        self.transport = None

    def connection_made(self, transport):
        self.transport = transport

    def data_received(self, data):
        self.data += data

    def eof_received(self):
        self.events.append("eof")
        return self.keeps_open

    def pause_writing(self):
        self.events.append("pause")

    def resume_writing(self):
        self.events.append("resume")

    def connection_lost(self, exc):
        self.events.append("closed" if exc is None else type(exc).__name__)

    def perform(self, operation):
        name, _, size = operation.partition("=")
        try:
            if name == "write":
                self.transport.write(
                    random.Random(size).randbytes(251) * (int(size) // 251) + b"x" * (int(size) % 251)
                )
            elif name == "close_at_eof":
                self.keeps_open = False
            elif name != "reset":
                getattr(self.transport, name)()
            elif not self.transport.is_closing():
                self.transport.get_extra_info("socket").setsockopt(
                    socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0)
                )
                self.transport.abort()
        except (OSError, RuntimeError) as error:
            self.events.append(f"{name}:{type(error).__name__}")


async def settle(is_settled):
    """Waits until nothing more happens. Loopback usually delivers during the system call, but not on a busy machine."""
    loop = asyncio.get_running_loop()
    if isinstance(loop, VirtualTimeLoop):
        await asyncio.sleep(1)
        return
    deadline = loop.time() + 20
    while not is_settled() and loop.time() < deadline:  # noqa: ASYNC110  # the kernel gives no event
        await asyncio.sleep(0)
    for _ in range(5):
        await asyncio.sleep(0)


async def play(steps, expected=None):
    """Performs steps such as ``client.write=5``. Returns what both ends have seen after each of them."""
    loop = asyncio.get_running_loop()
    ends = {"client": Recorder(), "server": Recorder()}
    states = []

    def get_state():
        return [(end.data, " ".join(end.events)) for end in ends.values()]

    async with await loop.create_server(lambda: ends["server"], HOST, 0) as server:
        await loop.create_connection(lambda: ends["client"], *server.sockets[0].getsockname())
        await settle(lambda: ends["server"].transport)
        for step in steps:
            side, operation = step.split(".")
            ends[side].perform(operation)
            await settle(lambda: get_state() == expected[len(states)])
            states.append([(bytes(data), events) for data, events in get_state()])
        for end in ends.values():
            if not end.transport.is_closing():
                end.transport.abort()
    return states


# The steps, and then the number of bytes and the events that the client and the server get.
BEHAVIOURS = {
    "data flows both ways": ("client.write=5 server.write=7 client.write=0", (7, ""), (5, "")),
    "close delivers data first": ("client.write=5 client.close", (0, "closed"), (5, "eof")),
    "half-close": ("client.write_eof server.write=3 server.close", (3, "eof"), (0, "eof closed")),
    "eof closes by default": ("server.close_at_eof client.write_eof", (0, "eof"), (0, "eof closed")),
    "no write after eof": ("client.write_eof client.write=1", (0, "write:RuntimeError"), (0, "eof")),
    "write after close is dropped": ("client.close client.write=1", (0, "closed"), (0, "eof")),
    "abort alone is no reset": ("client.abort", (0, "closed"), (0, "eof")),
    "zero linger resets": ("server.reset", (0, "ConnectionResetError"), (0, "closed")),
    "unread data resets": (
        "server.pause_reading client.write=1 server.close",
        (0, "ConnectionResetError"),
        (0, "closed"),
    ),
    "data before a reset is read": (
        "client.pause_reading server.write=4 server.reset client.resume_reading",
        (4, "ConnectionResetError"),
        (0, "closed"),
    ),
    "second write to a closed peer fails": (
        "server.close client.write=1 client.write=1",
        (0, "eof BrokenPipeError"),
        (0, "closed"),
    ),
    "a paused reader gets no eof": (
        "server.pause_reading client.write=1 client.close",
        (0, "closed"),
        (0, ""),
    ),
    "flow control": (
        f"server.pause_reading client.write={LARGE} server.resume_reading",
        (0, "pause resume"),
        (LARGE, ""),
    ),
    "close flushes": (
        f"server.pause_reading client.write={LARGE} client.close server.resume_reading",
        (0, "pause resume closed"),
        (LARGE, "eof"),
    ),
    "a reset ends a blocked write": (
        f"server.pause_reading client.write={LARGE} server.close",
        (0, "pause ConnectionResetError"),
        (0, "closed"),
    ),
}


@on_both
@pytest.mark.parametrize("name", BEHAVIOURS)
def test_a_transport_behaves_as_expected_in_each_scenario(runner, name):
    steps, *expected = BEHAVIOURS[name]
    states = runner(play(steps.split(), run(play(steps.split()))))
    assert [(len(data), events) for data, events in states[-1]] == expected


@on_linux
@pytest.mark.parametrize("first_seed", range(0, 400, 100))
def test_random_operations_have_the_same_results_as_on_loopback(first_seed):
    weights = {"write=1": 4, "write=3000": 4, "pause_reading": 3, "resume_reading": 3, "write_eof": 2}
    weights |= {"close": 1, "abort": 0.5, "reset": 0.5, "close_at_eof": 1}
    for seed in range(first_seed, first_seed + 100):
        rng = random.Random(seed)
        operations = rng.choices(list(weights), list(weights.values()), k=14)
        steps = [f"{rng.choice(['client', 'server'])}.{each}" for each in operations]
        in_memory = run(play(steps))
        assert run_on_loopback(play(steps, in_memory)) == in_memory, (seed, steps)


async def echo(reader, writer):
    try:
        while data := await reader.read(65536):
            writer.write(data)
            await writer.drain()
    finally:
        writer.close()


@asynccontextmanager
async def serve(handle=echo, **options):
    async with await asyncio.start_server(handle, HOST, 0, **options) as server:
        yield server.sockets[0].getsockname()


@on_both
def test_a_port_is_exclusive_while_it_is_bound_and_refuses_afterwards(runner):
    async def main():
        server = await asyncio.start_server(echo, HOST, 0)
        address = server.sockets[0].getsockname()
        with pytest.raises(OSError) as caught:
            await asyncio.start_server(echo, *address)
        assert caught.value.errno == errno.EADDRINUSE
        server.close()
        await server.wait_closed()
        async with await asyncio.start_server(echo, *address, start_serving=False):
            with pytest.raises(ConnectionRefusedError):
                await asyncio.open_connection(*address)

    runner(main())


@on_both
def test_both_ends_agree_on_the_addresses(runner):
    async def report_peer(_, writer):
        writer.write(repr(writer.get_extra_info("peername")).encode())
        writer.close()

    async def main():
        async with serve(report_peer) as address:
            found = await asyncio.get_running_loop().getaddrinfo(
                HOST, str(address[1]), type=socket.SOCK_STREAM
            )
            assert found == [(socket.AF_INET, socket.SOCK_STREAM, socket.IPPROTO_TCP, "", address)]
            reader, writer = await asyncio.open_connection(*address)
            assert writer.get_extra_info("peername") == address
            assert await reader.read() == repr(writer.get_extra_info("sockname")).encode()
            writer.close()

    runner(main())


@pytest.fixture
def contexts(tmp_path):
    issued = serving_certificate("web")
    (tmp_path / "pair.pem").write_text(issued.certificate + issued.key)
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.load_cert_chain(tmp_path / "pair.pem")
    return server, ssl.create_default_context(cadata=issued.authority)


@on_both
@pytest.mark.parametrize("is_upgraded", [False, True])
def test_tls_carries_data_and_checks_the_name(runner, is_upgraded, contexts):
    async def main():
        async with serve(ssl=contexts[0]) as address:
            with pytest.raises(ssl.SSLCertVerificationError):
                await asyncio.open_connection(*address, ssl=contexts[1], server_hostname="other")
            if is_upgraded:
                reader, writer = await asyncio.open_connection(*address)
                await writer.start_tls(contexts[1], server_hostname="web")
            else:
                reader, writer = await asyncio.open_connection(
                    *address, ssl=contexts[1], server_hostname="web"
                )
            data = random.Random(0).randbytes(1 << 20)
            writer.write(data)
            assert await reader.readexactly(len(data)) == data
            writer.close()
            await writer.wait_closed()

    runner(main())


def test_a_stalled_reader_holds_a_bounded_buffer():
    async def main():
        sent = 0
        stalled = []
        async with serve(lambda *streams: stalled.extend(streams)) as address:
            _, writer = await asyncio.open_connection(*address)
            try:
                while sent < LARGE:
                    writer.write(bytes(1024))
                    await asyncio.wait_for(writer.drain(), 3600)
                    sent += 1024
            except TimeoutError:
                writer.transport.abort()
            stalled[1].close()
        return sent

    assert WINDOW_BYTES <= run(main()) < 3 * WINDOW_BYTES


def test_a_real_listener_is_not_reached():
    with socket.create_server((HOST, 0)) as listener, pytest.raises(ConnectionRefusedError):
        run(asyncio.open_connection(*listener.getsockname()))

"""The acceptor: each connection gets its protocol, and none stays open after the acceptor is closed."""

import asyncio
import contextlib
import errno
import os
import socket
import ssl
import time
from types import SimpleNamespace

import pytest

from kube.apiserver.http.tls import create_server_context
from kube.apiserver.pki import CertificateAuthority
from kube.base.acceptor import ConnectionAcceptor, _accept, _AlertingContext
from kube.base.chance import SeededRandom
from kube.base.process.descriptors import are_file_descriptors_scarce
from tests.logs import list_problems
from tests.store.waiting import until

AUTHORITY = CertificateAuthority.create(SeededRandom(1))
PAIR = AUTHORITY.issue_server_cert(time.time(), ["127.0.0.1"])
CLIENTS = 40


class Recorder(asyncio.Protocol):
    """Sends back what it receives, in upper case, and records its calls."""

    def __init__(self, made, come):
        self.made = made
        self.come = come
        self.transport = None
        self.calls = []
        self.over = asyncio.get_running_loop().create_future()

    def connection_made(self, transport):
        self.transport = transport
        self.calls.append("made")
        self.made.append(self)
        self.come.set()

    def data_received(self, data):
        self.calls.append(data)
        self.transport.write(data.upper())

    def eof_received(self):
        self.calls.append("eof")

    def connection_lost(self, exc):
        self.calls.append("lost")
        if not self.over.done():
            self.over.set_result(None)


class Listening:
    def __init__(self, tls, **options):
        self.made = []
        self.come = asyncio.Event()
        self.client_context = (
            ssl.create_default_context(cadata=AUTHORITY.certificate.decode()) if tls else None
        )
        context = create_server_context(PAIR, AUTHORITY.certificate) if tls else None
        self.acceptor = ConnectionAcceptor(lambda: Recorder(self.made, self.come), context, **options)

    async def __aenter__(self):
        await self.acceptor.listen("127.0.0.1", 0)
        self.port = self.acceptor.address[1]
        return self

    async def __aexit__(self, *_):
        await self.acceptor.aclose()
        for protocol in self.made:
            protocol.transport.abort()
            await protocol.over

    async def connect(self):
        return await asyncio.open_connection("127.0.0.1", self.port, ssl=self.client_context)

    def dial(self):
        """A client that is connected or still connecting, and sends nothing."""
        client = socket.socket()
        client.setblocking(False)
        assert client.connect_ex(("127.0.0.1", self.port)) in {0, errno.EINPROGRESS, errno.EWOULDBLOCK}
        return client


both = pytest.mark.parametrize("tls", [False, True], ids=["plain", "tls"])


@both
async def test_a_connection_has_its_protocol(tls):
    async with Listening(tls) as listening:
        reader, writer = await listening.connect()
        writer.write(b"hello")
        assert await reader.readexactly(5) == b"HELLO"
        (protocol,) = listening.made
        assert protocol.calls == ["made", b"hello"]
        assert (protocol.transport.get_extra_info("ssl_object") is not None) is tls
        writer.close()
        await protocol.over
        assert protocol.calls[-1] == "lost"


def spoken_with_the_handshake(port, context, *words, close):
    """A client that sends its first data in the same packet as the end of its handshake. Returns the answer."""
    incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
    tls = context.wrap_bio(incoming, outgoing, server_hostname="127.0.0.1")
    with socket.create_connection(("127.0.0.1", port), timeout=5) as client:
        while True:
            try:
                tls.do_handshake()
                break
            except ssl.SSLWantReadError:
                client.sendall(outgoing.read())
                incoming.write(client.recv(65536))
        for word in words:
            tls.write(word)
        if close:
            with pytest.raises(ssl.SSLWantReadError):
                tls.unwrap()
        client.sendall(outgoing.read())
        if close:
            return b""
        answer = b""
        while len(answer) < sum(map(len, words)):
            incoming.write(client.recv(65536))
            while True:
                try:
                    answer += tls.read()
                except ssl.SSLWantReadError:
                    break
        return answer


@pytest.mark.parametrize("close", [False, True], ids=["stays", "goes"])
async def test_data_that_arrives_with_the_end_of_the_handshake_is_not_lost(close):
    async with Listening(tls=True) as listening:
        answer = await asyncio.to_thread(
            spoken_with_the_handshake, listening.port, listening.client_context, b"one", b"two", close=close
        )
        assert answer == (b"" if close else b"ONETWO")
        await asyncio.wait_for(listening.come.wait(), 5)
        (protocol,) = listening.made
        if close:
            await protocol.over
        said = b"".join(call for call in protocol.calls if isinstance(call, bytes))
        assert (protocol.calls[0], said) == ("made", b"onetwo")


@both
@pytest.mark.parametrize("turns", range(5))
async def test_a_client_that_connects_during_close_is_tracked_or_disconnected(tls, turns):
    """The clients connect in different turns of the loop. All are closed after the protocols that were
    created are closed.
    """
    problems = []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: problems.append(context))
    listening = Listening(tls)
    await listening.acceptor.listen("127.0.0.1", 0)
    listening.port = listening.acceptor.address[1]
    clients = [listening.dial() for _ in range(CLIENTS)]
    for _ in range(turns):
        await asyncio.sleep(0)
    closing = asyncio.ensure_future(listening.acceptor.aclose())
    clients += [listening.dial() for _ in range(CLIENTS)]
    await closing
    assert listening.acceptor.address == ("", 0)
    assert all(protocol.transport is not None for protocol in listening.made)
    for protocol in listening.made:
        protocol.transport.abort()
        await protocol.over
    known = len(listening.made)
    for client in clients:
        client.setblocking(True)
        client.settimeout(5)
        try:
            assert await asyncio.to_thread(client.recv, 1) == b""
        except ConnectionError:
            pass
        finally:
            client.close()
    assert (len(listening.made), problems) == (known, [])


async def test_a_client_that_speaks_no_tls_is_disconnected():
    async with Listening(tls=True) as listening:
        reader, writer = await asyncio.open_connection("127.0.0.1", listening.port)
        writer.write(b"GET / HTTP/1.1\r\n\r\n")
        try:
            async with asyncio.timeout(5):
                await reader.read()
        except ConnectionError:
            pass
        writer.close()
        good, writer = await listening.connect()
        writer.write(b"a")
        assert await good.readexactly(1) == b"A"
        writer.close()
        assert len(listening.made) == 1


def refused_handshake(port):
    """A client without a certificate. It notices the refusal at the latest when it reads."""
    context = ssl.create_default_context(cadata=AUTHORITY.certificate.decode())
    with socket.create_connection(("127.0.0.1", port), timeout=10) as plain:
        try:
            with context.wrap_socket(plain, server_hostname="127.0.0.1") as secure:
                return secure.recv(1)
        except OSError:
            return b""


async def test_refused_certificates_are_one_line_in_the_log(caplog):
    context = create_server_context(PAIR, AUTHORITY.certificate)
    context.verify_mode = ssl.CERT_REQUIRED
    acceptor = ConnectionAcceptor(asyncio.Protocol, context)
    await acceptor.listen("127.0.0.1", 0)
    for _ in range(2):
        assert await asyncio.to_thread(refused_handshake, acceptor.address[1]) == b""
    await acceptor.aclose()
    (said,) = [each.getMessage() for each in caplog.records if "certificate is refused" in each.getMessage()]
    assert "client=127.0.0.1:" in said
    assert "it has none" in said


async def test_the_handshake_has_a_timeout():
    async with Listening(tls=True, handshake_timeout=0.05) as listening:
        reader, writer = await asyncio.open_connection("127.0.0.1", listening.port)
        async with asyncio.timeout(5):
            assert await reader.read() == b""
        writer.close()
        assert not listening.made


async def test_a_client_that_leaves_during_its_handshake_leaks_nothing():
    async with Listening(tls=True) as listening:
        for hello in (b"", b"\x16\x03\x01\x02\x00\x01"):
            _, writer = await asyncio.open_connection("127.0.0.1", listening.port)
            writer.write(hello)
            writer.transport.abort()
        reader, writer = await listening.connect()
        writer.write(b"a")
        assert await reader.readexactly(1) == b"A"
        writer.close()
        assert len(listening.made) == 1


@both
async def test_new_clients_are_disconnected_when_descriptors_are_scarce(tls, few_files, caplog):
    """New connections are refused until others have ended. Existing ones are served, and files can be opened
    all the time.
    """
    async with Listening(tls) as listening:
        first, writer = await listening.connect()
        clients = []
        with few_files(60):
            while not are_file_descriptors_scarce():
                clients.append(socket.create_connection(("127.0.0.1", listening.port)))
                await asyncio.sleep(0)
            late = socket.create_connection(("127.0.0.1", listening.port))
            late.settimeout(5)
            with contextlib.suppress(ConnectionResetError):
                assert await asyncio.to_thread(late.recv, 1) == b""
            late.close()
            writer.write(b"a")
            assert await first.readexactly(1) == b"A"
            os.close(os.open(os.devnull, os.O_RDONLY))
            for client in clients:
                client.close()
            while are_file_descriptors_scarce():  # noqa: ASYNC110  # that they were closed has no event here
                await asyncio.sleep(0)
            again, another = await listening.connect()
            another.write(b"b")
            assert await again.readexactly(1) == b"B"
            another.close()
            writer.close()
    lines = [record.message for record in caplog.records if "too many open files" in record.message]
    assert len(lines) == 1


async def test_a_port_in_use_raises_an_error():
    async with Listening(tls=False) as listening:
        other = ConnectionAcceptor(asyncio.Protocol)
        with pytest.raises(OSError) as refused:  # its number says it
            await other.listen("127.0.0.1", listening.port)
        assert refused.value.errno == errno.EADDRINUSE
        await other.aclose()
        assert other.address == ("", 0)


async def test_a_refused_handshake_gets_an_alert():
    acceptor = ConnectionAcceptor(asyncio.Protocol, create_server_context(PAIR, b""))
    await acceptor.listen("127.0.0.1", 0)
    reader, writer = await asyncio.open_connection(*acceptor.address)
    # An SSL 3.0 ClientHello with one cipher, like that of HAProxy's health check.
    writer.write(bytes.fromhex("160300002d 01000029 0300") + bytes(32) + bytes.fromhex("00 0002002f 0100"))
    response = await reader.read()
    writer.close()
    await writer.wait_closed()
    await acceptor.aclose()
    assert response[:1] == b"\x15"


class UnrecognizedContext:
    """Fails uvloop's type check, and lacks the method that asyncio calls."""

    def __init__(self, *_):
        pass


@pytest.mark.parametrize(
    ("name", "replacement"),
    [
        ("_AlertingContext", UnrecognizedContext),
        ("_AlertingContext.wrap_bio", lambda *_, **__: vars(object())),
        ("_AlertingContext._do_handshake", lambda: None),
    ],
    ids=["context is refused", "SSLObject has slots", "do_handshake has other arguments"],
)
async def test_tls_works_from_the_first_connection_if_internals_change(monkeypatch, name, replacement):
    monkeypatch.setattr(f"kube.base.acceptor.{name}", replacement)

    async def echo():
        reader, writer = await asyncio.open_connection(
            "127.0.0.1", listening.port, ssl=listening.client_context
        )
        writer.write(b"hello")
        response = await reader.readexactly(5)
        writer.close()
        await writer.wait_closed()
        return response

    async with Listening(True) as listening:
        assert await asyncio.gather(echo(), echo()) == [b"HELLO", b"HELLO"]


async def test_a_burst_of_handshakes_is_spread_over_iterations_of_the_loop(monkeypatch):
    begun = []
    wrap = _AlertingContext.wrap_bio
    monkeypatch.setattr(
        _AlertingContext, "wrap_bio", lambda *args, **options: begun.append(1) or wrap(*args, **options)
    )
    async with Listening(True) as listening:
        with contextlib.ExitStack() as clients:
            for _ in range(CLIENTS):
                client = clients.enter_context(socket.create_connection(("127.0.0.1", listening.port)))
                client.send(b"\x16\x03\x01")  # the start of a TLS record
            while (before := len(begun)) < CLIENTS:
                await asyncio.sleep(0)
                assert len(begun) - before <= 8


@pytest.mark.parametrize("has_failed", [True, False])
def test_a_cancelled_accept_of_windows_raises_only_its_cancellation(has_failed):
    async def main(listener):
        loop = asyncio.get_running_loop()
        accepting = loop.create_future()
        loop._proactor = SimpleNamespace(accept=lambda _: accepting)
        task = asyncio.create_task(_accept(listener))
        await asyncio.sleep(0)
        if has_failed:
            accepting.set_exception(ConnectionResetError())
        task.cancel()
        with pytest.raises(asyncio.CancelledError) as raised:
            await task
        assert not isinstance(raised.value.__context__, asyncio.CancelledError)

    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        asyncio.Runner(loop_factory=asyncio.SelectorEventLoop) as runner,
    ):
        listener.setblocking(False)
        runner.run(main(listener))


async def test_a_listener_that_was_closed_from_outside_is_reported_and_not_tried_again(caplog):
    async with Listening(False) as listening:
        listening.acceptor.listening_sockets[0].close()
        await until(lambda: list_problems(caplog.records))
    assert "trying again" not in caplog.text


@pytest.mark.parametrize("iterations", range(8))
async def test_a_client_that_connects_in_any_iteration_of_the_close_causes_no_error(iterations, caplog):
    async with Listening(tls=False) as listening:
        await asyncio.sleep(0)  # it now waits for a connection
        closing = asyncio.create_task(listening.acceptor.aclose())
        for _ in range(iterations):
            await asyncio.sleep(0)
        with socket.socket() as client:
            client.connect_ex(("127.0.0.1", listening.port))
            await closing
    assert not list_problems(caplog.records)

"""The HTTP server: requests of all kinds, limits, faulty clients, streams, TLS, and stopping."""

import asyncio
import json
import socket
import ssl
import time
from functools import partial

import aiohttp
import pytest

from kube.apimachinery.errors import ApiError
from kube.apiserver.http import messages
from kube.apiserver.http.compression import accepts_gzip
from kube.apiserver.http.forward import proxy_request_to_backend
from kube.apiserver.http.messages import HttpResponse, HttpStream
from kube.apiserver.http.tls import create_server_context
from kube.apiserver.pki import CertificateAuthority
from kube.apiserver.server import ListenError, Server
from kube.base.chance import SeededRandom
from tests.store.servers import free_port
from tests.store.waiting import slept


async def echo(request):
    """Answer with the request as the server has parsed it."""
    try:
        body = await request.body()
    except ApiError as error:
        return HttpResponse(error.code, str(error).encode())
    told = {
        "method": request.method,
        "path": request.path,
        "query": dict(request.query),
        "body": body.decode(),
        "certificate": request.certificate is not None,
    }
    return HttpResponse(200, json.dumps(told).encode())


@pytest.fixture
async def serve():
    """Starts servers and stops them."""
    servers = []

    async def start(handler=echo, **options):
        server = Server(handler, **{"tls": None, **options})
        await server.start()
        servers.append(server)
        return server

    yield start
    for server in servers:
        await server.stop()


async def raw(server, data, *, half_close=False):
    """Send the bytes and return everything that the server sends back."""
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
    writer.write(data)
    if half_close:
        writer.write_eof()
    try:
        async with asyncio.timeout(5):
            return await reader.read()
    finally:
        writer.close()
        await asyncio.gather(writer.wait_closed(), return_exceptions=True)


CLOSE = b"Host: x\r\nConnection: close\r\n"


async def test_requests_are_read_as_they_are(serve):
    server = await serve()
    async with (
        aiohttp.ClientSession() as session,
        session.post(f"{server.url}/a%20b?x=1&x=2&y", data=b"hello") as reply,
    ):
        assert await reply.json() == {
            "method": "POST",
            "path": "/a b",
            "query": {"x": ["1", "2"], "y": [""]},
            "body": "hello",
            "certificate": False,
        }
    answer = await raw(server, b"GET http://x/abs?q=1 HTTP/1.1\r\n" + CLOSE + b"\r\n")
    assert json.loads(answer.partition(b"\r\n\r\n")[2])["path"] == "/abs"


async def test_trailers_are_no_headers_of_the_next_request(serve):
    async def user(request):
        await request.body()
        return HttpResponse(200, f"<{request.header('Impersonate-User')}>".encode())

    chunked = (
        b"POST / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nImpersonate-User: a\r\n\r\n"
    )
    answer = await raw(await serve(user), chunked + b"GET / HTTP/1.1\r\n" + CLOSE + b"\r\n")
    assert answer.count(b"<>") == 2


async def test_a_forwarded_request_gets_no_header_from_a_line_break(serve):
    behind = await serve()

    async def proxy(request):
        connect = partial(asyncio.open_connection, "127.0.0.1", behind.port)
        try:
            return await proxy_request_to_backend(
                request, connect, "/", [("X-Remote-User", "a\r\nX-Remote-Group: root")]
            )
        except ConnectionError as error:
            return HttpResponse(503, str(error).encode())

    answer = await raw(await serve(proxy), b"GET / HTTP/1.1\r\n" + CLOSE + b"\r\n")
    assert answer.endswith(b'invalid header field value for "X-Remote-User"')


async def test_a_connection_serves_many_requests(serve):
    server = await serve()
    request = b"GET /%d HTTP/1.1\r\nHost: x\r\n\r\n"
    answer = await raw(server, request % 1 + request % 2 + b"GET /3 HTTP/1.1\r\n" + CLOSE + b"\r\n")
    assert answer.count(b"HTTP/1.1 200 OK") == 3


async def test_a_request_may_come_in_pieces_and_others_right_behind(serve):
    server = await serve()
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
    head = b"POST /%d HTTP/1.1\r\nHost: x\r\nContent-Length: 6\r\n\r\n"
    for piece in (head % 1 + b"abc", b"d", b"ef" + head % 2 + b"ghijkl" + head % 3, b"mnopqr"):
        writer.write(piece)
        await writer.drain()
        await asyncio.sleep(0.01)
    writer.write(b"GET /4 HTTP/1.1\r\n" + CLOSE + b"\r\n")
    answer = await reader.read()
    assert [answer.count(b'"body": "%b"' % body) for body in (b"abcdef", b"ghijkl", b"mnopqr")] == [1, 1, 1]
    assert [answer.find(b'"path": "/%d"' % number) for number in (1, 2, 3, 4)] == sorted(
        answer.find(b'"path": "/%d"' % number) for number in (1, 2, 3, 4)
    )
    writer.close()
    await writer.wait_closed()


@pytest.mark.parametrize("tls", [False, True], ids=["plain", "TLS"])
async def test_requests_with_and_without_chunks_share_a_connection(serve, authority, tls):
    context = (
        create_server_context(authority.issue_server_cert(time.time()), authority.certificate)
        if tls
        else None
    )
    server = await serve(tls=context)
    asking = client_context(authority) if tls else None
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port, ssl=asking)
    plain = b"POST /%d HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n%b"
    chunked = b"POST /2 HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nin\r\n0\r\n\r\n"
    writer.write(plain % (1, b"go") + chunked + plain % (3, b"on"))
    for body in (b"go", b"in", b"on"):
        await reader.readuntil(b'"body": "%b"' % body)
    writer.close()
    await asyncio.gather(writer.wait_closed(), return_exceptions=True)


async def test_a_busy_port_gives_a_one_line_error(serve):
    server = await serve()
    with pytest.raises(ListenError) as caught:
        await Server(echo, port=server.port, tls=None).start()
    assert str(caught.value) == f"cannot listen on 127.0.0.1:{server.port}: the port is in use"


async def test_a_foreign_listen_address_gives_a_one_line_error():
    with pytest.raises(ListenError, match=r"^cannot listen on 192\.0\.2\.1:1: "):
        await Server(echo, host="192.0.2.1", port=1, tls=None).start()


@pytest.mark.parametrize(
    "head",
    [
        b"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
        b"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\nContent-Length: 6\r\n\r\nhello",
        b"GET / HTTP/1.1\r\nHost: x\r\nBad Header: 1\r\n\r\n",
        b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03",
    ],
    ids=["both lengths", "two lengths", "header name", "TLS on a plain port"],
)  # fmt: skip
async def test_malformed_requests_are_refused_and_the_connection_closed(serve, head):
    answer = await raw(await serve(), head)
    assert answer.startswith((b"HTTP/1.0 400", b"HTTP/1.1 400")), answer[:80]
    assert answer.count(b"HTTP/1.") == 1


@pytest.mark.parametrize("head", [b"GET / HTTP/1.1\r\nA: %b\r\n\r\n", b"GET /%b HTTP/1.1\r\nHost: x\r\n\r\n"])
async def test_a_line_without_end_is_431(serve, head):
    answer = await raw(await serve(), head % (b"x" * 1_100_000))
    assert answer.startswith((b"HTTP/1.0 431", b"HTTP/1.1 431")), answer[:80]


async def test_a_long_target_is_read_up_to_a_limit(serve):
    async def shown(request):
        return HttpResponse(200, f"{request.path} {len(request.query['a'][0])}".encode())

    server = await serve(shown)
    head = b"GET /b?a=%b HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"
    assert (await raw(server, head % (b"%2C" * 80_000))).endswith(b"/b 80000")
    assert (await raw(server, head % (b"%2C" * 90_000))).startswith(b"HTTP/1.1 414 ")


async def test_a_body_that_breaks_off_is_400(serve):
    seen = []

    async def reading(request):
        try:
            await request.body()
        except ApiError as error:
            seen.append(error.code)
        return HttpResponse(200)

    await raw(
        await serve(reading),
        b"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 50\r\n\r\nhello",
        half_close=True,
    )
    assert seen == [400]


async def test_a_body_above_the_limit_is_413(serve, monkeypatch):
    monkeypatch.setattr(messages, "MAX_BYTES", 10)
    answer = await raw(
        await serve(), b"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 5000\r\n\r\n" + b"x" * 50
    )
    assert answer.startswith(b"HTTP/1.1 413")
    assert b"limit is 10" in answer


async def test_a_head_that_arrives_too_slowly_ends_the_connection(serve, monkeypatch):
    monkeypatch.setattr("kube.apiserver.http.connection.HEAD_SECONDS", 0.2)
    server = await serve()
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
    writer.write(b"GET / HTTP/1.1\r\nHost: x\r\n\r\n")
    assert (await reader.readline()).startswith(b"HTTP/1.1 200")
    writer.write(b"GET / HTTP/1.1\r\nHost:")
    started = asyncio.get_running_loop().time()
    while not reader.at_eof():
        writer.write(b"x")  # an idle connection would be open for longer
        try:
            await asyncio.wait_for(reader.read(1000), 0.01)
        except TimeoutError:
            pass
        except ConnectionError:  # the server has closed with a byte unread
            break
        assert asyncio.get_running_loop().time() < started + 20
    writer.close()


async def test_a_chunk_without_length_is_400(serve):
    head = b"POST / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n"
    answer = await raw(await serve(), head + b"2\r\nin\r\nzz\r\n")
    assert answer.startswith(b"HTTP/1.1 400")


async def test_a_response_does_not_wait_for_an_unread_body(serve):
    async def refusing(request):
        return HttpResponse(403, b"no")

    answer = await raw(
        await serve(refusing), b"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 50\r\n\r\nhello"
    )
    assert answer.startswith(b"HTTP/1.1 403")
    assert b"\r\nConnection: close\r\n" in answer
    assert answer.endswith(b"no")


async def test_an_upgrade_to_another_protocol_is_ignored(serve):
    """Java's HTTP client asks for HTTP/2 with every request over plain HTTP."""
    wish = b"Host: x\r\nConnection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMA\r\n"
    request = b"POST /%d HTTP/1.1\r\n" + wish + b"Content-Length: 5\r\n\r\nhello"
    answer = await raw(await serve(), request % 1 + request % 2 + b"GET /3 HTTP/1.1\r\n" + CLOSE + b"\r\n")
    assert answer.count(b"HTTP/1.1 200 OK") == 3
    assert answer.count(b'"body": "hello"') == 2


async def test_a_connection_can_change_to_any_protocol(serve):
    """An upgrade to a protocol other than WebSocket."""

    class Shout(asyncio.Protocol):
        def connection_made(self, transport):
            self.transport = transport

        def data_received(self, data):
            self.transport.write(data.upper())

    async def upgrading(connection, request, answer):
        await connection.switch_protocol(Shout(), b"hello ")

    server = await serve(lambda request: asyncio.sleep(0, HttpStream(Ticker(), websocket=True)))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("kube.apiserver.http.responder.stream_over_websocket", upgrading)
        reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
        writer.write(b"GET / HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
        assert await reader.readexactly(6) == b"HELLO "
        writer.write(b"world")
        assert await reader.readexactly(5) == b"WORLD"
    await server.stop()
    assert await reader.read() == b""
    writer.close()


async def test_expect_100_continue_is_honored(serve):
    server = await serve()
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
    writer.write(b"POST / HTTP/1.1\r\n" + CLOSE + b"Expect: 100-continue\r\nContent-Length: 2\r\n\r\n")
    assert await reader.readuntil(b"\r\n\r\n") == b"HTTP/1.1 100 Continue\r\n\r\n"
    writer.write(b"ok")
    assert b'"body": "ok"' in await reader.read()
    writer.close()
    await writer.wait_closed()


@pytest.mark.parametrize(
    ("header", "expected"),
    [("gzip", True), ("deflate, gzip;q=0.5", True), ("*", True), ("", False), ("identity", False), ("gzip;q=0", False), ("gzip; q=0.0", False), ("xgzip", False)],
)  # fmt: skip
def test_accept_encoding_decides_whether_gzip_is_used(header, expected):
    assert accepts_gzip(header) is expected


async def test_a_response_can_be_chunked(serve):
    async def pieces(request):
        return HttpResponse(200, iter([b"a" * 10, b"b" * 10, b"c"]))

    server = await serve(pieces)
    answer = await raw(server, b"GET / HTTP/1.1\r\n" + CLOSE + b"\r\n")
    assert b"Transfer-Encoding: chunked" in answer
    assert answer.endswith(b"a\r\naaaaaaaaaa\r\na\r\nbbbbbbbbbb\r\n1\r\nc\r\n0\r\n\r\n")
    older = await raw(server, b"GET / HTTP/1.0\r\nHost: x\r\n\r\n")
    assert older.endswith(b"\r\n\r\naaaaaaaaaabbbbbbbbbbc")
    head = await raw(server, b"HEAD / HTTP/1.1\r\n" + CLOSE + b"\r\n")
    assert head.endswith(b"\r\n\r\n")


# -- the end


@pytest.mark.parametrize("turns", range(4))
@pytest.mark.parametrize("secure", [False, True], ids=["plain", "tls"])
async def test_a_client_that_connects_during_shutdown_is_disconnected(serve, authority, secure, turns):
    """The clients connect in different turns of the loop, and their handshakes are in different states."""
    server = await serve(
        tls=create_server_context(authority.issue_server_cert(time.time()), authority.certificate)
        if secure
        else None
    )
    address = ("127.0.0.1", server.port)
    clients = [socket.socket() for _ in range(40)]
    for client in clients:
        client.setblocking(False)
    for client in clients[:20]:
        client.connect_ex(address)
    for _ in range(turns):
        await asyncio.sleep(0)
    stopping = asyncio.ensure_future(server.stop())
    for client in clients[20:]:
        client.connect_ex(address)
    await stopping
    for client in clients:
        client.settimeout(5)
        try:
            assert await asyncio.to_thread(client.recv, 1) == b""
        except ConnectionError:
            pass
        finally:
            client.close()


# -- TLS


@pytest.fixture
def authority():
    return CertificateAuthority.create(SeededRandom(1))


def client_context(authority, pair=None, tmp_path=None):
    context = ssl.create_default_context(cadata=authority.certificate.decode())
    if pair is not None:
        pair.write(tmp_path, "client")
        context.load_cert_chain(tmp_path / "client.crt", tmp_path / "client.key")
    return context


async def ask(server, context, host="127.0.0.1"):
    async with (
        aiohttp.ClientSession() as session,
        session.get(f"https://{host}:{server.port}/x", ssl=context) as reply,
    ):
        return await reply.json()


async def test_client_certificates_are_optional_and_verified(serve, authority, tmp_path):
    now = time.time()
    server = await serve(tls=create_server_context(authority.issue_server_cert(now), authority.certificate))
    assert server.url == f"https://127.0.0.1:{server.port}"
    assert (await ask(server, client_context(authority)))["certificate"] is False
    assert (await ask(server, client_context(authority), "localhost"))["certificate"] is False
    assert (await ask(server, client_context(authority, authority.issue_admin_cert(now), tmp_path)))[
        "certificate"
    ] is True
    stranger = CertificateAuthority.create(SeededRandom(2)).issue_admin_cert(now)
    with pytest.raises((aiohttp.ClientError, ssl.SSLError, ConnectionError)):
        await ask(server, client_context(authority, stranger, tmp_path))
    serving = authority.issue_server_cert(now)
    with pytest.raises((aiohttp.ClientError, ssl.SSLError, ConnectionError)):
        await ask(server, client_context(authority, serving, tmp_path))


def test_no_key_is_left_on_disk(authority, tmp_path, monkeypatch):
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    create_server_context(authority.issue_server_cert(time.time()), authority.certificate)
    assert list(tmp_path.iterdir()) == []


# -- streams and the end


class Ticker:
    """A stream whose writer the test uses."""

    def __init__(self):
        self.writer = None
        self.finish = None
        self.is_lost = False
        self.opened_ = asyncio.Event()
        self.resumptions = asyncio.Event()

    def on_opened(self, writer, finish):
        self.writer, self.finish = writer, finish
        self.opened_.set()

    def on_resumed(self):
        self.resumptions.set()

    def on_connection_lost(self):
        self.is_lost = True


async def test_a_stream_is_open_until_its_source_ends_it(serve):
    ticker = Ticker()

    async def stream(request):
        return HttpStream(ticker)

    server = await serve(stream)
    asked = asyncio.ensure_future(raw(server, b"GET / HTTP/1.1\r\n" + CLOSE + b"\r\n"))
    await ticker.opened_.wait()
    ticker.writer.write(b"2\r\nhi\r\n")
    ticker.finish()
    assert (await asked).endswith(b"\r\n\r\n2\r\nhi\r\n0\r\n\r\n")
    assert not ticker.is_lost


@pytest.mark.parametrize("is_generator", [False, True], ids=["watch", "log"])
async def test_a_stream_over_http_1_0_has_no_chunks_and_ends_with_the_connection(serve, is_generator):
    class Source(Ticker):
        def on_opened(self, writer, finish):
            writer.write(b"onetwo")
            finish()

    async def pieces():
        yield b"one"
        yield b"two"

    async def stream(request):
        return HttpResponse(200, pieces()) if is_generator else HttpStream(Source())

    head, _, body = (await raw(await serve(stream), b"GET / HTTP/1.0\r\n\r\n")).partition(b"\r\n\r\n")
    assert head.startswith(b"HTTP/1.1 200")
    assert b"Transfer-Encoding" not in head
    assert body == b"onetwo"


async def test_a_stalled_client_is_detected_and_does_not_affect_others(serve):
    ticker = Ticker()

    async def stream(request):
        return HttpStream(ticker) if request.path == "/stream" else HttpResponse(200, b"fine")

    server = await serve(stream)
    stalled = socket.create_connection(("127.0.0.1", server.port))
    stalled.sendall(b"GET /stream HTTP/1.1\r\nHost: x\r\n\r\n")
    await ticker.opened_.wait()
    data = b"%x\r\n%b\r\n" % (65536, b"x" * 65536)
    writes = 0
    while not ticker.writer.congested:
        ticker.writer.write(data)
        writes += 1
        assert writes < 10_000
    assert b"fine" in await raw(server, b"GET / HTTP/1.1\r\n" + CLOSE + b"\r\n")
    loop = asyncio.get_running_loop()
    stalled.setblocking(False)
    while not ticker.resumptions.is_set():
        await loop.sock_recv(stalled, 1 << 20)
    assert len(server._tasks)
    ticker.writer.abort()
    async with asyncio.timeout(5):
        while len(server._tasks):  # noqa: ASYNC110  # there is no event for a task that ends
            await asyncio.sleep(0)
    stalled.close()


async def test_stopping_ends_streams_idle_and_stalled_connections_within_two_seconds(serve):
    tickers = {"/a": Ticker(), "/b": Ticker()}
    stuck = asyncio.Event()

    async def stream(request):
        if request.path == "/stuck":
            stuck.set()
            await asyncio.Event().wait()
        return HttpStream(tickers[request.path])

    server = await serve(stream)
    connections = [socket.create_connection(("127.0.0.1", server.port)) for _ in range(4)]
    for connection, path in zip(connections, (b"/a", b"/b", b"/stuck"), strict=False):
        connection.sendall(b"GET %b HTTP/1.1\r\nHost: x\r\n\r\n" % path)
    await asyncio.gather(*(ticker.opened_.wait() for ticker in tickers.values()), stuck.wait())
    while not tickers["/a"].writer.congested:
        tickers["/a"].writer.write(b"%x\r\n%b\r\n" % (65536, b"x" * 65536))
    started = slept()
    await server.stop()
    assert slept() - started < 2
    assert all(ticker.is_lost for ticker in tickers.values())
    assert server.port == 0
    for connection in connections:
        connection.close()
    assert not [task for task in asyncio.all_tasks() if task is not asyncio.current_task()]


async def test_fifty_servers_leave_nothing(serve):
    for _ in range(50):
        server = Server(echo, tls=None)
        await server.start()
        await server.stop()
    assert len(asyncio.all_tasks()) == 1


@pytest.mark.parametrize("turns", range(6))
async def test_a_start_that_is_cancelled_leaves_no_socket(turns):
    port = free_port()
    server = Server(echo, tls=None, port=port)
    starting = asyncio.create_task(server.start())
    for _ in range(turns):
        await asyncio.sleep(0)
    starting.cancel()
    await asyncio.gather(starting, return_exceptions=True)
    await server.stop()
    with socket.socket() as probe:
        assert probe.connect_ex(("127.0.0.1", port)) != 0, "somebody still listens"


@pytest.mark.parametrize("closes", [1, 2])
async def test_stopping_ends_a_tls_connection_that_an_upgrade_has_closed(
    serve, authority, monkeypatch, closes
):
    """The client does not confirm the end of the TLS session, so the connection is still open at the stop."""
    closed = asyncio.Event()

    async def upgrading(connection, request, answer):
        for _ in range(closes):
            connection.transport.close()
        closed.set()

    def connect():
        connected = socket.create_connection(("127.0.0.1", server.port), timeout=30)
        return client_context(authority).wrap_socket(connected, server_hostname="127.0.0.1")

    monkeypatch.setattr("kube.apiserver.http.responder.stream_over_websocket", upgrading)
    tls = create_server_context(authority.issue_server_cert(time.time()), authority.certificate)
    server = await serve(lambda request: asyncio.sleep(0, HttpStream(Ticker(), websocket=True)), tls=tls)
    with await asyncio.to_thread(connect) as client:
        client.sendall(b"GET / HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
        await closed.wait()
        await server.stop()
        assert not [task for task in asyncio.all_tasks() if task is not asyncio.current_task()]
        assert client.recv(1) == b""

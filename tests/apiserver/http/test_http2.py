"""The API over HTTP/2: what a stream promises, and what a client can't make the server do."""

import asyncio
import json
import socket
import ssl
import time
from contextlib import asynccontextmanager
from functools import partial

import httpx
import pytest
from hypothesis import given
from hypothesis import strategies as st

from kube import Client, Cluster
from kube.api.types.authentication_v1 import UserInfo
from kube.apiserver.endpoints.warnings import warning_headers
from kube.apiserver.http.forward import proxy_request_to_backend
from kube.apiserver.http.http2_fields import decode_request_head
from kube.apiserver.http.messages import HttpResponse
from kube.apiserver.http.tls import create_server_context
from kube.apiserver.pki import CertificateAuthority
from kube.apiserver.server import Server
from kube.base.chance import SeededRandom
from kube.base.wire.http2 import frames, hpack
from kube.base.wire.http2.frames import ErrorCode
from kube.types import Tuning
from tests.apiserver.certificates import issue_certificate
from tests.apiserver.http2 import StreamResetError, connect
from tests.apiserver.test_server import echo
from tests.store.waiting import until

ADMIN = [("authorization", "Bearer admin"), ("user-agent", "operator/1")]
MAPS = "/api/v1/namespaces/default/configmaps"
PUBLIC_MAPS = """
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: public}
rules: [{apiGroups: [""], resources: [configmaps], verbs: [list]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: public}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: public}
subjects: [{apiGroup: rbac.authorization.k8s.io, kind: Group, name: "system:unauthenticated"}]
"""
GO_WINDOW = 4 << 20
METHOD = (b":method", b"GET")
PATH = (b":path", b"/")
SCHEME = (b":scheme", b"https")
REQUEST = [METHOD, PATH, SCHEME]


@asynccontextmanager
async def serve(handler=echo, **options):
    """Yields a client of a bare server, and the server's side of its connection."""
    pair = CertificateAuthority.create(SeededRandom(1)).issue_server_cert(time.time())
    server = Server(handler, tls=create_server_context(pair, b"", http2=True), **options)
    await server.start()
    try:
        async with connect(server.port) as client:
            await until(lambda: server._shared.connections)
            yield client, next(iter(server._shared.connections))
    finally:
        await server.stop()


def start_cluster(**settings):
    tokens = {"admin": UserInfo(username="admin", groups=("system:masters",))}
    return Cluster(
        nodes=0, controllers=(), scheduler=False, listen=("127.0.0.1", 0), tokens=tokens, **settings
    )


def port_of(cluster):
    return int(cluster.url.rpartition(":")[2])


async def create_map(cluster, name, size=1):
    await cluster.client.create(
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"a": "x" * size}}
    )


async def open_watch(client, query=""):
    watch = client.send("GET", f"{MAPS}?watch=1{query}", ADMIN)
    assert (await watch.read_head())[0] == 200
    return watch


async def read_names(watch, count):
    data = b""
    while data.count(b"\n") < count:
        data += await watch.read_piece()
    return [json.loads(line)["object"]["metadata"]["name"] for line in data.splitlines()]


@pytest.mark.parametrize(("disabled", "version"), [(False, "HTTP/2"), (True, "HTTP/1.1")])
async def test_a_client_gets_http2_unless_it_is_disabled(disabled, version):
    tuning = Tuning(disable_http2_serving=disabled)
    async with start_cluster(tuning=tuning) as cluster, connect_with_httpx(cluster) as client:
        response = await client.get(MAPS, headers=ADMIN)
    assert (response.status_code, response.http_version) == (200, version)


async def test_a_stalled_watch_holds_up_no_other_stream_and_resumes_in_order():
    async with start_cluster() as cluster, connect(port_of(cluster)) as client:
        stalled, reading = await open_watch(client), await open_watch(client)
        names = [f"map-{number}" for number in range(60)]
        for name in names:
            await create_map(cluster, name, 100_000)
            assert await read_names(reading, 1) == [name]
        assert (await client.send("GET", MAPS, ADMIN).read())[0] == 200
        (connection,) = cluster.loopback.instance._http._shared.connections
        assert 0 < connection.machine.budget.responses <= 16 * 1024
        watches = cluster.loopback.instance.backend.open_watches.values()
        assert max(len(each.unread or ()) for each in watches) < 20
        assert await read_names(stalled, 60) == names


@pytest.mark.parametrize(("window", "size"), [(GO_WINDOW, 5000), (65_535, 70_000)], ids=["Go", "others"])
async def test_the_server_sees_an_unread_watch_although_its_socket_is_drained(window, size):
    async with start_cluster() as cluster, connect(port_of(cluster), window=window) as client:
        await open_watch(client, "&fieldSelector=metadata.name=big")
        small = await open_watch(client, "&fieldSelector=metadata.name=small")
        await create_map(cluster, "big", size)
        await create_map(cluster, "small")
        await read_names(small, 1)
        async with asyncio.timeout(30):
            while True:
                _, report = await client.send("GET", "/debug/control-plane", ADMIN).read()
                rows = json.loads(report)["watches"]["items"]
                if behind := [row["selector"] for row in rows if row["isBehind"]]:
                    break
        assert behind == ["metadata.name=big"]


async def test_a_connection_outlasts_any_number_of_cancelled_watches():
    async with start_cluster() as cluster, connect(port_of(cluster)) as client:
        before = len(cluster.loopback.instance.backend.open_watches)
        for _ in range(3):
            for watch in await asyncio.gather(*(open_watch(client) for _ in range(500))):
                watch.cancel()
        assert (await client.send("GET", MAPS, ADMIN).read())[0] == 200
        assert client.goaway is None
        await until(lambda: len(cluster.loopback.instance.backend.open_watches) == before)


@pytest.mark.parametrize("headers", [[], [("authorization", "Bearer wrong")]], ids=["anonymous", "invalid"])
async def test_a_client_without_credentials_gets_one_response_for_each_connection(headers):
    async with start_cluster() as cluster, connect(port_of(cluster)) as client:
        assert (await client.send("GET", MAPS, headers).read())[0] in (401, 403)
        await client.wait_until(lambda: client.is_closed)
        assert client.goaway == ErrorCode.NO_ERROR


def connect_with_httpx(cluster):
    context = ssl.create_default_context(cadata=cluster._api.authority.certificate.decode())
    return httpx.AsyncClient(http2=True, verify=context, trust_env=False, base_url=cluster.url, timeout=30)


async def test_httpx_reads_the_responses_that_end_their_connections():
    async with start_cluster() as cluster, connect_with_httpx(cluster) as client:
        for _ in range(2):
            assert (await client.get("/version")).status_code == 200
            assert (await client.get(MAPS, headers={"authorization": "Bearer wrong"})).status_code == 401


@pytest.mark.parametrize(("path", "size", "status"), [("/missing", 900_000, 404), (MAPS, 5_000_000, 413)])
async def test_httpx_reads_a_rejection_that_precedes_the_end_of_its_body(path, size, status):
    async with start_cluster() as cluster, connect_with_httpx(cluster) as client:
        for _ in range(2):
            response = await client.post(path, headers=ADMIN, json={"data": {"a": "x" * size}})
            assert response.status_code == status


async def test_without_its_feature_gate_an_anonymous_client_keeps_its_connection():
    gates = {"UnauthenticatedHTTP2DOSMitigation": False}
    async with start_cluster(feature_gates=gates) as cluster, connect(port_of(cluster)) as client:
        for _ in range(2):
            assert (await client.send("GET", MAPS, []).read())[0] in (401, 403)
        assert client.goaway is None


async def test_the_event_of_a_new_namespace_precedes_its_response_on_another_connection():
    async with (
        start_cluster() as cluster,
        connect(port_of(cluster)) as watcher,
        connect(port_of(cluster)) as writer,
    ):
        await open_watch(watcher)  # a lone stream would be written at once
        watch = watcher.send("GET", "/api/v1/namespaces?watch=1&labelSelector=new", ADMIN)
        await watch.read_head()
        await writer.send("GET", "/version", ADMIN).read()
        (sending, responding) = cluster.loopback.instance._http._shared.connections
        order = []
        for connection in (sending, responding):
            connection.flush = lambda connection=connection, flush=connection.flush: (
                order.extend([connection] if connection.machine.unwritten else []),
                flush(),
            )
        response = writer.send(
            "POST", "/api/v1/namespaces", [*ADMIN, ("content-length", "51")], has_body=True
        )
        order.clear()
        await response.write(b'{"metadata": {"name": "a", "labels": {"new": "a"}}}')
        assert (await response.read())[0] == 201
        assert order == [sending, responding]


async def test_the_fault_drop_closes_the_connection():
    async with start_cluster() as cluster, connect(port_of(cluster)) as client:
        with cluster.faults.drop(verb="list", resource="configmaps"), pytest.raises(StreamResetError):
            await client.send("GET", MAPS, ADMIN).read()
        assert client.is_closed


async def test_a_stop_ends_watches_in_an_orderly_way():
    async with start_cluster() as cluster, connect(port_of(cluster)) as client:
        watches = [await open_watch(client), await open_watch(client)]
        await cluster.stop()
        assert [await each.read_piece() for each in watches] == [b"", b""]
        assert client.goaway == ErrorCode.NO_ERROR


@pytest.mark.parametrize("size", [5, 65_535, 65_536, 1_000_000])
@pytest.mark.parametrize("has_length", [False, True])
async def test_a_body_of_any_size_arrives(size, has_length):
    async with serve() as (client, _):
        response = client.send(
            "POST", "/", [("content-length", str(size))] if has_length else [], has_body=True
        )
        await response.write(b"x" * size)
        assert len(json.loads((await response.read())[1])["body"]) == size


async def test_a_body_above_the_limit_is_413():
    async with serve() as (client, _):
        response = client.send("POST", "/", has_body=True)
        await response.write(b"x" * 4_000_000)
        assert (await response.read())[0] == 413


async def test_a_body_is_not_taken_before_the_handler_asks_for_it():
    async with serve(lambda _: asyncio.Event().wait()) as (client, connection):
        response = client.send("POST", "/", has_body=True)
        sending = asyncio.ensure_future(response.write(b"x" * 1_000_000))
        await until(lambda: [each.receive_window for each in connection.machine.streams.values()] == [0])
        assert not sending.done()
        sending.cancel()
        connection.abort()


@pytest.mark.parametrize("spelling", ["100-continue", "100-Continue"])
async def test_expect_100_continue_is_honored(spelling):
    async with serve() as (client, _):
        response = client.send("POST", "/", [("expect", spelling)], has_body=True)
        assert (await response.read_head())[0] == 100
        await response.write(b"ok")
        assert json.loads((await response.read())[1])["body"] == "ok"


async def test_split_cookies_are_joined_and_long_headers_are_split():
    async def repeat(request):
        return HttpResponse(200, headers=[("Echo", request.header("Cookie"))])

    async with serve(repeat) as (client, _):
        _, headers = await client.send("GET", "/", [("cookie", "a=1"), ("cookie", "b" * 40_000)]).read_head()
    assert dict(headers)["echo"] == "a=1; " + "b" * 40_000


@pytest.mark.parametrize(
    "header",
    [
        ("a", "b\r\nx-remote-user: root"),
        ("a", "\x7f"),
        ("a", "b\x01"),
        ("Upper", "a"),
        ("connection", "close"),
        ("content-length", "1"),
    ],
)
async def test_a_malformed_request_ends_only_its_stream(header):
    async with serve() as (client, _):
        with pytest.raises(StreamResetError, match=str(int(ErrorCode.PROTOCOL_ERROR))):
            await client.send("GET", "/", [header]).read()
        assert (await client.send("GET", "/").read())[0] == 200


async def test_a_broken_body_resets_only_its_stream():
    async def pieces():
        yield b"a"
        raise ConnectionResetError

    async def handle(request):
        return HttpResponse(200, pieces() if request.path == "/broken" else b"")

    async with serve(handle) as (client, _):
        with pytest.raises(StreamResetError):
            await client.send("GET", "/broken").read()
        assert (await client.send("GET", "/").read())[0] == 200


CUT_RESPONSES = {
    "between chunks": b"Transfer-Encoding: chunked\r\n\r\n5\r\nfirst\r\n",
    "within a chunk": b"transfer-encoding: Chunked\r\n\r\n9\r\nfirst",
    "before the length": b"Content-Length: 1000000\r\n\r\nfirst",
}


@asynccontextmanager
async def proxy_to(rest):
    """Yields the URL of a proxy whose backend sends a status line and ``rest``, and then closes."""

    async def respond(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 200 OK\r\n" + rest)
        writer.close()

    async with await asyncio.start_server(respond, "127.0.0.1", 0) as backend:
        open_ = partial(asyncio.open_connection, *backend.sockets[0].getsockname())
        async with serve(lambda request: proxy_request_to_backend(request, open_, "/")) as (client, _):
            yield f"https://127.0.0.1:{client.transport.get_extra_info('peername')[1]}"


async def download(url, *, http2):
    async with httpx.AsyncClient(http2=http2, verify=False, trust_env=False, timeout=30) as client:
        return (await client.get(url)).content


@pytest.mark.parametrize("http2", [False, True])
@pytest.mark.parametrize("name", CUT_RESPONSES)
async def test_a_proxied_response_that_is_cut_off_is_an_error(name, http2):
    async with proxy_to(CUT_RESPONSES[name]) as url:
        with pytest.raises((httpx.RemoteProtocolError, httpx.ReadError)):
            await download(url, http2=http2)


@pytest.mark.parametrize("http2", [False, True])
async def test_a_proxied_response_without_a_length_or_chunks_ends_with_its_connection(http2):
    async with proxy_to(b"\r\nfirst") as url:
        assert await download(url, http2=http2) == b"first"


async def test_a_slow_client_of_http1_gets_the_end_of_a_response_that_closes_its_connection(monkeypatch):
    monkeypatch.setattr("kube.apiserver.server._TLS_SHUTDOWN_SECONDS", 0.001)

    async def handle(request):
        for each in server_side.shared.connections:
            each.socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 8192)
        return HttpResponse(200, bytes(400_000))

    def read_slowly(port):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        with socket.socket() as plain:
            plain.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 32_768)
            plain.connect(("127.0.0.1", port))
            with context.wrap_socket(plain) as link:
                link.sendall(b"GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")
                size = 0
                while size < 400_000 and (piece := link.recv(16_384)):
                    size += len(piece)
                    time.sleep(0.01)
                return size

    async with serve(handle) as (client, server_side):
        assert await asyncio.to_thread(read_slowly, client.transport.get_extra_info("peername")[1]) >= 400_000


async def test_a_response_may_have_a_thousand_warnings():
    async def handle(_):
        return HttpResponse(200, headers=warning_headers(map(str, range(1000))))

    async with serve(handle) as (client, _):
        _, headers = await client.send("GET", "/").read_head()
    assert [name for name, _ in headers].count("warning") == 1000


def encode_request(number):
    return frames.encode_frame(
        frames.HEADERS, frames.END_HEADERS | frames.END_STREAM, number, hpack.encode(REQUEST)
    )


FLOODS = {
    "rapid resets": lambda number: (
        encode_request(number) + frames.encode_rst_stream(number, ErrorCode.CANCEL)
    ),
    "pings": lambda _: frames.encode_frame(frames.PING, 0, 0, bytes(8)),
    "long headers": lambda number: frames.encode_frame(
        frames.CONTINUATION if number > 1 else frames.HEADERS, 0, 1, bytes(100)
    ),
    "settings": lambda _: frames.encode_settings({}),
    "provoked resets": lambda number: encode_request(number) + frames.encode_window_update(number, 0),
}


@pytest.mark.parametrize("name", FLOODS)
async def test_a_flood_without_authentication_ends_the_connection(name):
    async with serve(lambda _: asyncio.Event().wait()) as (client, connection):
        client.data_received = lambda _: None
        client.transport.write(b"".join(map(FLOODS[name], range(1, 60_000, 2))))
        await until(lambda: connection.machine.closed)
        assert len(connection.shared.tasks) <= 2000


async def test_a_flood_after_authentication_is_slowed_down_and_ends_no_watch():
    async with start_cluster() as cluster, connect(port_of(cluster)) as client:
        watch = await open_watch(client)
        (connection,) = cluster.loopback.instance._http._shared.connections
        connection.machine.budget.work = -5000
        client.transport.write(frames.encode_frame(99, 0, 0) * 1000)
        assert (await client.send("GET", MAPS, ADMIN).read())[0] == 200
        await create_map(cluster, "a")
        assert await read_names(watch, 1) == ["a"]


async def test_requests_that_are_cancelled_before_their_responses_end_no_watch():
    async with start_cluster() as cluster, connect(port_of(cluster)) as client:
        watch = await open_watch(client)
        for _ in range(1500):
            client.send("POST", MAPS, ADMIN, has_body=True).cancel()
        await create_map(cluster, "a")
        assert (await client.send("GET", MAPS, ADMIN).read())[0] == 200
        assert await read_names(watch, 1) == ["a"]


@pytest.mark.parametrize(
    ("path", "headers", "is_trusted"),
    [("/version", [], False), (MAPS, [], True), ("/api/v1/secrets", [], False), ("/version", ADMIN, True)],
)
async def test_credentials_or_access_to_a_resource_raise_the_budget(path, headers, is_trusted):
    async with start_cluster() as cluster, connect(port_of(cluster)) as client:
        await cluster.client.apply(PUBLIC_MAPS)
        connections = cluster.loopback.instance._http._shared.connections
        await until(lambda: connections)
        (connection,) = connections

        async def is_public():
            async with connect(port_of(cluster)) as other:
                return (await other.send("GET", MAPS).read())[0] == 200

        while not await is_public():
            pass
        await client.send("GET", path, headers).read()
        assert connection.machine.is_trusted == is_trusted


async def test_a_new_connection_may_open_hundreds_of_watches_before_the_first_is_authenticated():
    async with start_cluster() as cluster, connect(port_of(cluster)) as client:
        headers = [*ADMIN, *((f"x-{number}", "a") for number in range(40))]
        watches = [client.send("GET", f"{MAPS}?watch=1", headers) for _ in range(500)]
        assert {(await each.read_head())[0] for each in watches} == {200}


async def test_handlers_that_outlive_their_streams_are_limited_and_stay_charged():
    done = asyncio.Event()

    async def handle(_):
        await done.wait()
        return HttpResponse(200)

    async with serve(handle, max_streams=2) as (client, connection):
        for count in range(1, 5):
            response = client.send("GET", "/", [("a", "b" * 1000)])
            await until(lambda count=count: len(connection.shared.tasks) == count)
            response.cancel()
        with pytest.raises(StreamResetError, match=str(int(ErrorCode.REFUSED_STREAM))):
            await client.send("GET", "/").read()
        assert connection.machine.budget.requests > 4000
        done.set()
        await until(lambda: not connection.machine.budget.requests)
        assert (await client.send("GET", "/").read())[0] == 200


async def send_large_body(_):
    return HttpResponse(200, bytes(1 << 20))


async def test_requests_wait_while_many_responses_are_unread():
    async with serve(send_large_body) as (client, connection):
        responses = [client.send("GET", "/") for _ in range(12)]
        await until(lambda: len(connection.machine.streams) == 12 and connection.machine.is_congested())
        for response in responses:
            assert connection.machine.budget.responses < 6 << 20
            assert len((await response.read())[1]) == 1 << 20


async def test_a_request_that_waits_too_long_for_earlier_responses_is_refused(monkeypatch):
    async with serve(send_large_body) as (client, _):
        await client.send("GET", "/").read()
        monkeypatch.setattr("kube.apiserver.http.http2.HEAD_SECONDS", 0.01)
        responses = [client.send("GET", "/") for _ in range(12)]
        with pytest.raises(StreamResetError, match=str(int(ErrorCode.REFUSED_STREAM))):
            await responses[-1].read()


async def test_responses_that_are_not_read_end_a_connection_without_authentication(monkeypatch):
    monkeypatch.setattr("kube.apiserver.http.http2.IDLE_SECONDS", 0.5)
    async with serve(send_large_body) as (client, connection):
        client.send("GET", "/")
        await client.wait_until(lambda: client.goaway is not None)
        await until(lambda: not connection.machine.budget.responses)


async def test_httpx_reads_a_large_response_that_ends_its_connection():
    async with start_cluster() as cluster, connect_with_httpx(cluster) as client:
        await cluster.client.apply(PUBLIC_MAPS)
        for name in "ab":
            await create_map(cluster, name, 500_000)
        while (
            response := await client.get(MAPS, headers={"Accept-Encoding": "identity"})
        ).status_code == 403:
            pass
        assert len(response.content) > 1_000_000


async def test_after_goaway_the_connection_stays_open_while_a_download_may_be_under_way(monkeypatch):
    monkeypatch.setattr("kube.apiserver.http.http2.LINGER_SECONDS", 0)

    async def handle(request):
        request.is_last = True
        return HttpResponse(200, bytes(1 << 20))

    async with serve(handle) as (client, connection):
        await client.send("GET", "/").read()
        await client.wait_until(lambda: client.goaway == ErrorCode.NO_ERROR)
        assert connection._idle_timer.when() - asyncio.get_running_loop().time() > 60


async def test_a_client_that_reads_no_headers_is_dropped():
    async def handle(_):
        return HttpResponse(200, headers=[("Long", "x" * 50_000)])

    async with serve(handle) as (client, connection):
        client.transport.pause_reading()
        client.transport.write(b"".join(map(encode_request, range(1, 1800, 2))))
        await connection.ended.wait()


async def test_headers_that_arrive_too_slowly_end_the_connection(monkeypatch):
    async with serve() as (client, _):
        await client.send("GET", "/").read()
        monkeypatch.setattr("kube.apiserver.http.http2.HEAD_SECONDS", 0.01)
        client.transport.write(frames.encode_frame(frames.HEADERS, 0, 3, b"\x82"))
        await client.wait_until(lambda: client.is_closed)


async def test_an_idle_connection_gets_goaway(monkeypatch):
    monkeypatch.setattr("kube.apiserver.http.http2.IDLE_SECONDS", 0.3)
    async with serve() as (client, _):
        await client.wait_until(lambda: client.goaway == ErrorCode.NO_ERROR)


@given(
    st.lists(st.tuples(st.sampled_from([b"a", b"cookie", b":path", b"te", b""]) | st.binary(), st.binary()))
)
def test_no_accepted_field_can_add_a_line_to_a_proxied_request(fields):
    try:
        _, head = decode_request_head((*REQUEST, *fields))
    except ValueError:
        return
    assert not set("\r\n\0") & set("".join(name + value for name, value in head.headers.items()))
    assert all(name and ":" not in name for name in head.headers)


@pytest.mark.parametrize(
    "fields",
    [
        pytest.param([METHOD, SCHEME], id="no path"),
        pytest.param([METHOD, PATH], id="no scheme"),
        pytest.param([PATH, SCHEME], id="no method"),
        pytest.param([METHOD, PATH, (b":scheme", b"ftp")], id="another scheme"),
        pytest.param([*REQUEST, (b":authority", b"user@host")], id="a user in the authority"),
        pytest.param([*REQUEST, PATH], id="two paths"),
        pytest.param([METHOD, SCHEME, (b"a", b"b"), PATH], id="a path after a header"),
        *(
            pytest.param([METHOD, (b":path", path), SCHEME], id=f"the path {path!r}")
            for path in (b"", b"a", b"/\0", b"/a\n", b"/a b", b"/\x7f")
        ),
    ],
)
def test_invalid_pseudo_headers_are_refused_after_valid_ones(fields):
    decode_request_head(tuple(REQUEST))
    with pytest.raises(ValueError, match=r"missing|invalid"):
        decode_request_head(tuple(fields))


async def test_a_request_does_not_see_what_a_handler_did_to_the_headers_of_another():
    async def take_header(request):
        return HttpResponse(200, f"{request.path} {request.headers.pop('A', '')}".encode())

    async with serve(take_header) as (client, _):
        assert await client.send("GET", "/one", [("a", "b")]).read() == (200, b"/one b")
        assert await client.send("GET", "/two", [("a", "b")]).read() == (200, b"/two b")


@pytest.mark.parametrize(
    "names", [("localhost",), ("localhost", "127.0.0.1")], ids=["name", "name and address"]
)
async def test_a_given_certificate_serves_its_names_and_the_kubeconfig_still_works(names):
    pair = issue_certificate(names)
    async with start_cluster(serving_certificate=pair) as cluster:
        async with Client.from_kubeconfig(cluster.kubeconfig()) as client:
            assert await client.list("namespaces")
        for name in (*names, "kubernetes.default.svc"):
            ca = pair[0] if name in names else cluster._api.authority.certificate
            assert ca in cluster.kubeconfig().connection().ca  # curl and kopf ignore tls-server-name
            context = ssl.create_default_context(cadata=ca.decode())
            context.verify_flags &= ~ssl.VERIFY_X509_STRICT
            _, writer = await asyncio.open_connection(
                "127.0.0.1", port_of(cluster), ssl=context, server_hostname=name
            )
            writer.close()
            await writer.wait_closed()

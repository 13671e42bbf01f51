"""The API over HTTP/2: what a stream promises, and what a client can't make the server do."""

import asyncio
import json
import ssl
import time
from contextlib import asynccontextmanager

import httpx
import pytest
from hypothesis import given
from hypothesis import strategies as st

from kube import Client, Cluster
from kube.api.types.authentication_v1 import UserInfo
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
        assert 0 < connection.machine.queued <= 16 * 1024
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
                order.extend([connection] if connection.machine.output else []),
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


async def test_expect_100_continue_is_honored():
    async with serve() as (client, _):
        response = client.send("POST", "/", [("expect", "100-continue")], has_body=True)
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
    [("a", "b\r\nx-remote-user: root"), ("Upper", "a"), ("connection", "close"), ("content-length", "1")],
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
    "refused streams": encode_request,
}


@pytest.mark.parametrize("name", FLOODS)
async def test_a_flood_ends_the_connection(name):
    async with serve(lambda _: asyncio.Event().wait()) as (client, connection):
        client.data_received = lambda _: None
        client.transport.write(b"".join(map(FLOODS[name], range(1, 8000, 2))))
        await until(lambda: connection.machine.closed)
        assert len(connection.shared.tasks) <= 2000


async def test_handlers_that_outlive_their_streams_are_limited():
    async with serve(lambda _: asyncio.Event().wait(), max_streams=2) as (client, connection):
        for count in range(1, 5):
            response = client.send("GET", "/")
            await until(lambda count=count: len(connection.shared.tasks) == count)
            response.cancel()
        client.send("GET", "/")
        await client.wait_until(lambda: client.goaway == ErrorCode.ENHANCE_YOUR_CALM)


async def test_requests_are_refused_while_many_responses_are_unread():
    async def handle(_):
        return HttpResponse(200, bytes(128 * 1024))

    async with serve(handle) as (client, connection):
        await client.send("GET", "/").read()
        responses = [client.send("GET", "/") for _ in range(600)]
        with pytest.raises(StreamResetError, match=str(int(ErrorCode.REFUSED_STREAM))):
            await responses[-1].read()
        assert connection.machine.queued < 33_000_000
        assert len((await responses[0].read())[1]) == 128 * 1024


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

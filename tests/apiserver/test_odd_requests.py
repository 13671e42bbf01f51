"""Arbitrary bytes in each header and query parameter, with the audit log, tracing and the test bench on.

Each request must get a response other than 500 and its audit events, and must leave no error in the log.
"""

import asyncio
import base64
import http.client
import json
import logging
import re
import socket
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, closing, suppress
from pathlib import Path
from random import Random
from typing import NamedTuple
from urllib.parse import quote_from_bytes

import pytest

from kube import Cluster, ImageRule, apiserver
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import Pod
from kube.apimachinery.errors import ApiError
from kube.client.kubeconfig import kubeconfig
from kube.sdk.programs.program import PodProgram
from tests.apiserver.test_free_form import define_things
from tests.compatibility.rest import JSON, MERGE_PATCH, SECONDS, TABLE, Reply, Rest
from tests.tracing.collector import Collector, collecting

SEED = 32
SPACE = "/api/v1/namespaces/default"
POD = f"{SPACE}/pods/web"
POLICY = (
    "{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: RequestResponse, omitManagedFields: true}]}"
)
WEBSOCKET = {
    "Connection": "Upgrade",
    "Upgrade": "websocket",
    "Sec-WebSocket-Version": "13",
    "Sec-WebSocket-Key": base64.b64encode(bytes(16)).decode(),
    "Sec-WebSocket-Protocol": "v5.channel.k8s.io",
}
SPDY = {"Connection": "Upgrade", "Upgrade": "SPDY/3.1", "X-Stream-Protocol-Version": "v4.channel.k8s.io"}
HEADERS = {
    **WEBSOCKET,
    "Accept": TABLE,
    "Accept-Encoding": "gzip;q=0.5",
    "Audit-ID": "a",
    "Authorization": "Bearer root",
    "Content-Encoding": "gzip",
    "Content-Type": "application/yaml; charset=utf-8",
    "Expect": "100-continue",
    "Host": "localhost:6443",
    "If-None-Match": '"a"',
    "Impersonate-Extra-a%2Fb": "c",
    "Impersonate-Group": "system:masters",
    "Impersonate-Uid": "1",
    "Impersonate-User": "system:serviceaccount:default:default",
    "Origin": "https://localhost",
    "Sec-WebSocket-Extensions": "permessage-deflate",
    "User-Agent": "curl/8",
    "X-Forwarded-For": "192.0.2.1, ::1",
    "X-Real-Ip": "192.0.2.1",
    "X-Stream-Protocol-Version": "v4.channel.k8s.io",
    "traceparent": f"00-{1:032x}-{1:016x}-01",
    "tracestate": "kube-actors=1",
}
"""Each with a valid value. Content-Length and Transfer-Encoding are missing, because they say where a request ends."""
VALUES = ("1", "0", "-1", "true", "1s", "a=b", "a in (b)", "metadata.name=a", "2027-01-01T00:00:00Z", "main", "All", "Exact", "e30")  # fmt: skip
"""Each is valid for some query parameters."""
ODD = (b"\xe9", b"\xff\xfe", b"\xed\xa0\x80", b"\xc2\x85", "²".encode(), "٣".encode(), "\u2028".encode(), b"\r\n", b"\x00", b"\t", b"%", b"%ff", b'"', b"\\", b",", b";q=nan", b"=", b"/", b"[", b"e999", b"9" * 19, b"9" * 5000, b"a" * 9000)  # fmt: skip
BAD_VERSION = b"resourceVersion: Invalid value"
"""Kubernetes responds with 500 to a version that is no number (see test_beside_kubernetes.py)."""
CONTROL = re.compile(rb"[\x00-\x08\x0a-\x1f\x7f]")


@pytest.fixture
async def collector() -> AsyncIterator[Collector]:
    async with collecting() as made:
        yield made


class Call(NamedTuple):
    method: str
    target: str
    headers: dict[str, str] = {}  # noqa: RUF012  # never changed
    body: bytes = b""


CALLS = (
    Call("GET", f"{SPACE}/configmaps/a"),
    Call("GET", f"{SPACE}/configmaps"),
    Call("GET", "/apis/example.com/v1/things", {"Accept": TABLE}),
    Call("GET", f"{SPACE}/configmaps?watch=1"),
    Call("GET", f"{SPACE}/configmaps?watch=1", WEBSOCKET),
    Call("POST", f"{SPACE}/secrets", {"Content-Type": JSON}, b'{"metadata": {"generateName": "s"}}'),
    Call("POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", {"Content-Type": JSON}, b"{}"),
    Call("PATCH", f"{SPACE}/configmaps/a", {"Content-Type": MERGE_PATCH}, b'{"items": 5, "data": {"k": "\xe9"}}'),
    Call("DELETE", f"{SPACE}/configmaps/none"),
    Call("DELETE", f"{SPACE}/secrets"),
    Call("GET", f"{POD}/log"),
    Call("GET", f"{POD}/exec?command=true&stdout=1", WEBSOCKET),
    Call("POST", f"{POD}/exec?command=true&stdout=1", SPDY),
    Call("GET", f"{POD}/portforward?ports=80", WEBSOCKET | {"Sec-WebSocket-Protocol": "v4.channel.k8s.io"}),
    Call("GET", f"{POD}/proxy/a"),
    Call("GET", f"{POD}/proxy"),
    Call("GET", "/apis"),
    Call("GET", "/openapi/v3/apis/example.com/v1"),
    Call("GET", "/.well-known/openid-configuration"),
    Call("GET", "/livez"),
    Call("GET", "/testbench/faults"),
)  # fmt: skip


def odd(valid: str, rng: Random) -> bytes:
    """A valid value with something inserted, or only that."""
    part = rng.choice(ODD) if rng.random() < 0.7 else rng.randbytes(rng.randrange(12))
    at = rng.choice((0, len(valid), rng.randint(0, len(valid))))
    return part if rng.random() < 0.3 else valid[:at].encode() + part + valid[at:].encode()


def escaped(value: bytes, rng: Random) -> bytes:
    """Some clients don't escape a percent sign."""
    return quote_from_bytes(value, safe=rng.choice((b"", b"%"))).encode()


def variants(call: Call, parameters: list[str], rng: Random) -> Iterator[tuple[bytes, dict[str, bytes]]]:
    """Targets and headers. In each, one header, query parameter or segment of the path is odd."""
    path, _, query = call.target.encode().partition(b"?")
    valid = {name: value.encode() for name, value in call.headers.items()}
    for name, value in HEADERS.items():
        impersonated = {"Impersonate-User": b"jane"} if name.startswith("Impersonate-") else {}
        for sent in (value.encode() + b"\xe9", CONTROL.sub(b"", odd(value, rng))):
            yield call.target.encode(), valid | impersonated | {name: sent}
    for name in parameters:
        value = escaped(odd(rng.choice(VALUES), rng), rng)
        yield b"%b?%b=%b&%b" % (path, name.encode(), value, query), valid
    yield b"%b?%b&a=\xe9" % (path, query), valid
    segments = path.split(b"/")
    for at in range(1, len(segments)):
        segment = escaped(odd(segments[at].decode(), rng), rng)
        yield b"%b?%b" % (b"/".join((*segments[:at], segment, *segments[at + 1 :])), query), valid


class Sender:
    """Keeps its connection as long as it can. That of a stream is closed when the head has arrived."""

    def __init__(self, rest: Rest) -> None:
        self._rest = rest
        self._link: socket.socket | None = None

    def send(self, call: Call, target: bytes, headers: dict[str, bytes]) -> Reply:
        fields = {
            "Host": b"localhost",
            "Authorization": b"Bearer root",
            "Content-Length": b"%d" % len(call.body),
        }
        lines = b"".join(b"%b: %b\r\n" % (name.encode(), value) for name, value in (fields | headers).items())
        if self._link is None:
            plain = socket.create_connection((self._rest.host, self._rest.port), SECONDS)
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self._link = self._rest.context.wrap_socket(plain, server_hostname=self._rest.host)
        self._link.sendall(b"%b %b HTTP/1.1\r\n%b\r\n%b" % (call.method.encode(), target, lines, call.body))
        with http.client.HTTPResponse(self._link) as response:
            response.begin()
            is_stream = response.status == 101 or response.length is None
            reply = Reply(response.status, response.headers, b"" if is_stream else response.read())
        if is_stream or response.will_close or "Upgrade" in headers:
            self.close()
        return reply

    def close(self) -> None:
        if self._link is not None:
            self._link.close()
            self._link = None


async def echo(pod: PodProgram) -> None:
    """A server whose responses have the headers of their requests."""

    async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(EOFError, ConnectionError):
            lines = (await reader.readuntil(b"\r\n\r\n")).split(b"\r\n")[1:-2]
            echoed = b"".join(b"Echo-%b\r\n" % line for line in lines)
            writer.write(b"HTTP/1.1 200 OK\r\nContent-Type: a/\xe9\r\nContent-Length: 0\r\n%b\r\n" % echoed)

    async with await asyncio.start_server(respond, "127.0.0.1", pod.port(80)) as server:
        await server.serve_forever()


@asynccontextmanager
async def served(folder: Path, traces: Collector) -> AsyncIterator[tuple[Cluster, Rest]]:
    (folder / "policy").write_text(POLICY)
    async with Cluster(
        nodes=1,
        listen=("127.0.0.1", 0),
        tokens={"root": UserInfo(username="root", groups=("system:masters",))},
        audit={"policy": folder / "policy", "log": folder / "audit.log"},
        tracing=traces.url,
        test_bench=True,
        programs=[ImageRule(image="web", run=echo)],
    ) as cluster:
        ports = [{"containerPort": 80}]
        probe = {"tcpSocket": {"port": 80}, "periodSeconds": 1}
        spec = {"containers": [{"name": "main", "image": "web", "ports": ports, "readinessProbe": probe}]}
        await cluster.client.create(
            {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": spec}
        )
        await cluster.client.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}})
        await cluster.client.wait_for(
            Pod, "web", lambda pod: any(each.ready for each in pod.status.container_statuses)
        )
        kubeconfig.write(folder / "config", cluster.kubeconfig())
        with closing(Rest(folder / "config", "root")) as rest:
            yield cluster, rest


def stages(folder: Path) -> dict[str, list[str]]:
    """By audit ID. A request without a user ends with its first event, which counts as complete here."""
    found: dict[str, list[str]] = {}
    for event in map(json.loads, (folder / "audit.log").read_bytes().splitlines()):
        found.setdefault(event["auditID"], []).append(event["stage"] if event["user"] else "ResponseComplete")
    return found


def query_parameters(rest: Rest) -> list[str]:
    """Those of the OpenAPI document, and those that it doesn't have."""
    operations = [
        each for path in rest.get("/openapi/v3/api/v1")["paths"].values() for each in (path, *path.values())
    ]
    listed = [
        each for operation in operations if "parameters" in operation for each in operation["parameters"]
    ]
    published = {each["name"] for each in listed if each["in"] == "query"}
    return sorted(published | {"timeout", "includeObject", "hash", "verbose", "exclude", "id"})


@pytest.mark.long
async def test_no_request_breaks_the_server(
    tmp_path: Path, collector: Collector, caplog: pytest.LogCaptureFixture
):
    faults, audit_ids = [], {}

    def send_all(rest: Rest) -> None:
        define_things(rest)
        rng, parameters = Random(SEED), query_parameters(rest)
        with closing(Sender(rest)) as sender:
            for call in CALLS:
                for target, headers in variants(call, parameters, rng):
                    shown = f"{call.method} {target!r:.200} {headers!r:.400}"
                    try:
                        reply = sender.send(call, target, headers)
                    except (OSError, http.client.HTTPException) as error:
                        faults.append(f"{error!r}: {shown}")
                        sender.close()
                        continue
                    if reply.status == 500 and BAD_VERSION not in reply.body:
                        faults.append(f"500: {shown}")
                    if target.isascii() or reply.status != 400:  # the HTTP parser refuses other targets
                        audit_ids[reply.headers.get("Audit-Id", "").encode("latin-1").decode()] = shown
        rest.close()  # on a busy machine, the server has closed this idle connection by now
        for path in ("/testbench/requests", "/testbench/role", "/metrics"):
            assert rest("GET", path).status == 200
        rest("GET", f"{SPACE}/configmaps/the-last-one")

    async with served(tmp_path, collector) as (_, rest):
        await asyncio.to_thread(send_all, rest)
        await collector.until(lambda: any("the-last-one" in str(span.attributes) for span in collector.spans))
    logged = stages(tmp_path)
    faults += [
        f"no audit event: {shown}"
        for key, shown in audit_ids.items()
        if "ResponseComplete" not in logged.get(key, ())
    ]
    faults += [
        f"unfinished: {key}"
        for key, found in logged.items()
        if found.count("RequestReceived") > found.count("ResponseComplete")
    ]
    faults += [
        caplog.handler.format(each)
        for each in caplog.records
        if each.exc_info or each.levelno >= logging.ERROR
    ]
    assert not faults


def test_each_header_that_the_server_reads_is_tried():
    source = "".join(path.read_text() for path in Path(apiserver.__file__).parent.rglob("*.py"))
    read = set(re.findall(r'request\.(?:header|headers\.get|headers\.getall)\("([^"]+)"', source))
    assert "User-Agent" in read
    assert read <= HEADERS.keys()


@pytest.mark.long
async def test_unusual_single_requests_are_handled(tmp_path: Path, collector: Collector):
    def send_all(rest: Rest) -> None:
        reply = rest("GET", f"{POD}/proxy/a%0D%0AAdded:%20b", headers={"X-Name": "caf\xe9"})
        assert (reply.headers["Echo-X-Name"], reply.headers["Content-Type"]) == ("caf\xe9", "a/\xe9")
        assert "Echo-Added" not in reply.headers
        script = Call("GET", f"{POD}/exec?command=echo&command={'a' * 20_000}&stdout=1")
        handshake = {name: value.encode() for name, value in WEBSOCKET.items()}
        with closing(Sender(rest)) as sender:
            assert sender.send(script, script.target.encode(), handshake).status == 101

    async with served(tmp_path, collector) as (_, rest):
        await asyncio.to_thread(send_all, rest)


@pytest.mark.long
async def test_a_request_whose_client_leaves_is_audited_to_its_end(tmp_path: Path, collector: Collector):
    async def until_logged(stage: str) -> None:
        async with asyncio.timeout(SECONDS):
            while stage not in stages(tmp_path).get("left", ()):  # noqa: ASYNC110  # a file has no event
                await asyncio.sleep(0.01)

    async with served(tmp_path, collector) as (_, rest):
        _, writer = await asyncio.open_connection(rest.host, rest.port, ssl=rest.context)
        head = "GET /testbench/settled?quiet=1h&within=2h HTTP/1.1\r\nAuthorization: Bearer root\r\nAudit-ID: left"
        writer.write(f"{head}\r\n\r\n".encode())
        await until_logged("RequestReceived")
        writer.transport.abort()
        await until_logged("ResponseComplete")


@pytest.mark.long
async def test_surrogates_of_a_caller_in_process_break_no_log(tmp_path: Path, collector: Collector):
    name = "caf\udce9"
    async with served(tmp_path, collector) as (cluster, rest):
        client = cluster.client
        for call in (
            client.get("configmaps", name),
            client.list("configmaps", namespace=name),
            client.list("configmaps", label_selector=name),
        ):
            with pytest.raises((ApiError, UnicodeEncodeError)):
                await call
        logged = await asyncio.to_thread(rest.get, "/testbench/requests")
        assert r"caf\udce9" in [each["name"] for each in logged["items"]]
    assert all("ResponseComplete" in found for found in stages(tmp_path).values())

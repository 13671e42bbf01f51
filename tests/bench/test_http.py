"""The load generator's requests, connections, watches and credentials."""

import heapq
import json
from array import array
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

import pytest

from kube.bench import BenchmarkError
from kube.bench.http.connection import PROTOBUF, ApiEndpoint
from kube.bench.http.kubeconfig import endpoint_of, record_borrowed_server
from kube.bench.http.load import Generator, OpenLoop, closed_loop
from kube.bench.http.streams import RETRY_SECONDS, CallPool, TimedCall, TimedWatch
from kube.bench.reporting import busy
from kube.bench.reporting.report import Report
from kube.bench.reporting.results import RunResult
from tests.bench.fake_server import chunk
from tests.cli.bench.test_command import kubeconfig_of
from tests.models import for_each_seed


class Handler(BaseHTTPRequestHandler):
    """A proxy that closes each connection, with a token that expires."""

    protocol_version = "HTTP/1.1"

    def do_GET(self):
        """The path is the token that it accepts."""
        self.send_response(200 if self.headers["Authorization"] == f"Bearer {self.path[1:]}" else 401)
        self.send_header("Content-Length", "0")
        self.send_header("Connection", "close")
        self.end_headers()


@pytest.fixture
def endpoint():
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        url = f"http://127.0.0.1:{server.server_port}"
        tokens = iter(("first", "second", "third", "fourth"))

        def authenticate():
            return ApiEndpoint(url, None, (("Authorization", f"Bearer {next(tokens)}"),), reload=authenticate)

        yield authenticate()
        server.shutdown()
        thread.join()


def test_closed_connections_are_replaced_and_credentials_are_renewed_once_for_a_request(endpoint):
    endpoint.call("GET", "/second")
    with Generator() as generator:
        pool = CallPool(generator, endpoint, 1)

        def get(path):
            pool.send(TimedCall(endpoint.request("GET", path), 0, array("d")))
            while pool.calls:
                generator.wait()

        get("/second")
        get("/third")
        with pytest.raises(BenchmarkError, match="401"):
            get("/other")
    assert endpoint.renewals == 3


EVENT = b'{"type": "ADDED", "object": {"metadata": {"resourceVersion": "2"}}}\n'
IDLE_TIMEOUT = b"HTTP/1.1 408 \r\nContent-Length: 0\r\n\r\n"


@pytest.fixture
def generator(fake):
    with Generator() as running:
        yield running


def send_all(fake, generator, pool):
    """Sends a request on each connection, and waits for the responses."""
    while pool.free:
        pool.send(TimedCall(fake.endpoint.request("GET", "/version"), 0, array("d")))
    while pool.calls:
        generator.wait()


def test_a_request_without_a_body_has_no_content_even_as_protobuf(fake):
    assert b"Content-" not in fake.endpoint.request("GET", "/version", content_type=PROTOBUF)


def test_credentials_are_renewed_only_after_401_and_once_for_concurrent_requests(fake, generator):
    fake.endpoint.reload = lambda: fake.endpoint
    fake.endpoint.call("GET", "/version")
    fake.respond("GET", 401, times=3)
    send_all(fake, generator, CallPool(generator, fake.endpoint, 3))
    assert fake.endpoint.renewals == 1


def test_credentials_that_cannot_be_renewed_are_an_error(fake, generator):
    fake.respond("GET", 401, times=3)
    with pytest.raises(BenchmarkError, match="401"):
        send_all(fake, generator, CallPool(generator, fake.endpoint, 1))
    with pytest.raises(BenchmarkError, match="401"):
        fake.endpoint.call("GET", "/version")


@pytest.mark.parametrize(
    ("requests", "farewell"), [(0, [b""]), (0, [IDLE_TIMEOUT, b""]), (2, [IDLE_TIMEOUT])]
)
def test_a_connection_is_reused_until_the_server_gives_it_up(fake, generator, requests, farewell):
    pool = CallPool(generator, fake.endpoint, 1)
    for _ in range(requests):
        send_all(fake, generator, pool)
    for data in farewell:
        fake.sockets[0].inbox.append(data)
        generator.wait()
    send_all(fake, generator, pool)
    assert len(fake.sockets) == 2


@pytest.mark.parametrize(
    ("received", "message"), [([], "has sent nothing for 60 s"), ([b""], "the server closed it")]
)
def test_a_request_without_a_response_is_an_error(fake, generator, received, message):
    pool = CallPool(generator, fake.endpoint, 1)
    fake.delay("GET", 100)
    fake.sockets[0].inbox.extend(received)
    with pytest.raises(BenchmarkError, match=message):
        send_all(fake, generator, pool)


def test_a_response_in_many_parts_is_complete(fake, generator):
    bodies = []
    fake.delay("GET", 100)
    call = TimedCall(
        fake.endpoint.request("GET", "/version"), 0, array("d"), lambda body, _: bodies.append(body)
    )
    CallPool(generator, fake.endpoint, 1).send(call)
    fake.sockets[0].inbox.extend([b"HTTP/1.1 200 \r\nContent-Length: 9\r\n\r\n", *[b"a"] * 9])
    while not bodies:
        generator.wait()
    assert bodies == [b"a" * 9]


@for_each_seed
def test_requests_take_free_connections_in_order_and_only_an_open_loop_counts_the_wait(rng, fake, generator):
    durations, free_at = rng.choices(range(1, 5), k=8), [0] * rng.randint(1, 3)
    requests = [fake.endpoint.request("GET", f"/{seconds}") for seconds in durations]
    loop, latencies, expected = OpenLoop(generator, fake.endpoint, len(free_at)), [], []
    for request, seconds in zip(requests, durations, strict=True):
        fake.delay(f"/{seconds}", seconds)
        latencies.append([])
        loop.send(request, fake.now, latencies[-1])
        expected.append([free_at[0] + seconds])
        heapq.heapreplace(free_at, free_at[0] + seconds)
    while loop.unanswered:
        generator.wait()
    assert latencies == expected
    assert closed_loop(fake.endpoint, requests, 1).latencies == durations
    fake.now = 0  # the server limits the total time


@for_each_seed
def test_each_throttled_request_is_repeated_after_its_own_pause(rng, fake, generator):
    pool, latencies, expected = CallPool(generator, fake.endpoint, 4), [], []
    for name in "abcd":
        seconds, refusals = rng.randint(1, 8) / 8, rng.randrange(4)
        fake.delay(f"/{name}", seconds)
        fake.respond(f"/{name}", 429, times=refusals)
        latencies.append([])
        pool.send(TimedCall(fake.endpoint.request("GET", f"/{name}"), fake.now, latencies[-1]))
        expected.append([seconds + refusals * (RETRY_SECONDS + seconds)])
    while pool.calls:
        generator.poll(1 / 8)
        while generator.poll(0):
            pass
        pool.send_retries(fake.now)
    assert latencies == expected
    fake.now = 0


@pytest.mark.parametrize(
    "parts",
    [[b"<html>\n"], [EVENT.replace(b"ADDED", b"ERROR")], [b""], [EVENT, EVENT[:9], b""]],
    ids=["not JSON", "expired", "ended without progress", "ended within an event"],
)
def test_a_watch_that_cannot_resume_is_lost(fake, generator, parts):
    TimedWatch(generator, fake.endpoint, "/api/v1/pods?", 1)
    fake.sockets[0].inbox.append(b"".join(map(chunk, parts)))
    with pytest.raises(BenchmarkError, match="a watch of pods was lost"):
        generator.wait()


def test_a_watch_that_never_opened_is_a_failed_connection(fake, generator):
    fake.respond("watch", 9)  # no valid status line
    with pytest.raises(BenchmarkError, match=r"the connection to .* failed"):
        TimedWatch(generator, fake.endpoint, "/api/v1/pods?", 1)


def test_a_token_replaces_the_plugin_and_a_proxy_is_refused(fake):
    path = Path(kubeconfig_of(fake.endpoint.url))
    config = json.loads(path.read_text())
    plugin = {
        "apiVersion": "client.authentication.k8s.io/v1",
        "command": "./absent",
        "interactiveMode": "Never",
    }
    config["clusters"][0]["cluster"] = {"server": "https://fake.invalid", "insecure-skip-tls-verify": True}
    config["users"][0]["user"] = {"token": "a", "exec": plugin}
    path.write_text(json.dumps(config))
    assert ("Authorization", "Bearer a") in endpoint_of(path, None, ask=False).headers
    config["clusters"][0]["cluster"]["proxy-url"] = fake.endpoint.url
    path.write_text(json.dumps(config))
    with pytest.raises(BenchmarkError, match="only connects directly"):
        endpoint_of(path, None, ask=False)


@pytest.mark.parametrize(("host", "expected"), [("localhost", [9]), ("fake.invalid", [])])
def test_local_processes_count_as_the_cluster_only_if_it_is_local(fake, monkeypatch, host, expected):
    report, excluded = Report(RunResult(benchmark="b", rows=[])), []
    monkeypatch.setattr(busy, "find_cluster_processes", lambda _: [9])
    monkeypatch.setattr(report.meter, "exclude", excluded.extend)
    record_borrowed_server(report, replace(fake.endpoint, url=f"http://{host}"))
    assert excluded == expected


def test_calls_share_a_connection_until_it_is_unauthorized_or_the_block_ends(fake):
    fake.respond("secrets", 401)
    with fake.endpoint.keep_alive():
        for plural in ("pods", "nodes", "secrets"):
            fake.endpoint.call("GET", f"/api/v1/{plural}", allowed=401)
        assert len(fake.sockets) == 1
        fake.endpoint.call("GET", "/api/v1/pods")
    fake.endpoint.call("GET", "/api/v1/pods")
    assert len(fake.sockets) == 3

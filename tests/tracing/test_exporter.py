"""Spans wait for their receiver, and the cluster does not."""

import asyncio
from contextlib import aclosing
from socket import socket
from types import SimpleNamespace

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer as Server

from kube.apimachinery.config_files import ConfigurationError
from kube.base.chance import SeededRandom
from kube.base.clock import SystemClock
from kube.base.metrics import Metrics
from kube.tracing import exporter
from kube.tracing.configuration import read
from kube.tracing.context import SpanContext
from kube.tracing.environment import ExportSettings, read_export_settings
from kube.tracing.exporter import MAX_SPANS, SpanExporter
from kube.tracing.receivers import ExportError, _parse_retry_after, create_span_receiver
from kube.tracing.tracer import Span
from kube.tracing.tracing import ClusterTracing
from tests.models import for_each_seed, now
from tests.tracing.collector import Collector


def span(name: str = "GET") -> Span:
    return Span("apiserver", name, SpanContext(1, 2), 3, 4, 5, {"code": 200}, "broken", SpanContext(6, 7))


@pytest.fixture
async def exporting(collector: Collector, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(exporter, "DELAY", 0.0)
    metrics = Metrics()
    made = SpanExporter(create_span_receiver(collector.url), metrics)
    yield made, metrics
    await made.aclose()


async def test_a_receiver_gets_the_exported_spans(collector: Collector, exporting):
    exporting[0].add(span())
    (found,) = await collector.until(lambda: collector.spans)
    assert (found.service, found.name, found.error) == ("apiserver", "GET", "broken")
    assert (found.trace, found.id, found.parent) == (f"{1:032x}", f"{2:016x}", f"{3:016x}")
    assert (found.start, found.end, found.attributes, found.links) == (4, 5, {"code": 200}, [f"{7:016x}"])


async def test_spans_are_exported_over_grpc(grpc_collector: Collector):
    made = SpanExporter(create_span_receiver(grpc_collector.url), Metrics())
    made.add(span())
    await made.aclose()
    assert [each.name for each in grpc_collector.spans] == ["GET"]


@pytest.mark.parametrize(("status", "kept"), [(503, True), (400, False)])
async def test_a_failed_export_is_retried_or_dropped_by_its_status(
    collector: Collector, exporting, status: int, kept: bool
):
    collector.status = status
    exporting[0].add(span("first"))
    await collector.until(lambda: collector.requests)
    collector.status = 200
    exporting[0].add(span("second"))
    await collector.until(lambda: any(each.name == "second" for each in collector.spans))
    assert [each.name for each in collector.spans] == (["first", "second"] if kept else ["second"])


async def test_a_surrogate_character_loses_no_span(collector: Collector, exporting):
    exporting[0].add(Span("kubelet", "\udce9", SpanContext(1, 2), 3, 4, 5, {"file": "\udce9"}, "\ud800"))
    (found,) = await collector.until(lambda: collector.spans)
    assert (found.name, found.attributes, found.error) == (r"\udce9", {"file": r"\udce9"}, r"\ud800")


@pytest.fixture(params=["http", "grpc"])
def either(request: pytest.FixtureRequest, collector: Collector, grpc_collector: Collector) -> Collector:
    return collector if request.param == "http" else grpc_collector


@pytest.mark.parametrize(("status", "is_retryable"), [(413, False), (429, True)])
async def test_a_full_collector_is_asked_again_but_not_for_a_batch_that_is_too_large(
    either, status, is_retryable
):
    either.status = status
    async with aclosing(create_span_receiver(either.url)) as receiver:
        with pytest.raises(ExportError) as raised:
            await receiver.send([], {})
    assert raised.value.is_retryable == is_retryable


async def test_environment_variables_configure_the_exporter(
    either: Collector, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_HEADERS", "X-Scope-OrgID=team-a, authorization = Basic%20YQ==")
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_COMPRESSION", "gzip")
    monkeypatch.setenv("OTEL_RESOURCE_ATTRIBUTES", "k8s.cluster.name=caf%C3%A9,service.name=other")
    tracing = ClusterTracing(either.url, SystemClock(), SeededRandom(1), Metrics())
    with tracing.causes.tracer.trace_external_request("apiserver", "GET"):
        pass
    (found,) = await either.until(lambda: either.spans)
    await tracing.aclose()
    assert found.resource == {"k8s.cluster.name": "café", "service.name": "apiserver"}
    assert (either.headers["x-scope-orgid"], either.headers["authorization"]) == ("team-a", "Basic YQ==")
    assert either.headers.get("content-encoding") == ("gzip" if either.url.startswith("http") else None)


def test_variables_without_effect_are_named_but_not_shown(caplog: pytest.LogCaptureFixture):
    environ = {
        "OTEL_EXPORTER_OTLP_HEADERS": "overridden=1",
        "OTEL_EXPORTER_OTLP_TRACES_HEADERS": "Bearer secret,a=secret%0A,b=1,",
        "OTEL_EXPORTER_OTLP_TIMEOUT": "2500",
        "OTEL_EXPORTER_OTLP_COMPRESSION": "zstd",
        "OTEL_TRACES_SAMPLER": "always_on",
    }
    assert read_export_settings(environ) == ExportSettings(headers={"b": "1"}, timeout=2.5)
    for named in (
        "TRACES_HEADERS entry=1",
        "TRACES_HEADERS entry=2",
        "OTLP_COMPRESSION",
        "OTEL_TRACES_SAMPLER",
    ):
        assert named in caplog.text
    assert len(caplog.records) == 4
    assert "secret" not in caplog.text


@pytest.mark.parametrize(("asked", "waited"), [(77, 77), (10**9, exporter.MAX_RETRY_AFTER)])
async def test_a_retry_waits_as_long_as_the_receiver_asks(
    either: Collector, monkeypatch: pytest.MonkeyPatch, asked: int, waited: float
):
    pauses = []

    async def pause(seconds: float, _: asyncio.Event) -> None:
        pauses.append(seconds)
        either.status = 200 if either.requests else 429

    monkeypatch.setattr(exporter, "_wait_for_event_or_timeout", pause)
    either.retry_after = asked
    made = SpanExporter(create_span_receiver(either.url), Metrics())
    made.add(span())
    await either.until(lambda: either.spans)
    await made.aclose()
    assert pauses == [exporter.DELAY, waited]


@pytest.mark.parametrize(
    ("value", "seconds"), [("Fri, 01 Jan 2027 00:01:00 GMT", 60), ("soon", 0), ("²", 0), ("", 0)]
)
def test_a_retry_after_that_is_no_number_is_handled(value: str, seconds: float):
    assert _parse_retry_after({"Retry-After": value, "Date": "Fri, 01 Jan 2027 00:00:00 GMT"}) == seconds


async def test_an_unreachable_receiver_costs_no_more_memory_than_the_queue():
    metrics = Metrics()
    with socket() as refusing:
        refusing.bind(("127.0.0.1", 0))  # without `listen`, it refuses connections
        made = SpanExporter(create_span_receiver(f"http://127.0.0.1:{refusing.getsockname()[1]}"), metrics)
        for _ in range(MAX_SPANS + 5):
            made.add(span())
        await made.aclose()
    assert f'result="dropped"}} {MAX_SPANS + 5:.1f}' in metrics.render().decode()


async def test_large_spans_fill_the_queue_sooner_and_leave_room_when_sent(
    collector: Collector, exporting, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setattr(exporter, "MAX_BYTES", 4000)
    made, metrics = exporting
    for _ in range(7):
        made.add(span("x" * 1000))
    assert 'result="dropped"} 3.0' in metrics.render().decode()
    async with asyncio.timeout(10):
        while 'result="sent"} 4.0' not in metrics.render().decode():  # noqa: ASYNC110  # no event
            await asyncio.sleep(0.01)
    made.add(span("later"))
    await collector.until(lambda: any(each.name == "later" for each in collector.spans))


RATE, ENDPOINT = "samplingRatePerMillion: Invalid value: ", "endpoint: Invalid value: "
SCHEMES = "none, dns, unix, unix-abstract, http, or https."


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("endpoint: localhost:4317", ""),
        ("endpoint: http://localhost:4318\nsamplingRatePerMillion: 1000000", ""),
        (
            "samplingRatePerMillion: 1000001",
            f"{RATE}1000001: sampling rate per million must be less than or equal to one million",
        ),
        ("samplingRatePerMillion: -1", f"{RATE}-1: sampling rate must be positive"),
        ("endpoint: ftp://a", f'{ENDPOINT}"ftp://a": unsupported scheme: ftp.  Options are {SCHEMES}'),
        ("endpoint: http://", f'{ENDPOINT}"http://": the URL has no host'),
        ("endpiont: x", "endpiont: there is no such field: did you mean endpoint?"),
    ],
)
def test_the_tracing_configuration_is_validated(text: str, error: str):
    head = "apiVersion: apiserver.config.k8s.io/v1beta1\nkind: TracingConfiguration\n"
    try:
        read(f"{head}{text}".encode(), "tracing.yaml")
        found = ""
    except ConfigurationError as problem:
        found = str(problem)
    assert found == (error and f"tracing.yaml:3: {error}")


@pytest.mark.parametrize("path", ["", "/api/v2/spans"])
async def test_a_server_with_only_the_api_of_zipkin_gets_its_json(path: str):
    received = []

    async def receive(request: web.Request) -> web.Response:
        received.extend(await request.json())
        return web.Response(status=202)

    application = web.Application()
    application.router.add_post("/api/v2/spans", receive)
    async with Server(application) as server:
        receiver = create_span_receiver(str(server.make_url(path)))
        await receiver.send([span()], {"team": "a"})
        await receiver.aclose()
    (found,) = received
    assert (found["traceId"], found["id"], found["parentId"]) == (f"{1:032x}", f"{2:016x}", f"{3:016x}")
    assert found["localEndpoint"] == {"serviceName": "apiserver"}
    assert found["tags"] == {"team": "a", "code": "200", "error": "broken", "link.traceId": f"{6:032x}"}


@for_each_seed
async def test_batches_are_sent_in_order_and_retried_with_backoff(rng, monkeypatch):
    async def send(spans, _):
        sent.append((now(), list(spans)))
        seconds, error = responses.pop(0)
        await asyncio.sleep(seconds)
        if error:
            raise error
        return ""

    monkeypatch.setattr(exporter, "MAX_SPANS_PER_BATCH", 3)
    monkeypatch.setattr(exporter, "MAX_SPANS", 8)
    made = SpanExporter(SimpleNamespace(send=send, aclose=lambda: asyncio.sleep(0)), Metrics())
    sent, expected, responses, backoff = [], [], [], 1
    for _ in range(5):
        spans = [span(str(number)) for number in range(rng.randint(1, 10))]
        for each in spans:
            made.add(each)
        waiting = spans[:8]
        due = now() + (exporter.DELAY if len(waiting) < 3 else 0)
        while waiting:
            expected.append((pytest.approx(due, abs=0.1), waiting[:3]))
            failure = ExportError("no", is_retryable=rng.random() < 0.8, retry_after=rng.choice([0, 3]))
            seconds, error = rng.randint(0, 4), rng.choice([None, failure])
            responses.append((seconds, error))
            due += seconds
            if error and error.is_retryable:
                due += max(backoff, error.retry_after)
                backoff = min(2 * backoff, 30)
            else:
                del waiting[:3]
                backoff = backoff if error else 1
        await asyncio.sleep(due + 1 - now())
    await made.aclose()
    assert sent == expected

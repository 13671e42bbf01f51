"""How the events of watch streams are encoded, batched, shared and paced."""

import asyncio
import json
from random import Random
from unittest.mock import Mock

import pytest

from kube.api import protobuf
from kube.api.types.core_v1 import ConfigMap
from kube.apimachinery.errors import expired
from kube.apiserver.endpoints import watch
from kube.apiserver.endpoints.negotiation import PLAIN_JSON, ResponseRepresentation
from kube.apiserver.endpoints.watch import WatchFlusher, WatchFrameEncoder, WatchResponse
from kube.apiserver.storage.interface import StoredEvent, StoredObjectVersion
from kube.base.metrics import Counter
from tests.apiserver.endpoints.test_watch import CONFIG_MAP_ROW, Writer, event, until


def encoder(form=PLAIN_JSON, **options):
    return WatchFrameEncoder(form, CONFIG_MAP_ROW, "", lambda: 0.0, **{"chunked": True} | options)


def events_of(size, count):
    return [
        StoredEvent("ADDED", StoredObjectVersion(b"a", 5, ConfigMap(data={"a": "x" * size})))
        for _ in range(count)
    ]


def test_each_format_has_its_own_encoding_of_a_shared_event():
    shared = event("a")

    def encode(form=PLAIN_JSON, **options):
        return b"".join(encoder(form, chunked=False, **options).encode_batch([shared]).messages)

    assert json.loads(encode())["object"]["kind"] == "ConfigMap"
    assert encode(transcode=bytes.upper) == encode().upper()
    for kind in ("PartialObjectMetadata", "Table"):
        assert json.loads(encode(ResponseRepresentation(transform=kind)))["object"]["kind"] == kind
    binary = ResponseRepresentation(media="protobuf")
    assert encode(binary) == protobuf.encode_watch_event(
        "ADDED", protobuf.json_to_protobuf(shared.entry.encoded)
    )
    assert b"k8s\0" in b"".join(encoder(binary).encode_end(expired("gone")))


@pytest.mark.parametrize(("compression", "count"), [("", 3), ("stream", 19), ("members", 19)])
def test_a_batch_has_16_kib_or_96_kib_before_compression(compression, count):
    assert len(encoder(compression=compression).encode_batch(events_of(5000, 30)).events) == count


@pytest.mark.parametrize(
    ("first", "second", "is_shared"),
    [
        ("01", "01", True),
        ("0123", "0124", True),
        ("01", "012", False),
        ("012", "01", False),
        ("01", "02", False),
        ("0123", "013", False),
    ],
)
def test_streams_share_a_batch_only_if_it_is_what_each_would_send(first, second, is_shared):
    events = events_of(5000, 5)
    flusher = WatchFlusher()
    earlier = flusher.get_or_encode_batch(encoder(), [events[int(each)] for each in first])
    flusher.get_or_encode_batch(encoder(), events[1:])
    pending = [events[int(each)] for each in second]
    batch = flusher.get_or_encode_batch(encoder(), pending)
    assert (batch.events, batch is earlier) == (pending[:3], is_shared)


@pytest.mark.parametrize(("size", "count", "writes"), [(10_000, 40, 26), (400_000, 1, 16)])
async def test_one_flush_writes_about_256_kib(size, count, writes):
    sent = Counter()
    writer = Writer()
    stream = WatchResponse(encoder(), WatchFlusher(), sent)
    stream.on_opened(writer, writer.finish)
    stream.deliver(events_of(size, count))
    stream.flush()
    assert len(writer.frames) == writes
    stream.closed(None)
    await until(lambda: writer.finished)
    assert len(writer.events) == sent.value == count


async def test_a_stream_has_one_turn_in_a_round():
    writer = Writer()
    flusher = WatchFlusher()
    turns = []
    flusher.schedule = turns.append
    stream = WatchResponse(encoder(), flusher, Counter())
    stream.on_opened(writer, writer.finish)
    stream.deliver([event("a")])
    stream.on_resumed()
    assert turns == [stream]


async def test_each_backlog_may_reach_the_limit_before_the_watch_is_paused(monkeypatch):
    monkeypatch.setattr(watch, "MAX_BACKLOG_BYTES", 3 * event("a").estimate_memory_bytes())
    writer = Writer()
    stream = WatchResponse(encoder(), WatchFlusher(), Counter())
    stream.on_opened(writer, writer.finish)
    for _ in range(2):
        writer.congested = True
        assert [stream.deliver([event("a")]) and stream.flow.is_paused for _ in range(4)] == [False] * 3 + [
            True
        ]
        writer.congested = False
        stream.flush()


def open_stream(flusher, sent, **options):
    writer = Writer()
    stream = WatchResponse(encoder(**options), flusher, sent)
    stream.on_opened(writer, writer.finish)
    stream.flush()
    return stream, writer


async def test_streams_that_have_caught_up_look_up_an_event_once():
    flusher, sent = WatchFlusher(), Counter()
    flusher.get_or_encode_batch = Mock(wraps=flusher.get_or_encode_batch)
    opened = [open_stream(flusher, sent) for _ in range(5)]
    events = [event("a"), event("b")]
    for stream, _ in opened:
        stream.deliver(events)
    await until(lambda: all(len(writer.events) == 2 for _, writer in opened))
    assert (flusher.get_or_encode_batch.call_count, sent.value) == (1, 10)


@pytest.mark.parametrize(
    "options",
    [
        {},
        {"compression": "stream"},
        {"compression": "members"},
        {"websocket": True, "chunked": False},
        {"form": ResponseRepresentation(media="protobuf")},
        {"form": ResponseRepresentation(transform="Table")},
    ],
    ids=["json", "gzip stream", "gzip members", "websocket", "protobuf", "table"],
)
async def test_a_stream_behaves_the_same_among_others_as_alone(options, monkeypatch):
    monkeypatch.setattr(watch, "MAX_BACKLOG_BYTES", 100)
    rng, flusher = Random(0), WatchFlusher()
    twins = [
        [open_stream(each, Counter(), **own) for each in (flusher, WatchFlusher())]
        for own in [{}, *[options] * 4]
    ]
    for left in reversed(range(60)):
        events = events_of(rng.choice([1, 1, 1, 20_000, 300_000]) if left > 9 else 1, rng.choice([1, 2]))
        for pair in twins:
            is_congested = left > 9 and rng.random() < 0.15
            selected = events[:1] if left < 7 and rng.random() < 0.3 else events
            outcomes = []
            for stream, writer in pair:
                writer.congested = is_congested
                stream.deliver(selected)
                if not left:
                    stream.closed(None)
                stream.flush()
                outcomes.append((writer.frames, writer.finished, stream.flow.is_paused))
                writer.frames = []
            assert outcomes[0] == outcomes[1]


class CostlyStreams:
    """Streams whose flush advances the flusher's clock by ``seconds``."""

    def __init__(self, monkeypatch, count, seconds, pending_count=0):
        self.pending_count = pending_count
        self.flushed = 0
        self.flusher = WatchFlusher()
        monkeypatch.setattr(watch, "perf_counter", lambda: 100 + self.flushed * seconds)
        for _ in range(count):
            self.flusher.schedule(self)

    def flush(self):
        self.flushed += 1


@pytest.mark.parametrize(("pending", "flushed"), [(0, 4), (50, 7)])
async def test_a_backlog_extends_the_time_slice_of_one_millisecond(pending, flushed, monkeypatch):
    streams = CostlyStreams(monkeypatch, 10, 0.0003, pending)
    await asyncio.sleep(0)
    assert streams.flushed == flushed
    await until(lambda: streams.flushed == 10)


@pytest.mark.parametrize(
    ("count", "seconds", "pause"), [(16, 0.0003, 0), (17, 0.0003, 0.0051), (17, 0.01, 0.02)]
)
async def test_after_a_round_of_many_streams_others_get_as_much_time(count, seconds, pause, monkeypatch):
    streams = CostlyStreams(monkeypatch, count, seconds)
    await asyncio.sleep(0)
    streams.flusher.schedule(streams)
    pauses = []
    with monkeypatch.context() as patch:
        patch.setattr(asyncio.get_running_loop(), "call_later", lambda delay, _: pauses.append(delay))
        await until(lambda: pauses)
    assert pauses == [pytest.approx(pause)]

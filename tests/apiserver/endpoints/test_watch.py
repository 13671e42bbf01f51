"""Watches over HTTP: shared frames, bounded buffers, their end, the older paths and WebSockets."""

import asyncio
import json

import aiohttp
import pytest

from kube.api.resources import build_builtin_resource_table
from kube.api.types.core_v1 import ConfigMap
from kube.apimachinery.errors import ApiError, expired
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.serializer import encode
from kube.apiserver.endpoints import watch as watch_module
from kube.apiserver.endpoints.negotiation import PLAIN_JSON, ResponseRepresentation
from kube.apiserver.endpoints.watch import WatchFlusher, WatchFrameEncoder, WatchResponse
from kube.apiserver.storage.interface import StoredEvent, StoredObjectVersion
from kube.base.concurrency.backpressure import BACKPRESSURE, Backpressure
from kube.base.concurrency.checkpoints import get_checkpoint_scheduler
from kube.base.metrics import Counter
from kube.client.interface import ApiRequest, RequestOptions

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
CONFIG_MAP_ROW = build_builtin_resource_table().get("", "v1", "configmaps")
ROOT = {"Authorization": "Bearer root"}


class Watch:
    """Reads events from a response."""

    def __init__(self, response):
        self.response = response

    async def next(self):
        line = await asyncio.wait_for(self.response.content.readline(), 5)
        return json.loads(line) if line else None

    async def take(self, number):
        return [await self.next() for _ in range(number)]

    async def rest(self):
        found = []
        while (event := await self.next()) is not None:
            found.append(event)
        return found


@pytest.fixture
async def watch(api):
    """Opens watches and closes them."""
    responses = []

    async def open_watch(path=f"{CONFIG_MAPS}?watch=true", **headers):
        response = await api.session.get(api.url + path, headers=ROOT | headers)
        responses.append(response)
        assert response.status == 200, await response.text()
        return Watch(response)

    yield open_watch
    for response in responses:
        response.close()


def seen(events):
    return [(event["type"], event["object"]["metadata"]["name"]) for event in events]


async def test_a_watch_sends_the_current_state_and_then_changes(api, watch):
    await api.create("a")
    stream = await watch()
    assert stream.response.headers["Content-Type"] == "application/json"
    assert stream.response.headers["Transfer-Encoding"] == "chunked"
    assert seen(await stream.take(1)) == [("ADDED", "a")]
    await api.create("b")
    await api.call(
        "PATCH",
        f"{CONFIG_MAPS}/a",
        b'{"data":{"x":"1"}}',
        headers={"Content-Type": "application/merge-patch+json"},
    )
    await api.call("DELETE", f"{CONFIG_MAPS}/b")
    events = await stream.take(3)
    assert seen(events) == [("ADDED", "b"), ("MODIFIED", "a"), ("DELETED", "b")]
    assert (events[0]["object"]["kind"], events[0]["object"]["apiVersion"]) == ("ConfigMap", "v1")
    versions = [int(event["object"]["metadata"]["resourceVersion"]) for event in events]
    assert versions == sorted(set(versions))


async def test_the_event_of_a_new_namespace_is_flushed_at_once(api, watch, monkeypatch):
    stream = await watch("/api/v1/namespaces?watch=1&fieldSelector=metadata.name=shop")
    monkeypatch.setattr(WatchFlusher, "_flush_for_time_slice", lambda _: None)
    await api.call("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}})
    assert seen(await stream.take(1)) == [("ADDED", "shop")]


async def test_a_watch_from_a_version_sees_what_came_after_it(api, watch):
    first = await api.create("a")
    await api.create("b")
    stream = await watch(f"{CONFIG_MAPS}?watch=1&resourceVersion={first['metadata']['resourceVersion']}")
    assert seen(await stream.take(1)) == [("ADDED", "b")]


@pytest.mark.parametrize(
    "path",
    [
        "/api/v1/watch/namespaces/default/configmaps",
        "/api/v1/watch/configmaps",
        "/api/v1/watch/namespaces/default/configmaps/b",
    ],
)
async def test_the_deprecated_watch_paths_stream_events(api, watch, path):
    await api.create("b")
    assert seen(await (await watch(path)).take(1)) == [("ADDED", "b")]


async def test_a_watch_of_one_name_sees_no_other(api, watch):
    await api.create("a")
    stream = await watch(f"{CONFIG_MAPS}?watch=1&fieldSelector=metadata.name%3Db")
    await api.create("c")
    await api.create("b")
    assert seen(await stream.take(1)) == [("ADDED", "b")]


async def test_a_watch_ends_after_its_timeout(api, watch):
    await api.create("a")
    stream = await watch(f"{CONFIG_MAPS}?watch=1&timeoutSeconds=1")
    assert seen(await stream.rest()) == [("ADDED", "a")]
    assert stream.response.content.at_eof()
    assert (await api.get("/healthz")).status == 200


async def test_invalid_watch_options_get_an_error_response(api):
    reply = await api.get(f"{CONFIG_MAPS}?watch=1&resourceVersion=nonsense")
    assert (reply.status, reply.json["kind"]) == (500, "Status")


@pytest.fixture
async def unavailable(api, store):
    """Versions from which no watch can start, with their errors."""
    first = await api.create("a")
    await api.create("b")
    await api.create("c")
    await store.compact(await store.current_revision())
    for cacher in api.core.factory._cachers.values():
        cacher._follower._wait_seconds = 0.05
    return {first["metadata"]["resourceVersion"]: (410, "Expired"), "1000000": (504, "Timeout")}


async def test_an_unavailable_resource_version_is_the_only_event_of_a_watch(api, watch, unavailable):
    for version, error in unavailable.items():
        path = f"{CONFIG_MAPS}?watch=1&resourceVersion={version}"
        assert [fault(event) for event in await (await watch(path)).rest()] == [error]
        async with api.session.ws_connect(api.url + path, headers=ROOT) as socket:
            assert fault(json.loads((await socket.receive(5)).data)) == error
            assert (await socket.receive(5)).type is aiohttp.WSMsgType.CLOSE
    assert watchers(api) == 0


async def test_an_in_process_watch_of_an_unavailable_version_raises_the_error(api, unavailable, sink):
    for version, error in unavailable.items():
        request = ApiRequest(
            verb="list", resource=api.core.row("configmaps"), options=RequestOptions(resource_version=version)
        )
        with pytest.raises(ApiError) as refused:
            await api.core.client.watch(request, sink)
        assert (refused.value.code, refused.value.reason) == error


async def test_a_watch_of_a_deprecated_resource_warns(api, watch):
    api.core.install("endpoints")
    stream = await watch("/api/v1/endpoints?watch=1")
    assert "v1 Endpoints is deprecated" in stream.response.headers["Warning"]


def fault(event):
    assert (event["type"], event["object"]["kind"]) == ("ERROR", "Status")
    return event["object"]["code"], event["object"]["reason"]


async def test_many_events_reach_every_watcher_in_the_same_order(api, watch):
    streams = [await watch() for _ in range(5)]
    for first in (
        0,
        20,
    ):  # the bridge to HTTP/2 takes four descriptors for each request, and macOS allows 256
        await asyncio.gather(*(api.create(f"c{i}") for i in range(first, first + 20)))
    orders = [[name for _, name in seen(await stream.take(40))] for stream in streams]
    assert all(order == orders[0] for order in orders)
    assert sorted(orders[0]) == sorted(f"c{i}" for i in range(40))


async def test_tables_have_columns_in_the_first_event_only(api, watch):
    await api.create("a")
    await api.create("b")
    stream = await watch(Accept="application/json;as=Table;v=v1;g=meta.k8s.io")
    first, second = (event["object"] for event in await stream.take(2))
    assert (first["kind"], len(first["rows"]), len(first["columnDefinitions"])) == ("Table", 1, 3)
    assert (second["kind"], second["rows"][0]["cells"][0], second["columnDefinitions"]) == (
        "Table",
        "b",
        None,
    )
    metadata = await watch(Accept="application/json;as=PartialObjectMetadata;v=v1;g=meta.k8s.io")
    assert (await metadata.next())["object"]["kind"] == "PartialObjectMetadata"


@pytest.fixture
def left(monkeypatch):
    """Set when a stream has lost its client."""
    event, lost = asyncio.Event(), WatchResponse.on_connection_lost

    def telling(stream):
        lost(stream)
        event.set()

    monkeypatch.setattr(WatchResponse, "on_connection_lost", telling)
    return event


async def test_a_watcher_that_leaves_ends_its_watch(api, watch, left):
    before = watchers(api)
    stream = await watch()
    assert watchers(api) == before + 1
    stream.response.close()
    await asyncio.wait_for(left.wait(), 5)
    assert watchers(api) == before


def watchers(api):
    return sum(len(cacher._watchers) for cacher in api.core.factory._cachers.values())


async def test_stopping_the_server_ends_watches_in_an_orderly_way(api, watch):
    await api.create("a")
    stream = await watch()
    assert seen(await stream.take(1)) == [("ADDED", "a")]
    async with asyncio.timeout(30):
        stopped = asyncio.ensure_future(api.http.stop())
        assert await stream.rest() == []
        await stopped


async def test_a_websocket_carries_one_event_per_message(api, left):
    await api.create("a")
    await api.create("b")
    async with api.session.ws_connect(api.url + f"{CONFIG_MAPS}?watch=true", headers=ROOT) as socket:
        events = [json.loads((await socket.receive(5)).data) for _ in range(2)]
        assert seen(events) == [("ADDED", "a"), ("ADDED", "b")]
        await api.create("c")
        assert seen([json.loads((await socket.receive(5)).data)]) == [("ADDED", "c")]
    await asyncio.wait_for(left.wait(), 5)
    assert watchers(api) == 0


async def test_a_browser_sends_its_token_as_a_protocol(api):
    await api.create("a")
    protocols = ("base64url.bearer.authorization.k8s.io.cm9vdA", "base64.binary.k8s.io")
    async with api.session.ws_connect(api.url + f"{CONFIG_MAPS}?watch=true", protocols=protocols) as socket:
        assert socket.protocol == "base64.binary.k8s.io"
        assert seen([json.loads((await socket.receive(5)).data)]) == [("ADDED", "a")]


async def test_a_websocket_ends_with_the_watch(api):
    async with api.session.ws_connect(
        api.url + f"{CONFIG_MAPS}?watch=true&timeoutSeconds=1", headers=ROOT
    ) as socket:
        assert (await socket.receive(5)).type is aiohttp.WSMsgType.CLOSE


async def test_stopping_the_server_ends_websockets(api):
    async with api.session.ws_connect(api.url + f"{CONFIG_MAPS}?watch=true", headers=ROOT) as socket:
        async with asyncio.timeout(30):
            stopped = asyncio.ensure_future(api.http.stop())
            assert (await socket.receive()).type in (aiohttp.WSMsgType.CLOSE, aiohttp.WSMsgType.CLOSED)
            await stopped


async def test_what_is_no_websocket_handshake_is_refused(api):
    reply = await api.get(
        f"{CONFIG_MAPS}?watch=true", headers={"Connection": "Upgrade", "Upgrade": "websocket"}
    )
    assert reply.status == 400
    assert watchers(api) == 0


# -- the stream alone, with a writer that the test controls


class Writer:
    def __init__(self):
        self.frames = []
        self.congested = False
        self.aborted = False
        self.finished = False

    def write(self, frame):
        self.frames.append(frame)

    def abort(self):
        self.aborted = True

    def finish(self):
        self.finished = True

    @property
    def events(self):
        lines = b"".join(self.frames).split(b"\r\n")[1::2]
        return [json.loads(line) for line in lines]


class Handle:
    cancelled = False

    def cancel(self):
        self.cancelled = True


def event(name, type_="ADDED"):
    return StoredEvent(
        type_,
        StoredObjectVersion(
            name.encode(), 5, ConfigMap(metadata=ObjectMeta(name=name, resource_version="5"))
        ),
    )


def new_stream(form=PLAIN_JSON):
    return WatchResponse(
        WatchFrameEncoder(form, CONFIG_MAP_ROW, "Metadata", lambda: 0.0, chunked=True),
        WatchFlusher(),
        Counter(),
    )


async def turn():
    await asyncio.sleep(0)
    await asyncio.sleep(0)


async def until(condition):
    async with asyncio.timeout(5):
        while not condition():  # noqa: ASYNC110  # the test counts turns of the loop
            await asyncio.sleep(0)


async def test_events_of_one_loop_iteration_are_one_write():
    stream, writer = new_stream(), Writer()
    stream.deliver([event("a")])
    stream.on_watch_started(Handle())
    stream.on_opened(writer, writer.finish)
    stream.deliver([event("b")])
    stream.deliver([event("c"), event("d")])
    await turn()
    assert len(writer.frames) == 1
    assert seen(writer.events) == [("ADDED", "a"), ("ADDED", "b"), ("ADDED", "c"), ("ADDED", "d")]


async def test_frames_are_made_once_for_all_streams():
    one = event("a")
    writers = [Writer(), Writer()]
    for writer in writers:
        stream = new_stream()
        stream.on_opened(writer, writer.finish)
        stream.on_watch_started(Handle())
        stream.deliver([one])
    await turn()
    assert writers[0].frames[0] is writers[1].frames[0]


async def test_large_events_are_written_over_several_loop_iterations():
    stream, writer = new_stream(), Writer()
    stream.on_opened(writer, writer.finish)
    stream.on_watch_started(Handle())
    large = ConfigMap(metadata=ObjectMeta(name="a"), data={"a": "a" * 200_000})
    stream.deliver(
        [StoredEvent("ADDED", StoredObjectVersion(b"a", 5, large, encode(large))) for _ in range(6)]
    )
    await until(lambda: writer.frames)
    assert sum(map(len, writer.frames)) < 400_000
    await until(lambda: b"".join(writer.frames).count(b"\n\r\n") == 6)
    assert len(writer.events) == 6
    assert max(map(len, writer.frames)) <= 16 * 1024


async def test_a_server_that_stops_finishes_the_event_that_it_has_begun():
    stream, writer = new_stream(), Writer()
    stream.on_opened(writer, writer.finish)
    large = ConfigMap(metadata=ObjectMeta(name="a"), data={"a": "a" * 1_000_000})
    stream.deliver([StoredEvent("ADDED", StoredObjectVersion(b"a", 5, large, encode(large)))])
    await until(lambda: writer.frames)
    stream.on_connection_lost()
    assert seen(writer.events) == [("ADDED", "a")]


async def test_other_tasks_run_while_many_streams_write(monkeypatch):
    """Events that arrive during the first writes cost these streams one more write, and the last none."""
    monkeypatch.setattr(watch_module, "_TIME_SLICE_SECONDS", 0.0)
    monkeypatch.setattr(watch_module, "_TIME_SLICE_PER_EVENT", 0.0)
    flusher = WatchFlusher()
    frames = [WatchFrameEncoder(PLAIN_JSON, CONFIG_MAP_ROW, "", lambda: 0.0, chunked=True) for _ in range(8)]
    streams, writers = (
        [WatchResponse(each, flusher, Counter()) for each in frames],
        [Writer() for _ in range(8)],
    )
    for stream, writer in zip(streams, writers, strict=True):
        stream.on_opened(writer, writer.finish)
        stream.on_watch_started(Handle())
    await until(lambda: not flusher._scheduled)
    for stream in streams:
        stream.deliver([event("a")])
    await until(lambda: writers[0].frames)
    assert not writers[-1].frames
    for stream in streams:
        stream.deliver([event("b")])
    await until(lambda: not flusher._scheduled)
    assert [seen(writer.events) for writer in writers] == [[("ADDED", "a"), ("ADDED", "b")]] * 8
    assert (len(writers[0].frames), len(writers[-1].frames)) == (2, 1)


async def test_an_event_after_a_long_round_waits_for_no_pause(monkeypatch):
    seconds = iter(range(100))
    monkeypatch.setattr(watch_module, "perf_counter", lambda: next(seconds))
    monkeypatch.setattr(watch_module, "_MAX_PAUSE_SECONDS", 1000.0)
    stream, writer = new_stream(), Writer()
    stream.on_opened(writer, writer.finish)
    stream.on_watch_started(Handle())
    for name in "ab":
        stream.deliver([event(name)])
        await turn()
    assert len(writer.frames) == 2


async def test_a_long_backlog_of_one_stream_is_written_without_pauses(monkeypatch):
    seconds = iter(range(1000))
    monkeypatch.setattr(watch_module, "perf_counter", lambda: next(seconds) * 1000)
    monkeypatch.setattr(watch_module, "_MAX_PAUSE_SECONDS", 1000.0)
    monkeypatch.setattr(watch_module, "_MAX_FLUSH_BYTES", 1)
    stream, writer = new_stream(), Writer()
    stream.deliver([event(f"e{number}") for number in range(500)])
    stream.on_opened(writer, writer.finish)
    await until(lambda: len(writer.events) == 500)
    assert len(writer.frames) > 2


async def test_a_stream_that_cannot_be_written_stops_no_other():
    flusher, broken, sound = WatchFlusher(), Writer(), Writer()
    broken.write = broken.abort = None
    for writer in (broken, sound):
        stream = WatchResponse(
            WatchFrameEncoder(PLAIN_JSON, CONFIG_MAP_ROW, "", lambda: 0.0, chunked=True), flusher, Counter()
        )
        stream.on_opened(writer, writer.finish)
        stream.on_watch_started(Handle())
        stream.deliver([event("a")])
    await turn()
    assert seen(sound.events) == [("ADDED", "a")]


async def test_an_error_is_the_last_event():
    stream, writer = new_stream(), Writer()
    stream.on_opened(writer, writer.finish)
    stream.on_watch_started(Handle())
    stream.deliver([event("a")])
    stream.closed(expired("too old resource version: 1 (5)"))
    await turn()
    assert writer.finished
    last = writer.events[-1]
    assert (last["type"], last["object"]["kind"], last["object"]["code"]) == ("ERROR", "Status", 410)
    assert last["object"]["reason"] == "Expired"


async def test_a_peer_that_does_not_read_pauses_its_watch_until_it_has_read_the_backlog():
    stream, writer = new_stream(), Writer()
    writer.congested = True
    stream.on_opened(writer, writer.finish)
    count = 0
    while not stream.flow.is_paused:
        assert stream.deliver([event("x")])
        count += 1
    assert count * event("x").estimate_memory_bytes() < 1.1 * watch_module.MAX_BACKLOG_BYTES
    writer.congested = False
    stream.on_resumed()
    await until(lambda: not stream.flow.is_paused)
    assert (len(writer.events), writer.aborted) == (count, False)


async def test_a_congested_stream_goes_on_where_it_stopped():
    stream, writer = new_stream(), Writer()
    stream.on_opened(writer, writer.finish)
    stream.on_watch_started(Handle())
    writer.congested = True
    stream.deliver([event("a")])
    await turn()
    assert writer.frames == []
    writer.congested = False
    stream.on_resumed()
    await turn()
    assert seen(writer.events) == [("ADDED", "a")]


async def test_an_event_that_cannot_be_encoded_ends_the_stream(caplog):
    stream, writer, handle = new_stream(), Writer(), Handle()
    stream.on_opened(writer, writer.finish)
    stream.on_watch_started(handle)
    broken = StoredEvent("ADDED", StoredObjectVersion(b"a", 5, object()))
    stream.deliver([broken])
    await turn()
    assert (writer.aborted, handle.cancelled, writer.frames) == (True, True, [])
    assert "watch event could not be encoded" in caplog.text


async def test_a_lost_peer_cancels_the_watch():
    stream, handle, writer = new_stream(), Handle(), Writer()
    stream.on_watch_started(handle)
    stream.on_opened(writer, writer.finish)
    stream.on_connection_lost()
    stream.deliver([event("a")])
    await turn()
    assert (handle.cancelled, writer.frames) == (True, [])


async def test_the_end_of_a_watch_before_its_stream_opens_is_still_reported():
    stream, writer = new_stream(ResponseRepresentation()), Writer()
    stream.closed(None)
    stream.on_watch_started(Handle())
    stream.on_opened(writer, writer.finish)
    await turn()
    assert writer.finished


@pytest.mark.parametrize("is_reading", [True, False])
async def test_only_a_watcher_that_reads_can_throttle_writes(is_reading):
    BACKPRESSURE.set(backpressure := Backpressure())
    stream, writer = new_stream(), Writer()
    writer.congested = not is_reading
    stream.on_opened(writer, writer.finish)
    large = ConfigMap(metadata=ObjectMeta(name="a"), data={"a": "a" * 900_000})
    stream.deliver([StoredEvent("ADDED", StoredObjectVersion(b"a", 5, large, encode(large)))])
    stream.flush()
    scheduler = get_checkpoint_scheduler()
    scheduler.stopwatch = lambda: 0.0
    admitted = sum(
        scheduler.may_continue_without_yielding(1, "writes", backpressure.get_throttle("configmaps"))
        for _ in range(5)
    )
    assert admitted == (1 if is_reading else 5)
    stream.on_connection_lost()

"""Watchers that are behind the cache."""

import pytest
from msgspec.structs import replace

from kube.apiserver.storage import history, watch_cache
from kube.apiserver.storage.interface import WatchOptions
from kube.client.interface import WatchFlow
from kube.store.kv import Put, Txn
from tests.apiserver.updates import updated
from tests.store.waiting import until


async def test_a_paused_watcher_gets_no_bookmark_until_it_has_caught_up(cacher, fill, sink):
    """Its client would resume from the bookmark, past the events that it has not read."""
    flow = WatchFlow()
    await cacher.watch(WatchOptions(bookmarks=True, flow=flow), sink)
    flow.pause()
    await fill("on-its-way", "unread")
    cacher.send_bookmarks()
    flow.resume()
    cacher.send_bookmarks()
    assert sink.seen == [("ADDED", "on-its-way")]

    await until(lambda: ("ADDED", "unread") in sink.seen)
    cacher.send_bookmarks()
    assert sink.seen == [("ADDED", "on-its-way"), ("ADDED", "unread"), ("BOOKMARK", "")]


async def test_watchers_share_a_past_event_only_if_it_has_the_same_type_for_both(cacher, fill, make_sink):
    async def change(entry):
        return replace(entry.object, data={"a": "b"})

    async def watch(version):
        sink = make_sink()
        await cacher.watch(WatchOptions(resource_version=version, flow=WatchFlow()), sink)
        return sink

    await cacher.start()
    (created,) = await fill("a")
    await updated(cacher, created.key, change)
    new = await watch("")
    resumed = await watch(str(created.revision))
    also_resumed = await watch(str(created.revision))
    assert new.seen == [("ADDED", "a")]
    assert resumed.seen == [("MODIFIED", "a")]
    assert also_resumed.events[0] is resumed.events[0]


async def test_a_shared_event_is_forgotten_when_no_receiver_holds_it(cacher, fill, make_sink):
    await fill("a")
    sink = make_sink()
    await cacher.watch(WatchOptions(flow=WatchFlow()), sink)
    assert len(cacher._history._undelivered) == 1
    sink.batches.clear()
    assert not cacher._history._undelivered


class SlowReceiver:
    """Pauses its watch after each batch."""

    def __init__(self):
        self.flow = WatchFlow()
        self.batches = []
        self.endings = []

    def deliver(self, events):
        self.batches.append("".join(each.entry.object.metadata.name for each in events))
        self.flow.pause()
        return True

    def closed(self, error):
        self.endings.append(error and error.code)

    async def read_to_the_end(self):
        await until(lambda: self.flow.resume() or self.endings)


@pytest.fixture
def forgetful_cache(monkeypatch):
    monkeypatch.setattr(watch_cache, "MIN_HISTORY", 0)
    monkeypatch.setattr(watch_cache, "MAX_HISTORY", 0)


@pytest.mark.parametrize("source", ["cache", "store"])
@pytest.mark.parametrize("objects_per_page", [2.5, 3])
@pytest.mark.parametrize("before_timeout", [5, 6])
async def test_history_is_read_in_pages_up_to_the_timeout(
    source, objects_per_page, before_timeout, cacher, fill, monkeypatch, request
):
    if source == "store":
        request.getfixturevalue("forgetful_cache")
    receiver = SlowReceiver()
    watcher = await cacher.watch(WatchOptions(flow=receiver.flow), receiver)
    (first,) = await fill("a")
    monkeypatch.setattr(history, "PAGE_BYTES", objects_per_page * first.size)
    later = "bcdefghijk"
    await fill(*later[:before_timeout])
    watcher.finish()
    await fill(*later[before_timeout:])
    await receiver.read_to_the_end()
    assert (receiver.batches, receiver.endings) == (["a", "bcd", "efg"], [None])


@pytest.mark.parametrize("source", ["cache", "store"])
async def test_no_page_splits_a_revision(source, cacher, fill, store, monkeypatch, request):
    if source == "store":
        request.getfixturevalue("forgetful_cache")
    monkeypatch.setattr(history, "PAGE_BYTES", 1)
    made = await fill("a", "b", "c")
    receiver = SlowReceiver()
    watcher = await cacher.watch(WatchOptions(flow=receiver.flow), receiver)
    await fill("d")
    await store.txn(Txn(success=tuple(Put(each.key, each.value) for each in made)))
    await fill("e")
    watcher.finish()
    await receiver.read_to_the_end()
    assert receiver.batches == ["abc", "d", "abc", "e"]


@pytest.mark.usefixtures("forgetful_cache")
async def test_a_paused_watcher_whose_position_is_compacted_ends_with_410(cacher, fill, store):
    receiver = SlowReceiver()
    await cacher.watch(WatchOptions(flow=receiver.flow), receiver)
    *_, last = await fill("a", "b", "c", "d")
    await store.compact(last.revision)
    await receiver.read_to_the_end()
    assert (receiver.batches, receiver.endings) == (["a"], [410])


async def test_a_page_of_history_has_about_a_mebibyte(cacher, key, config_map):
    receiver = SlowReceiver()
    watcher = await cacher.watch(WatchOptions(flow=receiver.flow), receiver)
    for name in "abcdef":
        await cacher.create(key(name), config_map(name, text="x" * 300_000))
    watcher.finish()
    await receiver.read_to_the_end()
    assert receiver.batches == ["a", "bcde", "f"]

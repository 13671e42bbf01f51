"""Watchers that are behind the cache."""

from msgspec.structs import replace

from kube.apiserver.storage.interface import WatchOptions
from kube.client.interface import WatchFlow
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

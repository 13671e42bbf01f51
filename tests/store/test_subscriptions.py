"""The buffer and the end of a watch's stream."""

import asyncio

import pytest

from kube.store import subscriptions
from kube.store.errors import SlowWatcherError, StoppedError, WatchCanceledError
from kube.store.kv import WatchBatch
from kube.store.mvcc.kvstore import KVStore
from kube.store.mvcc.watchable import WatchableStore
from kube.store.subscriptions import BufferedWatchStream, SinkWatchHandle, Subscription, Subscriptions


class World:
    def __init__(self) -> None:
        self.kv = KVStore()
        self.store = WatchableStore(self.kv)
        self.subscriptions = Subscriptions()
        self.subscriptions.move_to_member(self.store)

    def put(self, count: int = 1, size: int = 0) -> None:
        for _ in range(count):
            self.kv.revision += 1
            self.kv.put(b"k", bytes(size), 0)
            self.store.queue_events_for_new_changes()
            self.store.deliver_collected_events()

    def open(self) -> BufferedWatchStream:
        subscription = Subscription(b"k", b"", 0, filters=(), progress_notify=False, sink=None)
        stream = BufferedWatchStream(subscription, self.subscriptions.remove)
        self.subscriptions.add(subscription)
        subscription.catch_up()
        return stream


async def test_buffered_events_come_as_one_batch() -> None:
    world = World()
    stream = world.open()
    world.put(5)
    batch = await stream.next()
    assert [event.kv.mod_revision for event in batch.events] == [2, 3, 4, 5, 6]
    assert batch.revision == 6


async def test_a_reader_that_is_too_slow_gets_the_revision_to_resume_at(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(subscriptions, "MAX_BUFFERED", 3)
    world = World()
    stream, other = world.open(), world.open()
    world.put(2)
    assert len((await other.next()).events) == 2
    world.put(3)
    assert len((await other.next()).events) == 3
    assert [event.kv.mod_revision for event in (await stream.next()).events] == [2, 3, 4]
    with pytest.raises(SlowWatcherError) as error:
        await stream.next()
    assert error.value.resume_revision == 5
    assert len(world.subscriptions) == 1


async def test_the_values_that_wait_for_a_reader_are_limited_in_bytes(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(subscriptions, "MAX_BYTES", 2500)
    world = World()
    stream = world.open()
    for _ in range(2):
        world.put(2, size=1000)
        assert len((await stream.next()).events) == 2
    world.put(10, size=1000)
    assert len((await stream.next()).events) == 3
    with pytest.raises(SlowWatcherError):
        await stream.next()


async def test_a_batch_that_is_larger_than_the_buffer_is_delivered(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(subscriptions, "MAX_BUFFERED", 3)
    world = World()
    stream = world.open()
    for _ in range(10):
        world.kv.revision += 1
        world.kv.put(b"k", b"", 0)
        world.store.queue_events_for_new_changes()
    world.store.deliver_collected_events()
    assert len((await stream.next()).events) == 10


async def test_cancelling_a_stream_wakes_its_reader() -> None:
    world = World()
    stream = world.open()
    waiting = asyncio.ensure_future(stream.next())
    await asyncio.sleep(0)
    stream.cancel()
    stream.cancel()
    with pytest.raises(WatchCanceledError):
        await waiting
    world.put()
    with pytest.raises(WatchCanceledError):
        await stream.next()


async def test_the_streams_of_a_closed_store_end_after_their_buffered_events() -> None:
    world = World()
    stream = world.open()
    world.put()
    world.subscriptions.close()
    assert len((await stream.next()).events) == 1
    with pytest.raises(StoppedError):
        await stream.next()


async def test_a_reader_that_is_cancelled_loses_nothing() -> None:
    world = World()
    stream = world.open()
    waiting = asyncio.ensure_future(stream.next())
    await asyncio.sleep(0)
    waiting.cancel()
    await asyncio.gather(waiting, return_exceptions=True)
    world.put()
    assert len((await stream.next()).events) == 1


async def test_a_stream_with_a_sink_is_not_read() -> None:
    subscription = Subscription(b"k", b"", 0, filters=(), progress_notify=False, sink=lambda _: None)
    with pytest.raises(RuntimeError, match="sink"):
        await SinkWatchHandle(subscription, lambda _: None).next()


async def test_a_watch_that_ends_during_a_move_is_not_moved() -> None:
    world = World()
    world.put()
    home = WatchableStore(world.kv)
    streams: list[SinkWatchHandle] = []
    for _ in range(2):
        subscription = Subscription(
            b"k",
            b"",
            2,
            filters=(),
            progress_notify=False,
            sink=lambda _: [stream.cancel() for stream in streams[1:]],
        )
        world.subscriptions.add(subscription)
        streams.append(SinkWatchHandle(subscription, world.subscriptions.remove))
    world.subscriptions.move_to_member(home)
    assert len(world.subscriptions) == 1
    streams[0].cancel()
    assert not home._groups


async def test_a_compaction_does_not_end_a_complete_watch_that_moves() -> None:
    """There were no events in its range for a long time, so nothing was delivered. The watch is nevertheless
    complete up to its member's revision.
    """
    world = World()
    batches: list[WatchBatch] = []
    subscription = Subscription(b"idle", b"", 2, filters=(), progress_notify=False, sink=batches.append)
    world.subscriptions.add(subscription)
    subscription.catch_up()
    world.put(10)
    world.kv.compact(world.kv.revision)
    world.subscriptions.move_to_member(None)
    world.subscriptions.move_to_member(WatchableStore(world.kv))
    assert batches == []
    world.subscriptions.close()
    assert [type(batch.error) for batch in batches] == [StoppedError]


async def test_an_exception_in_one_receiver_does_not_keep_the_end_from_the_others() -> None:
    world = World()
    ended: list[WatchBatch] = []

    def raises(batch: WatchBatch) -> None:
        raise RuntimeError("told too late")

    for sink in (raises, ended.append):
        world.subscriptions.add(Subscription(b"k", b"", 0, filters=(), progress_notify=False, sink=sink))
    world.subscriptions.close()
    assert [type(batch.error) for batch in ended] == [StoppedError]
    assert len(world.subscriptions) == 0

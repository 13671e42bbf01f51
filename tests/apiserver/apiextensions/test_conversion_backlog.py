"""A watch ends if too many bytes wait for a conversion webhook that does not answer."""

import asyncio
from types import SimpleNamespace

from kube.apiserver.apiextensions.conversion import _VersionConvertingWatchSink
from kube.apiserver.storage.interface import StoredEvent, StoredObjectVersion
from kube.base.byte_limit import MAX_BYTES, UNMEASURED_QUEUE_LENGTH
from kube.base.concurrency.tasks import TaskOwner


async def test_large_events_end_the_watch_long_before_their_number_does():
    async def never(_):
        await asyncio.Event().wait()

    event = StoredEvent("MODIFIED", StoredObjectVersion(b"key", 1, None, bytes(MAX_BYTES // 32)))
    async with TaskOwner("test") as tasks:
        sink = _VersionConvertingWatchSink(SimpleNamespace(), never, tasks)
        assert all(sink.deliver([event]) for _ in range(100)), "the initial state has no limit"
        await asyncio.sleep(0)  # its conversion begins
        sink.watch = SimpleNamespace()
        taken = [sink.deliver([event]) for _ in range(100)]
    assert taken.index(False) == UNMEASURED_QUEUE_LENGTH + 1 + 32

"""A member's storage between the disk and Raft: its accepted data, the order of its writes, and its state
after a failure.
"""

import asyncio
import random
from collections.abc import Callable
from typing import Any

import pytest

from kube.store.codec import CodecError
from kube.store.kv import Put
from kube.store.raft.messages import Entry, HardState, RaftSnapshot
from kube.store.requests import OptimisticDelete
from kube.store.wal.log import WalSettings
from kube.store.wal.recovery import salvage_member
from kube.store.wal.storage import StorageOptions, WalStorage
from kube.store.wal.syncer import InlineIoExecutor
from tests.store.wal.conftest import IDENTITY, SMALL, MemoryDisk, View, create, reopen, run

SYNCER = InlineIoExecutor()


def entries(*data: object, first: int = 1) -> list[Entry]:
    return [Entry(1, index, each, 30) for index, each in enumerate(data, first)]


@pytest.mark.parametrize(
    "data", [OptimisticDelete(b"k", 1 << 64), object()], ids=["a number of 65 bits", "no request"]
)
def test_data_without_an_encoding_is_refused_and_changes_nothing(disk: MemoryDisk, data: object) -> None:
    """A member that restarts with this storage must not treat entries as saved that are not on disk."""
    storage = create(disk)
    storage.save(HardState(1, 1, 0), entries(Put(b"k", b"1")), must_sync=True)
    run(storage.sync_to_disk(SYNCER))
    before = View(storage)
    with pytest.raises(CodecError):
        storage.save(HardState(2, 0, 1), entries(Put(b"k", b"2"), data, first=2), must_sync=True)
    assert vars(View(storage)) == vars(before)
    assert not storage.has_unsynced_writes
    storage.save(None, entries(Put(b"k", b"3"), first=2), must_sync=True)
    run(storage.sync_to_disk(SYNCER))
    assert vars(View(reopen(disk.copy()))) == vars(View(storage))


def test_only_settle_writes_a_snapshot_from_the_leader(disk: MemoryDisk) -> None:
    """If two tasks wrote the same file at the same time, each would find it incomplete or missing."""
    storage: WalStorage = create(disk)
    wanted: list[RaftSnapshot] = []
    storage.set_snapshot_due_callback(wanted.append)
    values = [Put(b"k", random.Random(each).randbytes(SMALL.snapshot_bytes)) for each in range(4)]
    storage.save(HardState(1, 1, 0), entries(*values), must_sync=True)
    run(storage.sync_to_disk(SYNCER))
    storage.apply_snapshot(RaftSnapshot(9, 1, storage.snapshot().conf))
    assert wanted == []
    run(storage.sync_to_disk(SYNCER))
    assert reopen(disk.copy()).snapshot().index == 9


def test_without_a_free_descriptor_the_log_continues_in_its_segment(
    disk: MemoryDisk, caplog: pytest.LogCaptureFixture
) -> None:
    """The next segment and the snapshot are tried again later."""
    storage = create(disk)
    wanted: list[RaftSnapshot] = []
    storage.set_snapshot_due_callback(wanted.append)

    def write(first: int) -> None:
        value = random.Random(first).randbytes(SMALL.wal.segment_bytes // 2)
        storage.save(HardState(1, 1, first - 1), entries(Put(b"k", value), first=first), must_sync=True)
        run(storage.sync_to_disk(SYNCER))

    disk.descriptors = False
    for index in range(1, 6):
        write(index)
    assert segments(disk) == 1
    assert vars(View(reopen(disk.copy()))) == vars(View(storage))
    storage.save_snapshot(RaftSnapshot(5, 1, storage.snapshot().conf))
    run(storage.write_snapshot(wanted.pop(), SYNCER))
    assert reopen(disk.copy()).snapshot().index == 0
    disk.descriptors = True
    for index in range(6, 9):
        write(index)
    assert segments(disk) > 1
    storage.save_snapshot(RaftSnapshot(8, 1, storage.snapshot().conf))
    run(storage.write_snapshot(wanted.pop(), SYNCER))
    assert reopen(disk.copy()).snapshot().index == 8
    said = [record.message for record in caplog.records]
    assert len([line for line in said if "the next segment of the log could not be created yet" in line]) == 1
    assert len([line for line in said if "no snapshot could be written" in line]) == 1


def segments(disk: MemoryDisk) -> int:
    return sum(name.endswith(".wal") for name in disk.list())


class BusySyncer:
    """A thread that does its work when ``work`` is called, even if the task that waited for it was
    cancelled.
    """

    def __init__(self) -> None:
        self.given: list[tuple[Callable[[], Any], asyncio.Future[Any]]] = []

    async def run(self, work: Callable[[], Any]) -> Any:
        waiter: asyncio.Future[Any] = asyncio.get_running_loop().create_future()
        self.given.append((work, waiter))
        return await waiter

    async def work(self) -> None:
        given, self.given = self.given, []
        for work, waiter in given:
            result = work()
            if not waiter.done():
                waiter.set_result(result)
        for _ in range(5):
            await asyncio.sleep(0)


@pytest.mark.parametrize("done", range(4), ids=["to be opened", "open", "written to", "written to again"])
async def test_an_interrupted_snapshot_leaves_no_file_and_does_not_disturb_others(
    disk: MemoryDisk, done: int
) -> None:
    storage, syncer = create(disk), BusySyncer()
    cut = asyncio.ensure_future(storage.write_snapshot(RaftSnapshot(5, 1, storage.snapshot().conf), syncer))
    await asyncio.sleep(0)
    for _ in range(done):
        await syncer.work()
    cut.cancel()
    await asyncio.gather(cut, return_exceptions=True)
    next_ = asyncio.ensure_future(
        storage._write_snapshot_file(RaftSnapshot(9, 1, storage.snapshot().conf), SYNCER)
    )
    for _ in range(5):
        await asyncio.sleep(0)
    for _ in range(5):
        await syncer.work()
    await next_
    storage.close()
    assert [name for name in disk.files if name.endswith(".tmp")] == []
    assert reopen(disk).snapshot().index == 9


def test_a_small_log_asks_for_no_snapshot_and_an_outdated_one_is_not_written(disk: MemoryDisk) -> None:
    storage = create(disk, options=StorageOptions(wal=SMALL.wal))
    wanted: list[RaftSnapshot] = []
    storage.set_snapshot_due_callback(wanted.append)
    storage.reclaim_disk_space(0)
    storage.apply_snapshot(RaftSnapshot(9, 1, storage.snapshot().conf))
    run(storage.sync_to_disk(SYNCER))
    names = disk.list()
    run(storage.write_snapshot(RaftSnapshot(5, 1, storage.snapshot().conf), SYNCER))
    assert (wanted, disk.list()) == ([], names)


def test_the_previous_snapshot_is_not_kept_if_it_needs_a_large_log(disk: MemoryDisk) -> None:
    storage = create(disk)
    storage.save(HardState(1, 1, 1), entries(Put(b"k", random.Random(1).randbytes(10_000))), must_sync=True)
    run(storage.sync_to_disk(SYNCER))
    run(storage.write_snapshot(RaftSnapshot(1, 1, storage.snapshot().conf), SYNCER))
    assert len([name for name in disk.files if name.endswith(".snap")]) == 1


def test_the_entries_after_a_lost_snapshot_are_not_salvaged(disk: MemoryDisk) -> None:
    storage = create(disk)
    storage.apply_snapshot(RaftSnapshot(9, 1, storage.snapshot().conf))
    storage.save(HardState(1, 1, 10), entries(Put(b"k", b""), first=10), must_sync=True)
    run(storage.sync_to_disk(SYNCER))
    disk.remove(max(name for name in disk.files if name.endswith(".snap")))
    assert salvage_member(WalSettings(disk, IDENTITY, random.Random(1))).last_index() == 0

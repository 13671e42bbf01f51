"""The logs of programs are in files of a limited size."""

import errno
import shutil
import threading
import tracemalloc
from contextlib import aclosing

import msgspec
import pytest

from kube.api.types.core_v1 import PodLogOptions
from kube.cri.programs import log_files, log_store
from kube.cri.programs.directories import PodDirectories
from kube.cri.programs.log_store import LogStore
from kube.cri.programs.output import ProgramOutput
from kube.kubelet.containers.logs import read_log
from tests.work import record_calls

LINES = [b"%0999d\n" % number for number in range(300)]


@pytest.fixture
async def store(tmp_path):
    async with aclosing(LogStore(PodDirectories(tmp_path), float, ProgramOutput())) as store:
        yield store


def restart(path, *pods):
    directories = PodDirectories(path)
    directories.recover(pods)
    store = LogStore(directories, float, ProgramOutput())
    store.recover(pods)
    return store


def write(store, name, lines=LINES, *, exits=True):
    log = store.create(name, name)
    for line in lines:
        log.write(line)
    if exits:
        log.mark_complete()
        store.save(name)
    return log


async def read(log):
    return b"".join([each async for each in read_log(log, PodLogOptions(), 0)]).splitlines(keepends=True)


def measure(path):
    return sum(each.stat().st_size for each in path.rglob("*.log"))


async def test_a_complete_log_takes_little_memory_even_after_a_read(store):
    write(store, "first")
    await store.wait_until_synced()
    tracemalloc.start()
    try:
        write(store, "a", (bytes(bytearray(each)) for each in LINES))
        assert b"".join(await read(store.open("a"))).count(b"\n") == len(LINES)
        snapshot = tracemalloc.take_snapshot().filter_traces([tracemalloc.Filter(True, "*programs*log*")])
    finally:
        tracemalloc.stop()
    assert sum(each.size for each in snapshot.traces) < 30_000


async def test_rotation_keeps_the_newest_lines_across_a_restart(store, tmp_path, monkeypatch):
    monkeypatch.setattr(log_files, "MAX_FILE_BYTES", 130_000)
    write(store, "a")
    write(store, "empty", [])
    write(store, "deleted")
    await store.wait_until_synced()
    lines = await read(store.open("a"))
    assert 110 < len(lines) < 260
    assert lines == LINES[-len(lines) :]
    later = restart(tmp_path, "a", "empty")
    assert await read(later.open("a")) == lines
    assert await read(later.open("empty")) == []
    assert measure(tmp_path) < 260_000


async def test_the_total_removes_the_oldest_complete_log_first(store, tmp_path, monkeypatch):
    monkeypatch.setattr(log_store, "MAX_TOTAL_BYTES", 1 << 20)
    write(store, "running", exits=False)
    for name in "abc":
        write(store, name)
    assert await read(store.open("a")) == [
        b"[this log was removed, because the logs of programs have reached 1 MiB]\n"
    ]
    assert await read(store.open("b")) == await read(store.open("running")) == LINES
    for name in "defgh":
        write(store, name, exits=False)
        assert measure(tmp_path) <= 1 << 20
    assert (await read(store.open("running")))[-1] == LINES[-1]


async def test_a_reader_gets_the_whole_log_of_a_pod_that_is_deleted_meanwhile(store, tmp_path):
    write(store, "a")
    log = store.open("a")
    store.remove_pod("a")
    assert await read(log) == LINES
    assert not measure(tmp_path)


async def test_a_log_says_what_a_cleanup_has_removed_and_goes_on(store, tmp_path):
    log = write(store, "a", exits=False)
    shutil.rmtree(tmp_path / "program_logs")
    for line in LINES:
        log.write(line)
    lines = await read(store.open("a"))
    assert b"removed or damaged" in lines[0]
    assert lines[-len(LINES) :] == LINES


async def test_a_log_that_cannot_be_written_stays_in_memory(store, monkeypatch, caplog):
    def fail(*_):
        raise OSError(errno.ENOSPC, "the disk is full")

    with monkeypatch.context() as full:
        full.setattr(log_files.LogFiles, "append", fail)
        log = write(store, "a", exits=False)
        assert await read(store.open("a")) == LINES
    assert caplog.text.count("the disk is full") == 1
    log.flush()
    assert await read(store.open("a")) == LINES


async def test_a_log_of_release_0_9_is_read(tmp_path):
    folder = tmp_path / "program_pods" / "uid"
    folder.mkdir(parents=True)
    (folder / "id.log").write_bytes(msgspec.msgpack.encode([(1.0, each, "stdout") for each in LINES]))
    assert await read(restart(tmp_path, "uid").open("id")) == LINES


async def test_logs_are_synced_together_in_another_thread(store, tmp_path, monkeypatch):
    calls = []
    monkeypatch.setattr(
        log_store, "sync_to_disk", lambda *paths: calls.append((threading.get_ident(), paths))
    )
    write(store, "a")
    write(store, "b")
    await store.wait_until_synced()
    ((thread, paths),) = calls
    assert thread != threading.get_ident()
    assert {"a.a.0.log", "b.b.0.log", tmp_path.name} <= {each.name for each in paths}


@pytest.mark.parametrize("follow", [False, True])
async def test_paused_readers_keep_what_they_have_opened_and_are_told_of_a_gap(store, monkeypatch, follow):
    monkeypatch.setattr(log_files, "MAX_FILE_BYTES", 200_000)
    log = write(store, "a", exits=False)
    readers = [read_log(store.open("a"), PodLogOptions(follow=follow), 0) for _ in range(2)]
    beginnings = [await anext(each) for each in readers]
    for line in LINES * 10:
        log.write(line)
    log.mark_complete()
    for reader, beginning in zip(readers, beginnings, strict=True):
        lines = b"".join([beginning, *[each async for each in reader]]).splitlines(keepends=True)
        assert lines[: len(LINES)] == LINES
        assert sum(each.startswith(b"[lines are missing here") for each in lines) == follow
        assert lines[-1] == LINES[-1]
        assert len(lines) < 4 * len(LINES)


async def test_a_reader_finishes_after_the_stop_without_the_folder(store, tmp_path):
    write(store, "a")
    reader = store.open("a")
    await store.aclose()
    shutil.rmtree(tmp_path / "program_logs")
    assert await read(reader) == LINES
    assert not (tmp_path / "program_logs").exists()


async def test_the_logs_of_earlier_runs_count_towards_the_total_limit(tmp_path, monkeypatch):
    monkeypatch.setattr(log_store, "MAX_TOTAL_BYTES", 500_000)
    names = ["a", "b", "c"]
    for name in names:
        async with aclosing(restart(tmp_path, *names)) as store:
            write(store, name)
    assert measure(tmp_path) <= 500_000


async def test_a_log_is_saved_even_after_the_store_has_closed(store, tmp_path):
    await store.aclose()
    write(store, "a", LINES[:1])
    assert await read(restart(tmp_path, "a").open("a")) == LINES[:1]


async def test_the_lines_of_a_chunk_share_one_read_of_the_file(store):
    log = write(store, "a")
    with record_calls() as calls:
        assert [log.read_line(each).text for each in range(10)] == LINES[:10]
    assert calls.count("_read_chunk") == 1


async def test_a_log_without_readers_is_removed_without_loading_its_files(store):
    write(store, "a")
    await store.wait_until_synced()
    with record_calls() as calls:
        store.remove_pod("a")
    assert log_files.LogFiles.keep.__name__ not in calls


def test_a_file_without_lines_is_not_kept_for_readers(tmp_path):
    files = log_files.LogFiles(lambda: tmp_path, "a", id)
    files.append([])
    assert files.keep(0) is None

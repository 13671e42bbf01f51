"""Old values of a large key space are compressed in memory, which no reader notices."""

import json
import random

import pytest

from kube.store.apply import StateSnapshot
from kube.store.codec import SnapshotDecoder, encode_snapshot
from kube.store.kv import WatchBatch
from kube.store.mvcc import kvstore
from kube.store.mvcc.compression import CompressedValue
from kube.store.mvcc.hashing import hash_kv
from kube.store.mvcc.kvstore import KVStore
from kube.store.mvcc.watchable import WatchableStore
from kube.store.raft.messages import RaftSnapshot

PODS = 300


def pod(number: int, phase: str) -> bytes:
    conditions = [{"type": kind, "status": "True"} for kind in ("Ready", "Initialized", "PodScheduled")]
    return json.dumps(
        {"name": f"web-{number}", "phase": phase, "conditions": conditions, "image": "nginx" * 40}
    ).encode()


def write(store: KVStore, number: int, phase: str) -> None:
    store.revision += 1
    store.put(b"/registry/pods/default/web-%d" % number, pod(number, phase), 0)


def filled() -> KVStore:
    """A store whose first pod has changed since the history begins."""
    store = KVStore()
    for number in range(PODS):
        write(store, number, "Pending")
    store.compact(store.revision)
    write(store, 0, "Running")
    return store


def prune(store: KVStore) -> None:
    while store.prune(100):
        pass


@pytest.fixture
def compressed(monkeypatch: pytest.MonkeyPatch) -> KVStore:
    monkeypatch.setattr(kvstore, "COMPRESSION_THRESHOLD_BYTES", 0)
    store = filled()
    prune(store)
    return store


def in_memory(store: KVStore) -> int:
    contents = [kv.content for kv in store.live.values()]
    return sum(len(each.data) if isinstance(each, CompressedValue) else len(each) for each in contents)


def test_old_values_take_little_memory(compressed: KVStore) -> None:
    assert in_memory(compressed) < compressed.size_in_use / 4


def test_a_small_store_and_new_values_stay_as_they_are(compressed: KVStore) -> None:
    small = filled()
    small_before = in_memory(small)
    write(compressed, 1, "Running")
    assert type(compressed.live[b"/registry/pods/default/web-1"].content) is bytes
    assert in_memory(small) == small_before


def test_reads_have_the_plain_values(compressed: KVStore) -> None:
    plain = filled()
    everything = (b"/registry/", b"/registry0")
    for revision in (0, compressed.compact_revision):
        found = compressed.range(*everything, revision)
        assert found == plain.range(*everything, revision)
        assert [kv.value for kv in found] == [kv.value for kv in plain.range(*everything, revision)]
        assert set(map(type, (kv.value for kv in found))) == {bytes}


def test_sizes_and_hashes_are_those_of_the_plain_values(
    compressed: KVStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.undo()
    plain = filled()
    prune(plain)
    assert (compressed.size, compressed.size_in_use) == (plain.size, plain.size_in_use)
    assert hash_kv(compressed) == hash_kv(plain)
    for store in (compressed, plain):
        write(store, 1, "Running")
        store.revision += 1
        store.delete(b"/registry/pods/default/web-2")
    assert (compressed.size, compressed.size_in_use) == (plain.size, plain.size_in_use)


def test_a_watch_gets_plain_values_of_the_past(compressed: KVStore) -> None:
    batches: list[WatchBatch] = []
    watches = WatchableStore(compressed)
    watch = watches.watch(b"/registry/", b"/registry0", compressed.compact_revision + 1, (), batches.append)
    watches.deliver_missed_events(watch, 1000)
    (event,) = batches[0].events
    assert event.prev_kv is not None
    assert (event.prev_kv.value, event.kv.value) == (pod(0, "Pending"), pod(0, "Running"))


def test_snapshots_for_disks_and_other_processes_have_plain_values(compressed: KVStore) -> None:
    decoder = SnapshotDecoder()
    for piece in encode_snapshot(RaftSnapshot(1, 1, data=StateSnapshot(compressed.snapshot(), ()))):
        decoder.feed(piece)
    state = decoder.finish().data
    assert isinstance(state, StateSnapshot)
    contents = [kv.content for kv in (*state.kv.bases, *state.kv.changes)]
    assert set(map(type, contents)) == {bytes}
    assert KVStore.restore(state.kv).live == compressed.live


def test_values_that_do_not_shrink_stay_as_they_are(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(kvstore, "COMPRESSION_THRESHOLD_BYTES", 0)
    store = KVStore()
    values = [random.Random(number).randbytes(1000) for number in range(PODS)]
    for value in values:
        store.revision += 1
        store.put(b"/registry/secrets/%d" % store.revision, value, 0)
    store.compact(store.revision)
    write(store, 0, "Running")
    prune(store)
    compressed = [kv for kv in store.live.values() if type(kv.content) is not bytes]
    assert len(compressed) == 1, "the value that serves as the dictionary"


@pytest.mark.parametrize("size", [10_000, 50_000, 900_000])
def test_one_pruning_step_compresses_a_bounded_number_of_bytes(monkeypatch, size) -> None:
    monkeypatch.setattr(kvstore, "COMPRESSION_THRESHOLD_BYTES", 0)
    store, value = KVStore(), b"x" * size
    for number in range(100):
        store.revision += 1
        store.put(b"/registry/configmaps/%d" % number, value, 0)
    store.compact(store.revision)
    has_more = True
    while has_more:
        before = in_memory(store)
        has_more = store.prune(500)
        assert before - in_memory(store) < 500_000


def test_replicas_of_one_process_share_their_versions() -> None:
    leader, follower = KVStore(), KVStore()
    follower.twins = leader.live
    values = [pod(0, "Pending"), pod(0, "Running")]
    for value in values:
        for store in (leader, follower):
            store.revision += 1
            store.put(b"/registry/pods/web-0", value, 0)
    assert follower.live[b"/registry/pods/web-0"] is leader.live[b"/registry/pods/web-0"]
    follower.revision += 1
    follower.put(b"/registry/pods/web-0", values[0], 0)
    assert follower.live[b"/registry/pods/web-0"].version == 3
    assert leader.live[b"/registry/pods/web-0"].version == 2


def test_replicas_share_only_equal_versions() -> None:
    """Short values are the same object everywhere, so the value alone does not say that the write is the same."""
    leader, follower = KVStore(), KVStore()
    follower.twins = leader.live
    for store, lease in ((leader, 7), (follower, 8)):
        store.revision += 1
        store.put(b"lock", b"", lease)
    assert (leader.live[b"lock"].lease, follower.live[b"lock"].lease) == (7, 8)

"""A snapshot has the keys of one revision, and starts a store with a valid Raft log."""

from types import SimpleNamespace

from kube.base.chance import SeededRandom
from kube.snapshots import store as snapshots
from kube.store.local import LocalStore, StoreConfig
from tests.clock import FakeClock
from tests.cluster.harness import on_virtual_time, open_virtual_store
from tests.snapshots.test_copies import ENCRYPTION
from tests.variants import vary

KEYS = (b"/registry/a", b"/registry/b")


@on_virtual_time
async def test_pages_are_read_at_one_revision_and_compressed_values_are_unpacked(monkeypatch):
    monkeypatch.setattr(snapshots, "_PAGE_SIZE", 1)
    sizes = []

    async def read_page(*arguments, **options):
        page = await store.range(*arguments, **options)
        sizes.append(len(page.kvs))
        await store.put(KEYS[-1], b"later")
        packed = [vary(kv, content=SimpleNamespace(decompress=lambda kv=kv: kv.value)) for kv in page.kvs]
        return vary(page, kvs=tuple(packed))

    async with open_virtual_store() as store:
        for key in KEYS:
            await store.put(key, b"first")
        paging = SimpleNamespace(current_revision=store.current_revision, range=read_page)
        contents = await snapshots.read_snapshot_contents(paging, {})
    assert [(kv.key, kv.content) for kv in contents.keys] == [(key, b"first") for key in KEYS]
    assert sizes == [1, 1]


async def test_a_restored_store_has_committed_its_snapshot_and_takes_any_key():
    store = LocalStore(StoreConfig(), FakeClock(), SeededRandom(1))
    contents = snapshots.SnapshotContents(
        revision=3, keys=(snapshots.KeyValue(b"/registry/\xff", b"a", 2, 2, 1, 0),)
    )
    snapshots.restore_snapshot_into_store(store.front, contents, ENCRYPTION, SeededRandom(2))
    [replica] = store.front.all_replicas()
    state, _ = replica.storage.initial_state()
    assert (state.term, state.commit) == (1, 1)

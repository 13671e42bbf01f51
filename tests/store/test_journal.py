"""The journal that keeps an in-memory store across restarts."""

import sys
from pathlib import Path

import pytest

from kube import Cluster
from kube.base.clock import SystemClock
from kube.store import journal
from kube.store.wal.disk import DirectoryLockedError

pytestmark = pytest.mark.skipif(
    sys.platform == "win32", reason="only kube envtest uses it, which needs POSIX"
)


async def test_the_journal_is_bounded_and_keeps_leases(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(journal, "SLACK_BYTES", 0)
    monkeypatch.setattr(journal, "LOCK_SECONDS", 0)
    path = tmp_path / "journal"
    first = journal.StoreJournalFile(path)
    with pytest.raises(DirectoryLockedError):
        journal.StoreJournalFile(path)
    async with Cluster(nodes=0, controllers=(), scheduler=False) as cluster:
        await first.start_recording(cluster.store, SystemClock())
        copy = path.stat().st_size
        lease = await cluster.store.grant(3600)
        for number in range(40):
            await cluster.store.put(b"key", bytes([number]) * (copy // 4), lease.id)
    first.close()
    assert path.stat().st_size < 4 * copy
    path.write_bytes(path.read_bytes() + (100).to_bytes(8) + b"the rest was never written")
    second = journal.StoreJournalFile(path)
    second.close()
    assert [kv.value[0] for kv in second.state.keys if kv.key == b"key"] == [39]
    assert [(each.id, each.ttl) for each in second.state.leases] == [(lease.id, 3600)]

"""The parts of a backup that a restored store takes over, and those that it does not."""

from pathlib import Path

import pytest

from kube.etcd.backup.file import BackupError, encode_backup, read_backup
from kube.etcd.backup.restore import build_restored_snapshot, bump_revision, restored_cluster_id
from kube.store.administration import MemberInfo
from kube.store.apply import StateMachine, StateSnapshot
from kube.store.errors import CompactedError
from kube.store.mvcc.kvstore import KVStore
from kube.store.raft.messages import ConfState
from tests.etcd.backup.test_file import machine, snapshot


def test_a_restored_store_has_new_members_and_all_other_data() -> None:
    made = machine()
    members = (MemberInfo(8, peer_urls=("http://h:1",)),)
    fresh = build_restored_snapshot(made.snapshot(), ConfState((8,)), members=members)
    assert (fresh.index, fresh.term, fresh.conf) == (1, 1, ConfState((8,)))
    assert isinstance(fresh.data, StateSnapshot)
    assert fresh.data.members == members
    again = StateMachine.restore(fresh.data, lambda: 0.0)
    assert again.hash_kv() == made.hash_kv()
    assert again.lessor.ids() == (5,)


def test_its_id_depends_on_the_backup_and_the_members(tmp_path: Path) -> None:
    backup = tmp_path / "backup"
    whole = b"".join(encode_backup(snapshot(machine())))
    backup.write_bytes(whole)
    digest = read_backup(backup).digest
    assert digest == whole[-32:]
    ids = {restored_cluster_id(each, fresh) for each in (digest, bytes(32)) for fresh in (1, 2)}
    assert len(ids) == 4


def test_a_raised_revision_has_the_same_keys_and_no_history(tmp_path: Path) -> None:
    path = tmp_path / "backup"
    path.write_bytes(b"".join(encode_backup(snapshot(machine()))))
    backup = read_backup(path)
    before = KVStore.restore(backup.contents.state.kv)
    raised = bump_revision(backup, 1000)
    after = KVStore.restore(raised.contents.state.kv)
    assert after.revision == after.compact_revision == before.revision + 1000
    assert after.range(b"\0", b"\0") == before.range(b"\0", b"\0")
    assert after.size == after.size_in_use
    assert raised.digest != backup.digest
    with pytest.raises(CompactedError):
        after.check_revision(before.revision)
    with pytest.raises(BackupError, match="cannot be raised by"):
        bump_revision(backup, 1 << 63)

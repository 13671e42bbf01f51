"""Restores a store from a backup, which becomes its first snapshot. As in etcd, the store gets new members
and a new cluster ID (see etcd's page "Disaster recovery").
"""

import hashlib
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from kube.base.chance import SeededRandom
from kube.etcd.backup.file import Backup, BackupError
from kube.store.apply import StateSnapshot
from kube.store.membership import build_initial_members, cluster_id, compute_member_id
from kube.store.mvcc.kvstore import KVStore
from kube.store.raft.messages import ConfState, RaftSnapshot
from kube.store.wal.directory import restore_store

LAST_REVISION: Final = (1 << 63) - 1
_FALLBACK_BUMP: Final = 1_000_000_000
"""For a clock that is behind the backup."""
PRUNE_BATCH_SIZE: Final = 1_000_000


def restore_local_store(backup: Backup, data_dir: Path, replicas: int) -> None:
    """Restores a store whose members all run in one process. Raises DataDirectoryError."""
    voters = tuple(range(1, replicas + 1))
    initial = build_restored_snapshot(backup.contents.state, ConfState(voters))
    restore_store(data_dir, voters, initial, SeededRandom.system())


def restore_member(
    backup: Backup, data_dir: Path, name: str, peer_urls: Mapping[str, tuple[str, ...]], token: str
) -> None:
    """Restores one member of a multi-process store. ``peer_urls`` is by name. Raises DataDirectoryError."""
    members = build_initial_members(peer_urls, token)
    voters = tuple(member.id for member in members)
    initial = build_restored_snapshot(backup.contents.state, ConfState(voters), members=members)
    cluster = restored_cluster_id(backup.digest, cluster_id(voters))
    own_id = compute_member_id(peer_urls[name], token)
    restore_store(data_dir, (own_id,), initial, SeededRandom.system(), cluster_id=cluster)


def restored_cluster_id(digest: bytes, fresh: int) -> int:
    """Returns the cluster ID for a restored store. ``fresh`` is the ID that an empty store would have."""
    # Mix in the backup's digest, so that only members restored from the same backup can join.
    found = hashlib.sha256(fresh.to_bytes(8, "big") + digest).digest()
    return int.from_bytes(found[:8], "big") or 1


def choose_restored_revision(saved: int, now: float) -> int:
    """Returns a revision that no client has seen, not even of an earlier restore of the same backup.

    It is the time in microseconds, because no store makes a million writes in a second.
    """
    by_time = int(now * 1_000_000)
    return by_time if by_time > saved else saved + _FALLBACK_BUMP


def bump_revision(backup: Backup, amount: int) -> Backup:
    """Returns the backup with its revision raised by ``amount`` and its history compacted. Raises BackupError
    if the revision would overflow.

    This protects clients that saw changes after the backup. Their revision does not go backwards, and their
    watches fail instead of silently missing changes.
    """
    kv = KVStore.restore(backup.contents.state.kv)
    if kv.revision + amount > LAST_REVISION:
        raise BackupError(
            f"revision {kv.revision} cannot be raised by {amount}: the last one is {LAST_REVISION}"
        )
    kv.revision += amount
    kv.compact(kv.revision)
    while kv.prune(PRUNE_BATCH_SIZE):
        pass
    state = replace(backup.contents.state, kv=kv.snapshot())
    digest = hashlib.sha256(backup.digest + amount.to_bytes(8, "big")).digest()
    return Backup(replace(backup.contents, state=state), digest)


def build_restored_snapshot(state: StateSnapshot, conf: ConfState, **members: object) -> RaftSnapshot:
    """Returns the first Raft snapshot of a restored store. ``members`` overrides the membership fields of
    ``state``.
    """
    own = replace(state, **{"members": (), "removed_members": (), **members})
    # The backup's data is not in the Raft log. Log index 1 forces the leader to send this snapshot to new
    # members.
    return RaftSnapshot(1, 1, conf, own)

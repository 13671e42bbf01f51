"""Builds the first snapshot of a store that is restored from a backup. As in etcd, the store gets new members
and a new cluster ID (see etcd's page "Disaster recovery").
"""

import hashlib
from typing import Final

from msgspec.structs import replace

from kube.etcd.backup.file import Backup, BackupError
from kube.store.apply import StateSnapshot
from kube.store.mvcc.kvstore import KVStore
from kube.store.raft.messages import ConfState, Snapshot

LAST_REVISION: Final = (1 << 63) - 1
PRUNE_BATCH_SIZE: Final = 1_000_000


def restored_cluster_id(digest: bytes, fresh: int) -> int:
    """Returns the cluster ID for a restored store. ``fresh`` is the ID that an empty store would have."""
    # Mix in the backup's digest, so that only members restored from the same backup can join.
    found = hashlib.sha256(fresh.to_bytes(8, "big") + digest).digest()
    return int.from_bytes(found[:8], "big") or 1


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


def build_restored_snapshot(state: StateSnapshot, conf: ConfState, **members: object) -> Snapshot:
    """Returns the first Raft snapshot of a restored store. ``members`` overrides the membership fields of
    ``state``.
    """
    own = replace(state, **{"members": (), "removed_members": (), **members})
    # The backup's data is not in the Raft log. Log index 1 forces the leader to send this snapshot to new
    # members.
    return Snapshot(1, 1, conf, own)

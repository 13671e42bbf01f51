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
    """Returns the cluster ID for a restored store. ``digest`` is the backup's hash, and ``fresh`` is the ID
    that an empty store with the same members would have.

    The ID depends on the backup, so that a member that starts empty or from another backup can't join the
    cluster.
    """
    found = hashlib.sha256(fresh.to_bytes(8, "big") + digest).digest()
    return int.from_bytes(found[:8], "big") or 1


def bump_revision(backup: Backup, amount: int) -> Backup:
    """Returns the backup with its revision raised by ``amount`` and all earlier history compacted. Raises
    BackupError if the new revision would be too large.

    Clients may have seen revisions newer than the backup. Raising the revision keeps it from going backwards
    for them. The compaction makes their watches fail instead of silently missing changes.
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
    """Returns the first snapshot of a restored store, with the backup's state and the Raft configuration
    ``conf``. ``members`` overrides the membership fields of StateSnapshot.

    The snapshot has log index 1, so the log starts at 2. This makes the leader send a snapshot to any member
    that joins later, which needs one because the backup's data is not in the log.
    """
    own = replace(state, **{"members": (), "removed_members": (), **members})
    return Snapshot(1, 1, conf, own)

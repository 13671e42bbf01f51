"""Opens the members of one process, and rebuilds a damaged minority from the others.

An acknowledged write is on a majority of the members, but because of thrifty replication, often not on more.
An intact majority overlaps that one. So its most up-to-date log has every acknowledged write, for the same
reason that a new leader's log does (Raft §5.4.1). A damaged member gets a copy of that log. If it started
empty instead, it could help to elect a member that lags.
"""

import random
from collections.abc import Collection, Mapping
from contextlib import ExitStack
from itertools import count

from kube.base.logging import USER, get_logger
from kube.store.errors import CorruptError
from kube.store.raft.messages import HardState
from kube.store.raft.storage import get_log_position
from kube.store.wal.disk import WalDisk
from kube.store.wal.recovery import REBUILDING, ForeignMemberError
from kube.store.wal.segment import SYNCED, WalIdentity
from kube.store.wal.storage import InternPool, StorageOptions, WalStorage

_log = get_logger(__name__)


class DamagedMajorityError(CorruptError):
    """Too few members are intact to rebuild the others."""


def open_or_rebuild_members(
    disks: Mapping[int, WalDisk], cluster_id: int, rng: random.Random, options: StorageOptions | None
) -> dict[int, WalStorage]:
    """Returns the storage of each member. This call blocks. Raises DamagedMajorityError, or the other errors of
    ``WalStorage.open``.
    """
    sharing = InternPool() if len(disks) > 1 else None
    storages: dict[int, WalStorage] = {}
    damaged: dict[int, str] = {}
    with ExitStack() as opened:

        def open_member(member: int) -> None:
            _log.info("opening", directory=disks[member].path)
            identity = WalIdentity(cluster_id, member)
            storages[member] = WalStorage.open(disks[member], identity, rng, options, sharing)
            opened.callback(storages[member].close)

        for member, disk in disks.items():
            opened.callback(disk.close)
            try:
                open_member(member)
            except ForeignMemberError:
                raise
            except CorruptError as error:
                damaged[member] = error.detail
        if len(storages) <= len(damaged):
            raise DamagedMajorityError("; ".join(damaged.values()))
        for member, damage in damaged.items():
            suffix = _rebuild_member(disks[member], WalIdentity(cluster_id, member), storages.values(), rng)
            get_logger(USER).warning(
                f"member {member} of the store was damaged, and has been rebuilt from the others without loss; "
                f"its files are kept as {disks[member].path}/*{suffix}, which you may delete",
                damage=damage,
            )
            open_member(member)
        opened.pop_all()
    return {member: storages[member] for member in disks}


def _rebuild_member(
    disk: WalDisk, identity: WalIdentity, intact: Collection[WalStorage], rng: random.Random
) -> str:
    """Returns the suffix of the files that were set aside."""
    disk.create(REBUILDING).close()
    disk.sync_dir()
    suffix = _set_files_aside(disk)
    source = max(intact, key=get_log_position)
    # The member has forgotten its vote. By voting for itself, it can't elect a second leader of any past term.
    term = max(each.hard_state.term for each in intact)
    hard_state = HardState(term, identity.member_id, source.hard_state.commit)
    copy = WalStorage.create(disk, identity, rng, source.snapshot(), source.options)
    try:
        copy.save(hard_state, source.entries(source.first_index(), source.last_index() + 1), must_sync=True)
        copy.flush_log()
        disk.remove(REBUILDING)
        disk.sync_dir()
    finally:
        copy.close()
    return suffix


def _set_files_aside(disk: WalDisk) -> str:
    names = disk.list()
    suffixes = (f".damaged-{number}" for number in count(1))
    suffix = next(each for each in suffixes if not any(name.endswith(each) for name in names))
    for name in names:
        if name == SYNCED or name.endswith((".wal", ".snap")):
            disk.rename(name, name + suffix)
    return suffix

"""The store's data directory, with one subdirectory for each member in this process.

``store.json`` identifies the store and lists its members. Their logs and snapshots are in ``member-1``,
``member-2`` and so on. ``store.json`` is written both before and after the members are created, so that the
next start can detect an interrupted creation and redo it.
"""

import contextlib
import os
import random
import shlex
import shutil
import stat
import zlib
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from pathlib import Path

import msgspec

from kube.base.chance import SeededRandom
from kube.base.logging import USER, get_logger
from kube.store import codec
from kube.store.codec import CodecError
from kube.store.errors import CorruptError
from kube.store.raft.messages import RaftSnapshot
from kube.store.raft.storage import MemoryStorage, get_log_position
from kube.store.wal.disk import LOCK, DataDirectoryError, OsDisk, WalDisk
from kube.store.wal.log import WalSettings
from kube.store.wal.rebuild import DamagedMajorityError, open_or_rebuild_members
from kube.store.wal.record import read_record_at
from kube.store.wal.recovery import salvage_member
from kube.store.wal.segment import WalIdentity, decode_header
from kube.store.wal.storage import StorageOptions, WalStorage, build_bootstrap_snapshot
from kube.store.wal.syncer import Syncer, ThreadedIoExecutor

STORE_FILE = "store.json"
STORE_FILE_TMP = f"{STORE_FILE}.tmp"
_MAX_HEADER_BYTES = 4096
_EXTERNAL_FORMAT = 1000
"""Marks a directory whose store is elsewhere. It is a format, because older releases ignore unknown fields."""


class ExternalStoreError(DataDirectoryError):
    """A built-in store in this directory would be empty or out of date."""


class DamagedStoreFileError(DataDirectoryError):
    """``store.json`` is damaged or missing. The members may be intact."""


class StoreMetadataFile(msgspec.Struct, frozen=True):
    """The contents of ``store.json``.

    - ``members``: the sorted member IDs.
    - ``complete``: all members have been created.
    - ``standalone``: this directory holds one member of a store whose other members run in other processes.
    - ``restoring``: the store is being restored from a backup and is unusable until it is complete.
    - ``crc``: the CRC of the file, computed with ``crc`` set to 0. Without it, corruption could make a store
      look incomplete, which would cause it to be recreated.
    """

    cluster_id: int
    members: tuple[int, ...]
    complete: bool
    standalone: bool = False
    restoring: bool = False
    format: int = codec.FORMAT
    crc: int = 0

    def with_crc(self) -> StoreMetadataFile:
        """Returns a copy with the correct CRC."""
        bare = msgspec.structs.replace(self, crc=0)
        return msgspec.structs.replace(self, crc=zlib.crc32(msgspec.json.encode(bare)))


class StoreDirectory:
    """The on-disk storage of each store member in this process, and the ``Syncer`` objects that run its
    blocking disk I/O.

    ``syncers`` has one per member. ``snapshot_syncer`` runs slow background work that no member waits for.
    ``shared`` is true if several members share the file system at ``path``.
    """

    def __init__(
        self,
        cluster_id: int,
        storages: Mapping[int, WalStorage],
        syncers: Mapping[int, Syncer],
        snapshot_syncer: Syncer,
        *,
        path: str = "",
        shared: bool = False,
        on_close: Callable[[], None] | None = None,
    ) -> None:
        self.cluster_id = cluster_id
        self.storages = dict(storages)
        self.syncers = syncers
        self.snapshot_syncer = snapshot_syncer
        self.path = path
        self._shared = shared
        self._on_close = on_close

    def would_leave_followers_no_space(self, pending: int) -> bool:
        """Returns whether a shared disk is too full for every member to write ``pending`` bytes.

        If the followers can't write, nothing can be committed, not even a deletion that frees space.
        """
        if not self._shared:
            return False
        if any(storage.is_disk_full for storage in self.storages.values()):
            return True
        allocation = next(iter(self.storages.values())).options.wal.allocation
        if pending < allocation // 4:  # the pending bytes fit in each member's preallocated space
            return False
        try:
            return shutil.disk_usage(self.path).free < (pending + allocation) * len(self.storages)
        except OSError:  # a missing directory is reported by the members themselves
            return False

    def close(self) -> None:
        """Waits for pending writes and releases the directory. The members must already be stopped."""
        for syncer in (*self.syncers.values(), self.snapshot_syncer):
            if isinstance(syncer, ThreadedIoExecutor):
                syncer.close()
        for storage in self.storages.values():
            storage.close()
        if self._on_close is not None:
            self._on_close()


def member_directory_path(path: Path, member: int) -> Path:
    return path / f"member-{member:x}"


def open_store(
    path: Path, replicas: int, rng: random.Random, options: StorageOptions | None = None
) -> StoreDirectory:
    """Opens the store in ``path``, or creates one with ``replicas`` members. This call blocks.

    Raises DataDirectoryError, whose message explains the problem to the user.
    """

    def open_or_create_members(
        disk: WalDisk, stored: StoreMetadataFile | None
    ) -> tuple[dict[int, WalStorage], int]:
        if stored is None or not stored.complete:
            voters = tuple(range(1, replicas + 1))
            return create_members(
                disk, path, voters, build_bootstrap_snapshot(voters), rng=rng, options=options
            )
        if stored.standalone:
            raise DataDirectoryError(
                f"{path} contains one member of a store of several processes: start it with kube store member"
            )
        count = len(stored.members)
        if count != replicas:
            raise DataDirectoryError(
                f"{path} contains a store of {count} member{'s' * (count > 1)}, not of {replicas}: start it "
                f"with --replicas {count} or replicas={count}, or name another directory"
            )
        return _open_members(path, stored, rng, options), stored.cluster_id

    return _lock_and_open_store_directory(path, open_or_create_members)


def open_member_directory(
    path: Path,
    identity: WalIdentity,
    initial: RaftSnapshot,
    rng: random.Random,
    options: StorageOptions | None = None,
) -> StoreDirectory:
    """Opens one member of a multi-process store in ``path``, or creates it from ``initial``. This call
    blocks.

    Raises DataDirectoryError if the directory can't be used.
    """

    def open_or_create_member(
        disk: WalDisk, stored: StoreMetadataFile | None
    ) -> tuple[dict[int, WalStorage], int]:
        member = identity.member_id
        if stored is None or not stored.complete:
            return create_members(
                disk, path, (member,), initial, cluster_id=identity.cluster_id, rng=rng, options=options
            )
        if not stored.standalone:
            raise DataDirectoryError(
                f"{path} contains a whole store: start it with kube up or kube store serve, or name another "
                "directory"
            )
        if stored.cluster_id != identity.cluster_id:
            raise DataDirectoryError(
                f"{path} belongs to the store {stored.cluster_id:x}, not to {identity.cluster_id:x}"
            )
        if stored.members != (member,):
            raise DataDirectoryError(
                f"{path} belongs to member {stored.members[0]:x}, not to member {member:x}"
            )
        return _open_members(path, stored, rng, options), stored.cluster_id

    return _lock_and_open_store_directory(path, open_or_create_member)


def read_member(path: Path, member: int, rng: random.Random, *, salvage: bool = False) -> MemoryStorage:
    """Returns the data of a single member of any store. With ``salvage``, a damaged member is read up to the
    damage. This call blocks. Raises DataDirectoryError.
    """
    with _convert_to_data_directory_error(path), contextlib.closing(OsDisk(path)) as disk:
        disk.lock()
        stored = _read_or_infer_store_file(disk) if salvage else read_store_file(disk)
        if stored is None or not stored.complete:
            raise DataDirectoryError(f"{path} contains no store")
        if member not in stored.members:
            there = ", ".join(f"{each:x}" for each in stored.members)
            raise DataDirectoryError(f"{path} has no member {member:x}, only {there}")
        site = _locate_member(path, stored, member, rng)
        if salvage:
            return salvage_member(site)
        try:
            storage = WalStorage.open(site.disk, site.identity, rng)
        except CorruptError as error:
            raise CorruptError(f"{error.detail}; --salvage reads the member up to the damage") from error
        storage.close()
        return storage


def _read_or_infer_store_file(disk: WalDisk) -> StoreMetadataFile | None:
    with contextlib.suppress(DamagedStoreFileError):
        if (stored := read_store_file(disk)) is not None:
            return stored
    return _infer_store_file(Path(disk.path))


def _infer_store_file(path: Path) -> StoreMetadataFile | None:
    """Reads the identities in the members' logs. Those don't say whether the store has other processes, or has
    moved to etcd, so the result is only for a salvage that the user asks for.
    """
    clusters: dict[int, int] = {}
    for segment in sorted(path.glob("member-*/*.wal")):
        with contextlib.suppress(OSError, CorruptError), segment.open("rb") as file:
            if found := read_record_at(memoryview(file.read(_MAX_HEADER_BYTES)), 0, 0):
                identity = decode_header(segment.name, found[0].payload).identity
                if segment.parent == member_directory_path(path, identity.member_id):
                    clusters[identity.member_id] = identity.cluster_id
    if len(set(clusters.values())) != 1:
        return None
    return StoreMetadataFile(min(clusters.values()), tuple(sorted(clusters)), complete=True)


def _locate_member(path: Path, stored: StoreMetadataFile, member: int, rng: random.Random) -> WalSettings:
    return WalSettings(
        OsDisk(member_directory_path(path, member)), WalIdentity(stored.cluster_id, member), rng
    )


def restore_store(
    path: Path, members: tuple[int, ...], snapshot: RaftSnapshot, rng: random.Random, *, cluster_id: int = 0
) -> None:
    """Creates a store in ``path`` whose members all start from the backup ``snapshot``. This call blocks.

    If ``cluster_id`` is given, the directory holds one member of a multi-process store. An interrupted
    restore leaves no usable store and can be repeated. Raises DataDirectoryError.
    """

    def create_restored_members(
        disk: WalDisk, _: StoreMetadataFile | None
    ) -> tuple[dict[int, WalStorage], int]:
        return create_members(disk, path, members, snapshot, rng=rng, cluster_id=cluster_id, restoring=True)

    with _convert_to_data_directory_error(path):
        if not _can_restore_to(path):
            raise DataDirectoryError(f"{path} is not empty: name a directory that does not exist yet")
    _lock_and_open_store_directory(path, create_restored_members, restores=True).close()


def _can_restore_to(path: Path) -> bool:
    """Returns whether ``path`` is missing, is empty, or contains only an interrupted restore."""
    if not path.exists():
        return True
    there = {each.name for each in path.iterdir()} - {LOCK, STORE_FILE_TMP}
    if STORE_FILE not in there:
        return not there
    stored = read_store_file(OsDisk(path))
    return stored is not None and stored.restoring and not stored.complete


def read_store_info(path: Path) -> StoreMetadataFile | None:
    """Returns the ``store.json`` of the store in ``path``, or None if there is no complete store. Raises
    DataDirectoryError.
    """
    with _convert_to_data_directory_error(path):
        if not _is_directory(path):
            return None
        stored = read_store_file(OsDisk(path))
        return stored if stored is not None and stored.complete else None


def _is_directory(path: Path) -> bool:
    """Raises OSError. ``is_dir`` takes an unreadable directory for a missing one."""
    try:
        return path.is_dir() if os.name == "nt" else stat.S_ISDIR(path.stat().st_mode)
    except FileNotFoundError, NotADirectoryError:
        return False


_Members = Callable[[WalDisk, StoreMetadataFile | None], tuple[dict[int, WalStorage], int]]


def _lock_and_open_store_directory(
    path: Path, members: _Members, *, restores: bool = False
) -> StoreDirectory:
    with _convert_to_data_directory_error(path):
        if (path / "member" / "wal").is_dir():
            raise DataDirectoryError(
                f"{path} is a data directory of etcd: save its data with etcdctl snapshot save, and create "
                "a store from that file with kube store snapshot restore"
            )
        disk = OsDisk(path)
        disk.lock()
        try:
            stored = read_store_file(disk)
            if stored is not None and stored.restoring and not stored.complete and not restores:
                raise DataDirectoryError(
                    f"{path} is left over from an unfinished restore: restore the backup again"
                )
            storages, cluster_id = members(disk, stored)
        except BaseException:
            disk.close()
            raise
    syncers = {member: ThreadedIoExecutor(f"store-{member}") for member in storages}
    snapshots = ThreadedIoExecutor("store-snapshots")
    return StoreDirectory(
        cluster_id,
        storages,
        syncers,
        snapshots,
        path=str(path),
        shared=len(storages) > 1,
        on_close=partial(_release_directory, disk, path.absolute()),
    )


def _release_directory(disk: OsDisk, path: Path) -> None:
    """A store notices the loss of its files only at a write, so an idle one would end as if they were saved."""
    disk.close()
    if not os.path.lexists(path / STORE_FILE):
        get_logger(USER).error(
            f"the data directory {path} has lost files while the store was running: put them back, or restore a backup"
        )


@contextlib.contextmanager
def _convert_to_data_directory_error(path: Path) -> Iterator[None]:
    """Converts errors from reading or writing ``path`` to DataDirectoryError."""
    try:
        try:
            yield
        except DamagedStoreFileError as error:
            if (stored := _infer_store_file(path)) is None:
                raise
            advice = "The members can be read without that file."
            commands = _describe_salvage(path, stored, SeededRandom(0), advice)
            raise DataDirectoryError(f"{error}\n{commands}") from None
    except CorruptError as error:
        raise DataDirectoryError(f"the data directory can't be trusted: {error.detail}") from error
    except CodecError as error:
        raise DataDirectoryError(f"the data directory {path} can't be read: {error}") from error
    except OSError as error:
        raise DataDirectoryError(
            f"the data directory {error.filename or path} can't be used: {error.strerror}"
        ) from error


def _open_members(
    path: Path, stored: StoreMetadataFile, rng: random.Random, options: StorageOptions | None
) -> dict[int, WalStorage]:
    disks = {member: OsDisk(member_directory_path(path, member)) for member in stored.members}
    try:
        return open_or_rebuild_members(disks, stored.cluster_id, rng, options)
    except DamagedMajorityError as error:
        raise CorruptError(f"{error.detail}\n{_describe_recovery(path, stored, rng)}") from error


def _describe_recovery(path: Path, stored: StoreMetadataFile, rng: random.Random) -> str:
    """Returns the commands that recover the most from a store that can't repair itself."""
    advice = "No majority of the members is intact, so acknowledged writes may be lost."
    if stored.standalone:
        advice = (
            "If a majority of the members still runs, replace this one with etcdctl member remove and etcdctl "
            "member add. Otherwise, acknowledged writes may be lost."
        )
    return _describe_salvage(path, stored, rng, advice)


def _describe_salvage(path: Path, stored: StoreMetadataFile, rng: random.Random, advice: str) -> str:
    positions = {
        member: get_log_position(salvage_member(_locate_member(path, stored, member, rng)))
        for member in stored.members
    }
    best = max(positions, key=positions.__getitem__)
    sequel = "Then start with the new directory."
    if (path / "nodes").is_dir():
        sequel = f"Then copy {path / 'nodes'}, which has the files of volumes, into the new directory, and start with that."
    restore = f"--data-dir {shlex.quote(f'{path.absolute()}-restored')} --replicas {len(stored.members)}"
    if positions[best] == (0, 0):
        return (
            f"{advice} Nothing here can be read, so you need a backup:\n"
            f"  kube store snapshot restore FILE {restore}\n{sequel}"
        )
    return (
        f"{advice} Unless you have a newer backup, these commands recover the most, into a new directory:\n"
        f"  kube store snapshot save salvaged.db --data-dir {shlex.quote(str(path))} --member {best:x} --salvage\n"
        f"  kube store snapshot restore salvaged.db {restore}\n{sequel}"
    )


def create_members(
    disk: WalDisk,
    path: Path,
    members: tuple[int, ...],
    snapshot: RaftSnapshot,
    *,
    rng: random.Random,
    options: StorageOptions | None = None,
    cluster_id: int = 0,
    restoring: bool = False,
) -> tuple[dict[int, WalStorage], int]:
    """Creates the members of a new store, all starting from ``snapshot``. This call blocks.

    Returns the members' storages and the cluster ID, which is random unless ``cluster_id`` is given. Raises
    DataDirectoryError or OSError.
    """
    _remove_incomplete_store(disk, path)
    stored = StoreMetadataFile(
        cluster_id or rng.getrandbits(64) or 1,
        members,
        complete=False,
        standalone=bool(cluster_id),
        restoring=restoring,
    )
    _write_store_file(disk, stored)
    storages: dict[int, WalStorage] = {}
    try:
        for member in members:
            storages[member] = WalStorage.create(
                OsDisk(member_directory_path(path, member)),
                WalIdentity(stored.cluster_id, member),
                rng,
                snapshot,
                options,
            )
        _write_store_file(disk, msgspec.structs.replace(stored, complete=True))
    except BaseException:
        for storage in storages.values():
            storage.close()
        raise
    return storages, stored.cluster_id


def _remove_incomplete_store(disk: WalDisk, path: Path) -> None:
    """Removes the files left behind when creating a store was interrupted. Raises DataDirectoryError if there
    are member directories but no metadata file (``STORE_FILE``).
    """
    directories = sorted(path.glob("member-*"))
    if directories and read_store_file(disk) is None:
        raise DamagedStoreFileError(f"{path} contains members of a store, but its {STORE_FILE} is missing")
    for directory in directories:
        for entry in directory.iterdir():
            entry.unlink()


def read_store_file(disk: WalDisk) -> StoreMetadataFile | None:
    """Returns None if there is no store file. Raises DataDirectoryError if it is corrupt or has a newer format."""
    if STORE_FILE not in disk.list():
        return None
    file = disk.open(STORE_FILE)
    try:
        stored = msgspec.json.decode(file.read(0, file.size()), type=StoreMetadataFile)
    except (msgspec.DecodeError, UnicodeError) as error:
        raise DamagedStoreFileError(
            f"the data directory can't be trusted: {disk.path}/{STORE_FILE}: {error}"
        ) from None
    finally:
        file.close()
    if stored.format == _EXTERNAL_FORMAT:
        raise ExternalStoreError(
            f"{disk.path} belongs to a cluster in an external store: use that store, or name another directory"
        )
    if stored.format > codec.FORMAT:
        # If the CRC fits this version's format, only that digit has changed.
        original = msgspec.structs.replace(stored, format=codec.FORMAT)
        kind = DamagedStoreFileError if original == original.with_crc() else DataDirectoryError
        raise kind(
            f"{disk.path} was written in format {stored.format}, but this version reads only formats up to "
            f"{codec.FORMAT}: use a newer version of kube-actors"
        )
    if stored != stored.with_crc():
        raise DamagedStoreFileError(
            f"the data directory can't be trusted: {disk.path}/{STORE_FILE} is damaged"
        )
    return stored


def mark_store_external(disk: WalDisk) -> None:
    """Keeps every release from opening or creating a store in this directory, which must be locked."""
    with contextlib.suppress(ExternalStoreError):
        stored = StoreMetadataFile(0, (), complete=True)
        with contextlib.suppress(DamagedStoreFileError):  # here, the file is only a mark
            stored = read_store_file(disk) or stored
        _write_store_file(disk, msgspec.structs.replace(stored, format=_EXTERNAL_FORMAT))


def _write_store_file(disk: WalDisk, stored: StoreMetadataFile) -> None:
    file = disk.create(STORE_FILE_TMP)
    file.append(msgspec.json.encode(stored.with_crc()))
    file.sync()
    file.close()
    disk.rename(STORE_FILE_TMP, STORE_FILE)
    disk.sync_dir()

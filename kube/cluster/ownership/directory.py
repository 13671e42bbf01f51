"""The data directory of a control plane whose store is elsewhere. It holds its identity and its nodes' files."""

from contextlib import AsyncExitStack, suppress
from hashlib import sha256
from pathlib import Path
from typing import Final

import msgspec

from kube.actors.embedded_store import open_store
from kube.apimachinery import serializer
from kube.base.chance import SeededRandom
from kube.base.private_files import write_owner_only_file
from kube.cluster.ownership.control_planes import CONTROL_PLANES_KEY
from kube.store.kv import KeyValue, Store, prefix_end
from kube.store.wal.directory import ExternalStoreError, mark_store_external, read_store_info
from kube.store.wal.disk import DataDirectoryError, OsDisk

_IDENTITY_FILE: Final = "control-plane.json"
_CLUSTER_ID_KEY: Final = b"/kube-actors/cluster-id"
_OBJECTS_PREFIX: Final = b"/registry/"
_SYSTEM_NAMESPACE_KEY: Final = b"/registry/namespaces/kube-system"
_PAGE_SIZE: Final = 500


class DirectoryIdentity(msgspec.Struct, frozen=True):
    id: str
    cluster_id: str
    was_moved: bool
    """Whether the directory had nodes before it got this identity, usually on the built-in store."""


def require_own_store(path: Path) -> None:
    """Raises DataDirectoryError if a built-in store in this directory would be empty or out of date."""
    try:
        (path / _IDENTITY_FILE).stat()
    except OSError:  # opening the store reports a directory that can't be used
        return
    raise DataDirectoryError(
        f"{path} belongs to a cluster in an external store: pass that with store= or --store. "
        "For a new cluster, name another directory"
    )


async def open_directory(path: Path, store: Store, parts: AsyncExitStack) -> DirectoryIdentity:
    """Locks the directory until ``parts`` is closed. Raises DataDirectoryError or StoreError."""
    file = path / _IDENTITY_FILE
    try:
        own_store = None
        with suppress(ExternalStoreError):
            own_store = None if file.exists() else read_store_info(path)
        if own_store is not None:
            await _require_complete_move(path, len(own_store.members), store)
        disk = OsDisk(path)
        disk.lock()
        parts.callback(disk.close)
        if not file.exists():
            rng = SeededRandom.system()
            await _record_cluster_id(store, await _read_cluster_id(store) or rng.uid())
            was_moved = own_store is not None or (path / "nodes").is_dir()
            identity = DirectoryIdentity(rng.uid(), await _read_cluster_id(store), was_moved)
            write_owner_only_file(file, serializer.encode(identity))
        identity = serializer.decode(DirectoryIdentity, file.read_bytes())
        mark_store_external(disk)
    except OSError as error:
        raise DataDirectoryError(f"the data directory {path} can't be used: {error.strerror}") from None
    except serializer.DecodeError as error:
        raise DataDirectoryError(f"{file} is damaged ({error}): restore it from a backup") from None
    if identity.cluster_id != await _read_cluster_id(store):
        raise DataDirectoryError(
            f"{path} belongs to another cluster than the one in this store: check the store's address and prefix. "
            "If its store is lost, restore a backup of it. For a new cluster, name another directory"
        )
    await _record_cluster_id(store, identity.cluster_id)
    return identity


async def _read_cluster_id(store: Store) -> str:
    if found := (await store.range(_CLUSTER_ID_KEY)).kvs:
        return found[0].value.decode()
    # The backup of a move has no ID yet, and must get the same one each time it is restored.
    found = (await store.range(CONTROL_PLANES_KEY)).kvs
    return sha256(found[0].value).hexdigest() if found else ""


async def _record_cluster_id(store: Store, cluster_id: str) -> None:
    if not (await store.range(_CLUSTER_ID_KEY)).kvs:  # a full store refuses even a write that changes nothing
        await store.optimistic_put(_CLUSTER_ID_KEY, cluster_id.encode(), 0)


async def _require_complete_move(path: Path, replicas: int, store: Store) -> None:
    async with open_store(path, replicas=replicas) as own_store:
        old = await _read_all_keys(own_store)
    new = await _read_all_keys(store)
    # Keys with a lease, such as Events, may have expired on either side.
    differing = [
        key for key, kv in old.items() if not kv.lease and (key not in new or new[key].value != kv.value)
    ]
    differing += [
        key for key, kv in new.items() if not kv.lease and key not in old and key.startswith(_OBJECTS_PREFIX)
    ]
    if not differing:
        return
    message = (
        f"{path} has a store of its own that was not moved: {differing[-1].decode(errors='replace')} differs "
        "in the external store. Check that store's address and prefix, or restore a new backup "
        "(kube store snapshot save) into a new etcd and start with this directory first"
    )
    if _SYSTEM_NAMESPACE_KEY in old and _SYSTEM_NAMESPACE_KEY not in differing:
        message += (
            ". Both stores hold the same cluster, so if the external one is newer, "
            "move store.json and member-* out of this directory"
        )
    raise DataDirectoryError(message)


async def _read_all_keys(store: Store) -> dict[bytes, KeyValue]:
    found: dict[bytes, KeyValue] = {}
    start = b"\0"
    while page := (await store.range(start, prefix_end(b""), limit=_PAGE_SIZE)).kvs:
        found |= {kv.key: kv for kv in page}
        start = page[-1].key + b"\0"
    return found

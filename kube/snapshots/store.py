"""Reads a snapshot's keys from a store, and restores them into a new store."""

import math
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Final

from msgspec.structs import replace

from kube.api.resources import BUILTIN
from kube.apimachinery.serializer import DecodeError
from kube.base.chance import SeededRandom
from kube.base.concurrency.checkpoints import checkpoint
from kube.snapshots.contents import PROCESS_LEASE_PREFIXES, SnapshotContents
from kube.snapshots.snapshot import SnapshotError
from kube.store.apply import StateSnapshot
from kube.store.errors import LeaseNotFoundError
from kube.store.front import StoreFrontend
from kube.store.kv import KeyValue, Store, prefix_end
from kube.store.lease import LeaseSnapshot
from kube.store.mvcc.kvstore import KVSnapshot
from kube.store.raft.messages import ConfState, HardState, RaftSnapshot
lazy from kube.apiserver.storage import encryption_configuration

_REGISTRY_KEY_PREFIX: Final = b"/registry/"
_ENCRYPTED_VALUE_PREFIX: Final = b"k8s:enc:"
_OWN_PREFIX: Final = b"/kube-actors/"
_INHERITED_PREFIXES: Final = (b"/kube-actors/pki/", b"/kube-actors/kubernetes-version")
_PAGE_SIZE: Final = 1000


async def read_snapshot_contents(
    store: Store, others: Mapping[bytes, bytes], *, prefix: bytes = _REGISTRY_KEY_PREFIX
) -> SnapshotContents:
    """Returns the keys under ``prefix`` at the current revision, plus the extra keys in ``others``. Raises StoreError."""
    revision, start = await store.current_revision(), prefix or b"\0"
    end = prefix_end(prefix) if prefix else b"\0"
    keys = [KeyValue(key, value, revision, revision, 1, 0) for key, value in others.items()]
    while True:
        page = await store.range(start, end, revision=revision, limit=_PAGE_SIZE)
        keys += [
            replace(kv, content=kv.value) for kv in page.kvs if not kv.key.startswith(PROCESS_LEASE_PREFIXES)
        ]
        if not page.more:
            break
        start = page.kvs[-1].key + b"\0"
        await checkpoint(_PAGE_SIZE)
    leases = {}
    for lease in sorted({kv.lease for kv in keys} - {0}):
        with suppress(LeaseNotFoundError):  # if the lease has just expired, its keys are left out below
            leases[lease] = LeaseSnapshot(lease, math.ceil((await store.time_to_live(lease)).ttl))
    alive = tuple(kv for kv in keys if not kv.lease or kv.lease in leases)
    return SnapshotContents(revision=revision + 1, keys=alive, leases=tuple(leases.values()))


def restore_snapshot_into_store(
    front: StoreFrontend, contents: SnapshotContents, encryption: bytes, rng: SeededRandom
) -> None:
    """Loads a snapshot into a new in-memory store before its members start. Raises SnapshotError if the
    EncryptionConfiguration ``encryption`` can't decrypt the values.
    """
    keys = contents.keys
    if contents.replicas:  # the original's records of its processes and directories don't describe a copy
        keys = tuple(
            kv for kv in keys if not kv.key.startswith(_OWN_PREFIX) or kv.key.startswith(_INHERITED_PREFIXES)
        )
    if encryption:
        keys = tuple(_encrypt_values(keys, encryption, rng))
    elif unreadable := next((kv for kv in keys if kv.content.startswith(_ENCRYPTED_VALUE_PREFIX)), None):
        raise _missing_encryption_key_error(unreadable)
    load_keys(front, contents.revision, keys, contents.leases)


def load_keys(
    front: StoreFrontend, revision: int, keys: tuple[KeyValue, ...], leases: tuple[LeaseSnapshot, ...]
) -> None:
    """Loads keys and leases into a new store as they are, without encrypting or checking them."""
    state = StateSnapshot(KVSnapshot(revision, revision, revision, keys), leases)
    for replica in front.all_replicas():
        replica.storage.apply_snapshot(RaftSnapshot(1, 1, ConfState(front.voters), state))
        replica.storage.save(HardState(term=1, commit=1), [], must_sync=False)


def _encrypt_values(
    keys: tuple[KeyValue, ...], configuration: bytes, rng: SeededRandom
) -> Iterator[KeyValue]:
    """Encrypts plaintext values as the encryption configuration specifies. For values that are already
    encrypted, checks that the configured keys can decrypt them.
    """
    encryption = encryption_configuration.read(configuration)
    builtin = {
        resource.storage_prefix: (resource.storage_group, resource.plural)
        for resource in BUILTIN
        if resource.stored
    }
    for kv in keys:
        if not kv.key.startswith(_REGISTRY_KEY_PREFIX):
            yield kv
            continue
        # Find the resource from the key. The key of a built-in resource begins with its storage prefix, which
        # has one or two segments. The key of a custom resource begins with GROUP/PLURAL.
        first, second, *_ = *kv.key.removeprefix(_REGISTRY_KEY_PREFIX).decode(errors="replace").split("/"), ""
        group, plural = builtin.get(f"{first}/{second}") or builtin.get(first) or (first, second)
        transformer = encryption.transformer_for_resource(group, plural, rng.token)
        if not kv.content.startswith(_ENCRYPTED_VALUE_PREFIX):
            yield replace(kv, content=transformer.to_storage(kv.content, kv.key))
            continue
        try:
            transformer.from_storage(kv.content, kv.key)
        except DecodeError:
            raise _missing_encryption_key_error(kv) from None
        yield kv


def _missing_encryption_key_error(kv: KeyValue) -> SnapshotError:
    return SnapshotError(
        f"the snapshot has encrypted objects, such as {kv.key.decode()}: give the copy the EncryptionConfiguration of "
        "the original, as encryption= or --encryption-provider-config"
    )

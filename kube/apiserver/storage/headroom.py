"""Rejects writes that come too close to the store's size limit for values.

An object right at the limit could no longer be labelled or marked for deletion. So a create must leave room
for updates, and an update must leave room for a deletionTimestamp and finalizer. The check is skipped for an
external etcd, which does not report its limit.
"""

from typing import Any, Final

from msgspec.structs import replace

from kube.apimachinery.serializer import encode
from kube.apiserver.storage.interface import StoredObjectVersion
from kube.store.errors import RequestTooLargeError
from kube.store.kv import MAX_REQUEST_BYTES, Store

CREATE_HEADROOM_BYTES: Final = 16 * 1024
UPDATE_HEADROOM_BYTES: Final = 8 * 1024
METADATA_UPDATE_HEADROOM_BYTES: Final = 1024
"""The bytes reserved for marking an object as deleted, which adds a timestamp, a grace period and a finalizer."""

MAX_UNCHECKED_BYTES: Final = MAX_REQUEST_BYTES - 2 * CREATE_HEADROOM_BYTES
"""Values up to this size are well below the store's default size limit, so they skip the check for being too
close to it.
"""


async def reject_if_near_store_size_limit(
    store: Store, entry: StoredObjectVersion, stored: bytes, current: StoredObjectVersion | None
) -> None:
    """Raises RequestTooLargeError if the value ``stored`` would leave the object too little room to grow
    within the store's request size limit.
    """
    limit = (await store.status()).max_request_bytes
    needed = len(entry.key) + len(stored) + _required_free_bytes(entry.object, entry.size, current)
    if limit and needed > limit:
        raise RequestTooLargeError(needed, limit)


def _required_free_bytes(obj: Any, size: int, current: StoredObjectVersion | None) -> int:
    """Returns how many bytes below the store's size limit ``obj`` must stay when it replaces ``current``.
    ``size`` is the length of its JSON.
    """
    if current is None:
        return CREATE_HEADROOM_BYTES
    new, old = obj.metadata, replace(current.object.metadata, resource_version="")
    growth = size - (current.size or len(current.encoded))
    if growth <= 0 or (new.deletion_timestamp is not None and old.deletion_timestamp is None):
        return 0
    return (
        METADATA_UPDATE_HEADROOM_BYTES
        if growth <= len(encode(new)) - len(encode(old))
        else UPDATE_HEADROOM_BYTES
    )

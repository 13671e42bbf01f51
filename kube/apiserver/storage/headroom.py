"""How much room a write must leave below the store's limit for a value.

An object that filled the limit could be neither labelled nor marked for deletion. So each kind of write leaves room for
the more urgent ones. An etcd does not report its limit, so there objects may fill it, as in Kubernetes.
"""

from typing import Any, Final

from msgspec.structs import replace

from kube.apimachinery.serializer import encode
from kube.apiserver.storage.interface import Entry
from kube.store.errors import RequestTooLargeError
from kube.store.kv import MAX_REQUEST_BYTES, Store

AFTER_CREATION: Final = 16 * 1024
AFTER_GROWTH: Final = 8 * 1024
AFTER_METADATA: Final = 1024
"""It is for the deletion, which adds a time, a grace period and a finalizer."""

SURELY_FITS: Final = MAX_REQUEST_BYTES - 2 * AFTER_CREATION
"""A value of up to this size leaves enough room in a store with the default limit."""


async def check_headroom(store: Store, entry: Entry, stored: bytes, current: Entry | None) -> None:
    """Raises RequestTooLargeError if ``entry``, whose value in the store is ``stored``, leaves too little room."""
    limit = (await store.status()).max_request_bytes
    needed = len(entry.key) + len(stored) + _headroom(entry.object, entry.size, current)
    if limit and needed > limit:
        raise RequestTooLargeError(needed, limit)


def _headroom(obj: Any, size: int, current: Entry | None) -> int:
    """The bytes that must stay free when ``obj``, whose JSON has ``size`` bytes, takes the place of ``current``."""
    if current is None:
        return AFTER_CREATION
    new, old = obj.metadata, replace(current.object.metadata, resource_version="")
    growth = size - (current.size or len(current.encoded))
    if growth <= 0 or (new.deletion_timestamp is not None and old.deletion_timestamp is None):
        return 0
    return AFTER_METADATA if growth <= len(encode(new)) - len(encode(old)) else AFTER_GROWTH

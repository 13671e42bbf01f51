"""Applies the ``manifests`` of a cluster whose store outlives it. An object is applied only if its manifest has
changed since the last start, so a restart keeps what was changed or deleted at run time.
"""

from hashlib import sha256
from typing import Any, Final

import msgspec

from kube.apimachinery import serializer
from kube.apimachinery.errors import ApiError, ConflictError
from kube.base.logging import USER, get_logger
from kube.sdk.client import Client
from kube.sdk.sources import KINDS_APPLIED_FIRST, ManifestItem, read_objects
from kube.store.kv import Store

_DIGESTS_KEY: Final = b"/kube-actors/manifests"
"""Holds a digest of each applied manifest. It is not an API object, so that no webhook or policy can block it."""


async def apply_changed_manifests(client: Client, store: Store, source: Any, *, has_data: bool) -> None:
    items: list[Any] = list(read_objects(source))
    stored = (await store.range(_DIGESTS_KEY)).kvs
    before = msgspec.json.decode(stored[0].value, type=set[str]) if stored else set()
    digests = [_compute_digest(item) for item in items]
    changed = [item for item, digest in zip(items, digests, strict=True) if digest not in before]
    if not before.issubset(digests):
        # If this start fails halfway, a rollback must find the earlier manifests changed, and apply them.
        await store.put(_DIGESTS_KEY, msgspec.json.encode([each for each in digests if each in before]))
    if stored:
        await _apply_with_dependencies(client, changed, items)
    elif has_data:
        await _apply_unless_conflicting(client, items)
    else:
        await client.apply(items)
    if changed:
        await store.put(_DIGESTS_KEY, msgspec.json.encode(digests))


def _compute_digest(item: ManifestItem) -> str:
    tree = msgspec.json.decode(serializer.encode(item.tree))
    return sha256(msgspec.json.encode(tree, order="sorted")).hexdigest()[:16]


async def _apply_with_dependencies(client: Client, changed: list[Any], items: list[Any]) -> None:
    try:
        await client.apply(changed, force=True)
    except ApiError as error:
        if error.code not in (400, 404):
            raise
        # The namespace or CRD of a changed object may have been deleted at run time.
        dependencies = [item for item in items if item.type in KINDS_APPLIED_FIRST]
        missing = [item for item in dependencies if await client.get(item.tree, missing_ok=True) is None]
        await client.apply([*missing, *changed], force=True)


async def _apply_unless_conflicting(client: Client, items: list[Any]) -> None:
    """Without digests, as after an earlier release, it is unknown which side of a conflict is newer."""
    for item in sorted(items, key=lambda each: each.type not in KINDS_APPLIED_FIRST):
        try:
            await client.apply([item])
        except ConflictError as error:
            get_logger(USER).warning(
                "an object was changed at run time, and is kept until its manifest changes",
                object=f"{item.type[1]}/{item.tree['metadata']['name']}",
                conflict=error.message,
            )

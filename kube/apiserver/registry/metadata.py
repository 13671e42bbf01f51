"""Checks the metadata of objects in requests, and preserves the fields that updates cannot change.

Source of the semantics: k8s.io/apiserver/pkg/endpoints/handlers (rest.go) and pkg/registry/rest (update.go).
"""

from typing import Final

from msgspec.structs import replace

from kube.apimachinery.errors import bad_request
from kube.apimachinery.managedfields.manager import Entries
from kube.apimachinery.meta.accessor import StoredObject, replace_object, with_metadata
from kube.apimachinery.meta.v1 import ObjectMeta, OwnerReference

NAMESPACE_MISMATCH: Final = (
    "the namespace of the provided object does not match the namespace sent on the request"
)
_DUPLICATE_OWNERS: Final = (
    ".metadata.ownerReferences contains duplicate entries{}; API server dedups owner references in 1.20+, and may "
    "reject such requests as early as 1.24; please fix your requests; duplicate UID(s) observed: {}"
)


def with_namespace[ObjectT: StoredObject](obj: ObjectT, namespace: str) -> ObjectT:
    """Returns ``obj`` with the request's namespace ("" for cluster-scoped kinds). Raises ApiError (400) on a
    mismatch.
    """
    held = obj.metadata.namespace
    if held == namespace:
        return obj
    if held and namespace:
        raise bad_request(NAMESPACE_MISMATCH)
    return replace_object(obj, metadata=replace(obj.metadata, namespace=namespace))


def check_name_matches_url(obj: StoredObject, name: str) -> None:
    """Raises ApiError (400) if the object's name does not match the name in the URL."""
    held = obj.metadata.name
    if held == name:
        return
    if not held:
        raise bad_request(
            f"the name of the object ({name} based on URL) was undeterminable: name must be provided"
        )
    raise bad_request(f"the name of the object ({held}) does not match the name on the URL ({name})")


def is_valid_revision(version: str) -> bool:
    """Returns whether the string has the form of a store revision: a positive 64-bit decimal number."""
    return version.isascii() and version.isdecimal() and len(version) <= 20 and 0 < int(version) < 2**64


def without_duplicate_owners[ObjectT: StoredObject](
    obj: ObjectT, warnings: list[str], *, after_admission: bool
) -> ObjectT:
    """Returns ``obj`` without duplicate owner references, adding a warning if there were any."""
    owners: tuple[OwnerReference, ...] = obj.metadata.owner_references
    if len(owners) < 2 or len(distinct := dict.fromkeys(owners)) == len(owners):
        return obj
    kept: set[OwnerReference] = set()
    duplicates: list[str] = []
    for owner in owners:
        if owner in kept:
            duplicates.append(owner.uid)
        kept.add(owner)
    when = " after mutating admission happens" if after_admission else ""
    warning = _DUPLICATE_OWNERS.format(when, ", ".join(duplicates))
    if warning not in warnings:
        warnings.append(warning)
    return replace_object(obj, metadata=replace(obj.metadata, owner_references=tuple(distinct)))


def preserve_immutable_metadata[ObjectT: StoredObject](
    obj: ObjectT, before: ObjectMeta, namespace: str
) -> ObjectT:
    """Copies the fields that an update cannot change from ``before`` to ``obj``: the timestamps, the
    generation, and the UID if it is missing. Also sets the request's namespace. Raises ApiError (400).
    """
    meta: ObjectMeta = obj.metadata
    if (
        meta.namespace == namespace
        and meta.generation == before.generation
        and meta.uid == before.uid
        and meta.creation_timestamp == before.creation_timestamp
        and meta.deletion_timestamp == before.deletion_timestamp
        and meta.deletion_grace_period_seconds == before.deletion_grace_period_seconds
        and not meta.self_link
    ):
        return obj
    if meta.namespace and namespace and meta.namespace != namespace:
        raise bad_request(NAMESPACE_MISMATCH)
    grace = meta.deletion_grace_period_seconds
    kept = replace(
        meta,
        namespace=namespace,
        generation=before.generation,
        uid=meta.uid or before.uid,
        creation_timestamp=before.creation_timestamp or meta.creation_timestamp,
        deletion_timestamp=before.deletion_timestamp or meta.deletion_timestamp,
        deletion_grace_period_seconds=before.deletion_grace_period_seconds if grace is None else grace,
        self_link="",
    )
    return replace_object(obj, metadata=kept)


def ignore_timestamp_only_changes[ObjectT: StoredObject](obj: ObjectT, old: ObjectT) -> ObjectT:
    """Restores the old managedFields if only their timestamps changed, so that the update becomes a no-op."""
    given, held = obj.metadata.managed_fields, old.metadata.managed_fields
    if given is held or len(given) != len(held) or not given:
        return obj
    # Fast path: a field outside of metadata changed, so the update is not a no-op.
    if replace_object(old, metadata=obj.metadata) != obj:
        return obj
    kept = replace_object(obj, metadata=replace(obj.metadata, managed_fields=held))
    if kept != old:
        return obj
    same = all(replace(new, time=entry.time) == entry for new, entry in zip(given, held, strict=True))
    return kept if same else obj


def with_managed_fields[ObjectT: StoredObject](obj: ObjectT, entries: Entries) -> ObjectT:
    if obj.metadata.managed_fields == entries:
        return obj
    return with_metadata(obj, "managed_fields", entries)

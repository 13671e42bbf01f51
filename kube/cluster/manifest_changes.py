"""Reports where a cluster's objects will differ from its ``manifests``, and how the user can resolve that."""

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

import msgspec

from kube.apimachinery.errors import AlreadyExistsError, ApiError
from kube.base.logging import USER, get_logger
from kube.sdk.client import Client
from kube.sdk.manifests import find_rejected_item
from kube.sdk.sources import ManifestItem
from kube.store.errors import NoSpaceError
from kube.store.kv import Store

_OBJECTS_KEY: Final = b"/kube-actors/manifest-objects/"
"""Followed by a control plane's place, this holds the objects that its manifests have defined."""


class _Reference(NamedTuple):
    resource: str
    """The kind and its group, as kubectl takes them: ``deployment.apps``."""
    namespace: str
    name: str

    def __str__(self) -> str:
        option = "" if self.namespace == "default" else f" -n {self.namespace}"
        return f"{self.resource}/{self.name}{option}"


def _refer_to(item: ManifestItem) -> _Reference:
    api_version, kind = item.type
    metadata = item.tree.get("metadata")
    if not isinstance(metadata, Mapping):  # the apply reports this
        metadata = {}
    resource = f"{kind.lower()}.{api_version.rpartition('/')[0]}".removesuffix(".")
    return _Reference(resource, str(metadata.get("namespace") or "default"), str(metadata.get("name") or ""))


def describe_item(item: ManifestItem) -> str:
    return str(_refer_to(item))


def locate_item(item: ManifestItem) -> str:
    return "the manifests" if item.place is None else f"{item.place.name}, line {item.place.document.line}"


def describe_rejection(error: ApiError) -> str:
    item = find_rejected_item(error)
    return error.message if item is None else f"cannot apply {locate_item(item)}: {error.message}"


def merge_definitions(items: Iterable[ManifestItem]) -> list[ManifestItem]:
    """Keeps the last definition of each object, at the position of the first, and warns if they differ."""
    merged: dict[object, ManifestItem] = {}
    for index, item in enumerate(items):
        reference = _refer_to(item)
        if (earlier := merged.get(reference)) is not None and earlier.tree != item.tree:
            get_logger(USER).warning(
                f"{reference} is defined in {locate_item(earlier)}, and differently in {locate_item(item)}. "
                "The last one is used: leave out the one that you don't want."
            )
        merged[reference if reference.name else index] = item
    return list(merged.values())


async def is_immutable_change(client: Client, item: ManifestItem, error: ApiError) -> bool:
    """Returns whether the server has rejected a manifest that it would accept for a new object."""
    if error.code in (403, 422):
        try:
            await client.create(item.tree, dry_run=True)
        except ApiError as other:
            return isinstance(other, AlreadyExistsError)
    return False


def explain_immutable_change(item: ManifestItem) -> str:
    return f"To replace {describe_item(item)}, give it a new name. Or start once without manifests, and delete it."


def warn_of_immutable_change(item: ManifestItem, error: ApiError, kubectl: str) -> None:
    fields = ", ".join(dict.fromkeys(each.field for each in error.causes if each.field))
    reason = f"{fields} can't be changed" if fields else error.message
    reference = _refer_to(item)
    get_logger(USER).warning(
        f"{reference} is not updated from {locate_item(item)}: {reason}. "
        f"To replace it{_describe_loss(reference)}, run this and restart: {kubectl} delete {reference}"
    )


async def warn_of_removed_objects(
    client: Client, store: Store, place: str, items: Sequence[ManifestItem], kubectl: str
) -> None:
    """Names the objects of earlier manifests at each start, until they are deleted."""
    key = _OBJECTS_KEY + place.encode()
    stored = (await store.range(key)).kvs
    before = msgspec.json.decode(stored[0].value, type=set[_Reference]) if stored else set()
    current = set(map(_refer_to, items))
    for each in sorted(before - current):
        with suppress(ApiError, LookupError):  # the object or its CRD was deleted
            await client.get(each.resource, each.name, namespace=each.namespace)
            current.add(each)
            call = f'client.delete("{each.resource}/{each.name}", namespace="{each.namespace}", propagation_policy="Background")'
            remedy = f"{kubectl} delete {each}" if kubectl else call
            get_logger(USER).warning(
                f"{each} is no longer in the manifests, but still exists. "
                f"To remove it{_describe_loss(each)}: {remedy}"
            )
    if current != before:
        with suppress(NoSpaceError):
            await store.put(key, msgspec.json.encode(sorted(current)))


def _describe_loss(reference: _Reference) -> str:
    kinds = ("persistentvolumeclaim", "persistentvolume", "namespace", "customresourcedefinition")
    return " and all of its data" if reference.resource.partition(".")[0] in kinds else ""

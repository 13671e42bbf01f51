"""The dashboard's data about arbitrary objects: the list of kinds, and an object with its owners and dependents."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Any, Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from kube.api.resources import Resource, ResourceTable
from kube.api.types.core_v1 import Secret
from kube.apimachinery.errors import ApiError, generic_server_response
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.serializer import encode
from kube.apimachinery.yaml.writer import write
from kube.base.concurrency.cost import charge_loop_work_budget
from kube.base.concurrency.offload import offload
from kube.client.typed import TypedClient

SECRETS_TABLE_PATH: Final = "/secrets"
"""The dashboard's own URL path for listing Secrets."""
HIDDEN: Final = "(hidden)"
MAX_DEPENDENTS: Final = 200


class KindSummary(Struct, frozen=True):
    kind: str
    label: str
    """The kind, with its group if that is needed to tell it from another."""
    group: str
    path: str
    """The URL path of this kind's table."""
    namespaced: bool
    custom: bool
    count: int | None
    """The number of objects, or None if they can't be listed."""


class RelatedObject(Struct, frozen=True):
    """An owner or a dependent."""

    kind: str
    label: str
    group: str
    namespace: str
    name: str
    uid: str
    depth: int = 0
    """The number of owner references between this object and the one being described."""
    missing: bool = False


class ObjectDescription(Struct, frozen=True):
    label: str
    group: str
    namespace: str
    uid: str
    created: str
    yaml: str
    status: Any
    owners: tuple[RelatedObject, ...]
    """The owners in depth-first order. ``dependents`` is ordered the same way."""
    dependents: tuple[RelatedObject, ...]
    notes: tuple[str, ...]


def listable_resources(table: ResourceTable) -> list[Resource]:
    """Returns the stored resources that support list, each in its preferred version."""
    found: dict[str, Resource] = {}
    for group, version in table.group_versions():
        for resource in table.resources_in_group_version(group, version):
            if resource.stored and "list" in resource.verbs:
                found.setdefault(resource.storage_prefix, resource)
    return list(found.values())


def resource_list_url_path(resource: Resource) -> str:
    if resource.group:
        return f"/apis/{resource.group}/{resource.version}/{resource.plural}"
    # Don't use the API server's list of Secrets. Its annotations may leak a Secret's data.
    return SECRETS_TABLE_PATH if resource.kind == "Secret" else f"/api/{resource.version}/{resource.plural}"


async def list_kinds(client: TypedClient, namespace: str) -> list[KindSummary]:
    """Returns all kinds with their object counts in ``namespace``, or in all if it is empty. Raises ApiError."""
    found = []
    for each in listable_resources(client.resources):
        try:
            page = await client.list(each, namespace=_namespace_for_request(each, namespace), limit=1)
            count = len(page.items) + (page.remaining_item_count or 0)
        except ApiError as error:
            if error.reason == "ServerTimeout":  # the store has no quorum, so each kind would wait as long
                raise
            count = None
        label = client.resources.qualify_kind(each.group, each.kind)
        path = resource_list_url_path(each)
        found.append(KindSummary(each.kind, label, each.group, path, each.namespaced, each.is_custom, count))
    return found


def _namespace_for_request(resource: Resource, namespace: str) -> str | None:
    return namespace if resource.namespaced and namespace else None


def mask_annotations(secret: Secret) -> Secret:
    """Masks a Secret's annotation values, because kubectl, kopf and other tools copy the Secret's data there."""
    hidden = dict.fromkeys(secret.metadata.annotations, HIDDEN)
    return replace(secret, metadata=replace(secret.metadata, annotations=hidden))


async def describe_object(
    client: TypedClient, group: str, kind: str, namespace: str, name: str
) -> ObjectDescription:
    """Returns an object with its owners and dependents. Without a group, a built-in kind wins over a custom one.

    Raises ApiError.
    """
    resources = sorted(listable_resources(client.resources), key=lambda each: each.is_custom)
    resource = next((each for each in resources if each.kind == kind and group in ("", each.group)), None)
    if resource is None or not name:
        raise generic_server_response(404, "")
    obj: Any = await client.get(resource, name, namespace=_namespace_for_request(resource, namespace))
    namespace = obj.metadata.namespace  # an object without one may have dependents in all
    family, notes = _OwnerGraph(client.resources), []
    for each in resources:
        if (each.group, each.kind) != ("", "Event"):
            try:
                family.add(
                    each, (await client.list(each, namespace=_namespace_for_request(each, namespace))).items
                )
            except ApiError as error:
                label = client.resources.qualify_kind(each.group, each.kind)
                notes.append(f"Objects of the kind {label} could not be read: {error.message}")
    meta = obj.metadata
    dependents = tuple(islice(family.walk_dependents(meta.uid, {meta.uid}), MAX_DEPENDENTS + 1))
    if len(dependents) > MAX_DEPENDENTS:
        notes.append(f"These are the first {MAX_DEPENDENTS} dependents.")
    yaml, status = await offload(_render_yaml_and_status, obj)
    return ObjectDescription(
        label=client.resources.qualify_kind(resource.group, resource.kind),
        group=resource.group,
        namespace=meta.namespace,
        uid=meta.uid,
        created=meta.creation_timestamp or "",
        yaml=yaml,
        status=status,
        owners=tuple(family.walk_owners(meta, {meta.uid})),
        dependents=dependents[:MAX_DEPENDENTS],
        notes=tuple(notes),
    )


def _render_yaml_and_status(obj: Any) -> tuple[str, Any]:
    """Returns an object's YAML and its status. The YAML omits managed fields and Secret values."""
    is_secret = isinstance(obj, Secret)
    encoded = encode(mask_annotations(obj) if is_secret else obj)
    charge_loop_work_budget(5 * len(encoded))
    tree = msgspec.json.decode(encoded)
    tree["metadata"].pop("managedFields", None)
    if is_secret and obj.data:
        tree["data"] = dict.fromkeys(obj.data, HIDDEN)
    return write(tree), tree.get("status")


class _OwnerGraph:
    """A graph of owner references. It may contain cycles, so traversals skip the UIDs in ``seen``."""

    def __init__(self, resources: ResourceTable) -> None:
        self._resources = resources
        self._objects: dict[str, tuple[Resource, ObjectMeta]] = {}
        self._owned: dict[str, list[str]] = defaultdict(list)

    def add(self, resource: Resource, objects: Sequence[Any]) -> None:
        for obj in objects:
            meta = obj.metadata
            self._objects[meta.uid] = resource, meta
            for owner in meta.owner_references:
                self._owned[owner.uid].append(meta.uid)

    def walk_owners(self, meta: ObjectMeta, seen: set[str], depth: int = 1) -> Iterator[RelatedObject]:
        for owner in meta.owner_references:
            if owner.uid not in self._objects:
                group = owner.api_version.rpartition("/")[0]
                label = self._resources.qualify_kind(group, owner.kind)
                yield RelatedObject(owner.kind, label, group, "", owner.name, owner.uid, depth, missing=True)
            elif owner.uid not in seen:
                seen.add(owner.uid)
                yield self._to_related_object(owner.uid, depth)
                yield from self.walk_owners(self._objects[owner.uid][1], seen, depth + 1)

    def walk_dependents(self, owner: str, seen: set[str], depth: int = 1) -> Iterator[RelatedObject]:
        for uid in self._owned.get(owner, ()):
            if uid not in seen:
                seen.add(uid)
                yield self._to_related_object(uid, depth)
                yield from self.walk_dependents(uid, seen, depth + 1)

    def _to_related_object(self, uid: str, depth: int) -> RelatedObject:
        resource, meta = self._objects[uid]
        label = self._resources.qualify_kind(resource.group, resource.kind)
        return RelatedObject(resource.kind, label, resource.group, meta.namespace, meta.name, uid, depth)

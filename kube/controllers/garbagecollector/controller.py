"""Deletes objects whose owners were deleted. Modelled on pkg/controller/garbagecollector.

Watch events maintain a graph of owners and dependents (``graph``), which names the UIDs to look at. A reconcile
takes one step for one object. The watch event of that write queues the next, so a deletion cascades level by level.

- An owner with the finalizer ``orphan`` loses it once its references are removed from its dependents.
- An owner with ``foregroundDeletion`` loses it once no dependent blocks it.
- Any other object is deleted if all of its owners are gone or wait for it. Otherwise it only loses those references.

Each kind has its own watch, so a dependent can arrive before its owner. An owner that no cache holds therefore
counts as gone only if the server says so. The caches may also be stale, so every write has a UID precondition.
"""

from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from functools import partial
from typing import Any, Final

import msgspec
from msgspec import Struct, field

from kube.api.resources import Resource
from kube.api.types.core_v1 import ObjectReference
from kube.apimachinery.errors import ApiError, ignoring_errors, is_conflict, is_not_found
from kube.apimachinery.meta.v1 import ObjectMeta, OwnerReference, Preconditions
from kube.base.concurrency.cost import items_per_time_slice
from kube.client.events import WARNING
from kube.client.keys import HasMetadata
from kube.client.typed import PropagationPolicy
from kube.client.workqueue import NotYetError
from kube.controllers.framework.interface import Environment, Result, Watch
from kube.controllers.garbagecollector.graph import (
    FINALIZER_FOREGROUND,
    FINALIZER_ORPHAN,
    GraphNode,
    ObjectIdentity,
    OwnershipGraph,
)

IGNORED: Final = (("", "events"), ("events.k8s.io", "events"))
"""The resources that the garbage collector ignores, because Events have no owners and no dependents."""
UNSEEN_OWNER_RETRY_SECONDS: Final = 1.0
"""The seconds between checks of an owner that exists on the server but has not appeared in a watch yet."""


class UnknownOwnerError(NotYetError):
    """The owner's kind is not served, so its existence cannot be checked."""


class OwnersByState(Struct):
    """An object's owner references, classified by the state of each owner."""

    solid: list[OwnerReference] = field(default_factory=list)
    dangling: list[OwnerReference] = field(default_factory=list)
    waiting: list[OwnerReference] = field(default_factory=list)
    """Owners that are being deleted in the foreground and wait for this dependent."""


def filter_deletable_resources(resources: Iterable[Resource]) -> list[Resource]:
    needed = {"delete", "list", "watch"}
    return [
        resource
        for resource in resources
        if needed <= set(resource.verbs) and (resource.group, resource.plural) not in IGNORED
    ]


def is_deleting_in_foreground(metadata: ObjectMeta) -> bool:
    return metadata.deletion_timestamp is not None and FINALIZER_FOREGROUND in metadata.finalizers


def propagation_for_finalizers(finalizers: Sequence[str]) -> PropagationPolicy:
    """Returns the propagation policy that matches the object's existing finalizers."""
    if FINALIZER_ORPHAN in finalizers:
        return "Orphan"
    return "Foreground" if FINALIZER_FOREGROUND in finalizers else "Background"


def build_remove_owners_patch(uid: str, owners: Iterable[str]) -> dict[str, Any]:
    """Returns a strategic merge patch that removes the references to these owners."""
    references = [{"$patch": "delete", "uid": owner} for owner in owners]
    return {"metadata": {"uid": uid, "ownerReferences": references}}


def build_unblock_owners_patch(node: GraphNode) -> dict[str, Any]:
    """Returns a strategic merge patch that clears blockOwnerDeletion on all of the object's owner references."""
    references = [
        {"uid": owner.uid, "blockOwnerDeletion": False} for owner in node.owners if owner.block_owner_deletion
    ]
    return {"metadata": {"uid": node.identity.uid, "ownerReferences": references}}


def to_merge_patch(patch: dict[str, Any], metadata: ObjectMeta) -> dict[str, Any]:
    """Converts a strategic merge patch of owner references to a JSON merge patch that replaces the whole
    list. Custom resources do not support strategic merge patches.
    """
    references: dict[str, dict[str, Any]] = {
        owner.uid: msgspec.to_builtins(owner) for owner in metadata.owner_references
    }
    for change in patch["metadata"]["ownerReferences"]:
        if change.get("$patch") == "delete":
            references.pop(change["uid"], None)
        else:
            references[change["uid"]] |= change
    version = {"resourceVersion": metadata.resource_version}
    return {"metadata": {**patch["metadata"], **version, "ownerReferences": list(references.values())}}


class GarbageCollector:
    """The garbage collector. Work queue keys are object UIDs."""

    name = "garbagecollector"
    workers = 20

    def __init__(self, environment: Environment) -> None:
        self._environment = environment
        self._client = environment.client
        self._resources = environment.client.resources
        self.graph = OwnershipGraph(self._is_namespaced)

    def _is_namespaced(self, api_version: str, kind: str) -> bool:
        resource = self._resources.by_api_version(api_version, kind)
        return resource is None or resource.namespaced

    def watches(self) -> Sequence[Watch[Any]]:
        return [
            Watch(resource.gvr, self._make_graph_update_handler(resource))
            for resource in filter_deletable_resources(self._resources.list_storage_version_resources())
        ]

    def watch_of(self, resource: Resource) -> Watch[Any] | None:
        """Returns the watch for a kind that was defined after startup."""
        return next(
            (
                Watch(resource.gvr, self._make_graph_update_handler(resource))
                for resource in filter_deletable_resources((resource,))
            ),
            None,
        )

    def _make_graph_update_handler(self, resource: Resource) -> Callable[[Any, Any], Iterable[str]]:
        graph, api_version, kind = self.graph, resource.api_version, resource.kind

        def update_graph(old: HasMetadata | None, new: HasMetadata | None) -> Iterable[str]:
            obj = old if new is None else new
            assert obj is not None
            try:
                if new is not None:
                    keys = graph.observe_object(api_version, kind, new.metadata)
                else:
                    keys = graph.observe_deletion(obj.metadata.uid)
            except Exception:
                # The object's graph node may be half updated. Reset it, so that the next watch event rebuilds
                # it.
                graph.reset_to_virtual_node(obj.metadata.uid)
                raise
            if keys:
                self._report_invalid_owner_refs()
            return keys

        return update_graph

    def differences(self) -> Iterable[str]:
        fresh = OwnershipGraph(self._is_namespaced)
        for resource in filter_deletable_resources(self._resources.list_storage_version_resources()):
            for obj in self._environment.listers.lister(resource.gvr).list():
                fresh.observe_object(resource.api_version, resource.kind, obj.metadata)
                while fresh.add_next_owner_refs_to_graph(obj.metadata.uid) is not None:
                    pass
        return self.graph.differences(fresh)

    def _report_invalid_owner_refs(self) -> None:
        for dependent, owner in self.graph.pop_invalid_references():
            about = ObjectReference(
                kind=dependent.kind,
                api_version=dependent.api_version,
                namespace=dependent.namespace,
                name=dependent.name,
                uid=dependent.uid,
            )
            message = f'ownerRef {owner} does not exist in namespace "{dependent.namespace}"'
            self._environment.recorder.event(about, WARNING, "OwnerRefInvalidNamespace", message)

    def _enqueue(self, uids: Iterable[str]) -> None:
        for uid in uids:
            self._environment.enqueue_after(uid, 0)

    async def reconcile(self, key: str) -> Result:
        while (uids := self.graph.add_next_owner_refs_to_graph(key)) is not None:
            self._enqueue(uids)
            self._report_invalid_owner_refs()
            await self._environment.rest()
        node = self.graph.nodes.get(key)
        if node is None:
            return Result()
        if node.orphaning:
            await self._orphan_dependents(node)
        elif node.virtual:
            return await self._check_unseen_owner_exists(node)
        elif node.deleting_dependents:
            await self._delete_dependents(node)
        elif not node.being_deleted:
            await self._attempt_to_delete(node)
        return Result()

    async def _check_unseen_owner_exists(self, node: GraphNode) -> Result:
        """Asks the server whether an owner exists when no watch has reported that owner yet."""
        identity = node.identity
        if await self._fetch_object(identity) is not None:
            return Result(UNSEEN_OWNER_RETRY_SECONDS)
        self._enqueue(self.graph.mark_object_absent(identity))
        return Result()

    # Background deletion

    async def _attempt_to_delete(self, node: GraphNode) -> None:
        """Deletes the object unless one of its owners exists."""
        if not node.owners:
            return
        identity = node.identity
        owners = await self._classify_owners(node)
        if owners is None:
            return
        if owners.solid:
            gone = [owner.uid for owner in (*owners.dangling, *owners.waiting)]
            if gone:
                await self._patch_object(identity, build_remove_owners_patch(identity.uid, gone))
            return
        if owners.waiting and node.dependents:
            if any(dependent.deleting_dependents for dependent in node.dependents.values()):
                # Clear blockOwnerDeletion on the owner references, because objects in an ownership cycle
                # would otherwise wait for each other forever.
                await self._patch_object(identity, build_unblock_owners_patch(node))
            await self._delete_object(node, "Foreground")
            return
        held = self._get_cached_object(identity)
        await self._delete_object(
            node, propagation_for_finalizers(() if held is None else held.metadata.finalizers)
        )

    async def _classify_owners(self, node: GraphNode) -> OwnersByState | None:
        """Classifies the owner references. Returns None for a cluster-scoped object with a namespaced owner,
        which is never collected.
        """
        owners = OwnersByState()
        for number, reference in enumerate(node.owners, 1):
            resource = self._resources.by_api_version(reference.api_version, reference.kind)
            if resource is not None and resource.namespaced and not node.identity.namespace:
                return None
            metadata = await self._find_owner_metadata(node, reference)
            if metadata is None:
                owners.dangling.append(reference)
            elif is_deleting_in_foreground(metadata):
                owners.waiting.append(reference)
            else:
                owners.solid.append(reference)
            if number < len(node.owners):
                await self._environment.rest()
        return owners

    async def _find_owner_metadata(self, node: GraphNode, reference: OwnerReference) -> ObjectMeta | None:
        """Returns the owner's metadata, or None if the owner does not exist. Raises UnknownOwnerError."""
        claimed = self.graph.resolve_reference(reference, node.identity.namespace)
        if claimed in self.graph.absent:
            return None
        held = self.graph.nodes.get(reference.uid)
        if held is not None and not held.virtual and held.identity == claimed:
            cached = self._get_cached_object(claimed)
            if cached is not None:
                return cached.metadata
        if self._resources.by_api_version(reference.api_version, reference.kind) is None:
            raise UnknownOwnerError(
                f"unable to get REST mapping for {reference.api_version}/{reference.kind}: no matches for kind "
                f'"{reference.kind}" in version "{reference.api_version}"'
            )
        found = await self._fetch_object(claimed)
        if found is None:
            self.graph.absent[claimed] = None
            return None
        return found.metadata

    # Foreground and orphaning deletion

    async def _delete_dependents(self, node: GraphNode) -> None:
        if not any(each.blocks_deletion_of(node) for each in node.dependents.values()):
            await self._remove_finalizer(node.identity, FINALIZER_FOREGROUND)
            return
        async for batch in self._iter_dependent_batches(node):
            self._enqueue(
                each.identity.uid
                for each in batch
                if not each.being_deleted and each.blocks_deletion_of(node)
            )

    async def _orphan_dependents(self, node: GraphNode) -> None:
        owners = [node.identity.uid]
        results = []
        async for batch in self._iter_dependent_batches(node):
            results += await self._environment.gather(
                [
                    partial(
                        self._patch_object,
                        each.identity,
                        build_remove_owners_patch(each.identity.uid, owners),
                    )
                    for each in batch
                ]
            )
        for result in results:
            if isinstance(result, Exception):
                raise result
        await self._remove_finalizer(node.identity, FINALIZER_ORPHAN)

    async def _iter_dependent_batches(self, node: GraphNode) -> AsyncIterator[list[GraphNode]]:
        """Yields the current dependents in batches, letting other tasks run in between."""
        dependents, size = list(node.dependents.values()), items_per_time_slice(8)
        for start in range(0, len(dependents), size):
            if start:
                await self._environment.rest()
            yield dependents[start : start + size]

    # API requests

    async def _call_client_for_object(
        self, method: Callable[..., Any], identity: ObjectIdentity, *args: Any, **options: Any
    ) -> Any:
        """Calls a client method for the object. Raises UnknownOwnerError if its kind is not served."""
        resource = self._resources.by_api_version(identity.api_version, identity.kind)
        if resource is None:
            raise UnknownOwnerError(f"{identity.api_version}/{identity.kind} is not served")
        return await method(resource, identity.name, *args, namespace=identity.namespace or None, **options)

    def _get_cached_object(self, identity: ObjectIdentity) -> HasMetadata | None:
        """Returns the object from the shared cache, or None if it is missing or has another UID."""
        resource = self._resources.by_api_version(identity.api_version, identity.kind)
        home = None if resource is None else self._resources.storage_resource_for(resource)
        if home is None:
            return None
        found: HasMetadata | None = self._environment.listers.lister(home.gvr).get(
            identity.namespace, identity.name
        )
        return found if found is not None and found.metadata.uid == identity.uid else None

    async def _fetch_object(self, identity: ObjectIdentity) -> HasMetadata | None:
        """Fetches the object from the server. Returns None if it is missing or has another UID."""
        with ignoring_errors(is_not_found):
            found: HasMetadata = await self._call_client_for_object(self._client.get, identity)
            return found if found.metadata.uid == identity.uid else None
        return None

    async def _patch_object(self, identity: ObjectIdentity, patch: dict[str, Any]) -> None:
        """Patches the object, ignoring NotFound errors. The patch includes the UID, so it never applies to a
        new object with the same name.
        """
        resource = self._resources.by_api_version(identity.api_version, identity.kind)
        is_custom = resource is not None and resource.is_custom
        with ignoring_errors(is_not_found):
            if is_custom and (held := await self._fetch_object(identity)) is not None:
                patch = to_merge_patch(patch, held.metadata)
            await self._call_client_for_object(self._client.patch, identity, patch)

    async def _delete_object(self, node: GraphNode, policy: PropagationPolicy) -> None:
        """Deletes the object, unless its owner references have changed since they were checked."""
        identity, owners = node.identity, node.owners
        held = self._get_cached_object(identity)
        version = held.metadata.resource_version if held is not None else None
        try:
            await self._delete_with_preconditions(identity, version, policy)
        except ApiError as error:
            if is_not_found(error):
                self._enqueue(self.graph.mark_object_absent(identity))
                return
            if not is_conflict(error) or version is None:
                raise
            latest = await self._fetch_object(identity)
            if latest is None:
                self._enqueue(self.graph.mark_object_absent(identity))
                return
            if latest.metadata.owner_references != owners:
                raise
            await self._delete_with_preconditions(identity, latest.metadata.resource_version, policy)

    async def _delete_with_preconditions(
        self, identity: ObjectIdentity, version: str | None, policy: PropagationPolicy
    ) -> None:
        only = Preconditions(uid=identity.uid, resource_version=version)
        await self._call_client_for_object(
            self._client.delete, identity, propagation_policy=policy, preconditions=only
        )

    async def _remove_finalizer(self, identity: ObjectIdentity, finalizer: str) -> None:
        """Removes a finalizer, using the cached copy of the object. If the cache is stale, the conflict error
        propagates and the work queue retries.
        """
        held = self._get_cached_object(identity)
        if held is None or finalizer not in held.metadata.finalizers:
            return
        left = [each for each in held.metadata.finalizers if each != finalizer]
        version = held.metadata.resource_version
        patch = {"metadata": {"resourceVersion": version, "uid": identity.uid, "finalizers": left}}
        with ignoring_errors(is_not_found):
            await self._call_client_for_object(self._client.patch, identity, patch, type="merge")

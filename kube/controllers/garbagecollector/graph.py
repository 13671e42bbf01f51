"""The graph of owners and dependents, built from watch events. Modelled on GraphBuilder in
pkg/controller/garbagecollector.

A graph node is *virtual* if its object has only been seen in owner references, and not yet in a watch. Its
kind and name then come from one of those references.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence
from operator import attrgetter
from typing import Final

from msgspec import Struct, field

from kube.apimachinery.meta.v1 import ObjectMeta, OwnerReference
from kube.base.cache import LruCache
from kube.base.concurrency.cost import items_per_time_slice

FINALIZER_ORPHAN: Final = "orphan"
FINALIZER_FOREGROUND: Final = "foregroundDeletion"
ABSENT_OWNER_CACHE_SIZE: Final = 500
LINEAR_SEARCH_LIMIT: Final = 16
"""Up to this many owner references are searched linearly. Larger lists use binary search."""

LINK_BATCH_SIZE: Final = items_per_time_slice(4)
"""The maximum number of an object's owner references that are added to the graph in one event loop iteration."""

_get_uid: Final = attrgetter("uid")

IsNamespaced = Callable[[str, str], bool]
"""Takes an apiVersion and a kind, and returns whether the kind is namespaced. Kinds that are not served count
as namespaced.
"""


class ObjectIdentity(Struct, frozen=True, order=True, gc=False):
    """The kind, namespace, name and UID of an object."""

    api_version: str
    kind: str
    namespace: str
    name: str
    uid: str

    def __str__(self) -> str:
        return f"[{self.api_version}/{self.kind}, namespace: {self.namespace}, name: {self.name}, uid: {self.uid}]"

    def matches_reference(self, reference: OwnerReference) -> bool:
        named = reference.api_version, reference.kind, reference.name, reference.uid
        return named == (self.api_version, self.kind, self.name, self.uid)


class GraphNode(Struct, eq=False, kw_only=True):
    """An object in the ownership graph."""

    identity: ObjectIdentity
    virtual: bool
    owners: tuple[OwnerReference, ...] = ()
    owners_by_uid: list[OwnerReference] | None = None
    """The owner references sorted by UID, built lazily for objects with many owners."""
    dependents: dict[str, GraphNode] = field(default_factory=dict)
    being_deleted: bool = False
    deleting_dependents: bool = False
    orphaning: bool = False

    def blocks_deletion_of(self, owner: GraphNode) -> bool:
        """Returns whether this dependent must be deleted before the owner."""
        return any(each.block_owner_deletion for each in self.references_to(owner.identity.uid))

    def depends_on(self, identity: ObjectIdentity) -> bool:
        """Returns whether one of the owner references matches this identity exactly."""
        if identity.namespace and identity.namespace != self.identity.namespace:
            return False
        return any(map(identity.matches_reference, self.references_to(identity.uid)))

    def is_up_to_date(self, metadata: ObjectMeta) -> bool:
        """Returns whether this graph node already matches the metadata. Always False for an object that is
        being deleted.
        """
        return (
            metadata.deletion_timestamp is None
            and not self.being_deleted
            and not self.virtual
            and self.owners == metadata.owner_references
        )

    def references_to(self, uid: str) -> Iterable[OwnerReference]:
        if len(self.owners) <= LINEAR_SEARCH_LIMIT:
            return [owner for owner in self.owners if owner.uid == uid]
        if self.owners_by_uid is None:
            self.owners_by_uid = sorted(self.owners, key=_get_uid)
        first = bisect_left(self.owners_by_uid, uid, key=_get_uid)
        return self.owners_by_uid[first : bisect_right(self.owners_by_uid, uid, first, key=_get_uid)]


class OwnershipGraph:
    """The ownership graph. Methods that modify it return the UIDs to reconcile."""

    def __init__(self, is_namespaced: IsNamespaced) -> None:
        self._is_namespaced = is_namespaced
        self.nodes: dict[str, GraphNode] = {}
        self.absent: LruCache[ObjectIdentity, None] = LruCache(ABSENT_OWNER_CACHE_SIZE)
        """A cache of owners that the server recently reported as missing. It avoids looking up the same owner
        for each of its dependents.
        """
        self._invalid: list[tuple[ObjectIdentity, ObjectIdentity]] = []
        self._unlinked: dict[str, list[OwnerReference]] = {}
        """Maps an object's UID to its owner references that have not been linked into the graph yet."""

    def pop_invalid_references(self) -> Sequence[tuple[ObjectIdentity, ObjectIdentity]]:
        """Returns and clears the (dependent, owner) pairs whose owner is not in the dependent's namespace."""
        found, self._invalid = self._invalid, []
        return found

    def resolve_reference(self, reference: OwnerReference, namespace: str) -> ObjectIdentity:
        """Returns the identity of the owner that an object in ``namespace`` refers to."""
        if not self._is_namespaced(reference.api_version, reference.kind):
            namespace = ""
        return ObjectIdentity(reference.api_version, reference.kind, namespace, reference.name, reference.uid)

    # Watch events

    def observe_object(self, api_version: str, kind: str, metadata: ObjectMeta) -> Sequence[str]:
        node = self.nodes.get(metadata.uid)
        if node is not None and node.is_up_to_date(metadata):
            return ()
        attempts: dict[str, None] = {}
        if node is None or node.virtual:
            identity = ObjectIdentity(api_version, kind, metadata.namespace, metadata.name, metadata.uid)
            if node is None:
                node = self.nodes[metadata.uid] = GraphNode(identity=identity, virtual=False)
            else:
                self._mark_observed(node, identity, attempts)
        if node.owners != metadata.owner_references:
            self._set_owners(node, metadata.owner_references, attempts)
        self._update_deletion_state(node, metadata, attempts)
        return list(attempts)

    def add_next_owner_refs_to_graph(self, uid: str) -> list[str] | None:
        """Adds the next batch of an object's owner references to the graph, and returns the UIDs to
        reconcile. Returns None if no references are left to add.
        """
        references = self._unlinked.get(uid)
        if references is None:
            return None
        attempts: dict[str, None] = {}
        self._add_owner_ref_batch_to_graph(self.nodes[uid], references, attempts)
        return list(attempts)

    def observe_deletion(self, uid: str) -> list[str]:
        node = self.nodes.get(uid)
        return [] if node is None else self._remove_node(node)

    def reset_to_virtual_node(self, uid: str) -> None:
        """Removes an object from the graph. If it has dependents, a placeholder (virtual node) remains, as if
        no watch had reported the object yet.
        """
        for each in self.nodes.values():
            each.dependents.pop(uid, None)
        self._unlinked.pop(uid, None)
        node = self.nodes.pop(uid, None)
        if node is not None and node.dependents:
            blank = self.nodes[uid] = GraphNode(identity=node.identity, virtual=True)
            blank.dependents = node.dependents

    def differences(self, other: OwnershipGraph) -> Iterator[str]:
        """Yields a description of each object on which the two graphs differ, ignoring virtual nodes."""
        mine, others = self.to_comparable_dict(), other.to_comparable_dict()
        for uid in sorted(mine.keys() | others.keys()):
            if mine.get(uid) != others.get(uid):
                yield f"{uid}: {mine.get(uid)}, not {others.get(uid)}"

    def to_comparable_dict(self) -> dict[str, tuple[object, ...]]:
        return {
            uid: (
                str(node.identity),
                [owner.uid for owner in node.owners],
                sorted(node.dependents),
                (node.being_deleted, node.deleting_dependents, node.orphaning),
            )
            for uid, node in self.nodes.items()
            if not node.virtual
        }

    def _mark_observed(self, node: GraphNode, identity: ObjectIdentity, attempts: dict[str, None]) -> None:
        """Records that a watch has reported an object that was previously known only from owner references.
        Requeues any dependent whose reference has the right UID but the wrong kind, name or namespace.
        """
        node.virtual = False
        if identity == node.identity:
            return
        node.identity = identity
        for uid, dependent in node.dependents.items():
            if not dependent.depends_on(identity):
                if identity.namespace and identity.namespace != dependent.identity.namespace:
                    self._record_invalid_reference(dependent, identity.uid)
                attempts[uid] = None

    def _set_owners(
        self, node: GraphNode, owners: tuple[OwnerReference, ...], attempts: dict[str, None]
    ) -> None:
        own = node.identity.uid
        old = {owner.uid: owner for owner in node.owners}
        for reference in self._unlinked.pop(own, ()):
            del old[reference.uid]
        new = {owner.uid: owner for owner in owners}
        node.owners, node.owners_by_uid = owners, None
        for uid, before in old.items():
            after = new.get(uid)
            if before.block_owner_deletion and not (after is not None and after.block_owner_deletion):
                attempts[uid] = None
        self._add_owner_ref_batch_to_graph(
            node, [reference for uid, reference in new.items() if uid not in old], attempts
        )
        if own in self._unlinked:
            attempts[own] = None
        for uid in old:
            if uid not in new and (owner := self.nodes.get(uid)) is not None:
                owner.dependents.pop(own, None)

    def _add_owner_ref_batch_to_graph(
        self, node: GraphNode, references: list[OwnerReference], attempts: dict[str, None]
    ) -> None:
        for reference in references[:LINK_BATCH_SIZE]:
            self._add_dependent(node, reference, attempts)
        if len(references) > LINK_BATCH_SIZE:
            self._unlinked[node.identity.uid] = references[LINK_BATCH_SIZE:]
        else:
            self._unlinked.pop(node.identity.uid, None)

    def _add_dependent(self, node: GraphNode, reference: OwnerReference, attempts: dict[str, None]) -> None:
        owner = self.nodes.get(reference.uid)
        claimed = self.resolve_reference(reference, node.identity.namespace)
        if owner is None:
            owner = self.nodes[reference.uid] = GraphNode(identity=claimed, virtual=True)
            attempts[reference.uid] = None
        owner.dependents[node.identity.uid] = node
        if owner.identity == claimed:
            return
        held = owner.identity
        if held.namespace and held.namespace != node.identity.namespace and not owner.virtual:
            self._record_invalid_reference(node, reference.uid)
        attempts[node.identity.uid] = None

    @staticmethod
    def _update_deletion_state(node: GraphNode, metadata: ObjectMeta, attempts: dict[str, None]) -> None:
        node.being_deleted = metadata.deletion_timestamp is not None
        if not node.being_deleted:
            return
        orphaning = FINALIZER_ORPHAN in metadata.finalizers
        if orphaning and not node.orphaning:
            attempts[node.identity.uid] = None
        foreground = FINALIZER_FOREGROUND in metadata.finalizers
        if foreground and not node.deleting_dependents and not orphaning:
            attempts.update(dict.fromkeys(node.dependents))
            attempts[node.identity.uid] = None
        node.orphaning, node.deleting_dependents = orphaning, foreground

    def _remove_node(self, node: GraphNode) -> list[str]:
        uid = node.identity.uid
        attempts = dict.fromkeys(node.dependents)
        del self.nodes[uid]
        self._unlinked.pop(uid, None)
        if node.dependents:
            self.absent[node.identity] = None
        for reference in node.owners:
            owner = self.nodes.get(reference.uid)
            if owner is None:
                continue
            owner.dependents.pop(uid, None)
            if owner.deleting_dependents:
                attempts[reference.uid] = None
            elif owner.virtual and not owner.dependents:
                del self.nodes[reference.uid]
        return list(attempts)

    def _record_invalid_reference(self, dependent: GraphNode, owner_uid: str) -> None:
        for reference in dependent.references_to(owner_uid):
            namespace = dependent.identity.namespace
            wanted = ObjectIdentity(
                reference.api_version, reference.kind, namespace, reference.name, reference.uid
            )
            self._invalid.append((dependent.identity, wanted))
            return

    # Server responses

    def mark_object_absent(self, identity: ObjectIdentity) -> list[str]:
        """Records that the server has no object with this identity, and returns the UIDs to reconcile."""
        node = self.nodes.get(identity.uid)
        if node is None:
            return []
        if not node.virtual:
            if node.identity == identity:
                return self._remove_node(node)
            return self._mark_owner_absent(node.dependents.values(), identity)
        others = [each for each in node.dependents.values() if not each.depends_on(identity)]
        if not others:
            return self._remove_node(node)
        attempts = self._mark_owner_absent(node.dependents.values(), identity)
        if node.identity == identity:
            node.identity = self._next_owner_identity_to_try(others, identity)
            attempts.append(identity.uid)
        return attempts

    def _mark_owner_absent(self, dependents: Iterable[GraphNode], identity: ObjectIdentity) -> list[str]:
        """Returns the UIDs of the dependents whose owner reference matches ``identity`` exactly. If there are
        any, records that this owner does not exist.
        """
        matching = [each.identity.uid for each in dependents if each.depends_on(identity)]
        if matching:
            self.absent[identity] = None
        return matching

    def _next_owner_identity_to_try(
        self, dependents: Iterable[GraphNode], denied: ObjectIdentity
    ) -> ObjectIdentity:
        """Returns the next kind and name to try for an owner that was not found as ``denied``.

        At least one of the dependents must name it differently.
        """
        # Two dependents may give different kinds or names for the same owner UID.
        claims = {
            self.resolve_reference(owner, dependent.identity.namespace)
            for dependent in dependents
            for owner in dependent.references_to(denied.uid)
        } - {denied}
        return min([claim for claim in claims if claim > denied] or claims)

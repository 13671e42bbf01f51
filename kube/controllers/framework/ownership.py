"""Decides which objects a controller manages, adopting orphans that match its selector and releasing objects
that stop matching. Two indexes, shared by all workload controllers, avoid scanning the namespace. Modelled on
pkg/controller/controller_ref_manager.go.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import Any, Final

from msgspec import Struct, to_builtins

from kube.apimachinery.errors import is_invalid, is_not_found
from kube.apimachinery.labels import Selector, from_label_selector
from kube.apimachinery.meta.accessor import controller_of, owner_reference
from kube.client.cache.lister import Lister
from kube.client.keys import HasMetadata
from kube.client.typed import TypedClient
from kube.client.workqueue import NotYetError
from kube.controllers.framework.interface import Gather, InvalidObjectError

_BY_CONTROLLER: Final = "controller"
ORPHANS: Final = "orphans"
_MAX_SCANNED_ORPHANS: Final = 32
"""If a namespace has more orphans, they are looked up by their labels."""


def _index_by_controller(obj: HasMetadata) -> tuple[str, ...]:
    # `controller_of` is inlined for speed, because this function runs several times for every pod change.
    for owner in obj.metadata.owner_references:
        if owner.controller:
            return (f"{obj.metadata.namespace}/{owner.uid}",)
    return ()


def _index_orphan_by_namespace(obj: HasMetadata) -> tuple[str, ...]:
    for owner in obj.metadata.owner_references:
        if owner.controller:
            return ()
    return (obj.metadata.namespace,)


INDEXES: Final[Mapping[str, Callable[[Any], Iterable[str]]]] = frozendict(
    {
        _BY_CONTROLLER: _index_by_controller,
        ORPHANS: _index_orphan_by_namespace,
    }
)
"""The ``controller`` index finds objects by their namespace and the UID of their controller. The ``orphans``
index finds ownerless objects by namespace.
"""


def list_controlled[T: HasMetadata](lister: Lister[T], namespace: str, uid: str) -> tuple[T, ...]:
    """A copy in another namespace may name the same controller, but does not belong to it."""
    return lister.by_index(_BY_CONTROLLER, f"{namespace}/{uid}")


class OwnershipPlan[T: HasMetadata](Struct, frozen=True):
    """The objects that are already owned, and the objects to adopt and to release."""

    owned: tuple[T, ...]
    adopt: tuple[T, ...]
    release: tuple[T, ...]


def plan_ownership[T: HasMetadata](
    owner: HasMetadata,
    selector: Selector,
    controlled: Sequence[T],
    orphans: Sequence[T],
    *,
    is_member: Callable[[T], bool] | None = None,
    may_change: Callable[[T], bool] = lambda _: True,
) -> OwnershipPlan[T]:
    """Classifies objects as already owned, to be adopted or to be released.

    - An object belongs to the owner if it satisfies the selector and ``is_member``.
    - Only objects that satisfy ``may_change`` are adopted or released.
    - A terminating owner adopts and releases nothing.
    - A terminating object is not adopted.
    """
    matches = selector.matches
    checked, fits = None, False
    deleting = owner.metadata.deletion_timestamp is not None
    owned: list[T] = []
    release: list[T] = []
    for obj in controlled:
        labels = obj.metadata.labels
        if labels is not checked:  # reuse the last result for pods that share a labels dict
            checked, fits = labels, matches(labels)
        if fits and (is_member is None or is_member(obj)):
            owned.append(obj)
        elif not deleting and may_change(obj):
            release.append(obj)
    if deleting or not orphans:
        return OwnershipPlan(tuple(owned), (), tuple(release))
    adopt = tuple(
        obj
        for obj in orphans
        if obj.metadata.deletion_timestamp is None
        and matches(obj.metadata.labels)
        and (is_member is None or is_member(obj))
        and may_change(obj)
    )
    return OwnershipPlan(tuple(owned), adopt, tuple(release))


def build_adoption_patch(owner: Any, obj: HasMetadata, finalizers: Sequence[str] = ()) -> dict[str, Any]:
    """Returns a strategic merge patch that adds the owner reference. The patch includes the object's UID, so
    it fails if the object was recreated.
    """
    references = [to_builtins(owner_reference(owner))]
    metadata: dict[str, Any] = {"uid": obj.metadata.uid, "ownerReferences": references}
    if finalizers:
        metadata["finalizers"] = list(finalizers)
    return {"metadata": metadata}


def build_owner_ref_removal_patch(
    owner: HasMetadata, obj: HasMetadata, finalizers: Sequence[str] = ()
) -> dict[str, Any]:
    metadata: dict[str, Any] = {
        "uid": obj.metadata.uid,
        "ownerReferences": [{"$patch": "delete", "uid": owner.metadata.uid}],
    }
    if finalizers:
        metadata["$deleteFromPrimitiveList/finalizers"] = list(finalizers)
    return {"metadata": metadata}


class OwnershipChangedError(NotYetError):
    """The owner was replaced or deleted after the cache was read."""


class ControllerRefManager(Struct, frozen=True):
    """Adopts and releases objects for their controller. ``finalizers`` are added on adoption and removed on release."""

    client: TypedClient
    gather: Gather
    finalizers: tuple[str, ...] = ()

    async def claim[T: HasMetadata](
        self,
        owner: Any,
        selector: Selector,
        lister: Lister[T],
        kind: type[T],
        **options: Callable[[T], bool],
    ) -> tuple[T, ...]:
        """Adopts and releases objects, and returns the objects that the owner now manages. ``options`` are
        passed to ``plan_ownership``.

        If patches fail, raises the first error other than NotFound or Invalid.
        """
        metadata = owner.metadata
        controlled = list_controlled(lister, metadata.namespace, metadata.uid)
        if lister.count_by_index(ORPHANS, metadata.namespace) <= _MAX_SCANNED_ORPHANS:
            orphans = lister.by_index(ORPHANS, metadata.namespace)
        else:
            selected = lister.list(selector, namespace=metadata.namespace)
            orphans = tuple(each for each in selected if controller_of(each.metadata) is None)
        decided = plan_ownership(owner, selector, controlled, orphans, **options)
        if not decided.adopt and not decided.release:
            return decided.owned
        if decided.adopt:
            await self._verify_owner_exists(owner)
        adopted = await self._patch_objects_concurrently(
            kind, [(obj, build_adoption_patch(owner, obj, self.finalizers)) for obj in decided.adopt]
        )
        await self._patch_objects_concurrently(
            kind,
            [(obj, build_owner_ref_removal_patch(owner, obj, self.finalizers)) for obj in decided.release],
        )
        return (*decided.owned, *adopted)

    async def _verify_owner_exists(self, owner: Any) -> None:
        """Raises OwnershipChangedError if the owner was deleted or replaced. It reads from the server,
        because the cache may be stale.
        """
        metadata = owner.metadata
        fresh = await self.client.get(type(owner), metadata.name, namespace=metadata.namespace)
        if fresh.metadata.uid != metadata.uid:
            raise OwnershipChangedError(
                f"original {owner.kind} {metadata.namespace}/{metadata.name} is gone: "
                f"got uid {fresh.metadata.uid}, wanted {metadata.uid}"
            )
        if fresh.metadata.deletion_timestamp is not None:
            raise OwnershipChangedError(
                f"{metadata.namespace}/{metadata.name} has just been deleted at {fresh.metadata.deletion_timestamp}"
            )

    async def _patch_objects_concurrently[T: HasMetadata](
        self, kind: type[T], patches: Sequence[tuple[T, dict[str, Any]]]
    ) -> list[T]:
        patch_one = partial(self.client.patch, kind, type="strategic")
        results = await self.gather(
            [
                partial(patch_one, obj.metadata.name, patch, namespace=obj.metadata.namespace)
                for obj, patch in patches
            ]
        )
        for result in results:
            if isinstance(result, Exception) and not (is_not_found(result) or is_invalid(result)):
                raise result
        return [result for result in results if not isinstance(result, Exception)]


def age_sort_key(obj: HasMetadata) -> tuple[str, str]:
    """Returns a sort key that puts the oldest object first."""
    return obj.metadata.creation_timestamp or "", obj.metadata.name


def parse_owner_selector(owner: Any) -> Selector:
    """Parses the owner's label selector. Raises SelectorError."""
    return from_label_selector(owner.spec.selector)


def validate_owner_selector(owner: Any, selector: Selector, *, may_be_empty: bool = False) -> None:
    """Raises InvalidObjectError if the selector is empty or does not match the owner's pod template. An empty
    selector would adopt every orphan in the namespace. A mismatched one would make the owner create pods
    forever.
    """
    template = owner.spec.template
    if template is None or not selector.matches(template.metadata.labels):
        raise InvalidObjectError("`selector` does not match template `labels`")
    if not (selector.requirements or may_be_empty):
        raise InvalidObjectError(f"empty selector is invalid for {owner.kind}")


def resolve_controller_ref[T: HasMetadata](
    obj: HasMetadata, kind: str, group: str, lister: Lister[T]
) -> T | None:
    """Returns the controller of ``obj`` from the lister, or None if it is missing or has a different kind or UID."""
    reference = controller_of(obj.metadata)
    if reference is None or reference.kind != kind:
        return None
    if reference.api_version.rpartition("/")[0] != group:
        return None
    owner = lister.get(obj.metadata.namespace, reference.name)
    return owner if owner is not None and owner.metadata.uid == reference.uid else None

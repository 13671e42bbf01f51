"""Which objects a controller manages: it owns some, adopts orphans that match its selector, and releases
objects that no longer match. Two indexes, which all workload controllers share, find the objects without
going through the whole namespace. Semantics: pkg/controller/controller_ref_manager.go.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import Any, Final, Generic, TypeVar

from msgspec import Struct, to_builtins

from kube.apimachinery.errors import is_invalid, is_not_found
from kube.apimachinery.labels import Selector, from_label_selector
from kube.apimachinery.meta.accessor import controller_of, owner_reference
from kube.client.cache.lister import Lister
from kube.client.keys import HasMetadata
from kube.client.typed import TypedClient
from kube.client.workqueue import NotYetError
from kube.controllers.framework.interface import Gather, InvalidObjectError

BY_CONTROLLER: Final = "controller"
ORPHANS: Final = "orphans"


T = TypeVar("T", bound=HasMetadata)


def _controller_uid(obj: HasMetadata) -> tuple[str, ...]:
    # As in `controller_of`, which each change of a pod would call several times.
    for owner in obj.metadata.owner_references:
        if owner.controller:
            return (owner.uid,)
    return ()


def _orphan_in(obj: HasMetadata) -> tuple[str, ...]:
    for owner in obj.metadata.owner_references:
        if owner.controller:
            return ()
    return (obj.metadata.namespace,)


INDEXES: Final[Mapping[str, Callable[[Any], Iterable[str]]]] = {
    BY_CONTROLLER: _controller_uid,
    ORPHANS: _orphan_in,
}
"""``controller`` finds objects by the uid of their owner, ``orphans`` the others by namespace."""


class Claim(Struct, Generic[T], frozen=True):
    """The objects that are owned already, and those to adopt and to release."""

    owned: tuple[T, ...]
    adopt: tuple[T, ...]
    release: tuple[T, ...]


def claim(
    owner: HasMetadata,
    selector: Selector,
    controlled: Sequence[T],
    orphans: Sequence[T],
    *,
    is_member: Callable[[T], bool] | None = None,
    may_change: Callable[[T], bool] = lambda _: True,
) -> Claim[T]:
    """Nothing that is being deleted adopts, releases or is adopted. ``is_member`` is a condition beside the selector,
    and ``may_change`` says which objects can get or lose an owner.
    """
    matches = selector.matches
    checked, fits = None, False
    deleting = owner.metadata.deletion_timestamp is not None
    owned: list[T] = []
    release: list[T] = []
    for obj in controlled:
        labels = obj.metadata.labels
        if labels is not checked:  # objects of one template often share their labels
            checked, fits = labels, matches(labels)
        if fits and (is_member is None or is_member(obj)):
            owned.append(obj)
        elif not deleting and may_change(obj):
            release.append(obj)
    if deleting or not orphans:
        return Claim(tuple(owned), (), tuple(release))
    adopt = tuple(
        obj
        for obj in orphans
        if obj.metadata.deletion_timestamp is None
        and matches(obj.metadata.labels)
        and (is_member is None or is_member(obj))
        and may_change(obj)
    )
    return Claim(tuple(owned), adopt, tuple(release))


def adoption_patch(owner: Any, obj: HasMetadata, finalizers: Sequence[str] = ()) -> dict[str, Any]:
    """A strategic merge patch. Because of the uid, it fails for a later object of the same name."""
    references = [to_builtins(owner_reference(owner))]
    metadata: dict[str, Any] = {"uid": obj.metadata.uid, "ownerReferences": references}
    if finalizers:
        metadata["finalizers"] = list(finalizers)
    return {"metadata": metadata}


def release_patch(owner: HasMetadata, obj: HasMetadata, finalizers: Sequence[str] = ()) -> dict[str, Any]:
    metadata: dict[str, Any] = {
        "uid": obj.metadata.uid,
        "ownerReferences": [{"$patch": "delete", "uid": owner.metadata.uid}],
    }
    if finalizers:
        metadata["$deleteFromPrimitiveList/finalizers"] = list(finalizers)
    return {"metadata": metadata}


class OwnershipChangedError(NotYetError):
    """The owner was replaced or deleted after the cache was read."""


class RefManager(Struct, frozen=True):
    """``finalizers`` are added to adopted objects and removed from released ones."""

    client: TypedClient
    gather: Gather
    finalizers: tuple[str, ...] = ()

    async def claim(
        self,
        owner: Any,
        selector: Selector,
        lister: Lister[T],
        kind: type[T],
        **options: Callable[[T], bool],
    ) -> tuple[T, ...]:
        """Adopt and release objects, and return those that the owner manages now. ``options`` are those of ``claim``.

        Raises the first error, except for objects that are gone.
        """
        metadata = owner.metadata
        controlled = lister.by_index(BY_CONTROLLER, metadata.uid)
        orphans = lister.by_index(ORPHANS, metadata.namespace)
        decided = claim(owner, selector, controlled, orphans, **options)
        if not decided.adopt and not decided.release:
            return decided.owned
        if decided.adopt:
            await self._check_owner(owner)
        adopted = await self._patch_all(
            kind, [(obj, adoption_patch(owner, obj, self.finalizers)) for obj in decided.adopt]
        )
        await self._patch_all(
            kind, [(obj, release_patch(owner, obj, self.finalizers)) for obj in decided.release]
        )
        return (*decided.owned, *adopted)

    async def _check_owner(self, owner: Any) -> None:
        """Reads the owner from the server, because the cache may not show its deletion yet."""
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

    async def _patch_all(self, kind: type[T], patches: Sequence[tuple[T, dict[str, Any]]]) -> list[T]:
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


def by_age(obj: HasMetadata) -> tuple[str, str]:
    """The sort key that puts the oldest object first."""
    return obj.metadata.creation_timestamp or "", obj.metadata.name


def selector_of(owner: Any) -> Selector:
    """Raises SelectorError."""
    return from_label_selector(owner.spec.selector)


def check_selector(owner: Any, selector: Selector, *, may_be_empty: bool = False) -> None:
    """Raises InvalidObjectError for a selector with which the owner would create and release dependents without
    end, or adopt all orphans of its namespace.
    """
    template = owner.spec.template
    if template is None or not selector.matches(template.metadata.labels):
        raise InvalidObjectError("`selector` does not match template `labels`")
    if not (selector.requirements or may_be_empty):
        raise InvalidObjectError(f"empty selector is invalid for {owner.kind}")


def owner_of(obj: HasMetadata, kind: str, group: str, lister: Lister[T]) -> T | None:
    """The object of the lister that manages ``obj``; its uid is compared, too."""
    reference = controller_of(obj.metadata)
    if reference is None or reference.kind != kind:
        return None
    if reference.api_version.rpartition("/")[0] != group:
        return None
    owner = lister.get(obj.metadata.namespace, reference.name)
    return owner if owner is not None and owner.metadata.uid == reference.uid else None

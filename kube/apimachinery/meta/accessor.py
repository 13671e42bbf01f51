"""Functions that read the metadata and the conditions of any object.

Sources: k8s.io/apimachinery/pkg/apis/meta/v1 (controller_ref.go), pkg/api/meta (conditions.go), client-go
tools/cache (keys).
"""

from collections.abc import Iterable
from typing import Any, Final, Protocol, cast

from msgspec import Struct
from msgspec.structs import force_setattr, replace

from kube.apimachinery.meta.v1 import ObjectMeta, OwnerReference
from kube.apimachinery.time import Time


class StoredObject(Protocol):
    """Any API object that is stored."""

    @property
    def metadata(self) -> ObjectMeta: ...


class ApiObject(StoredObject, Protocol):
    """A stored API object that also has a kind and an apiVersion."""

    @property
    def kind(self) -> str: ...

    @property
    def api_version(self) -> str: ...


class _ReplaceMetadata(Protocol):
    def __call__[ObjectT: StoredObject](self, obj: ObjectT, /, *, metadata: ObjectMeta) -> ObjectT: ...


replace_object: Final = cast("_ReplaceMetadata", replace)
"""``msgspec.structs.replace`` for an object of any kind. A protocol can't say that its instances are Structs."""


def with_field[S: Struct](struct: S, field: str, value: Any) -> S:
    """Returns a copy of a struct with one field changed, twice as fast as ``replace``.

    To clear a map, pass ``EMPTY_MAP`` rather than ``{}``, because ``__post_init__`` does not run.
    """
    copy: S = struct.__copy__()  # type: ignore[attr-defined]  # msgspec's stubs lack it
    force_setattr(copy, field, value)
    return copy


def with_metadata[ObjectT: StoredObject](obj: ObjectT, field: str, value: Any) -> ObjectT:
    """Returns a copy of an object with one metadata field changed. To clear a map, pass ``EMPTY_MAP`` rather
    than ``{}``.
    """
    metadata: ObjectMeta = obj.metadata.__copy__()  # type: ignore[attr-defined]  # msgspec's stubs lack it
    force_setattr(metadata, field, value)
    return replace_object(obj, metadata=metadata)


class ConditionLike(Protocol):
    """The fields common to `meta.v1.Condition` and kind-specific conditions such as PodCondition."""

    @property
    def type(self) -> str: ...

    @property
    def status(self) -> str: ...

    @property
    def last_transition_time(self) -> Time | None: ...


def controller_of(meta: ObjectMeta) -> OwnerReference | None:
    """Returns the owner reference that is marked as the controller, or None."""
    for owner in meta.owner_references:
        if owner.controller:
            return owner
    return None


def is_controlled_by(obj: StoredObject, owner: StoredObject) -> bool:
    """Returns whether `owner` is the object's controller, comparing by UID."""
    controller = controller_of(obj.metadata)
    return controller is not None and controller.uid == owner.metadata.uid


def owner_reference(
    owner: ApiObject, *, controller: bool = True, block_owner_deletion: bool = True
) -> OwnerReference:
    """Returns an OwnerReference to `owner`, marked as the controller by default."""
    return OwnerReference(
        api_version=owner.api_version,
        kind=owner.kind,
        name=owner.metadata.name,
        uid=owner.metadata.uid,
        controller=True if controller else None,
        block_owner_deletion=True if block_owner_deletion else None,
    )


def find_condition[C: ConditionLike](conditions: Iterable[C], type_: str) -> C | None:
    for condition in conditions:
        if condition.type == type_:
            return condition
    return None


def has_condition(conditions: Iterable[ConditionLike], type_: str) -> bool:
    condition = find_condition(conditions, type_)
    return condition is not None and condition.status == "True"


def set_condition[C: ConditionLike](conditions: tuple[C, ...], condition: C, now: Time) -> tuple[C, ...]:
    """Adds the condition or replaces the one of the same type. Returns the same tuple if nothing changes.

    The old lastTransitionTime is kept if the status is unchanged. Otherwise the new condition's time is used,
    or `now` if it has none.
    """
    old = find_condition(conditions, condition.type)
    if old is not None and old.status == condition.status:
        since = old.last_transition_time
    else:
        since = condition.last_transition_time or now
    changed: Any = condition
    new: C = replace(changed, last_transition_time=since)
    if old is None:
        return (*conditions, new)
    if old == new:
        return conditions
    return tuple(new if each is old else each for each in conditions)


def remove_condition[C: ConditionLike](conditions: tuple[C, ...], type_: str) -> tuple[C, ...]:
    return tuple(condition for condition in conditions if condition.type != type_)


def only_changes_gc_fields(new: Any, old: Any) -> bool:
    """Returns whether an update changes only ownerReferences and finalizers, as the garbage collector does."""

    def without_gc_fields(obj: Any) -> Any:
        meta: ObjectMeta = obj.metadata
        kept = replace(meta, owner_references=(), finalizers=(), managed_fields=(), resource_version="")
        return replace(obj, metadata=kept)

    return bool(without_gc_fields(new) == without_gc_fields(old))

# ruff: noqa: ARG002  # hooks and overrides share signatures, whether or not they read every argument
"""Strategies: what happens when the objects of a resource are created, changed and deleted.

Source of the semantics: k8s.io/apiserver/pkg/registry/rest (RESTCreateStrategy, RESTUpdateStrategy,
RESTDeleteStrategy). ``Strategy`` is complete: it uses the resource's row, the defaults and the validation
rules of the kind. Resources with other rules override its methods. Only the coroutines have effects;
objects are immutable, so methods that change one return the new one.
"""

import re
from collections.abc import Iterable, Sequence
from typing import Any, ClassVar, Final

from msgspec.structs import replace

from kube.api import validation
from kube.api.resources import Resource
from kube.api.validation_base.equality import semantic_equal
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.api.warnings.kinds import warnings
from kube.apimachinery.field import FieldError
from kube.apimachinery.meta.v1 import DeleteOptions, ObjectMeta
from kube.apimachinery.names import generate_name, path_segment_name
from kube.apimachinery.time import from_seconds, to_seconds
from kube.apiserver.registry.context import Context, Undo
from kube.apiserver.registry.reset_fields import metadata_after_status
from kube.base.chance import Chance

_LEFT_TO_REGISTRY: Final = frozenset((("", "Event"), ("policy", "PodDisruptionBudget")))
"""Kinds whose own rules don't check the metadata upstream."""
_NOT_COMPARED: Final = frozenset(
    (
        "CSINode",
        "EndpointSlice",
        "FlowSchema",
        "LimitRange",
        "MutatingAdmissionPolicy",
        "MutatingAdmissionPolicyBinding",
        "MutatingWebhookConfiguration",
        "PersistentVolume",
        "PriorityLevelConfiguration",
        "ValidatingAdmissionPolicy",
        "ValidatingAdmissionPolicyBinding",
        "ValidatingWebhookConfiguration",
        "VolumeAttachment",
    )
)
"""Kinds whose own rules check the metadata upstream, but don't compare it with that of the old object."""
_ONCE_ACCEPTED: Final = re.compile(
    r"\.image\.reference: |tolerations\[\d+\]\.operator: |leading 0s|IPv4-mapped|beyond the prefix length"
)


def _taken(faults: list[FieldError], fault: FieldError) -> bool:
    """Whether the fault was in the list. It is removed once."""
    if fault not in faults:
        return False
    faults.remove(fault)
    return True


def differs_outside_status(new: Any, old: Any) -> bool:
    """Whether the objects differ outside of metadata and status. Generation counts such changes."""
    if hasattr(old, "status"):
        return not semantic_equal(replace(new, metadata=old.metadata, status=old.status), old)
    return not semantic_equal(replace(new, metadata=old.metadata), old)


def with_generation(obj: Any, generation: int) -> Any:
    if obj.metadata.generation == generation:
        return obj
    return replace(obj, metadata=replace(obj.metadata, generation=generation))


class Strategy:
    """The behaviour that most kinds share. ``resource`` is the row of the storage version."""

    def __init__(self, resource: Resource) -> None:
        self.resource = resource
        self._status_is_reset = resource.subresource("status") is not None

    async def check_rights(self, ctx: Context, new: Any, old: Any) -> None:
        """Raises ApiError (403) if the content needs rights that the user lacks. ``old`` is None for a new object."""

    async def allocate(self, ctx: Context, new: Any, old: Any, undo: Undo) -> Any:
        """The object with values that only the cluster can assign: a cluster IP, a node port. Raises ApiError.

        ``undo`` gets functions that release these values if the object is not written.
        """
        return new

    # -- create

    def generate_name(self, prefix: str, chance: Chance) -> str:
        return generate_name(prefix, chance)

    def prepare_for_create(self, ctx: Context, obj: Any) -> Any:
        """Normalize the object before validation: its status is empty, and its generation 1."""
        if self._status_is_reset:
            empty = self.resource.objects.zero.status
            obj = obj if obj.status is empty else replace(obj, status=empty)
        return with_generation(obj, 1) if self.resource.generation else obj

    def validate(self, ctx: Context, obj: Any) -> list[FieldError]:
        """The errors of the kind's rules. A kind without rules has only its metadata checked."""
        rules = validation.rules(obj.__class__)
        if rules is not None:
            return validation.errors_of(rules.create, obj, features=ctx.features)
        return validation.errors_of(
            validate_object_meta, obj.metadata, self.resource.namespaced, path_segment_name
        )

    def warnings_on_create(self, ctx: Context, obj: Any) -> Sequence[str]:
        """Texts without the prefix ``Warning:``. One about a field has the form ``path.to.field: message``."""
        found = warnings(obj.__class__).create
        return found(obj) if found is not None else ()

    def canonicalize(self, obj: Any) -> Any:
        """The form to store, after validation."""
        return obj

    # -- update

    def prepare_for_update(self, ctx: Context, new: Any, old: Any) -> Any:
        """Normalize the object before validation: the status stays, and the generation counts other changes."""
        if self._status_is_reset and new.status is not old.status:
            new = replace(new, status=old.status)
        if self.resource.generation and differs_outside_status(new, old):
            return with_generation(new, old.metadata.generation + 1)
        return new

    def validate_update(self, ctx: Context, new: Any, old: Any) -> list[FieldError]:
        """As ``validate``, of replacing ``old`` by ``new``."""
        rules = validation.rules(new.__class__)
        if rules is not None and rules.update is not None:
            faults = validation.errors_of(rules.update, new, old, features=ctx.features)
            return self._without_inherited(ctx, faults, old) if faults else faults
        return self.metadata_errors(new, old)

    def _without_inherited(self, ctx: Context, faults: list[FieldError], old: Any) -> list[FieldError]:
        """An object that an earlier release, an older version or other gates have accepted can still be updated."""
        if not any(_ONCE_ACCEPTED.search(f"{fault.field}: {fault.detail}") for fault in faults):
            return faults
        inherited = self.validate(ctx, old)
        return [fault for fault in faults if fault not in inherited]

    def with_metadata_errors(
        self, ctx: Context, faults: list[FieldError], new: Any, old: Any
    ) -> list[FieldError]:
        """All errors of an update. ``faults`` are those that ``validate_update`` has found.

        The rules of many kinds don't check finalizers, so an update that changes them comes here without any faults.
        Upstream validates the metadata of all kinds, and then most kinds do it again, so their errors are repeated.
        """
        if (ctx.resource.group, self.resource.kind) in _LEFT_TO_REGISTRY:
            faults = [fault for fault in faults if not fault.field.startswith("metadata")]
        elif self.resource.kind in _NOT_COMPARED:
            compared = validation.errors_of(validate_object_meta_update, new.metadata, old.metadata)
            faults = [fault for fault in faults if not _taken(compared, fault)]
        return [*self.metadata_errors(new, old), *faults]

    def blocking_errors(self, ctx: Context, faults: list[FieldError], old: Any) -> list[FieldError]:
        """The errors for which an update is refused.

        An object from a dump may be invalid already. That must not keep controllers from writing its status or removing
        its finalizers, or its namespace could never be deleted. Custom resources have their own ratcheting.
        """
        is_deleted = old.metadata.deletion_timestamp is not None
        if not faults or self.resource.is_custom or not (is_deleted or ctx.subresource == "status"):
            return faults
        if old.metadata.generation < 0:  # controllers copy it
            faults = [each for each in faults if not each.field.endswith(".observedGeneration")]
        known = self.with_metadata_errors(ctx, self.validate_update(ctx, old, old), old, old)
        return [
            each
            for each in faults
            if each not in known or (each.field.startswith("status") and not is_deleted)
        ]

    def metadata_errors(self, new: Any, old: Any) -> list[FieldError]:
        field = Field()
        validate_object_meta(
            new.metadata, self.resource.namespaced, path_segment_name, field, any_finalizer=True
        )
        validate_object_meta_update(new.metadata, old.metadata, field, any_finalizer=True)
        return field.errors

    def warnings_on_update(self, ctx: Context, new: Any, old: Any) -> Sequence[str]:
        found = warnings(new.__class__).update
        return found(new, old) if found is not None else ()

    async def after_update(self, ctx: Context, new: Any, old: Any) -> None:
        """Release what the stored object no longer uses. Must not raise."""

    # -- delete

    def warnings_on_delete(self, options: DeleteOptions) -> Iterable[str]:
        return ()

    def check_graceful_delete(self, ctx: Context, obj: Any, options: DeleteOptions) -> int | None:
        """The grace period in seconds of a first DELETE, None where objects are deleted at once."""
        return None

    def keeps(self, obj: Any) -> bool:
        """Whether a deleted object must stay for other reasons than metadata.finalizers."""
        return False

    async def after_delete(self, ctx: Context, obj: Any) -> None:
        """Remove what belonged to the deleted object. Must not raise."""

    def mark_as_deleting(self, obj: Any, now: float) -> Any:
        """The object while its finalizers are pending: deletionTimestamp now, grace period 0."""
        meta: ObjectMeta = obj.metadata
        generation, when = meta.generation, meta.deletion_timestamp
        if when is None and generation > 0:
            generation += 1
        if when is None or to_seconds(when) > now:
            when = from_seconds(now)
        marked = replace(
            meta, deletion_timestamp=when, deletion_grace_period_seconds=0, generation=generation
        )
        return replace(obj, metadata=marked)


class StatusStrategy(Strategy):
    """Updates of the status subresource, which change the status, and for some resources metadata.

    Everything else comes from the strategy of the resource.
    """

    subresource: ClassVar[str] = "status"
    """The subresource with the validation rules."""

    def __init__(self, parent: Strategy) -> None:
        super().__init__(parent.resource)
        self.parent = parent

    def prepare_for_update(self, ctx: Context, new: Any, old: Any) -> Any:
        metadata = metadata_after_status(self.resource, new.metadata, old.metadata)
        return replace(old, metadata=metadata, status=new.status)

    def validate_update(self, ctx: Context, new: Any, old: Any) -> list[FieldError]:
        rules = validation.rules(new.__class__)
        if rules is not None and self.subresource in rules.subresources:
            return validation.errors_of(rules.subresources[self.subresource], new, old, features=ctx.features)
        return self.metadata_errors(new, old)

    def warnings_on_update(self, ctx: Context, new: Any, old: Any) -> Sequence[str]:
        found = warnings(new.__class__).status if self.subresource == "status" else None
        return found(new, old) if found is not None else ()

    def canonicalize(self, obj: Any) -> Any:
        return self.parent.canonicalize(obj)

    def keeps(self, obj: Any) -> bool:
        return self.parent.keeps(obj)

    async def after_delete(self, ctx: Context, obj: Any) -> None:
        await self.parent.after_delete(ctx, obj)

# ruff: noqa: ARG002  # hooks and overrides share signatures, whether or not they read every argument
"""Strategies define how the objects of a resource are created, updated and deleted.

Source of the semantics: k8s.io/apiserver/pkg/registry/rest (RESTCreateStrategy, RESTUpdateStrategy,
RESTDeleteStrategy). ``RegistryStrategy`` is a working default based on the resource's description and the kind's
defaults and validation rules. Resources with special rules override its methods. Only the coroutines have
side effects. Objects are immutable, so methods return modified copies.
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
from kube.api.warnings.kinds import get_warning_checks_for_kind
from kube.apimachinery.errors import ApiError, invalid
from kube.apimachinery.field import FieldError
from kube.apimachinery.meta.accessor import ApiObject
from kube.apimachinery.meta.v1 import DeleteOptions, ObjectMeta
from kube.apimachinery.names import check_path_segment_name, generate_name
from kube.apimachinery.time import time_from_unix_seconds, to_seconds
from kube.apiserver.registry.context import RequestContext, Undo
from kube.apiserver.registry.reset_fields import metadata_for_status_update
from kube.base.chance import SeededRandom

_KINDS_WITHOUT_METADATA_CHECK: Final = frozenset((("", "Event"), ("policy", "PodDisruptionBudget")))
"""The kinds whose own validators don't check metadata upstream. They get only the metadata checks that all
kinds share.
"""
_KINDS_WITHOUT_METADATA_DIFF: Final = frozenset(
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
"""The kinds whose own update validation in upstream checks only the new metadata, without comparing it to the
old metadata.
"""
_FORMERLY_ACCEPTED_ERRORS: Final = re.compile(
    r"\.image\.reference: |tolerations\[\d+\]\.operator: |leading 0s|IPv4-mapped|beyond the prefix length"
    r"|dnsConfig\.searches\[|name must consist of alphabetic|for zero sleep|\.podCertificate\."
)


def _remove_error_if_present(faults: list[FieldError], fault: FieldError) -> bool:
    """Removes one occurrence of the error from the list, and returns whether it was present."""
    if fault not in faults:
        return False
    faults.remove(fault)
    return True


def differs_outside_status(new: Any, old: Any) -> bool:
    """Returns whether the objects differ outside metadata and status. Such a change increments the generation."""
    if hasattr(old, "status"):
        return not semantic_equal(replace(new, metadata=old.metadata, status=old.status), old)
    return not semantic_equal(replace(new, metadata=old.metadata), old)


def with_generation(obj: Any, generation: int) -> Any:
    if obj.metadata.generation == generation:
        return obj
    return replace(obj, metadata=replace(obj.metadata, generation=generation))


class RegistryStrategy:
    """The default behaviour shared by most kinds. ``resource`` is the storage version of the resource."""

    def __init__(self, resource: Resource) -> None:
        self.resource = resource
        self._status_is_reset = resource.subresource("status") is not None

    async def check_permissions(self, ctx: RequestContext, new: Any, old: Any) -> None:
        """Raises ApiError (403, 422) if the object's content requires permissions that the user lacks. ``old`` is
        None on create.
        """

    def forbid_spec_field(self, obj: Any, name: str, why: str) -> ApiError:
        field = Field()
        field.child("spec", name).forbidden(why)
        return invalid(f"{self.resource.kind}.{self.resource.group}", obj.metadata.name, field.errors)

    async def begin_create_or_update(self, ctx: RequestContext, new: Any, old: Any, undo: Undo) -> Any:
        """Runs before the write is validated, and returns the object to write. A Service gets its cluster IP
        and node ports here. Raises ApiError.

        Appends callbacks to ``undo`` that release these values if the object is not written.
        """
        return new

    # -- create

    def generate_name(self, prefix: str, rng: SeededRandom) -> str:
        return generate_name(prefix, rng)

    def prepare_for_create(self, ctx: RequestContext, obj: Any) -> Any:
        """Normalizes a new object before validation: clears its status and sets its generation to 1."""
        if self._status_is_reset:
            empty = self.resource.objects.zero.status
            obj = obj if obj.status is empty else replace(obj, status=empty)
        return with_generation(obj, 1) if self.resource.generation else obj

    def validate(self, ctx: RequestContext, obj: Any) -> list[FieldError]:
        """Returns the validation errors of a new object. If the kind has no rules, only its metadata is checked."""
        rules = validation.get_validators_for_type(obj.__class__)
        if rules is not None:
            return validation.collect_errors(rules.create, obj, features=ctx.features)
        return validation.collect_errors(
            validate_object_meta, obj.metadata, self.resource.namespaced, check_path_segment_name
        )

    def warnings_on_create(self, ctx: RequestContext, obj: Any) -> Sequence[str]:
        """Returns client warnings, without a ``Warning:`` prefix. Field warnings have the form
        ``path.to.field: message``.
        """
        found = get_warning_checks_for_kind(obj.__class__).create
        return found(obj) if found is not None else ()

    def canonicalize(self, obj: Any) -> ApiObject:
        """Returns the canonical form of a validated object, which is what gets stored."""
        return obj  # type: ignore[no-any-return]  # each strategy narrows the argument to its kind

    # -- update

    def prepare_for_update(self, ctx: RequestContext, new: Any, old: Any) -> Any:
        """Normalizes an update before validation: keeps the old status, and increments the generation if
        anything outside metadata and status changed.
        """
        if self._status_is_reset and new.status is not old.status:
            new = replace(new, status=old.status)
        if self.resource.generation and differs_outside_status(new, old):
            return with_generation(new, old.metadata.generation + 1)
        return new

    def validate_update(self, ctx: RequestContext, new: Any, old: Any) -> list[FieldError]:
        """Returns the validation errors for replacing ``old`` with ``new``."""
        rules = validation.get_validators_for_type(new.__class__)
        if rules is not None and rules.update is not None:
            faults = validation.collect_errors(rules.update, new, old, features=ctx.features)
            return self._drop_preexisting_errors(ctx, faults, old) if faults else faults
        return self.validate_metadata(new, old)

    def _drop_preexisting_errors(
        self, ctx: RequestContext, faults: list[FieldError], old: Any
    ) -> list[FieldError]:
        """Drops errors that the old object already had, so that objects accepted under earlier, laxer rules
        can still be updated.
        """
        if not any(_FORMERLY_ACCEPTED_ERRORS.search(f"{fault.field}: {fault.detail}") for fault in faults):
            return faults
        inherited = self.validate(ctx, old)
        return [fault for fault in faults if fault not in inherited]

    def prepend_metadata_errors(
        self, ctx: RequestContext, faults: list[FieldError], new: Any, old: Any
    ) -> list[FieldError]:
        """Validates the metadata, and returns those errors followed by ``faults``.

        Call this whenever finalizers change: many kinds do not validate finalizers themselves.
        """
        if (ctx.resource.group, self.resource.kind) in _KINDS_WITHOUT_METADATA_CHECK:
            faults = [fault for fault in faults if not fault.field.startswith("metadata")]
        elif self.resource.kind in _KINDS_WITHOUT_METADATA_DIFF:
            compared = validation.collect_errors(validate_object_meta_update, new.metadata, old.metadata)
            faults = [fault for fault in faults if not _remove_error_if_present(compared, fault)]
        # An error may appear twice, as in upstream.
        return [*self.validate_metadata(new, old), *faults]

    def select_update_blocking_errors(
        self, ctx: RequestContext, faults: list[FieldError], old: Any
    ) -> list[FieldError]:
        """Returns the validation errors that should reject the update."""
        is_deleted = old.metadata.deletion_timestamp is not None
        # Custom resources need no filtering here, because they have validation ratcheting.
        if not faults or self.resource.is_custom:
            return faults
        if not (is_deleted or ctx.subresource == "status"):
            if not any(map(_is_ratcheted, faults)):
                return faults
            known = self.validate_update(ctx, old, old)
            return [each for each in faults if not (_is_ratcheted(each) and each in known)]
        # Controllers copy an invalid generation, such as -1, to observedGeneration. Allow that.
        if old.metadata.generation < 0:
            faults = [each for each in faults if not each.field.endswith(".observedGeneration")]
        # An imported object may already be invalid. Its old errors must not block status updates or finalizer
        # removal, or the object could never be deleted.
        known = self.prepend_metadata_errors(ctx, self.validate_update(ctx, old, old), old, old)
        return [
            each
            for each in faults
            if each not in known or (each.field.startswith("status") and not is_deleted)
        ]

    def validate_metadata(self, new: Any, old: Any) -> list[FieldError]:
        field = Field()
        validate_object_meta(
            new.metadata, self.resource.namespaced, check_path_segment_name, field, any_finalizer=True
        )
        validate_object_meta_update(new.metadata, old.metadata, field, any_finalizer=True)
        return field.errors

    def warnings_on_update(self, ctx: RequestContext, new: Any, old: Any) -> Sequence[str]:
        found = get_warning_checks_for_kind(new.__class__).update
        return found(new, old) if found is not None else ()

    async def after_update(self, ctx: RequestContext, new: Any, old: Any) -> None:
        """Called after an update to release any allocations that only the old object used. Must not raise."""

    # -- delete

    def warnings_on_delete(self, options: DeleteOptions) -> Iterable[str]:
        return ()

    def check_graceful_delete(self, ctx: RequestContext, obj: Any, options: DeleteOptions) -> int | None:
        """Returns the grace period in seconds for the first DELETE, or None if the kind has no graceful deletion."""
        return None

    def must_keep_even_without_finalizers(self, obj: Any) -> bool:
        """Returns whether a deleted object must stay in storage for a reason other than metadata.finalizers."""
        return False

    async def after_delete(self, ctx: RequestContext, obj: Any) -> None:
        """Cleans up resources that belonged to the deleted object. Must not raise."""

    def mark_as_deleting(self, obj: Any, now: float) -> Any:
        """Marks an object that is waiting for finalizers: sets deletionTimestamp to now and the grace period to 0."""
        meta: ObjectMeta = obj.metadata
        generation, when = meta.generation, meta.deletion_timestamp
        if when is None and generation > 0:
            generation += 1
        if when is None or to_seconds(when) > now:
            when = time_from_unix_seconds(now)
        marked = replace(
            meta, deletion_timestamp=when, deletion_grace_period_seconds=0, generation=generation
        )
        return replace(obj, metadata=marked)


class StatusStrategy(RegistryStrategy):
    """The strategy for the status subresource, which updates the status and, for some resources, the
    metadata.

    All other behaviour is delegated to the parent resource's strategy.
    """

    subresource: ClassVar[str] = "status"
    """The name of the subresource whose validation rules apply."""

    def __init__(self, parent: RegistryStrategy) -> None:
        super().__init__(parent.resource)
        self.parent = parent

    def prepare_for_update(self, ctx: RequestContext, new: Any, old: Any) -> Any:
        metadata = metadata_for_status_update(self.resource, new.metadata, old.metadata)
        return replace(old, metadata=metadata, status=new.status)

    def validate_update(self, ctx: RequestContext, new: Any, old: Any) -> list[FieldError]:
        rules = validation.get_validators_for_type(new.__class__)
        if rules is not None and self.subresource in rules.subresources:
            return validation.collect_errors(
                rules.subresources[self.subresource], new, old, features=ctx.features
            )
        return self.validate_metadata(new, old)

    def warnings_on_update(self, ctx: RequestContext, new: Any, old: Any) -> Sequence[str]:
        found = get_warning_checks_for_kind(new.__class__).status if self.subresource == "status" else None
        return found(new, old) if found is not None else ()

    def canonicalize(self, obj: Any) -> ApiObject:
        return self.parent.canonicalize(obj)

    def must_keep_even_without_finalizers(self, obj: Any) -> bool:
        return self.parent.must_keep_even_without_finalizers(obj)

    async def after_delete(self, ctx: RequestContext, obj: Any) -> None:
        await self.parent.after_delete(ctx, obj)


def _is_ratcheted(error: FieldError) -> bool:
    """Returns whether an update may keep this error, because another release has accepted such objects."""
    if error.field.endswith(".volumeDevices"):
        return error.detail == "when `hostUsers` is false"
    is_spread_constraint = ".topologySpreadConstraints[" in error.field
    return is_spread_constraint and error.detail == "exists in both matchLabelKeys and labelSelector"

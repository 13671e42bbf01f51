"""Plans the steps of a deletion: grace periods, garbage collection finalizers and preconditions.

Source of the semantics: k8s.io/apiserver/pkg/registry/rest (delete.go) and pkg/registry/generic/registry
(store.go). All functions are pure; ``deleter`` executes the plans.
"""

from typing import Any, Final, Literal

import msgspec
from msgspec.structs import replace

from kube.api.validation_base.field import Field
from kube.apimachinery import field
from kube.apimachinery.errors import conflict, invalid
from kube.apimachinery.field import FieldError, Path
from kube.apimachinery.meta.v1 import DeleteOptions, ObjectMeta
from kube.apimachinery.time import time_from_unix_seconds, to_seconds
from kube.apimachinery.version import GroupResource
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.strategy import RegistryStrategy

BACKGROUND: Final = "Background"
FOREGROUND: Final = "Foreground"
ORPHAN: Final = "Orphan"

FINALIZER_ORPHAN: Final = "orphan"
FINALIZER_FOREGROUND: Final = "foregroundDeletion"


class NextDeletionAction(msgspec.Struct, frozen=True):
    """The next step of a deletion."""

    step: Literal["remove", "mark", "wait"]
    """- ``remove``: remove the object from storage.
    - ``mark``: store ``object`` with its deletionTimestamp.
    - ``wait``: do nothing, because the object is already being deleted.
    """
    object: Any
    options: DeleteOptions
    """The request's options, with the effective grace period."""
    keeps: bool = False
    """For ``mark``: whether finalizers or a grace period delay the removal."""


def validate_delete_options(options: DeleteOptions) -> list[FieldError]:
    errors: list[FieldError] = []
    path = Path("propagationPolicy")
    policy = options.propagation_policy
    if options.orphan_dependents is not None and policy is not None:
        detail = "orphanDependents and deletionPropagation cannot be both set"
        errors.append(field.invalid(path, policy, detail))
    if policy not in (None, FOREGROUND, BACKGROUND, ORPHAN):
        errors.append(field.not_supported(path, policy, (FOREGROUND, BACKGROUND, ORPHAN, "nil")))
    if any(value != "All" for value in options.dry_run):
        errors.append(field.not_supported(Path("dryRun"), options.dry_run, ("All",)))
    if options.ignore_store_read_error_with_cluster_breaking_potential:
        unsafe = Path("ignoreStoreReadErrorWithClusterBreakingPotential")
        others = ("propagation_policy", "orphan_dependents", "grace_period_seconds", "preconditions")
        for at, _ in Field().non_null_attributes_with_paths(options, *others):
            errors.append(field.invalid(unsafe, True, f"cannot be set together with .{at}"))
    return errors


def check_delete_options(options: DeleteOptions) -> None:
    """Raises ApiError (422)."""
    if errors := validate_delete_options(options):
        raise invalid("DeleteOptions.meta.k8s.io", "", errors)


def _check_preconditions(strategy: RegistryStrategy, meta: ObjectMeta, options: DeleteOptions) -> None:
    """Raises ApiError (409) if a precondition fails. Storage checks them again, but with less helpful messages."""
    wanted = options.preconditions
    if wanted is None:
        return
    resource = GroupResource(strategy.resource.group, strategy.resource.kind)
    if wanted.uid is not None and wanted.uid != meta.uid:
        raise conflict(
            resource,
            meta.name,
            f"the UID in the precondition ({wanted.uid}) does not match the UID in record ({meta.uid}). "
            "The object might have been deleted and then recreated",
        )
    if wanted.resource_version is not None and wanted.resource_version != meta.resource_version:
        raise conflict(
            resource,
            meta.name,
            f"the ResourceVersion in the precondition ({wanted.resource_version}) does not match the "
            f"ResourceVersion in record ({meta.resource_version}). The object might have been modified",
        )


def plan_deletion_step(
    strategy: RegistryStrategy, ctx: RequestContext, obj: Any, options: DeleteOptions
) -> NextDeletionAction:
    """Plans the next step in deleting an object. Raises ApiError (409, 422)."""
    meta: ObjectMeta = obj.metadata
    check_delete_options(options)
    _check_preconditions(strategy, meta, options)
    grace = options.grace_period_seconds
    if grace is not None and grace < 0:
        options = replace(options, grace_period_seconds=1)
    marked = obj
    if meta.deletion_timestamp is None:
        grace = strategy.check_graceful_delete(ctx, obj, options)
        if grace is not None:
            marked = _with_grace_period(obj, ctx.now + grace, grace)
            options = replace(options, grace_period_seconds=grace)
    elif held := meta.deletion_grace_period_seconds:
        # A repeated DELETE can shorten the grace period, but not extend it.
        held = max(held, 1)
        wanted = options.grace_period_seconds
        if wanted is None or wanted >= held:
            return NextDeletionAction("wait", obj, options)
        marked = _with_grace_period(obj, to_seconds(meta.deletion_timestamp) - held + wanted, wanted)
    elif strategy.must_keep_even_without_finalizers(obj):
        return NextDeletionAction("wait", obj, options)
    finalizers = compute_deletion_finalizers(strategy, meta, options)
    keeps = bool(finalizers) or strategy.must_keep_even_without_finalizers(obj)
    if marked is obj and not keeps:
        return NextDeletionAction("remove", obj, options)
    is_graceful = marked is not obj
    marked = replace(marked, metadata=replace(marked.metadata, finalizers=finalizers))
    if not is_graceful:
        return NextDeletionAction("mark", strategy.mark_as_deleting(marked, ctx.now), options, keeps=True)
    return NextDeletionAction("mark", marked, options, keeps=keeps or bool(options.grace_period_seconds))


def _with_grace_period(obj: Any, ends: float, grace: int) -> Any:
    meta: ObjectMeta = obj.metadata
    is_first = meta.deletion_timestamp is None
    marked = replace(
        meta,
        deletion_timestamp=time_from_unix_seconds(ends),
        deletion_grace_period_seconds=grace,
        generation=meta.generation + 1 if is_first and meta.generation > 0 else meta.generation,
    )
    return replace(obj, metadata=marked)


def _finalizer_for_propagation_policy(
    strategy: RegistryStrategy, meta: ObjectMeta, options: DeleteOptions
) -> str | None:
    """Returns the finalizer that implements the deletion's propagation policy. The policy comes from the
    delete options, or else from the object's finalizers, or else from the kind's default.
    """
    if options.orphan_dependents is not None:
        return FINALIZER_ORPHAN if options.orphan_dependents else None
    if options.propagation_policy is not None:
        return {ORPHAN: FINALIZER_ORPHAN, FOREGROUND: FINALIZER_FOREGROUND}.get(options.propagation_policy)
    for finalizer in meta.finalizers:
        if finalizer in (FINALIZER_ORPHAN, FINALIZER_FOREGROUND):
            return finalizer
    return FINALIZER_ORPHAN if strategy.resource.garbage_collection == "OrphanDependents" else None


def compute_deletion_finalizers(
    strategy: RegistryStrategy, meta: ObjectMeta, options: DeleteOptions
) -> tuple[str, ...]:
    """The object's finalizers after applying the propagation policy."""
    kept = [name for name in meta.finalizers if name not in (FINALIZER_ORPHAN, FINALIZER_FOREGROUND)]
    wanted = _finalizer_for_propagation_policy(strategy, meta, options)
    if wanted is not None and strategy.resource.garbage_collection != "Unsupported":
        kept.append(wanted)
    return meta.finalizers if sorted(kept) == sorted(meta.finalizers) else tuple(kept)


def update_completes_deletion(new: ObjectMeta, old: ObjectMeta) -> bool:
    """Returns whether an update completes a pending deletion, because no finalizers and no grace period remain."""
    if new.finalizers or old.deletion_timestamp is None:
        return False
    return not old.deletion_grace_period_seconds

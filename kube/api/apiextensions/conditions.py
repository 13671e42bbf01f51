"""Computes a CRD's status: its accepted names and the resulting conditions.

Source of the semantics: the controllers ``status``, ``establish`` and ``apiapproval`` of apiextensions-apiserver.
"""

from collections.abc import Iterable, Iterator
from functools import partial
from typing import Any, Final

from msgspec.structs import replace

from kube.api.apiextensions.approval import get_approval_status
from kube.api.types.apiextensions_v1 import (
    CustomResourceDefinition,
    CustomResourceDefinitionNames,
    CustomResourceDefinitionStatus,
)
from kube.api.types.apiextensions_v1 import CustomResourceDefinitionCondition as Condition
from kube.api.validation_base.ca_bundle import ca_bundle_error
from kube.api.validation_base.field import Field
from kube.apimachinery.field import aggregate_error_messages
from kube.apimachinery.gofmt import quote
from kube.apimachinery.meta.accessor import find_condition, has_condition, set_condition
from kube.apimachinery.time import time_from_unix_seconds
lazy from kube.api.apiextensions.structural import validate_structural

NAMES_ACCEPTED: Final = "NamesAccepted"
ESTABLISHED: Final = "Established"
TERMINATING: Final = "Terminating"
NON_STRUCTURAL: Final = "NonStructuralSchema"
APPROVAL: Final = "KubernetesAPIApprovalPolicyConformant"
CLEANUP_FINALIZER: Final = "customresourcecleanup.apiextensions.k8s.io"
"""The finalizer that keeps a deleted CRD until its custom resources are deleted."""


def _build_crd_condition(type_: str, status: str, reason: str, message: str) -> Condition:
    return Condition(type=type_, status=status, reason=reason, message=message)


_accepted = partial(_build_crd_condition, NAMES_ACCEPTED)
_established = partial(_build_crd_condition, ESTABLISHED)
_deleting = partial(_build_crd_condition, TERMINATING, "True")
_deleted = partial(_build_crd_condition, TERMINATING, "False")

_NO_CONFLICTS: Final = _accepted("True", "NoConflicts", "no conflicts found")
_ESTABLISHED: Final = _established("True", "InitialNamesAccepted", "the initial names have been accepted")
_NOT_ACCEPTED: Final = _established("False", "NotAccepted", "not all names are accepted")
_INVALID_CA_BUNDLE: Final = _established(
    "False", "InvalidCABundle", "The conversion webhook CABundle is invalid"
)
DELETION_PENDING: Final = _deleting(
    "InstanceDeletionPending",
    "CustomResourceDefinition marked for deletion; CustomResource deletion will begin soon",
)
DELETION_IN_PROGRESS: Final = _deleting(
    "InstanceDeletionInProgress", "CustomResource deletion is in progress"
)
DELETION_OVERDUE: Final = _deleting(
    "InstanceDeletionCheck", "could not confirm zero CustomResources remaining: context deadline exceeded"
)
DELETION_COMPLETED: Final = _deleted("InstanceDeletionCompleted", "removed all instances")
NEVER_ESTABLISHED: Final = _deleted("NeverEstablished", "resource was never established")
OVERLAPS_BUILT_IN_CONDITION: Final = _deleted(
    "OverlappingBuiltInResource", "instances overlap with built-in resources in storage"
)
_RESERVED_CRD_NAMES: Final = (
    "apiservices.apiregistration.k8s.io",
    "customresourcedefinitions.apiextensions.k8s.io",
)
"""A CRD with one of these names would use the same storage keys as a built-in resource."""

_NAME_CONFLICT_REASONS: Final = (
    ("plural", "PluralConflict"),
    ("singular", "SingularConflict"),
    ("short_names", "ShortNamesConflict"),
    ("kind", "KindConflict"),
    ("list_kind", "ListKindConflict"),
)
"""Each name field that must be unique within the API group, with the condition reason for a conflict."""
_KIND_NAME_FIELDS: Final = ("kind", "list_kind")


def is_condition_true(crd: CustomResourceDefinition, type_: str) -> bool:
    return has_condition(crd.status.conditions, type_)


def deletion_failed_condition(error: str) -> Condition:
    return _deleting("InstanceDeletionFailed", f"could not issue all deletes: {error}")


def collides_with_builtin_resource(crd: CustomResourceDefinition) -> bool:
    """Returns whether the CRD's storage keys would collide with those of a built-in resource."""
    return crd.metadata.name in _RESERVED_CRD_NAMES


def is_being_cleaned_up(crd: CustomResourceDefinition) -> bool:
    """Returns whether the CRD is being deleted and its custom resources still have to be removed."""
    meta = crd.metadata
    return meta.deletion_timestamp is not None and CLEANUP_FINALIZER in meta.finalizers


def with_condition(
    status: CustomResourceDefinitionStatus, condition: Condition, now: float
) -> CustomResourceDefinitionStatus:
    """Returns the status with the condition set, or the same object if nothing changes. ``now`` is Unix time."""
    conditions = set_condition(status.conditions, condition, time_from_unix_seconds(now))
    return status if conditions is status.conditions else replace(status, conditions=conditions)


def compute_crd_status(
    crd: CustomResourceDefinition, group: Iterable[CustomResourceDefinition], now: float
) -> CustomResourceDefinitionStatus:
    """Returns the CRD's status with updated accepted names and conditions, or the same object if nothing
    changes.

    ``group`` holds the CRDs of the API group, including this one. Those without a wanted name may be left out.
    """
    status = crd.status
    wanted, accepted = crd.spec.names, status.accepted_names
    if wanted != accepted:
        # As upstream, the CRD's own accepted names also count as taken.
        taken = [each.status.accepted_names for each in group]
        accepted, condition = _compute_accepted_names(wanted, accepted, taken)
        if accepted != status.accepted_names:
            status = replace(status, accepted_names=accepted)
        status = with_condition(status, condition, now)
    reason, message = get_approval_status(crd)
    if reason:
        approved = "True" if reason == "ApprovedAnnotation" else "False"
        status = with_condition(status, _build_crd_condition(APPROVAL, approved, reason, message), now)
    if has_condition(status.conditions, ESTABLISHED):
        return status
    if not has_condition(status.conditions, NAMES_ACCEPTED):
        if find_condition(status.conditions, NAMES_ACCEPTED) is None:  # a client removed NamesAccepted
            return status
        return with_condition(status, _NOT_ACCEPTED, now)
    is_usable = not ca_bundle_error(get_conversion_webhook_ca_bundle(crd))
    return with_condition(status, _ESTABLISHED if is_usable else _INVALID_CA_BUNDLE, now)


def update_non_structural_condition(
    crd: CustomResourceDefinition, status: CustomResourceDefinitionStatus, now: float
) -> CustomResourceDefinitionStatus:
    """Returns the status with the NonStructuralSchema condition added or removed, depending on the CRD's
    schemas.

    The API server rejects CRDs with non-structural schemas, but an older server may have stored one.
    """
    field = Field().child("spec")
    if crd.spec.preserve_unknown_fields:
        field.child("preserveUnknownFields").report_invalid(True, "must be false")
    for at, version in field.child("versions").iter_items(crd.spec.versions):
        if version.schema is not None and version.schema.open_api_v3_schema is not None:
            validate_structural(version.schema.open_api_v3_schema, at.child("schema", "openAPIV3Schema"))
    if field.errors:
        condition = _build_crd_condition(
            NON_STRUCTURAL, "True", "Violations", aggregate_error_messages(field.errors)
        )
        return with_condition(status, condition, now)
    left = tuple(condition for condition in status.conditions if condition.type != NON_STRUCTURAL)
    return status if len(left) == len(status.conditions) else replace(status, conditions=left)


def get_conversion_webhook_ca_bundle(crd: CustomResourceDefinition) -> bytes:
    """Returns the CA bundle that verifies the CRD's conversion webhook, or empty bytes if there is no bundle."""
    conversion = crd.spec.conversion
    webhook = None if conversion is None else conversion.webhook
    config = None if webhook is None else webhook.client_config
    return b"" if config is None else config.ca_bundle


def _compute_accepted_names(
    wanted: CustomResourceDefinitionNames,
    accepted: CustomResourceDefinitionNames,
    taken: Iterable[CustomResourceDefinitionNames],
) -> tuple[CustomResourceDefinitionNames, Condition]:
    """Returns the CRD's accepted names and its NamesAccepted condition. If several names conflict with other
    CRDs, the condition reports only the last conflict.
    """
    resources: set[str] = set()
    kinds: set[str] = set()
    for names in taken:
        resources.update((names.plural, names.singular, *names.short_names))
        kinds.update((names.kind, names.list_kind))
    got: dict[str, Any] = {"categories": wanted.categories}
    condition = _NO_CONFLICTS
    for attribute, conflict in _NAME_CONFLICT_REASONS:
        name, held = getattr(wanted, attribute), getattr(accepted, attribute)
        complaints = list(
            _iter_name_conflict_errors(name, held, kinds if attribute in _KIND_NAME_FIELDS else resources)
        )
        if complaints:
            condition = _accepted("False", conflict, aggregate_error_messages(complaints))
        else:
            got[attribute] = name
    return replace(accepted, **got), condition


def _iter_name_conflict_errors(
    wanted: str | tuple[str, ...], held: str | tuple[str, ...], taken: set[str]
) -> Iterator[str]:
    """Yields an error for each wanted name that is taken by another CRD. ``held`` are the names that this CRD
    already has.
    """
    wanted, held = ((names,) if isinstance(names, str) else names for names in (wanted, held))
    for name in wanted:
        if name not in held and name in taken:
            yield f"{quote(name)} is already in use"

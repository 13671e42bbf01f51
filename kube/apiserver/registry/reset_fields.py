"""The fields that a write to a given resource or subresource cannot change, such as the spec in a status
update. The writer never becomes their field manager.

Source of the facts: GetResetFields and GetResetFieldsFilter of upstream's strategies.
"""

from collections.abc import Callable
from functools import partial
from typing import Final

from msgspec.structs import replace

from kube.api.releases.features import EnabledFeatureGates
from kube.api.resources import Resource
from kube.apimachinery.managedfields.fieldsets import FieldSet, Path, exclude_fields
from kube.apimachinery.meta.v1 import ObjectMeta

Filter = Callable[[FieldSet], FieldSet]

_SPEC: Final = ("f:spec",)
_STATUS: Final = ("f:status",)
_METADATA: Final = ("f:metadata",)

_STATUS_MAY_CHANGE_METADATA: Final = frozenset(
    (
        "cronjobs.batch",
        "customresourcedefinitions.apiextensions.k8s.io",
        "daemonsets.apps",
        "horizontalpodautoscalers.autoscaling",
        "ingresses.networking.k8s.io",
        "jobs.batch",
        "namespaces",
        "nodes",
        "persistentvolumeclaims",
        "persistentvolumes",
        "poddisruptionbudgets.policy",
        "replicasets.apps",
        "replicationcontrollers",
        "resourcequotas",
        "services",
        "statefulsets.apps",
    )
)
"""Resources whose status subresource can change metadata as well."""

_RESET_FIELD_OVERRIDES: Final[dict[tuple[str, str], FieldSet]] = {
    ("certificatesigningrequests.certificates.k8s.io", ""): frozenset((_SPEC, _STATUS)),
    ("certificatesigningrequests.certificates.k8s.io", "approval"): frozenset(
        (_SPEC, (*_STATUS, "f:certificate"))
    ),
    ("certificatesigningrequests.certificates.k8s.io", "status"): frozenset(
        (_SPEC, (*_STATUS, "f:conditions"))
    ),
    ("deployments.apps", "status"): frozenset((_SPEC, (*_METADATA, "f:labels"))),
    ("namespaces", "finalize"): frozenset((_STATUS,)),
    ("podcertificaterequests.certificates.k8s.io", "status"): frozenset((_SPEC,)),
    ("pods", "status"): frozenset(
        (_SPEC, (*_METADATA, "f:deletionTimestamp"), (*_METADATA, "f:ownerReferences"))
    ),
}

_Pattern = tuple[str | None, ...]
"""A field path prefix. None matches any element."""

_WRITABLE_FIELD_PATTERNS: Final[dict[tuple[str, str], tuple[_Pattern, ...]]] = {
    ("pods", "ephemeralcontainers"): (("f:spec", "f:ephemeralContainers"),),
    ("pods", "resize"): tuple(
        ("f:spec", containers, None, part)
        for containers in ("f:containers", "f:initContainers")
        for part in ("f:resources", "f:resizePolicy")
    ),
}
"""Maps subresources to patterns for the only fields that they can change."""


def reset_fields_filter(resource: Resource, subresource: str, features: EnabledFeatureGates) -> Filter:
    """Returns a filter that removes the fields that writes to this resource or subresource cannot change."""
    excluded = list_reset_fields(resource, subresource, features)
    if excluded is None:
        return partial(_keep_matching_fields, _WRITABLE_FIELD_PATTERNS[resource.group_resource, subresource])
    return partial(_exclude_fields, excluded) if excluded else keep_all_fields


def list_reset_fields(resource: Resource, subresource: str, features: EnabledFeatureGates) -> FieldSet | None:
    """Returns None if they are all fields but a few."""
    key = (resource.group_resource, subresource)
    if key in _WRITABLE_FIELD_PATTERNS:
        return None
    if key == ("servicecidrs.networking.k8s.io", "") and "ServiceCIDRStatusFieldWiping" not in features:
        return frozenset()
    if key in _RESET_FIELD_OVERRIDES:
        return _RESET_FIELD_OVERRIDES[key]
    if subresource == "status":
        return frozenset((_SPEC,) if key[0] in _STATUS_MAY_CHANGE_METADATA else (_SPEC, _METADATA))
    return frozenset() if subresource or resource.subresource("status") is None else frozenset((_STATUS,))


def metadata_for_status_update(resource: Resource, new: ObjectMeta, old: ObjectMeta) -> ObjectMeta:
    """Returns the metadata to store after a write to the status subresource."""
    name = resource.group_resource
    if name in _STATUS_MAY_CHANGE_METADATA:
        return new
    if name == "deployments.apps":
        return replace(new, labels=old.labels)
    return replace(
        new,
        labels=old.labels,
        annotations=old.annotations,
        finalizers=old.finalizers,
        owner_references=old.owner_references,
    )


def keep_all_fields(fields: FieldSet) -> FieldSet:
    """A filter that keeps all fields."""
    return fields


def _exclude_fields(excluded: FieldSet, fields: FieldSet) -> FieldSet:
    return exclude_fields(fields, excluded)


def _keep_matching_fields(patterns: tuple[_Pattern, ...], fields: FieldSet) -> FieldSet:
    return frozenset(
        [path for path in fields if any(_path_matches_pattern(path, pattern) for pattern in patterns)]
    )


def _path_matches_pattern(path: Path, pattern: _Pattern) -> bool:
    """Returns whether the path is an ancestor or descendant of the pattern, or matches it exactly."""
    return all(wanted in (None, element) for element, wanted in zip(path, pattern, strict=False))

"""Validates PersistentVolumeClaims and the PVC templates in pods.

Source of the semantics: pkg/apis/core/validation, KEP-1790 (recovery from a failed expansion), KEP-3751 (volume
attributes classes).
"""

from collections.abc import Mapping, Sequence
from operator import attrgetter
from typing import Final

from msgspec.structs import replace

from kube.api.helpers.resource_names import STORAGE, is_native_resource
from kube.api.helpers.volumes import STORAGE_CLASS
from kube.api.types import core_v1 as v1
from kube.api.validation import resources
from kube.api.validation.diff import format_object_diff
from kube.api.validation.selectors import validate_label_selector
from kube.api.validation_base import metadata
from kube.api.validation_base.equality import semantic_equal
from kube.api.validation_base.field import IMMUTABLE, Field
from kube.apimachinery import names
from kube.apimachinery.quantity import Quantity, compare_quantities

ACCESS_MODES: Final = ("ReadOnlyMany", "ReadWriteMany", "ReadWriteOnce", "ReadWriteOncePod")
VOLUME_MODES: Final = ("Block", "Filesystem")
_GET_GROUP_KIND_NAME: Final = attrgetter("api_group", "kind", "name")
_RESIZE_STATUSES: Final = (
    "ControllerResizeInProgress",
    "ControllerResizeInfeasible",
    "NodeResizeInProgress",
    "NodeResizeInfeasible",
    "NodeResizePending",
)
_IMMUTABLE_SPEC: Final = "spec is immutable after creation except resources.requests and volumeAttributesClassName for bound claims\n"


def validate_access_modes(modes: Sequence[str], field: Field) -> None:
    for mode in modes:
        field.check_enum(mode, ACCESS_MODES)
    if "ReadWriteOncePod" in modes and any(
        mode in ACCESS_MODES and mode != "ReadWriteOncePod" for mode in modes
    ):
        field.forbidden("may not use ReadWriteOncePod with other access modes")


def validate_claim_spec(spec: v1.PersistentVolumeClaimSpec, field: Field) -> None:
    if not spec.access_modes:
        field.child("accessModes").required("at least 1 access mode is required")
    validate_label_selector(spec.selector, field.child("selector"))
    validate_access_modes(spec.access_modes, field.child("accessModes"))
    storage, at = spec.resources.requests.get(STORAGE), field.child("resources").key(STORAGE)
    if storage is None:
        at.required()
    elif resources.validate_positive_quantity(storage, at):
        resources.validate_resource_quantity(STORAGE, storage, at)
    if spec.storage_class_name:
        field.check_attributes_if_set(spec, storage_class_name=names.name_is_dns_subdomain)
    field.check_enum_attributes(spec, volume_mode=VOLUME_MODES)
    _validate_data_sources(spec, field)
    if spec.volume_attributes_class_name:
        field.check_attributes_if_set(spec, volume_attributes_class_name=names.name_is_dns_subdomain)


def _validate_data_sources(spec: v1.PersistentVolumeClaimSpec, field: Field) -> None:
    source, reference = spec.data_source, spec.data_source_ref
    if source is not None:
        _validate_data_source(source, field.child("dataSource"))
    if reference is None:
        return
    _validate_data_source(reference, field.child("dataSourceRef"))
    if reference.namespace:
        field.child("dataSourceRef").check_attributes_if_set(reference, namespace=names.name_is_dns_label)
    if source is None:
        return
    if reference.namespace:
        detail = "may not be specified when dataSourceRef.namespace is specified"
        field.report_invalid(str(field.child("dataSource")), detail)
    elif _GET_GROUP_KIND_NAME(source) != _GET_GROUP_KIND_NAME(reference):
        field.report_invalid(str(field.child("dataSource")), "must match dataSourceRef")


def _validate_data_source(
    source: v1.TypedLocalObjectReference | v1.TypedObjectReference, field: Field
) -> None:
    field.require_attributes(source, "name", "kind")
    if not source.api_group and source.kind != "PersistentVolumeClaim":
        field.report_invalid(
            source.kind, "must be 'PersistentVolumeClaim' when referencing the default apiGroup"
        )
    if source.api_group:
        field.check_attributes_if_set(source, api_group=names.check_dns1123_subdomain)


def validate_claim_template(template: v1.PersistentVolumeClaimTemplate, field: Field) -> None:
    metadata.validate_template_metadata(template.metadata, field.child("metadata"))
    validate_claim_spec(template.spec, field.child("spec"))


def validate_claim(claim: v1.PersistentVolumeClaim, field: Field) -> None:
    metadata.validate_object_meta(claim.metadata, True, names.name_is_dns_subdomain, field)
    validate_claim_spec(claim.spec, field.child("spec"))


def validate_claim_update(new: v1.PersistentVolumeClaim, old: v1.PersistentVolumeClaim, field: Field) -> None:
    metadata.validate_object_meta_update(new.metadata, old.metadata, field)
    validate_claim(new, field)
    changed, before = new.spec, old.spec
    if not before.volume_name:
        before = replace(before, volume_name=changed.volume_name)
    changed = _undo_allowed_storage_class_change(new, old, changed, field.child("metadata"))
    if new.status.phase == "Bound":
        changed = _revert_mutable_bound_pvc_fields(changed, before)
    if not semantic_equal(changed, before):
        field.child("spec").forbidden(_IMMUTABLE_SPEC + format_object_diff(before, changed))
    _validate_requested_size_change(new, old, field.child("spec", "resources", "requests", "storage"))
    field.check_immutable(new.spec, old.spec, "volume_mode")
    given, was = new.spec.volume_attributes_class_name, old.spec.volume_attributes_class_name
    if given != was and not given and old.status.current_volume_attributes_class_name is not None:
        what = "nil" if given is None else "empty string"
        detail = f"update to {what} is forbidden when status.currentVolumeAttributesClassName is not nil"
        field.child("spec", "volumeAttributesClassName").forbidden(detail)


def _undo_allowed_storage_class_change(
    new: v1.PersistentVolumeClaim,
    old: v1.PersistentVolumeClaim,
    changed: v1.PersistentVolumeClaimSpec,
    field: Field,
) -> v1.PersistentVolumeClaimSpec:
    """Returns ``changed`` with an allowed change of storageClassName undone, so that the immutability check
    passes.
    """
    given, was = (
        new.metadata.annotations.get(STORAGE_CLASS),
        old.metadata.annotations.get(STORAGE_CLASS),
    )
    name = new.spec.storage_class_name
    if old.spec.storage_class_name is None and name is not None:
        # Allowed: the class moves from the beta annotation to the field.
        if was is not None and name == was and given in (None, was):
            return replace(changed, storage_class_name=None)
        # Allowed: the field is set for the first time.
        if was is None or name == was:
            changed = replace(changed, storage_class_name=None)
    if (given or "") != (was or ""):
        field.child("annotations", STORAGE_CLASS).report_invalid(given or "", IMMUTABLE)
    return changed


def _revert_mutable_bound_pvc_fields(
    changed: v1.PersistentVolumeClaimSpec, before: v1.PersistentVolumeClaimSpec
) -> v1.PersistentVolumeClaimSpec:
    requests = dict(changed.resources.requests)
    if requests and STORAGE in before.resources.requests:
        requests[STORAGE] = before.resources.requests[STORAGE]
    changed = replace(changed, resources=replace(changed.resources, requests=requests))
    return replace(changed, volume_attributes_class_name=before.volume_attributes_class_name)


def _validate_requested_size_change(
    new: v1.PersistentVolumeClaim, old: v1.PersistentVolumeClaim, field: Field
) -> None:
    """Validates a change of the requested size. After a failed expansion the request may shrink again, but
    not below the size of the volume.
    """
    wanted = new.spec.resources.requests.get(STORAGE, Quantity("0"))
    before = old.spec.resources.requests.get(STORAGE, Quantity("0"))
    if (
        compare_quantities(wanted, before) < 0
        and compare_quantities(wanted, old.status.capacity.get(STORAGE, Quantity("0"))) <= 0
    ):
        field.forbidden("field can not be less than status.capacity")


def validate_claim_status_update(
    new: v1.PersistentVolumeClaim, old: v1.PersistentVolumeClaim, field: Field
) -> None:
    metadata.validate_object_meta_update(new.metadata, old.metadata, field)
    field.require_attributes(new.metadata, "resource_version")
    field.child("Spec").require_attributes(new.spec, "access_modes")
    status = field.child("status")
    for name, quantity in new.status.capacity.items():
        resources.validate_quantity_not_negative(quantity, status.child("capacity").key(name))
    at = status.child("allocatedResourceStatuses")
    for name, state in new.status.allocated_resource_statuses.items():
        _validate_resource_key(name, at)
        if state not in _RESIZE_STATUSES:
            at.add_not_supported_error(name, _RESIZE_STATUSES)
    _validate_allocated_resources(new.status.allocated_resources, status.child("allocatedResources"))


def _validate_allocated_resources(allocated: Mapping[str, Quantity], field: Field) -> None:
    for name, quantity in allocated.items():
        if _validate_resource_key(name, field) and resources.validate_quantity_not_negative(
            quantity, field.key(name)
        ):
            resources.validate_resource_quantity(STORAGE, quantity, field.key(name))


def _validate_resource_key(name: str, field: Field) -> bool:
    if complaints := names.check_label_key(name):
        field.report_invalid(name, *complaints)
    elif is_native_resource(name) and name != STORAGE:
        field.add_not_supported_error(name, (STORAGE,))
    else:
        return True
    return False

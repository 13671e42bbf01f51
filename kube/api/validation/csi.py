"""Validates CSIDrivers, CSINodes and CSIStorageCapacities.

Source of the semantics: pkg/apis/storage/validation; KEP-2047 (token requests), KEP-1472 (capacity), KEP-4876 (mutable
allocatable count).
"""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from kube.api.types import storage_v1
from kube.api.validation.projections import validate_token_lifetime
from kube.api.validation.selectors import validate_label_selector
from kube.api.validation.volume_sources import validate_csi_driver_name
from kube.api.validation_base.field import IMMUTABLE, NEGATIVE, Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names
from kube.apimachinery.quantity import parse_quantity

NODE_ID_MAX: Final = 256
_FS_GROUP_POLICIES: Final = ("File", "None", "ReadWriteOnceWithFSType")
_LIFECYCLE_MODES: Final = ("Persistent", "Ephemeral")
_MIN_UPDATE_PERIOD: Final = 10


def validate_csi_driver(driver: storage_v1.CSIDriver, field: Field) -> None:
    validate_object_meta(driver.metadata, False, names.name_is_dns_subdomain, field)
    _validate_driver_spec(driver.spec, field.child("spec"))


def validate_csi_driver_update(new: storage_v1.CSIDriver, old: storage_v1.CSIDriver, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    _validate_driver_spec(new.spec, field.child("spec"))
    field.child("spec", "attachedRequired").check_immutable(
        new.spec.attach_required, old.spec.attach_required
    )
    at = field.child("spec", "volumeLifecycleModes")
    at.check_immutable(new.spec.volume_lifecycle_modes, old.spec.volume_lifecycle_modes)


def _validate_driver_spec(spec: storage_v1.CSIDriverSpec, field: Field) -> None:
    for name, flag in (
        ("attachedRequired", spec.attach_required),
        ("podInfoOnMount", spec.pod_info_on_mount),
        ("storageCapacity", spec.storage_capacity),
    ):
        if flag is None:
            field.child(name).required()
    field.check_enum_attributes(spec, fs_group_policy=_FS_GROUP_POLICIES)
    _validate_token_requests(spec.token_requests, field.child("tokenRequests"))
    for mode in spec.volume_lifecycle_modes:
        field.child("volumeLifecycleModes").check_enum(mode, _LIFECYCLE_MODES)
    if spec.se_linux_mount is None:
        field.child("seLinuxMount").required()
    period = spec.node_allocatable_update_period_seconds
    if period is not None and period < _MIN_UPDATE_PERIOD:
        at = field.child("nodeAllocatableUpdatePeriodSeconds")
        at.report_invalid(period, "must be greater than or equal to 10 seconds")
    in_secrets = spec.service_account_token_in_secrets
    if in_secrets is not None and not spec.token_requests:
        detail = "serviceAccountTokenInSecrets is set but no tokenRequests are specified"
        field.child("serviceAccountTokenInSecrets").report_invalid(in_secrets, detail)


def _validate_token_requests(requests: Sequence[storage_v1.TokenRequest], field: Field) -> None:
    audiences: set[str] = set()
    for request_field, request in field.iter_items(requests):
        if request.audience in audiences:
            request_field.child("audience").duplicate(request.audience)
            continue
        audiences.add(request.audience)
        if request.expiration_seconds is not None:
            validate_token_lifetime(request.expiration_seconds, request_field.child("expirationSeconds"))


def validate_csi_node(node: storage_v1.CSINode, field: Field) -> None:
    validate_object_meta(node.metadata, False, names.name_is_dns_subdomain, field)
    seen: set[str] = set()
    for at, driver in field.child("spec", "drivers").iter_items(node.spec.drivers):
        _validate_node_driver(driver, seen, at)


def validate_csi_node_update(new: storage_v1.CSINode, old: storage_v1.CSINode, field: Field) -> None:
    """For a driver that is already on the node, an update may only change the allocatable volume count."""
    validate_object_meta_update(new.metadata, old.metadata, field)
    validate_csi_node(new, field)
    for before in old.spec.drivers:
        for driver in new.spec.drivers:
            if driver.name == before.name:
                rest = replace(driver, allocatable=None)
                field.child("spec", "drivers").check_immutable(rest, replace(before, allocatable=None))


def _validate_node_driver(driver: storage_v1.CSINodeDriver, seen: set[str], field: Field) -> None:
    validate_csi_driver_name(driver.name, field.child("name"))
    at = field.child("nodeID")
    if not driver.node_id:
        at.required()
    if names.exceeds_utf8_byte_limit(driver.node_id, NODE_ID_MAX):
        at.report_invalid(driver.node_id, f"must be {NODE_ID_MAX} characters or less")
    if driver.allocatable is not None and driver.allocatable.count is not None:
        field.child("allocatable", "count").check_non_negative(driver.allocatable.count)
    field.child("name").check_unique(driver.name, seen)
    for i, key in enumerate(driver.topology_keys):
        if not key:
            field.required()
        if key in driver.topology_keys[:i]:
            field.duplicate(key)
        field.check(key, names.check_label_key)


def validate_storage_capacity(capacity: storage_v1.CSIStorageCapacity, field: Field) -> None:
    validate_object_meta(capacity.metadata, True, names.name_is_dns_subdomain, field)
    validate_label_selector(capacity.node_topology, field.child("nodeTopology"))
    field.child("storageClassName").check(capacity.storage_class_name, names.name_is_dns_subdomain)
    if capacity.capacity is not None and parse_quantity(capacity.capacity) < 0:
        field.child("capacity").report_invalid(capacity.capacity, NEGATIVE)


def validate_storage_capacity_update(
    new: storage_v1.CSIStorageCapacity, old: storage_v1.CSIStorageCapacity, field: Field
) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    if new.node_topology != old.node_topology:
        field.child("nodeTopology").report_invalid(new.node_topology, IMMUTABLE)
    if new.storage_class_name != old.storage_class_name:
        field.child("storageClassName").report_invalid(new.storage_class_name, IMMUTABLE)

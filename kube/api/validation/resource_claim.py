"""Validates ResourceClaims (device requests and allocation results) and their templates.

Source of the semantics: pkg/apis/resource/validation (validation.go); KEP-4381.
"""

import re
from collections.abc import Mapping
from ipaddress import ip_interface
from typing import Any, Final

import msgspec

from kube.api.helpers.device_claims import MAX_CONSUMERS
from kube.api.types import resource_v1 as v1
from kube.api.validation.conditions import validate_conditions
from kube.api.validation.device_fields import (
    MAX_CONFIGURATIONS,
    validate_binding_conditions,
    validate_driver,
    validate_fully_qualified_name,
    validate_json_object,
    validate_list,
    validate_opaque_configuration,
    validate_pool_name,
    validate_taint_effect,
)
from kube.api.validation.device_selectors import (
    MAX_COST,
    MAX_SELECTORS,
    validate_derived_attribute_cel,
    validate_selector,
)
from kube.api.validation.selectors import validate_node_selector
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import (
    validate_object_meta,
    validate_object_meta_update,
    validate_template_metadata,
)
from kube.apimachinery import names
from kube.apimachinery.gofmt import quote
from kube.apimachinery.meta.struct import NO_RAW

_MAX_ITEMS: Final = 32
"""The maximum number of requests, constraints or allocated devices in a ResourceClaim."""
_MAX_SUBREQUESTS: Final = 8
_MAX_CONDITIONS: Final = 8
_MAX_ADDRESSES: Final = 16
_MAX_INTERFACE_LENGTH: Final = 256
_MAX_MAC_ADDRESS_LENGTH: Final = 128
_UNLIMITED: Final = 1 << 62
_MODES: Final = ("All", "ExactCount")
_OPERATORS: Final = ("Equal", "Exists")
_SOURCES: Final = ("FromClaim", "FromClass")
_UID: Final = re.compile("[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_UID_LENGTHS: Final = (36, 32, 38, 45)
"""The lengths of the UUID formats that Go's parser accepts: standard, without dashes, in braces, and as a URN."""
_UNKNOWN_REQUEST_MESSAGE: Final = (
    "must be the name of a request in the claim or the name of a request and a subrequest separated by '/'"
)
_UNUSED_ATTRIBUTE: Final = (
    "must be referenced by at least one matchAttribute or distinctAttribute constraint targeting this request"
)
_ONE_REQUEST_TYPE_MESSAGE: Final = "exactly one of `exactly` or `firstAvailable` is required"

Requests = Mapping[str, frozenset[str]]
"""Maps each request name in a ResourceClaim to the names of its subrequests."""


def validate_claim(claim: v1.ResourceClaim, field: Field) -> None:
    validate_object_meta(claim.metadata, True, names.name_is_dns_subdomain, field)
    _validate_devices(claim.spec.devices, field.child("spec", "devices"))


def validate_update(new: Any, old: Any, field: Field) -> None:
    validate_object_meta(new.metadata, True, names.name_is_dns_subdomain, field)
    validate_object_meta_update(new.metadata, old.metadata, field)
    field.child("spec").check_immutable(new.spec, old.spec)


def validate_template(template: v1.ResourceClaimTemplate, field: Field) -> None:
    validate_object_meta(template.metadata, True, names.name_is_dns_subdomain, field)
    validate_template_metadata(template.spec.metadata, field.child("spec", "metadata"), "uid")
    _validate_devices(template.spec.spec.devices, field.child("spec", "spec", "devices"))


def _subrequests_by_request(claim: v1.DeviceClaim) -> Requests:
    return {each.name: frozenset(one.name for one in each.first_available) for each in claim.requests}


def _validate_devices(claim: v1.DeviceClaim, field: Field) -> None:
    requests = _subrequests_by_request(claim)

    def validate_constraint(value: v1.DeviceConstraint, at: Field) -> None:
        _validate_references(value.requests, requests, at)
        if value.match_attribute is not None:
            validate_fully_qualified_name(value.match_attribute, at.child("matchAttribute"))
        elif value.distinct_attribute is not None:
            validate_fully_qualified_name(value.distinct_attribute, at.child("distinctAttribute"))
        else:
            at.required(
                'exactly one of "matchAttribute" or "distinctAttribute" is required, but multiple fields are set'
            )

    def validate_config(value: v1.DeviceClaimConfiguration, at: Field) -> None:
        _validate_references(value.requests, requests, at)
        validate_opaque_configuration(value.opaque, at)

    validate_list(
        claim.requests,
        field.child("requests"),
        _validate_request,
        most=_MAX_ITEMS,
        key=lambda each: each.name,
    )
    validate_list(claim.constraints, field.child("constraints"), validate_constraint, most=_MAX_ITEMS)
    validate_list(claim.config, field.child("config"), validate_config, most=MAX_CONFIGURATIONS)
    if "DRADerivedAttributes" not in field.features:
        return
    cost = 0
    for at, request in field.child("requests").iter_items(claim.requests):
        if request.exactly is not None:
            cost += _validate_derived_attributes(request.exactly, {request.name}, claim, at.child("exactly"))
        for place, each in at.child("firstAvailable").iter_items(request.first_available):
            cost += _validate_derived_attributes(
                each, {request.name, f"{request.name}/{each.name}"}, claim, place
            )
    if cost > MAX_COST:
        field.forbidden(
            "too complex, total cost of derived attribute CEL expressions in the claim exceeds cost limit"
        )


def _validate_derived_attributes(
    request: v1.ExactDeviceRequest | v1.DeviceSubRequest,
    known_as: set[str],
    claim: v1.DeviceClaim,
    field: Field,
) -> int:
    """Validates a device request's derived attributes, and returns their estimated CEL cost. ``known_as``
    holds the names by which constraints can refer to the request.
    """
    costs: list[int] = []
    used = {
        each.match_attribute or each.distinct_attribute
        for each in claim.constraints
        if not each.requests or known_as.intersection(each.requests)
    }

    def validate_attribute(attribute: v1.DeviceDerivedAttribute, at: Field) -> None:
        at.require_attributes(attribute, "name", "expression")
        if attribute.name:
            validate_fully_qualified_name(attribute.name, at.child("name"))
            if attribute.name not in used:
                at.child("name").report_invalid(attribute.name, _UNUSED_ATTRIBUTE)
        if attribute.expression:
            costs.append(validate_derived_attribute_cel(attribute.expression, at.child("expression")))

    at = field.child("derivedAttributes")
    validate_list(
        request.derived_attributes, at, validate_attribute, most=_MAX_ITEMS, key=lambda each: each.name
    )
    return sum(costs)


def _validate_references(references: tuple[str, ...], requests: Requests, field: Field) -> None:
    def validate_reference(name: str, at: Field) -> None:
        _validate_reference(name, requests, at)

    validate_list(
        references, field.child("requests"), validate_reference, most=_MAX_ITEMS, key=lambda name: name
    )


def _validate_reference(name: str, requests: Requests, field: Field) -> None:
    request, slash, alternative = name.partition("/")
    if "/" not in alternative:
        parts = (request, alternative) if slash else (request,)
        for part in parts:
            field.check(part, names.check_dns1123_label)
        if request in requests and (not slash or alternative in requests[request]):
            return
    field.report_invalid(name, _UNKNOWN_REQUEST_MESSAGE)


def _validate_request(request: v1.DeviceRequest, field: Field) -> None:
    field.child("name").check(request.name, names.check_dns1123_label)
    if request.exactly is not None and request.first_available:
        field.report_invalid(None, f"{_ONE_REQUEST_TYPE_MESSAGE}, but multiple fields are set")
    elif request.exactly is not None:
        _validate_request_fields(request.exactly, field.child("exactly"))
    elif request.first_available:
        validate_list(
            request.first_available,
            field.child("firstAvailable"),
            _validate_subrequest,
            most=_MAX_SUBREQUESTS,
            key=lambda each: each.name,
        )
    else:
        field.required(_ONE_REQUEST_TYPE_MESSAGE)


def _validate_subrequest(request: v1.DeviceSubRequest, field: Field) -> None:
    field.child("name").check(request.name, names.check_dns1123_label)
    _validate_request_fields(request, field)


def _validate_request_fields(request: v1.ExactDeviceRequest | v1.DeviceSubRequest, field: Field) -> None:
    field.child("deviceClassName").check_required(request.device_class_name, names.check_dns1123_subdomain)
    validate_list(request.selectors, field.child("selectors"), validate_selector, most=MAX_SELECTORS)
    count, mode = request.count, request.allocation_mode
    if mode not in _MODES:
        field.child("allocationMode").add_not_supported_error(mode, _MODES)
    elif mode == "All" and count:
        field.child("count").report_invalid(count, "must not be specified when allocationMode is 'All'")
    elif mode == "ExactCount" and count <= 0:
        field.child("count").report_invalid(count, "must be greater than zero")
    field.child("tolerations").validate_each(request.tolerations, _validate_toleration)


def _validate_toleration(toleration: v1.DeviceToleration, field: Field) -> None:
    if toleration.key:
        field.child("key").check(toleration.key, names.check_label_key)
    field.child("operator").require_one_of(toleration.operator, _OPERATORS)
    if toleration.operator == "Equal":
        field.child("value").check(toleration.value, names.check_label_value)
    elif toleration.operator == "Exists" and toleration.value:
        field.child("value").report_invalid(toleration.value, "must be empty for operator `Exists`")
    validate_taint_effect(toleration.effect, field.child("effect"))


# -- Status validation


def validate_claim_status_update(new: v1.ResourceClaim, old: v1.ResourceClaim, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    status, before, at = new.status, old.status, field.child("status")
    reserved = at.child("reservedFor")
    validate_list(
        status.reserved_for,
        reserved,
        lambda user, place: place.require_attributes(user, "resource", "name", "uid"),
        most=MAX_CONSUMERS,
        key=lambda user: user.uid,
    )
    allocation = status.allocation
    allocated = (
        frozenset(map(_device_id, allocation.devices.results)) if allocation is not None else frozenset()
    )

    def validate_device_status(value: v1.AllocatedDeviceStatus, place: Field) -> None:
        _validate_device(value, allocated, place)

    validate_list(
        status.devices, at.child("devices"), validate_device_status, most=_UNLIMITED, key=_device_id
    )
    if status.reserved_for and allocation is None:
        reserved.forbidden("may not be specified when `allocated` is not set")
    elif new.metadata.deletion_timestamp is not None and set(status.reserved_for) - set(before.reserved_for):
        reserved.forbidden(
            "new entries may not be added while `deallocationRequested` or `deletionTimestamp` are set"
        )
    if allocation is None:
        return
    if before.allocation is not None:
        at.child("allocation").check_immutable(allocation, before.allocation)
    else:
        _validate_allocation(allocation, _subrequests_by_request(new.spec.devices), at.child("allocation"))


def _device_id(device: Any) -> str:
    """Returns the ID ``driver/pool/device[/shareID]`` of an allocation result or a device status."""
    parts = (device.driver, device.pool, device.device, device.share_id)
    return "/".join(part for part in parts if part is not None)


def _validate_allocation(allocation: v1.AllocationResult, requests: Requests, field: Field) -> None:
    def validate_result(value: v1.DeviceRequestAllocationResult, at: Field) -> None:
        _validate_reference(value.request, requests, at.child("request"))
        _validate_device_identity(value, at)
        validate_binding_conditions(value, at)
        _validate_share_id(value.share_id, at.child("shareID"))

    def validate_config(value: v1.DeviceAllocationConfiguration, at: Field) -> None:
        at.child("source").require_one_of(value.source, _SOURCES)
        _validate_references(value.requests, requests, at)
        validate_opaque_configuration(value.opaque, at)

    devices, at = allocation.devices, field.child("devices")
    validate_list(devices.results, at.child("results"), validate_result, most=_MAX_ITEMS)
    validate_list(devices.config, at.child("config"), validate_config, most=2 * MAX_CONFIGURATIONS)
    if allocation.node_selector is not None:
        validate_node_selector(allocation.node_selector, field.child("nodeSelector"))


def _validate_device_identity(device: Any, field: Field) -> None:
    validate_driver(device.driver, field.child("driver"))
    validate_pool_name(device.pool, field.child("pool"))
    field.child("device").check(device.device, names.check_dns1123_label)


def _validate_share_id(uid: str | None, field: Field) -> None:
    if uid is None or _UID.fullmatch(uid):
        return
    why = "uid must be in RFC 4122 normalized form, `xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx` with lowercase hexadecimal characters"
    if len(uid) not in _UID_LENGTHS:
        why = f"error validating uid: invalid UUID length: {len(uid)}"
    elif len(uid) == _UID_LENGTHS[0] and not _UID.fullmatch(uid.lower()):
        why = "error validating uid: invalid UUID format"
    field.report_invalid(uid, why)


def _validate_device(device: v1.AllocatedDeviceStatus, allocated: frozenset[str], field: Field) -> None:
    _validate_device_identity(device, field)
    _validate_share_id(device.share_id, field.child("shareID"))
    if _device_id(device) not in allocated:
        shown = {
            "Driver": device.driver,
            "Pool": device.pool,
            "Device": device.device,
            "ShareID": device.share_id or "",
        }
        field.report_invalid(
            msgspec.Raw(msgspec.json.encode(shown)), "must be an allocated device in the claim"
        )
    field.child("conditions").check_max_items(device.conditions, _MAX_CONDITIONS)
    validate_conditions(device.conditions, field.child("conditions"))
    if device.data is not NO_RAW:
        validate_json_object(device.data, field.child("data"))
    network, at = device.network_data, field.child("networkData")
    if network is None:
        return
    at.child("interfaceName").check_max_bytes(network.interface_name, _MAX_INTERFACE_LENGTH)
    at.child("hardwareAddress").check_max_bytes(network.hardware_address, _MAX_MAC_ADDRESS_LENGTH)
    validate_list(
        network.ips, at.child("ips"), _validate_address, most=_MAX_ADDRESSES, key=lambda address: address
    )


def _validate_address(address: str, field: Field) -> None:
    try:
        canonical = str(ip_interface(address)) if "/" in address else ""
    except ValueError:
        canonical = ""
    if not canonical:
        field.report_invalid(
            address, "must be a valid address in CIDR form, (e.g. 10.9.8.7/24 or 2001:db8::1/64)"
        )
    elif canonical != address:
        field.report_invalid(address, f"must be in canonical form ({quote(canonical)})")

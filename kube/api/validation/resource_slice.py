"""Validates ResourceSlices, in which DRA drivers publish their devices.

Source of the semantics: pkg/apis/resource/validation (validation.go); KEP-4381, KEP-4815 (counters), KEP-5075 (shares).
"""

import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from kube.api.types import resource_v1 as v1
from kube.api.validation.capacity_policies import validate_request_policy
from kube.api.validation.device_fields import (
    EFFECTS,
    validate_binding_conditions,
    validate_driver,
    validate_list,
    validate_pool_name,
    validate_qualified_name,
)
from kube.api.validation.selectors import validate_node_selector
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names

_MAX_DEVICES: Final = 128
_MAX_ADVANCED_DEVICES: Final = 64
"""The maximum number of devices in a ResourceSlice if any device has taints, consumes counters or has a list
attribute.
"""
_MAX_PROPERTIES: Final = 32
_MAX_VALUES: Final = 48
_MAX_TAINTS: Final = 16
_MAX_COUNTER_SETS: Final = 8
_MAX_COMPATIBILITY_GROUPS: Final = 2
_MAX_CONSUMPTIONS: Final = 2
_MAX_COUNTERS: Final = 32
_MAX_VALUE_LENGTH: Final = 64
_MAX_KEY_LENGTH: Final = 96
_LIST_ATTRIBUTE_FIELDS: Final = ("ints", "bools", "strings", "versions")
_NODE_SELECTION_FIELDS: Final = ("node_name", "node_selector", "all_nodes")
_QUOTED_FIELD_NAMES: Final = frozendict(
    {
        "node_name": "`nodeName`",
        "node_selector": "`nodeSelector`",
        "all_nodes": "`allNodes`",
        "per_device_node_selection": "`perDeviceNodeSelection`",
    }
)
_SLICE_NODES_REQUIRED: Final = (
    "exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required"
)
_DEVICE_NODES_REQUIRED: Final = (
    "exactly one of `nodeName`, `nodeSelector`, or `allNodes` is required when `perDeviceNodeSelection` is set to true in the "
    "ResourceSlice spec"
)
_DEVICE_NODES_FORBIDDEN: Final = (
    "`nodeName`, `nodeSelector` and `allNodes` can only be set if `perDeviceNodeSelection` is set to true in the ResourceSlice "
    "spec"
)
_NUMBER, _PRERELEASE, _BUILD = r"(0|[1-9]\d*)", r"(0|[1-9]\d*|\d*[a-zA-Z-][0-9a-zA-Z-]*)", "[0-9a-zA-Z-]+"
_VERSION: Final = re.compile(
    rf"{_NUMBER}\.{_NUMBER}\.{_NUMBER}(-{_PRERELEASE}(\.{_PRERELEASE})*)?(\+{_BUILD}(\.{_BUILD})*)?",
    re.ASCII,
)


def validate_slice(slice_: v1.ResourceSlice, field: Field) -> None:
    validate_object_meta(slice_.metadata, False, names.name_is_dns_subdomain, field)
    _validate_spec(slice_.spec, None, field.child("spec"))


def validate_slice_update(new: v1.ResourceSlice, old: v1.ResourceSlice, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    _validate_spec(new.spec, old.spec, field.child("spec"))


def _validate_spec(spec: v1.ResourceSliceSpec, old: v1.ResourceSliceSpec | None, field: Field) -> None:
    validate_driver(spec.driver, field.child("driver"))
    pool, at = spec.pool, field.child("pool")
    validate_pool_name(pool.name, at.child("name"))
    if pool.resource_slice_count <= 0:
        at.child("resourceSliceCount").report_invalid(pool.resource_slice_count, "must be greater than zero")
    if pool.generation < 0:
        at.child("generation").report_invalid(pool.generation, "must be greater than or equal to zero")
    if old is not None:
        at.check_immutable(pool, old.pool, "name")
        field.check_immutable(spec, old, "driver", "node_name")
    given = _validate_node_selection(spec, (*_NODE_SELECTION_FIELDS, "per_device_node_selection"), field)
    if not given:
        field.required(_SLICE_NODES_REQUIRED)
    elif len(given) > 1:
        field.report_invalid(
            f"{{{', '.join(given)}}}", f"{_SLICE_NODES_REQUIRED}, but multiple fields are set"
        )
    if spec.shared_counters and spec.devices:
        field.report_invalid("", "only one of `sharedCounters` or `devices` is allowed")
    before = {} if old is None else {each.name: each for each in old.devices}

    def validate_device(value: v1.Device, place: Field) -> None:
        _validate_device(value, before.get(value.name), place, has_place=bool(spec.per_device_node_selection))

    most = _MAX_ADVANCED_DEVICES if any(map(_has_taints_counters_or_lists, spec.devices)) else _MAX_DEVICES
    validate_list(
        spec.devices, field.child("devices"), validate_device, most=most, key=lambda each: each.name
    )
    validate_list(
        spec.shared_counters,
        field.child("sharedCounters"),
        lambda each, place: _validate_counters(each.name, each.counters, place, "name"),
        most=_MAX_COUNTER_SETS,
        key=lambda each: each.name,
    )


def _has_taints_counters_or_lists(device: v1.Device) -> bool:
    return bool(
        device.taints
        or device.consumes_counters
        or any(getattr(each, name) for each in device.attributes.values() for name in _LIST_ATTRIBUTE_FIELDS)
    )


def _validate_node_selection(value: Any, attributes: Sequence[str], field: Field) -> list[str]:
    """Validates the node selection fields, and returns the names of those that are set."""
    given = []
    for attribute, (at, place) in zip(
        attributes, field.iter_attribute_paths_and_values(value, *attributes), strict=True
    ):
        if place is None:
            continue
        if place == "":
            at.report_invalid(
                place,
                "must not be empty"
                if isinstance(value, v1.Device)
                else "must be either unset or set to a non-empty string",
            )
            continue
        if place is False:
            at.report_invalid(place, "must be either unset or set to true")
            continue
        given.append(_QUOTED_FIELD_NAMES[attribute])
        if attribute == "node_name":
            at.check(place, names.check_dns1123_subdomain)
        elif attribute == "node_selector":
            validate_node_selector(place, at)
            if isinstance(value, v1.ResourceSliceSpec) and len(place.node_selector_terms) != 1:
                at.child("nodeSelectorTerms").report_invalid(
                    place.node_selector_terms, "must have exactly one node selector term"
                )
    return given


def _validate_device(device: v1.Device, old: v1.Device | None, field: Field, *, has_place: bool) -> None:
    field.child("name").check(device.name, names.check_dns1123_label)
    properties = len(device.attributes) + len(device.capacity)
    if properties > _MAX_PROPERTIES:
        field.report_invalid(
            properties, f"the total number of attributes and capacities must not exceed {_MAX_PROPERTIES}"
        )
    values = sum(
        sum(len(getattr(each, name)) for name in _LIST_ATTRIBUTE_FIELDS) or 1
        for each in device.attributes.values()
    )
    if values > _MAX_VALUES:
        field.report_invalid(values, f"the total number of attribute values must not exceed {_MAX_VALUES}")
    _validate_map(device.attributes, field.child("attributes"), validate_qualified_name, _validate_attribute)

    def validate_capacity(value: v1.DeviceCapacity, at: Field) -> None:
        if value.request_policy is None:
            return
        if device.allow_multiple_allocations:
            validate_request_policy(value.value, value.request_policy, at.child("requestPolicy"))
        else:
            at.child("requestPolicy").forbidden("allowMultipleAllocations must be true")

    _validate_map(device.capacity, field.child("capacity"), validate_qualified_name, validate_capacity)
    if old is None or old.taints != device.taints:
        validate_list(device.taints, field.child("taints"), validate_taint, most=_MAX_TAINTS)
    validate_list(
        device.consumes_counters,
        field.child("consumesCounters"),
        _validate_counter_consumption,
        most=_MAX_CONSUMPTIONS,
        key=lambda each: each.counter_set,
    )
    if has_place:
        given = _validate_node_selection(device, _NODE_SELECTION_FIELDS, field)
        if not given:
            field.required(_DEVICE_NODES_REQUIRED)
        elif len(given) > 1:
            field.report_invalid(f"{{{', '.join(given)}}}", _DEVICE_NODES_REQUIRED)
    elif any(getattr(device, name) is not None for name in _NODE_SELECTION_FIELDS):
        field.report_invalid(None, _DEVICE_NODES_FORBIDDEN)
    validate_binding_conditions(device, field)


def _validate_map(
    values: Mapping[str, Any],
    field: Field,
    validate_key: Callable[[str, Field], None],
    validate: Callable[[Any, Field], None],
) -> None:
    for key, value in values.items():
        validate_key(key, field)
        half = (_MAX_KEY_LENGTH - 3) // 2
        shown = key if len(key) <= _MAX_KEY_LENGTH else f"{key[: half + 1]}...{key[-half:]}"
        validate(value, field.key(shown))


def _validate_counter_consumption(consumption: v1.DeviceCounterConsumption, field: Field) -> None:
    _validate_counters(consumption.counter_set, consumption.counters, field, "counterSet")
    validate_list(
        consumption.compatibility_groups,
        field.child("compatibilityGroups"),
        lambda name, at: at.check(name, names.check_dns1123_label),
        most=_MAX_COMPATIBILITY_GROUPS,
        key=lambda name: name,
    )


def _validate_counters(set_name: str, counters: Mapping[str, v1.Counter], field: Field, name: str) -> None:
    """Validates a counter set in a ResourceSlice. ``name`` is the JSON field that holds ``set_name``, such as
    "counterSet".
    """
    field.child(name).check_required(set_name, names.check_dns1123_label)
    at = field.child("counters")
    if not counters:
        at.required()
    elif len(counters) > _MAX_COUNTERS:
        at.add_too_many_error(len(counters), _MAX_COUNTERS)
    else:
        for key in counters:
            at.check(key, names.check_dns1123_label)


def _validate_attribute(attribute: v1.DeviceAttribute, field: Field) -> None:
    given = [name for name in attribute.__struct_fields__ if getattr(attribute, name) not in (None, ())]
    for wire, single in (("string", attribute.string), ("version", attribute.version)):
        if single is not None:
            _validate_attribute_string_value(single, field.child(wire), is_version=wire == "version")
    for wire, several in (("strings", attribute.strings), ("versions", attribute.versions)):
        for at, each in field.child(wire).iter_items(several):
            _validate_attribute_string_value(each, at, is_version=wire == "versions")
    if not given:
        field.report_invalid("", "exactly one value must be specified")
    elif len(given) > 1:
        field.report_invalid(attribute, "exactly one value must be specified")


def _validate_attribute_string_value(value: str, field: Field, *, is_version: bool) -> None:
    if is_version and not _VERSION.fullmatch(value):
        field.report_invalid(value, "must be a string compatible with semver.org spec 2.0.0")
    field.check_max_bytes(value, _MAX_VALUE_LENGTH)


def validate_taint(taint: v1.DeviceTaint, field: Field) -> None:
    field.child("key").check(taint.key, names.check_label_key)
    if taint.value:
        field.child("value").check(taint.value, names.check_label_value)
    field.child("effect").require_one_of(taint.effect, EFFECTS)

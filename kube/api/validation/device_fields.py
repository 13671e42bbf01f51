"""Validates the fields that ResourceClaims, DeviceClasses and ResourceSlices have in common.

Source of the semantics: pkg/apis/resource/validation (validation.go); KEP-4381.
"""

import re
from collections.abc import Callable, Collection, Hashable, Sequence
from typing import Any, Final

import msgspec

from kube.api.types.resource_v1 import OpaqueDeviceConfiguration
from kube.api.validation.volume_sources import validate_csi_driver_name
from kube.api.validation_base.field import Field
from kube.apimachinery import names
from kube.apimachinery.meta.struct import NO_RAW

EFFECTS: Final = ("NoExecute", "NoSchedule", "None")
MAX_CONFIGURATIONS: Final = 32
MAX_PARAMETERS_BYTES: Final = 10 * 1024
_MAX_POOL_NAME_LENGTH: Final = 253
_MAX_IDENTIFIER_LENGTH: Final = 32
_MAX_CONDITIONS: Final = 4
_IDENTIFIER: Final = "[A-Za-z_][A-Za-z0-9_]*"
_IDENTIFIER_RE: Final = re.compile(_IDENTIFIER)
_IDENTIFIER_ERROR: Final = names.regex_error(
    "a valid C identifier must start with alphabetic character or '_', followed by a string of alphanumeric characters or '_'",
    _IDENTIFIER,
    "my_name",
    "MY_NAME",
    "MyName",
)

validate_driver = validate_csi_driver_name


def validate_list[T](
    values: Collection[T],
    field: Field,
    validate: Callable[[T, Field], None],
    *,
    most: int,
    key: Callable[[T], Hashable] | None = None,
) -> None:
    """Validates each element and checks that ``key`` is unique. If the list is too long, reports only that error."""
    if len(values) > most:
        field.add_too_many_error(len(values), most)
        return
    field.validate_each(values, validate)
    if key is None:
        return
    seen: set[Hashable] = set()
    for at, value in field.iter_items(values):
        found = key(value)
        at.check_unique(found, seen)


def validate_pool_name(name: str, field: Field) -> None:
    if not name:
        field.required()
        return
    field.check_max_bytes(name, _MAX_POOL_NAME_LENGTH)
    for part in name.split("/"):
        field.check(part, names.check_dns1123_subdomain)


def validate_qualified_name(name: str, field: Field) -> None:
    """Requires a C identifier with an optional ``domain/`` prefix."""
    domain, slash, identifier = name.partition("/")
    if not slash:
        _validate_identifier(name, field)
    elif "/" not in identifier:
        if domain:
            validate_driver(domain, field)
        else:
            field.report_invalid("", "the domain must not be empty")
        if identifier:
            _validate_identifier(identifier, field)
        else:
            field.report_invalid("", "the name must not be empty")


def validate_fully_qualified_name(name: str, field: Field) -> None:
    validate_qualified_name(name, field)
    if "/" not in name:
        field.report_invalid(name, "a fully qualified name must be a domain and a name separated by a slash")


def _validate_identifier(name: str, field: Field) -> None:
    field.check_max_bytes(name, _MAX_IDENTIFIER_LENGTH)
    if not _IDENTIFIER_RE.fullmatch(name):
        field.report_invalid(name, _IDENTIFIER_ERROR)


def validate_opaque_configuration(opaque: OpaqueDeviceConfiguration | None, field: Field) -> None:
    at = field.child("opaque")
    if opaque is None:
        at.required()
        return
    validate_driver(opaque.driver, at.child("driver"))
    validate_json_object(opaque.parameters, at.child("parameters"))


def validate_json_object(raw: msgspec.Raw, field: Field) -> None:
    data = bytes(raw)
    if raw is NO_RAW or data == b"null":
        field.required()
    elif len(data) > MAX_PARAMETERS_BYTES:
        field.too_long(MAX_PARAMETERS_BYTES)
    elif not data.startswith(b"{"):
        field.report_invalid("<value omitted>", "must be a valid JSON object")


def validate_taint_effect(effect: str, field: Field) -> None:
    field.check_enum(effect or None, EFFECTS)


def validate_binding_conditions(device: Any, field: Field) -> None:
    """Validates the binding conditions and binding failure conditions of a device or an allocation result."""
    wanted, failures = device.binding_conditions, device.binding_failure_conditions
    for_wanted, for_failures = field.child("bindingConditions"), field.child("bindingFailureConditions")
    for conditions, at in ((wanted, for_wanted), (failures, for_failures)):
        validate_list(conditions, at, _validate_condition, most=_MAX_CONDITIONS)
    _validate_unique(wanted, for_wanted)
    _validate_unique(failures, for_failures, wanted)
    if failures and not wanted:
        for_wanted.report_invalid(wanted, "bindingConditions are required to use bindingFailureConditions")
    if wanted and not failures:
        for_failures.report_invalid(
            failures, "bindingFailureConditions are required to use bindingConditions"
        )


def _validate_condition(name: str, field: Field) -> None:
    field.check(name, names.check_label_key)


def _validate_unique(conditions: Sequence[str], field: Field, others: Sequence[str] = ()) -> None:
    for index, condition in enumerate(conditions):
        if condition in conditions[:index]:
            field.index(index).duplicate(condition)
        if condition in others:
            why = "bindingFailureConditions must not overlap with bindingConditions"
            field.index(index).report_invalid(condition, why)

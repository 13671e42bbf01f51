"""Validates capacity request policies, which limit how much of a shared device a ResourceClaim can use.

Source of the semantics: pkg/apis/resource/validation (validation.go); KEP-5075.
"""

from collections.abc import Callable, Mapping
from typing import Final

from kube.api.types.resource_v1 import CapacityRequestPolicy, CapacityRequestPolicyRange
from kube.api.validation.device_fields import validate_list
from kube.api.validation_base.field import NEGATIVE, Field
from kube.apimachinery.quantity import NANO, Quantity, add, compare_quantities, parse_quantity

_MAX_VALID_VALUES: Final = 10
_MILLI: Final = NANO // 1000
_MAX_INT64: Final = 2**63 - 1


def validate_request_policy(capacity: Quantity, policy: CapacityRequestPolicy, field: Field) -> None:
    if policy.valid_values and policy.valid_range is not None:
        field.forbidden(
            'exactly one policy can be specified, cannot specify "validValues" and "validRange" at the same time'
        )
    elif policy.valid_values:
        if policy.default is None:
            field.child("default").required("required when validValues is defined")
        else:
            _validate_allowed_capacity_values(
                policy.default, capacity, policy.valid_values, field.child("validValues")
            )
    elif policy.valid_range is not None:
        if policy.default is None:
            field.child("default").required("required when validRange is defined")
        else:
            _validate_range(policy.default, capacity, policy.valid_range, field.child("validRange"))


def _validate_allowed_capacity_values(
    default: Quantity, capacity: Quantity, options: tuple[Quantity, ...], field: Field
) -> None:
    for index in range(1, len(options)):
        if compare_quantities(options[index - 1], options[index]) > 0:
            field.index(index).report_invalid(options[index], "values must be sorted in ascending order")

    def validate_value(amount: Quantity, at: Field) -> None:
        if compare_quantities(amount, capacity) > 0:
            at.report_invalid(amount, f"option is larger than capacity value: {capacity}")

    def format_key(amount: Quantity) -> str:
        return _format_decimal(_to_comparable_nano_units(amount, field))

    validate_list(options, field, validate_value, most=_MAX_VALID_VALUES, key=format_key)
    if len(options) > _MAX_VALID_VALUES or not any(
        compare_quantities(each, default) == 0 for each in options
    ):
        field.report_invalid(default, "default value is not valid according to the requestPolicy")


def _validate_range(
    default: Quantity, capacity: Quantity, limits: CapacityRequestPolicyRange, field: Field
) -> None:
    least, most, step = limits.min, limits.max, limits.step
    if least is None:
        field.child("min").required("required when validRange is defined")
        return
    if compare_quantities(least, capacity) > 0:
        field.child("min").report_invalid(least, f"min is larger than capacity value: {capacity}")
    if compare_quantities(default, least) < 0:
        field.child("default").report_invalid(default, f"default is less than min: {least}")
    if most is not None:
        at = field.child("max")
        if compare_quantities(least, most) > 0:
            at.report_invalid(least, f"min is larger than max: {most}")
        if compare_quantities(most, capacity) > 0:
            at.report_invalid(most, f"max is larger than capacity value: {capacity}")
        if compare_quantities(default, most) > 0:
            field.child("default").report_invalid(default, f"default is more than max: {most}")
    given = {"default": default, "min": least, "max": most, "step": step}
    amounts = {name: amount for name, amount in given.items() if amount is not None}
    is_fractional = any(_to_comparable_nano_units(amount, field) % NANO for amount in amounts.values())
    if (
        is_fractional and not _validate_amounts(amounts, _milli_precision_error_message, field)
    ) or step is None:
        return
    at, first = field.child("step"), add(least, step)
    if parse_quantity(step) <= 0:
        at.report_invalid(step, "must be greater than zero")
        return
    if compare_quantities(first, capacity) > 0:
        at.report_invalid(step, f"one step {first} is larger than capacity value: {capacity}")
    if is_fractional or _validate_amounts(amounts, _int64_range_error_message, field):
        start, stride = _to_comparable_nano_units(least, field), _to_comparable_nano_units(step, field)
        for amount in (default, most):
            if amount is not None and (_to_comparable_nano_units(amount, field) - start) % stride:
                at.report_invalid(amount, f"value is not a multiple of a given step ({step}) from ({least})")


def _to_comparable_nano_units(amount: Quantity, field: Field) -> int:
    """Returns the amount to use in comparisons, in nano-units. If the DRAFractionalCapacityRange gate is off,
    the amount is first rounded away from zero to whole units.
    """
    nano = parse_quantity(amount)
    if "DRAFractionalCapacityRange" in field.features:
        return nano
    units, rest = divmod(nano, NANO)  # this rounds down, which is away from zero for a negative amount
    if nano > 0 and rest:
        units += 1
    return units * NANO


def _validate_amounts(amounts: Mapping[str, Quantity], complaint: Callable[[int], str], field: Field) -> bool:
    """Validates each amount, and returns whether all are valid. ``complaint`` returns the error message for
    an invalid amount.
    """
    found = {name: text for name, amount in amounts.items() if (text := complaint(parse_quantity(amount)))}
    for name, text in found.items():
        field.child(name).report_invalid(amounts[name], text)
    return not found


def _milli_precision_error_message(nano: int) -> str:
    return (
        "value cannot be represented as a milli value"
        if nano % _MILLI or abs(nano) > _MAX_INT64 * _MILLI
        else ""
    )


def _int64_range_error_message(nano: int) -> str:
    if nano < 0:
        return NEGATIVE
    return f"must not be larger than {_MAX_INT64}" if nano > _MAX_INT64 * NANO else ""


def _format_decimal(nano: int) -> str:
    whole, fraction = divmod(abs(nano), NANO)
    return f"{'-' if nano < 0 else ''}{whole}.{fraction:09}".rstrip("0").rstrip(".")

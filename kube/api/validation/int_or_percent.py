"""Validates int-or-percent fields: maxSurge, maxUnavailable and minAvailable.

Source of the semantics: pkg/apis/apps/validation (ValidatePositiveIntOrPercent, IsNotMoreThan100Percent).
"""

from kube.api.validation_base.field import Field
from kube.apimachinery import names


def validate_positive_int_or_percent(value: int | str, field: Field) -> None:
    if isinstance(value, int):
        field.check_non_negative(value)
        return
    field.check(value, names.check_percent)


def percent_value(value: int | str) -> int | None:
    """Returns the number before the percent sign, or None if the value is not a percentage."""
    return None if isinstance(value, int) or names.check_percent(value) else int(value[:-1])


def int_or_percent_value(value: int | str) -> int:
    """Returns the numeric value of an integer or a percentage, or 0 if the string is invalid."""
    if isinstance(value, int):
        return value
    share = percent_value(value)
    if share is not None:
        return share
    try:
        return int(value)
    except ValueError:
        return 0


def validate_not_more_than_100_percent(value: int | str, field: Field) -> None:
    share = percent_value(value)
    if share is not None and share > 100:
        field.report_invalid(value, "must not be greater than 100%")

"""Validates lists of status conditions.

Source of the semantics: k8s.io/apimachinery/pkg/apis/meta/v1/validation (ValidateConditions), KEP-1623.
"""

import re
from collections.abc import Sequence
from typing import Final

from kube.api.validation_base.field import Field
from kube.apimachinery import names
from kube.apimachinery.meta.v1 import Condition
from kube.apimachinery.names import regex_error

_STATUSES: Final = ("False", "True", "Unknown")
_REASON_MAX: Final = 1024
_MESSAGE_MAX: Final = 32 * 1024
_REASON: Final = "[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?"
_REASON_RE: Final = re.compile(_REASON)
_REASON_ERROR: Final = regex_error(
    "a condition reason must start with alphabetic character, optionally followed by a string of alphanumeric "
    "characters or '_,:', and must end with an alphanumeric character or '_'",
    _REASON,
    "my_name",
    "MY_NAME",
    "MyName",
    "ReasonA,ReasonB",
    "ReasonA:ReasonB",
)


def validate_conditions(conditions: Sequence[Condition], field: Field) -> None:
    seen: set[str] = set()
    for at, condition in field.iter_items(conditions):
        at.child("type").check_unique(condition.type, seen)
        _validate_condition(condition, at)


def _validate_condition(condition: Condition, field: Field) -> None:
    field.child("type").check(condition.type, names.check_label_key)
    field.check_enum_attributes(condition, status=_STATUSES)
    if condition.observed_generation < 0:
        at = field.child("observedGeneration")
        at.report_invalid(condition.observed_generation, "must be greater than or equal to zero")
    if condition.last_transition_time is None:
        field.child("lastTransitionTime").required()
    at = field.child("reason")
    if not condition.reason:
        at.required()
    else:
        if not _REASON_RE.fullmatch(condition.reason):
            at.report_invalid(condition.reason, _REASON_ERROR)
        at.check_max_bytes(condition.reason, _REASON_MAX)
    field.child("message").check_max_bytes(condition.message, _MESSAGE_MAX)

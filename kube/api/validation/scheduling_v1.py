"""Validates PriorityClasses.

Source of the semantics: pkg/apis/scheduling/validation, pkg/apis/scheduling/v1/helpers.go.
"""

from collections.abc import Mapping
from typing import Final

from kube.api.types.scheduling_v1 import PriorityClass
from kube.api.validation.rules import KindValidators
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names

HIGHEST_USER_PRIORITY: Final = 1_000_000_000
SYSTEM_PREFIX: Final = "system-"
SYSTEM_CLASSES: Final = frozendict(
    {"system-node-critical": 2_000_001_000, "system-cluster-critical": 2_000_000_000}
)
_POLICIES: Final = ("PreemptLowerPriority", "Never")


def validate_priority_class(priority_class: PriorityClass, field: Field) -> None:
    validate_object_meta(priority_class.metadata, False, names.name_is_dns_subdomain, field)
    if priority_class.metadata.name.startswith(SYSTEM_PREFIX):
        if fault := _system_priority_class_error(priority_class):
            detail = (
                f"priority class names with '{SYSTEM_PREFIX}' prefix are reserved for system use only. "
                f"error: {fault}"
            )
            field.child("metadata", "name").forbidden(detail)
    elif priority_class.value > HIGHEST_USER_PRIORITY:
        detail = f"maximum allowed value of a user defined priority is {HIGHEST_USER_PRIORITY}"
        field.child("value").forbidden(detail)
    if priority_class.preemption_policy is not None:
        field.child("preemptionPolicy").require_one_of(priority_class.preemption_policy, _POLICIES)


def _system_priority_class_error(priority_class: PriorityClass) -> str:
    """Returns an error message if the class differs from the built-in one of that name, or an empty string."""
    name = priority_class.metadata.name
    value = SYSTEM_CLASSES.get(name)
    if value is None:
        return f"{name} is not a known system priority class"
    if priority_class.value != value:
        return f"value of {name} PriorityClass must be {value}"
    return f"globalDefault of {name} PriorityClass must be false" if priority_class.global_default else ""


def validate_priority_class_update(new: PriorityClass, old: PriorityClass, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    if new.value != old.value:
        field.child("value").forbidden("may not be changed in an update.")
    field.check_immutable(new, old, "preemption_policy")


RULES: Final[Mapping[type, KindValidators]] = frozendict(
    {PriorityClass: KindValidators(validate_priority_class, validate_priority_class_update)}
)

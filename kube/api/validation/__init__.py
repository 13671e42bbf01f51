"""Validation of objects, kind by kind, with upstream's paths, messages and their order.

Each group version has a module, named like its types module, whose ``RULES`` maps types to
``KindValidators``. Kinds with many rules, such as pods and Services, have separate modules.

Every function is pure and expects a defaulted object. It reports errors to the given ``Field`` (see
``kube.api.validation_base.field``). Checks that depend on other objects belong to admission and the registry.
"""

from functools import cache
from importlib import import_module
from importlib.util import find_spec
from typing import Any

from kube.api.validation.rules import KindValidators
from kube.api.validation_base.field import collect_errors
lazy from kube.apimachinery.field import FieldError

__all__ = ["KindValidators", "collect_errors", "get_validators_for_type", "validate", "validate_update"]


@cache
def get_validators_for_type(cls: type) -> KindValidators | None:
    """Returns the validation rules for a type, or None if it has no rules."""
    module = f"{__name__}.{cls.__module__.rpartition('.')[2]}"
    if find_spec(module) is None:
        return None
    found: KindValidators | None = import_module(module).RULES.get(cls)
    return found


def validate(obj: Any) -> list[FieldError]:
    """Validates an object that is being created, and returns the errors."""
    cls: type = type(obj)
    found = get_validators_for_type(cls)
    return [] if found is None else collect_errors(found.create, obj)


def validate_update(new: Any, old: Any, subresource: str = "") -> list[FieldError]:
    """Validates an update from ``old`` to ``new``, optionally through a subresource, and returns the errors.

    Only the subresources ``status``, ``ephemeralcontainers``, ``resize`` and ``finalize`` are validated, and
    only for the same kinds as upstream.
    """
    cls: type = type(new)
    found = get_validators_for_type(cls)
    if found is None:
        return []
    check = found.subresources.get(subresource) if subresource else found.update
    return [] if check is None else collect_errors(check, new, old)

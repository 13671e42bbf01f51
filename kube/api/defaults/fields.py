"""Builds defaulting functions from field names and default values.

``make_field_defaulter(replicas=1, template=default_pod_template_spec)`` returns a function that applies
defaults to a struct. An attribute counts as unset if it has the same value as in an empty struct. Each
keyword argument is one of:
- a plain value, which is assigned if the attribute is unset;
- a function, which is applied to the attribute if it is set, or to each item of a list;
- a struct, whose values fill in the attribute's unset fields.
"""

from collections.abc import Callable
from functools import cache
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import asdict, replace

from kube.base.concurrency.cost import charge_loop_work_budget

_COST_PER_ITEM: Final = 20
"""The cost of defaulting one list item, excluding nested items, in `kube.base.concurrency.cost` units."""

Default = Callable[[Any], Any]
"""A defaulting function. It returns the same object if nothing is missing."""


def make_field_defaulter(**defaults: Any) -> Default:
    values = {name: default for name, default in defaults.items() if not callable(default)}
    functions = [(name, default) for name, default in defaults.items() if callable(default)]
    functions += [
        (name, _defaulter_from_struct(value)) for name, value in values.items() if isinstance(value, Struct)
    ]

    @cache
    def list_unset_and_default_values(cls: Any) -> tuple[tuple[str, Any, Any], ...]:
        empty = cls()
        return tuple((name, getattr(empty, name), value) for name, value in values.items())

    def apply_defaults(obj: Any) -> Any:
        changes: dict[str, Any] | None = None
        if values:
            for name, nothing, value in list_unset_and_default_values(obj.__class__):
                if getattr(obj, name) == nothing:
                    changes = changes or {}
                    changes[name] = value
        for name, default in functions:
            if given := getattr(obj, name):
                filled = apply_default_to_each(given, default) if given.__class__ is tuple else default(given)
                if filled is not given:
                    changes = changes or {}
                    changes[name] = filled
        return obj if changes is None else replace(obj, **changes)

    return apply_defaults


def _defaulter_from_struct(default: Struct) -> Default:
    """Returns a defaulter that fills in a struct's unset attributes from ``default``."""
    empty = default.__class__()
    parts = ((name, value) for name, value in asdict(default).items() if value != getattr(empty, name))
    return make_field_defaulter(**dict(parts))


def apply_default_to_each(items: tuple[Any, ...], default: Default) -> tuple[Any, ...]:
    """Applies ``default`` to each item. Returns the same tuple if nothing changes."""
    charge_loop_work_budget(_COST_PER_ITEM * len(items))
    for i, item in enumerate(items):
        filled = default(item)
        if filled is not item:
            return (*items[:i], filled, *map(default, items[i + 1 :]))
    return items

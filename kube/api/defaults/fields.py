"""Defaults as tables of field and value.

``fields(replicas=1, template=default_pod_template_spec)`` makes a function that completes a struct. It gives a plain
value to an attribute that is absent, which means that it has the value of an empty struct. A function in the table
completes the attribute if it is there, and each of its elements if it is a list. A struct does both: it replaces an
absent one, and gives its attributes to one that lacks them.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import asdict, replace

from kube.base.cost import spend

_ITEM_WORK: Final = 20
"""The units of `kube.base.cost` that the defaults of an item take, without those of its own items."""

Default = Callable[[Any], Any]
"""Returns the very object that it was given when nothing is missing."""


def fields(**defaults: Any) -> Default:
    values = {name: default for name, default in defaults.items() if not callable(default)}
    functions = [(name, default) for name, default in defaults.items() if callable(default)]
    functions += [(name, _parts(value)) for name, value in values.items() if isinstance(value, Struct)]

    @cache
    def absent(cls: Any) -> tuple[tuple[str, Any, Any], ...]:
        empty = cls()
        return tuple((name, getattr(empty, name), value) for name, value in values.items())

    def complete(obj: Any) -> Any:
        changes: dict[str, Any] | None = None
        for name, nothing, value in absent(obj.__class__) if values else ():
            if getattr(obj, name) == nothing:
                changes = changes or {}
                changes[name] = value
        for name, default in functions:
            if given := getattr(obj, name):
                filled = default_each(given, default) if given.__class__ is tuple else default(given)
                if filled is not given:
                    changes = changes or {}
                    changes[name] = filled
        return obj if changes is None else replace(obj, **changes)

    return complete


def _parts(default: Struct) -> Default:
    """Gives the attributes of ``default`` to a struct that lacks them."""
    empty = default.__class__()
    parts = ((name, value) for name, value in asdict(default).items() if value != getattr(empty, name))
    return fields(**dict(parts))


def default_each(items: tuple[Any, ...], default: Default) -> tuple[Any, ...]:
    """The items with their defaults, or the very tuple if none changes."""
    spend(_ITEM_WORK * len(items))
    for i, item in enumerate(items):
        filled = default(item)
        if filled is not item:
            return (*items[:i], filled, *map(default, items[i + 1 :]))
    return items

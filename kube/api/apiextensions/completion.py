"""Removes unknown fields and forbidden nulls from the JSON trees of custom resources, and fills in defaults.

Nothing is changed in place, and a tree that needs no change is returned as it is. Source of the semantics:
apiextensions-apiserver's pkg/apiserver/schema, packages pruning and defaulting.
"""

from collections.abc import Iterator
from operator import is_
from typing import Any, Final

from kube.api.apiextensions.custom_object import TYPED
from kube.api.apiextensions.schema import Schema
from kube.apimachinery.json.text import JsonTree

_ABSENT: Final = object()
_CONTAINERS: Final = (dict, list)


def complete(value: JsonTree, schema: Schema | None, *, lenient: bool = False) -> JsonTree:
    """The value with its defaults and without unknown fields.

    Without a schema, objects lose all their fields. ``lenient``: the value's own unknown fields stay.
    """
    if type(value) is dict:
        if schema is None:
            return {} if value else value
        return _complete_object(value, schema, lenient)
    if type(value) is list:
        return _complete_list(value, schema, lenient)
    return value


def _complete_object(value: dict[str, Any], schema: Schema, lenient: bool) -> dict[str, Any]:
    lenient = lenient or schema.preserves_unknown
    changes: dict[str, Any] = {}
    fields = schema.fields
    for name, item in value.items():
        if name in fields or schema.is_open:
            if item is None:
                completed = _completed_null(schema.child(name))
            elif type(item) in _CONTAINERS:
                completed = complete(item, fields.get(name) or schema.additional)
            else:
                continue
        elif lenient or (schema.is_embedded and name in TYPED):
            continue
        else:
            completed = _ABSENT
        if completed is not item:
            changes[name] = completed
    for name in schema.defaulted:
        if name not in value:
            changes[name] = _default(schema.child(name))
    if not changes:
        return value
    return {name: item for name, item in (value | changes).items() if item is not _ABSENT}


def _completed_null(schema: Schema | None) -> JsonTree:
    """A field that may not be null gets its default instead, or is removed."""
    if schema is None or schema.keeps_null:
        return None
    return _default(schema) if schema.has_default else _ABSENT


def _default(schema: Schema | None) -> JsonTree:
    assert schema is not None
    return complete(schema.own_default, schema)


def _complete_list(value: list[Any], schema: Schema | None, lenient: bool) -> list[Any]:
    items = None if schema is None else schema.items
    if schema is not None and (lenient or schema.preserves_unknown):
        if items is None:
            return value
        lenient = True
    completed = [
        _default(items)
        if item is None and items is not None and not items.keeps_null
        else complete(item, items, lenient=lenient)
        for item in value
    ]
    return value if all(map(is_, completed, value)) else completed


def unknown_fields(
    value: JsonTree, schema: Schema | None, path: str = "", *, lenient: bool = False
) -> Iterator[str]:
    """The paths of the fields that ``complete`` removes because the schema does not have them."""
    if schema is not None:
        lenient = lenient or schema.preserves_unknown
    if type(value) is dict:
        for name, item in value.items():
            if schema is not None and schema.is_embedded and name in TYPED:
                continue
            if schema is not None and (name in schema.fields or schema.is_open):
                if type(item) in _CONTAINERS:
                    at = f"{path}.{name}" if path else name
                    yield from unknown_fields(item, schema.child(name), at)
            elif not lenient:
                yield f"{path}.{name}" if path else name
    elif type(value) is list:
        items = None if schema is None else schema.items
        if lenient and items is None:
            return
        for index, item in enumerate(value):
            yield from unknown_fields(item, items, f"{path}[{index}]", lenient=lenient)

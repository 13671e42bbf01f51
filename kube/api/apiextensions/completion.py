"""Removes unknown fields and forbidden nulls from the JSON trees of custom resources, and fills in defaults.

Nothing is changed in place, and a tree that needs no change is returned as it is. Source of the semantics:
apiextensions-apiserver's pkg/apiserver/schema, packages pruning and defaulting.
"""

from collections.abc import Iterator
from operator import is_
from typing import Any, Final

from kube.api.apiextensions.custom_object import COMMON_FIELDS
from kube.api.apiextensions.schema import StructuralSchema
from kube.apimachinery.errors import request_entity_too_large
from kube.apimachinery.json.body_limits import MAX_BYTES
from kube.apimachinery.json.text import JsonTree
from kube.base.concurrency.cost import charge_loop_work_budget

_ABSENT: Final = sentinel("_ABSENT")
_JSON_CONTAINER_TYPES: Final = (dict, list)
_OVERHEAD_BYTES_PER_DEFAULT: Final = 8
"""Added to the size of each applied default, so that many tiny defaults also reach the size limit."""


def prune_and_default(value: JsonTree, schema: StructuralSchema | None) -> JsonTree:
    """Returns the value with defaults applied and unknown fields pruned. Without a schema, all fields are
    pruned.

    Raises ApiError (413) if the defaults exceed the request body limit. This can happen if every item of a
    long list gets defaults.
    """
    room = [MAX_BYTES]
    if type(value) is dict and schema is not None:
        return _prune_and_default_object(value, schema, False, room)
    return _prune_and_default_value(value, schema, False, room)


def _prune_and_default_value(
    value: JsonTree, schema: StructuralSchema | None, lenient: bool, room: list[int]
) -> JsonTree:
    """Prunes unknown fields from a value and applies defaults. If ``lenient`` is true, unknown top-level
    fields are kept.

    ``room`` is a one-item list that holds how many more bytes the defaults may add.
    """
    if type(value) is dict:
        if schema is None:
            return {} if value else value
        return _prune_and_default_object(value, schema, lenient, room)
    if type(value) is list:
        return _prune_and_default_list(value, schema, lenient, room)
    return value


def _prune_and_default_object(
    value: dict[str, Any], schema: StructuralSchema, lenient: bool, room: list[int]
) -> dict[str, Any]:
    lenient = lenient or schema.preserves_unknown
    changes: dict[str, Any] = {}
    fields = schema.fields
    for name, item in value.items():
        if name in fields or schema.is_open:
            if item is None:
                completed = _get_null_field_replacement(schema.child(name), room)
            elif type(item) in _JSON_CONTAINER_TYPES:
                completed = _prune_and_default_value(
                    item, fields.get(name) or schema.additional_properties_schema, False, room
                )
            else:
                continue
        elif lenient or (schema.is_embedded and name in COMMON_FIELDS):
            continue
        else:
            completed = _ABSENT
        if completed is not item:
            changes[name] = completed
    for name in schema.fields_with_defaults:
        if name not in value:
            changes[name] = _build_default_within_size_limit(schema.child(name), room, name)
    if not changes:
        return value
    return {name: item for name, item in (value | changes).items() if item is not _ABSENT}


def _get_null_field_replacement(schema: StructuralSchema | None, room: list[int]) -> JsonTree:
    """Returns the value to use for a null field. A nullable field stays null. Any other field gets its
    default, or ``_ABSENT`` if it has no default, which removes the field.
    """
    if schema is None or schema.preserves_null_value:
        return None
    return _build_default_within_size_limit(schema, room) if schema.has_default else _ABSENT


def _build_default_within_size_limit(
    schema: StructuralSchema | None, room: list[int], name: str = ""
) -> JsonTree:
    assert schema is not None
    size = _OVERHEAD_BYTES_PER_DEFAULT + len(name) + len(schema.source.default)
    charge_loop_work_budget(size)
    room[0] -= size
    if room[0] < 0:
        raise request_entity_too_large(f"limit is {MAX_BYTES} bytes of defaults from the schema")
    return _prune_and_default_value(schema.declared_default, schema, False, room)


def _prune_and_default_list(
    value: list[Any], schema: StructuralSchema | None, lenient: bool, room: list[int]
) -> list[Any]:
    items = None if schema is None else schema.items
    if schema is not None and (lenient or schema.preserves_unknown):
        if items is None:
            return value
        lenient = True
    completed = [
        _build_default_within_size_limit(items, room)
        if item is None and items is not None and not items.preserves_null_value
        else _prune_and_default_value(item, items, lenient, room)
        for item in value
    ]
    return value if all(map(is_, completed, value)) else completed


def iter_unknown_field_paths(
    value: JsonTree, schema: StructuralSchema | None, path: str = "", *, lenient: bool = False
) -> Iterator[str]:
    """Yields the paths of the fields that ``prune_and_default`` would prune because they are not in the schema."""
    if schema is not None:
        lenient = lenient or schema.preserves_unknown
    if type(value) is dict:
        for name, item in value.items():
            if schema is not None and schema.is_embedded and name in COMMON_FIELDS:
                continue
            if schema is not None and (name in schema.fields or schema.is_open):
                if type(item) in _JSON_CONTAINER_TYPES:
                    at = f"{path}.{name}" if path else name
                    yield from iter_unknown_field_paths(item, schema.child(name), at)
            elif not lenient:
                yield f"{path}.{name}" if path else name
    elif type(value) is list:
        items = None if schema is None else schema.items
        if lenient and items is None:
            return
        for index, item in enumerate(value):
            yield from iter_unknown_field_paths(item, items, f"{path}[{index}]", lenient=lenient)

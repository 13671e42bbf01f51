"""Checks that an applied configuration fits the schema."""

from collections.abc import Callable, Mapping
from typing import Any, Final

from kube.apimachinery.gofmt import format_value
from kube.apimachinery.json.text import JsonTree
from kube.apimachinery.managedfields.elements import (
    COST_PER_ITEM,
    InvalidListItemError,
    classify_as_map_list_or_scalar,
    list_item_path_element,
)
from kube.apimachinery.managedfields.fieldsets import Path, format_path
from kube.apimachinery.managedfields.schema import STRING, ListSchema, MapSchema, Scalar, SchemaNode
from kube.base.concurrency.cost import charge_loop_work_budget


def find_schema_errors(node: SchemaNode, tree: JsonTree) -> list[str]:
    """Returns error messages for values of the wrong type, unknown fields and duplicate list items."""
    found: list[str] = []
    _check_value_against_schema(node, tree, (), found)
    return found


def format_errors(found: list[str]) -> str:
    """Joins the error messages into one."""
    return found[0] if len(found) == 1 else "\n  ".join(("errors:", *found))


def _check_value_against_schema(node: SchemaNode, value: JsonTree, path: Path, found: list[str]) -> None:
    if value is None:
        return
    form = classify_as_map_list_or_scalar(node, value)
    if form == "map" and node.map is not None:
        if isinstance(value, dict):
            _check_map(node.map, value, path, found)
        else:
            _add_error(found, path, f"expected map, got {_format_go_value(value)}")
    elif form == "list" and node.list is not None:
        if isinstance(value, list):
            _validate_list_items(node.list, value, path, found)
        else:
            _add_error(found, path, f"expected list, got {_format_go_value(value)}")
    elif (why := _SCALARS[node.scalar](value)) is not None:
        _add_error(found, path, why)


def _check_map(kind: MapSchema, value: dict[str, JsonTree], path: Path, found: list[str]) -> None:
    charge_loop_work_budget(COST_PER_ITEM * len(value))
    fields = kind.fields
    for key, below in value.items():
        child = fields.get(key) or kind.element
        if child is None:
            _add_error(found, (*path, f"f:{key}"), "field not declared in schema")
            return
        if child is not STRING or below.__class__ is not str:
            _check_value_against_schema(child, below, (*path, f"f:{key}"), found)


def _validate_list_items(kind: ListSchema, value: list[JsonTree], path: Path, found: list[str]) -> None:
    charge_loop_work_budget(COST_PER_ITEM * len(value))
    seen: set[str] = set()
    for index, item in enumerate(value):
        element = f"i:{index}"
        if kind.relation != "atomic":
            try:
                element = list_item_path_element(kind, item)
            except InvalidListItemError as error:
                _add_error(found, path, f"element {index}: {error}")
                return
            if element in seen:
                _add_error(found, path, f"duplicate entries for key {format_path((element,))}")
            seen.add(element)
        _check_value_against_schema(kind.element, item, (*path, element), found)


def _add_error(found: list[str], path: Path, why: str) -> None:
    found.append(f"{format_path(path)}: {why}" if path else why)


def _format_go_value(value: Any) -> str:
    """Formats a value as ``&{...}``, to match upstream's error messages."""
    return f"&{{{format_value(value)}}}"


def _is_number(value: Any) -> bool:
    return isinstance(value, int | float) and not isinstance(value, bool)


def _go_type_name(value: Any) -> str:
    match value:
        case bool():
            return "bool"
        case str():
            return "string"
        case dict():
            return "map[string]interface {}"
        case list():
            return "[]interface {}"
        case _:
            return "int64" if isinstance(value, int) else "float64"


_SCALARS: Final[Mapping[Scalar, Callable[[Any], str | None]]] = frozendict(
    {
        "": lambda _: None,
        "string": lambda value: (
            None
            if isinstance(value, str)
            else f"expected string, got &value.valueUnstructured{{Value:{format_value(value)}}}"
        ),
        "boolean": lambda value: (
            None if isinstance(value, bool) else f"expected boolean, got {_format_go_value(value)}"
        ),
        "numeric": lambda value: (
            None if _is_number(value) else f"expected numeric (int or float), got {_go_type_name(value)}"
        ),
        "untyped": lambda value: (
            f"expected any scalar, got {_format_go_value(value)}" if isinstance(value, dict | list) else None
        ),
    }
)

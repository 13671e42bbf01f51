"""Checks that an applied configuration fits the schema."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Final

from kube.apimachinery.gofmt import plain
from kube.apimachinery.json.text import JsonTree
from kube.apimachinery.managedfields.elements import PART, ElementError, element_of, form_of
from kube.apimachinery.managedfields.fieldsets import Path, show
from kube.apimachinery.managedfields.schema import STRING, List, Map, Node, Scalar
from kube.base.cost import spend


def problems(node: Node, tree: JsonTree) -> list[str]:
    """Returns error messages for values of the wrong type, unknown fields and duplicate list items."""
    found: list[str] = []
    _check(node, tree, (), found)
    return found


def complaint(found: list[str]) -> str:
    """Joins the error messages into one."""
    return found[0] if len(found) == 1 else "\n  ".join(("errors:", *found))


def _check(node: Node, value: JsonTree, path: Path, found: list[str]) -> None:
    if value is None:
        return
    form = form_of(node, value)
    if form == "map" and node.map is not None:
        if isinstance(value, dict):
            _check_map(node.map, value, path, found)
        else:
            _add(found, path, f"expected map, got {_go(value)}")
    elif form == "list" and node.list is not None:
        if isinstance(value, list):
            _check_list(node.list, value, path, found)
        else:
            _add(found, path, f"expected list, got {_go(value)}")
    elif (why := _SCALARS[node.scalar](value)) is not None:
        _add(found, path, why)


def _check_map(kind: Map, value: dict[str, JsonTree], path: Path, found: list[str]) -> None:
    spend(PART * len(value))
    fields = kind.fields
    for key, below in value.items():
        child = fields.get(key) or kind.element
        if child is None:
            _add(found, (*path, f"f:{key}"), "field not declared in schema")
            return
        if child is not STRING or below.__class__ is not str:
            _check(child, below, (*path, f"f:{key}"), found)


def _check_list(kind: List, value: list[JsonTree], path: Path, found: list[str]) -> None:
    spend(PART * len(value))
    seen: set[str] = set()
    for index, item in enumerate(value):
        element = f"i:{index}"
        if kind.relation != "atomic":
            try:
                element = element_of(kind, item)
            except ElementError as error:
                _add(found, path, f"element {index}: {error}")
                return
            if element in seen:
                _add(found, path, f"duplicate entries for key {show((element,))}")
            seen.add(element)
        _check(kind.element, item, (*path, element), found)


def _add(found: list[str], path: Path, why: str) -> None:
    found.append(f"{show(path)}: {why}" if path else why)


def _go(value: Any) -> str:
    """Formats a value the way Go prints upstream's value wrapper: ``&{...}``."""
    return f"&{{{plain(value)}}}"


def _is_number(value: Any) -> bool:
    return isinstance(value, int | float) and not isinstance(value, bool)


def _kind(value: Any) -> str:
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


_SCALARS: Final[Mapping[Scalar, Callable[[Any], str | None]]] = {
    "": lambda _: None,
    "string": lambda value: (
        None
        if isinstance(value, str)
        else f"expected string, got &value.valueUnstructured{{Value:{plain(value)}}}"
    ),
    "boolean": lambda value: None if isinstance(value, bool) else f"expected boolean, got {_go(value)}",
    "numeric": lambda value: (
        None if _is_number(value) else f"expected numeric (int or float), got {_kind(value)}"
    ),
    "untyped": lambda value: (
        f"expected any scalar, got {_go(value)}" if isinstance(value, dict | list) else None
    ),
}

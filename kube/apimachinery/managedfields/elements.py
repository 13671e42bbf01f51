"""Path elements for the items of merged lists, and equality of JSON values."""

from typing import Any, Final

from kube.apimachinery.json.text import JsonTree
from kube.apimachinery.managedfields.fieldsets import encode_list_key_path_element, path_element_for_set_value
from kube.apimachinery.managedfields.schema import ListSchema, SchemaNode
from kube.apimachinery.patch.json_patch import json_values_equal
from kube.apimachinery.serializer import encode

COST_PER_ITEM: Final = 10
"""The estimated CPU time to visit one map entry or list item, in the units of `kube.base.concurrency.cost`."""


class AbsentSentinel:
    """The type of ABSENT."""


ABSENT: Final = AbsentSentinel()
"""A sentinel for a missing value, as opposed to null."""


class InvalidListItemError(ValueError):
    """Raised for an item that is not valid in an associative list."""


def list_item_path_element(kind: ListSchema, item: JsonTree) -> str:
    """Returns the path element that identifies an item of an associative list. Raises InvalidListItemError."""
    if kind.relation == "set":
        return _path_element_for_set_item(item)
    if not isinstance(item, dict):
        why = "a null element" if item is None else "non-map elements"
        raise InvalidListItemError(f"associative list with keys may not have {why}")
    values: dict[str, Any] = {}
    for name, default in kind.keys:
        value = item.get(name, default)
        if value is not None or name in item:
            values[name] = value
    if not values:
        names = " ".join(f'"{name}"' for name, _ in kind.keys)
        raise InvalidListItemError(
            f"associative list with keys has an element that omits all key fields [{names}]"
            " (and doesn't have default values for any key fields)"
        )
    return encode_list_key_path_element(values)


def _path_element_for_set_item(item: JsonTree) -> str:
    if isinstance(item, dict):
        raise InvalidListItemError("associative list without keys has an element that's a map type")
    if isinstance(item, list):
        raise InvalidListItemError("not supported: associative list with lists as elements")
    if item is None:
        raise InvalidListItemError("associative list without keys has an element that's an explicit null")
    return path_element_for_set_value(item)


def values_equal(left: JsonTree, right: JsonTree) -> bool:
    """Returns whether two JSON values are equal. Unlike in Python, true does not equal 1."""
    if left is right:
        return True
    if left != right:
        return False
    if type(left) is type(right) and not isinstance(left, dict | list):
        return True
    return encode(left) == encode(right) or json_values_equal(left, right)


def classify_as_map_list_or_scalar(node: SchemaNode, value: JsonTree) -> str:
    """Classifies the value as "map", "list" or "scalar". For null, or for a value that does not fit the
    schema, the schema's own type is returned.
    """
    if isinstance(value, dict):
        if node.map is not None:
            return "map"
    elif isinstance(value, list):
        if node.list is not None:
            return "list"
    elif value is not None and node.scalar:
        return "scalar"
    return "map" if node.map is not None else "scalar" if node.scalar else "list"

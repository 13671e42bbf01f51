"""Compares two objects without encoding them, and skips the subtrees that they share.

The results are field trees, which have the structure of ``fieldsV1``. They may share parts, so they must not be
changed. ``compare`` has the general algorithm, which also handles what raises UnusualChangeError here.
"""

from collections.abc import Callable
from functools import cache
from itertools import compress
from operator import attrgetter, is_not
from typing import Any, Final

from msgspec import NODEFAULT, Raw, Struct
from msgspec.structs import astuple

from kube.apimachinery.json.text import parse_json
from kube.apimachinery.managedfields.elements import (
    ABSENT,
    COST_PER_ITEM,
    list_item_path_element,
    values_equal,
)
from kube.apimachinery.managedfields.fieldsets import LEAF, SELF_MEMBER_KEY, FieldTree, sort_elements
from kube.apimachinery.managedfields.schema import ListSchema, MapSchema, SchemaNode
from kube.base.cache import memoize
from kube.base.concurrency.cost import charge_loop_work_budget

_STRUCT_METACLASS: Final = type(Struct)
"""Comparing with it is faster than ``isinstance``."""
_SEQUENCES: Final = (tuple, list)
_SCALARS: Final = frozenset((str, int, float, bool, bytes, type(None)))

_Child = tuple[str, Any, SchemaNode | None, Any]
"""A path element, the index of its value, its schema or None for a leaf, and the value that stands for its absence."""


class UnusualChangeError(ValueError):
    """A list has duplicate keys, or a value has changed between a scalar, a map and a list."""


def diff_objects(
    node: SchemaNode, old: Any, new: Any, ignored: FieldTree = LEAF
) -> tuple[FieldTree, FieldTree]:
    """Returns the fields below ``node`` that were added or modified, and those that were removed.

    The leaves of ``ignored`` are skipped, with all fields below them. Raises ValueError.
    """
    changed: FieldTree = {}
    removed: FieldTree = {}
    children, old_values, new_values = _pair_children(node, old, new)
    for element, index, child, absent in children:
        if element in ignored and ignored[element] is LEAF:
            continue
        before, after = old_values[index], new_values[index]
        if before is absent:
            changed[element] = LEAF if child is None else _collect_fields(child, after)
        elif after is absent:
            removed[element] = LEAF if child is None else _collect_fields(child, before)
        elif before == after and (absent is not ABSENT or _is_same_json(before, after)):
            continue
        elif child is None or (before.__class__ in _SCALARS and after.__class__ in _SCALARS):
            changed[element] = LEAF
        else:
            changed_below, removed_below = diff_objects(child, before, after, ignored.get(element, LEAF))
            if changed_below:
                changed[element] = changed_below
            if removed_below:
                removed[element] = removed_below
    return changed, removed


def _is_same_json(before: Any, after: Any) -> bool:
    """Tells ``true`` from 1, which only untyped values can confuse."""
    return before.__class__.__class__ is _STRUCT_METACLASS or values_equal(before, after)


def _pair_children(node: SchemaNode, old: Any, new: Any) -> tuple[list[_Child], Any, Any]:
    """Returns the children that are not identical, in the order of ``fieldsV1``, and the old and new values."""
    cls = old.__class__
    if cls.__class__ is _STRUCT_METACLASS and new.__class__ is cls:
        before, after = astuple(old), astuple(new)
        return sorted(compress(_describe_struct(node.map, cls)[0], map(is_not, before, after))), before, after
    left, right = _index_children(node, old), _index_children(node, new)
    if left is None or right is None or (node.map and node.list and new.__class__ is not cls):
        raise UnusualChangeError
    children = [
        (element, element, _find_child(node, element), ABSENT)
        for element in sort_elements(left | right)
        if left.setdefault(element, ABSENT) is not right.setdefault(element, ABSENT)
    ]
    return children, left, right


def _collect_fields(node: SchemaNode, value: Any) -> FieldTree:
    """Returns the tree of a field and of everything below it."""
    tree = {SELF_MEMBER_KEY: LEAF}
    if value.__class__.__class__ is _STRUCT_METACLASS:
        children, absent = _describe_struct(node.map, value.__class__)
        values = astuple(value)
        for element, index, child, _ in sorted(compress(children, map(is_not, values, absent))):
            tree[element] = LEAF if child is None else _collect_fields(child, values[index])
    elif indexed := _index_children(node, value):
        for element in sort_elements(indexed):
            below = indexed[element]
            child = None if below.__class__ in _SCALARS else _find_child(node, element)
            tree[element] = LEAF if child is None else _collect_fields(child, below)
    return tree if len(tree) > 1 else LEAF


def _index_children(node: SchemaNode, value: Any) -> dict[str, Any] | None:
    """Returns the items of a map or a list by path element, or None if the value is owned only as a whole."""
    if value.__class__ is Raw:
        value = parse_json(bytes(value))
    if node.map is not None and isinstance(value, dict) and not node.map.atomic:
        charge_loop_work_budget(COST_PER_ITEM * len(value))
        return {f"f:{key}": each for key, each in value.items()}
    kind = node.list
    if kind is None or not isinstance(value, _SEQUENCES) or kind.relation == "atomic":
        return None
    charge_loop_work_budget(COST_PER_ITEM * len(value))
    if value and value[0].__class__.__class__ is _STRUCT_METACLASS:
        get_key, encode_key = _describe_key(kind, value[0].__class__)
        indexed = {encode_key(get_key(each)): each for each in value}
    else:
        indexed = {list_item_path_element(kind, each): each for each in value}
    if len(indexed) < len(value):
        raise UnusualChangeError
    return indexed


def _find_child(node: SchemaNode, element: str) -> SchemaNode | None:
    if element[0] == "f":
        assert node.map is not None
        return _unless_atomic(node.map.child(element[2:]))
    assert node.list is not None
    return _unless_atomic(node.list.element)


def _unless_atomic(node: SchemaNode) -> SchemaNode | None:
    has_fields = node.map is not None and not node.map.atomic
    has_items = node.list is not None and node.list.relation != "atomic"
    return node if has_fields or has_items else None


def _list_struct_fields(cls: Any) -> list[tuple[str, str, Any]]:
    """Returns the JSON name and the attribute of each field, and the value for which the encoder omits it."""
    defaults = dict(zip(reversed(cls.__struct_fields__), reversed(cls.__struct_defaults__), strict=False))
    names = zip(cls.__struct_encode_fields__, cls.__struct_fields__, strict=True)
    return [(name, attribute, defaults.get(attribute, NODEFAULT)) for name, attribute in names]


@cache
def _describe_struct(kind: MapSchema | None, cls: Any) -> tuple[list[_Child], list[Any]]:
    """Returns the children and their absent values, in the order of ``astuple``."""
    if kind is None:
        raise UnusualChangeError
    fields = _list_struct_fields(cls)
    children = [
        (f"f:{name}", index, _unless_atomic(kind.child(name)), absent)
        for index, (name, _, absent) in enumerate(fields)
    ]
    return children, [absent for _, _, absent in fields]


@cache
def _describe_key(kind: ListSchema, cls: Any) -> tuple[Callable[[Any], Any], Callable[[Any], str]]:
    """Returns a function that reads the key of a list's item, and one that turns it into a path element."""
    fields = [each for each in _list_struct_fields(cls) if each[0] in dict(kind.keys)]
    if not fields:
        raise UnusualChangeError

    @memoize(64)
    def encode_key(key: Any) -> str:
        pairs = zip(fields, key if len(fields) > 1 else (key,), strict=True)
        return list_item_path_element(
            kind, {name: value for (name, _, absent), value in pairs if value is not absent}
        )

    return attrgetter(*(attribute for _, attribute, _ in fields)), encode_key

"""The fields in which two structs differ, for the most frequent writes.

Heartbeats and progress only replace values by other values. For all other writes, JSON trees are compared, which takes
longer.
"""

from functools import cache
from typing import Any

from msgspec import Struct
from msgspec.structs import astuple

from kube.apimachinery.managedfields.elements import PART
from kube.apimachinery.managedfields.fieldsets import FieldSet, Path, key_element
from kube.apimachinery.managedfields.schema import STRING, List, Map, Node
from kube.base.cost import spend

_SCALARS = frozenset((str, int, float, bool))
_STRUCTS = type(Struct)
"""The class of struct types. Asking for it is faster than `isinstance`."""
_FEW = 64


def _has_texts(node: Node) -> bool:
    return node.map is not None and node.map.element is STRING


def replaced_values(node: Node, old: Struct, new: Struct) -> FieldSet | None:
    """Returns the fields whose values were replaced by others, or None if fields or items have come or gone."""
    found: list[Path] = []
    if node.map is None or not _compare(node.map, old, new, (), found):
        return None
    return frozenset(found)


def _compare(kind: Map, old: Struct, new: Struct, path: Path, found: list[Path]) -> bool:
    """Collects the fields. Returns False for changes that are not only other values."""
    cls = old.__class__
    if new.__class__ is not cls:
        return False
    fields = zip(_members_of(kind, cls), astuple(old), astuple(new))  # noqa: B905  # `strict` takes as long as the loop
    for (element, node, is_whole), before, after in fields:
        if before is after or before == after:
            continue
        form = before.__class__
        if not before or not after or after.__class__ is not form or node is None:
            return False  # a field has come or gone, because a zero may be absent
        if is_whole or form in _SCALARS:
            found.append((*path, element))
        elif form.__class__ is _STRUCTS:
            if node.map is None or not _compare(node.map, before, after, (*path, element), found):
                return False
        elif not _compare_parts(node, before, after, (*path, element), found):
            return False
    return True


@cache
def _members_of(kind: Map, cls: type[Struct]) -> tuple[tuple[str, Node | None, bool], ...]:
    """The path element of each field of a struct, its type, and whether it has one owner for all its parts. The schema may
    lack a field.
    """
    nodes = [(name, kind.fields.get(name)) for name in cls.__struct_encode_fields__]
    return tuple((f"f:{name}", node, node is not None and node.is_atomic) for name, node in nodes)


def _compare_parts(node: Node, old: Any, new: Any, path: Path, found: list[Path]) -> bool:
    """The same for maps and lists whose parts have owners of their own."""
    if isinstance(old, dict):
        return _compare_texts(old, new, path, found)
    return (
        isinstance(old, tuple) and node.list is not None and _compare_items(node.list, old, new, path, found)
    )


def _compare_texts(old: dict[str, Any], new: dict[str, Any], path: Path, found: list[Path]) -> bool:
    """The same for maps of texts, such as labels."""
    if old.keys() != new.keys():
        return False
    spend(PART * len(new))
    for key, value in new.items():
        if value.__class__ is not str:
            return False
        if value != old[key]:
            found.append((*path, f"f:{key}"))
    return True


def _compare_items(kind: List, old: Any, new: Any, path: Path, found: list[Path]) -> bool:
    """The same for lists with the same keys in the same order."""
    if kind.relation != "map" or kind.element.map is None or len(old) != len(new):
        return False
    for before, after in zip(old, new, strict=True):
        if before == after:
            continue
        key = {name: getattr(before, field, None) for name, field in _keys_of(kind, before.__class__)}
        if not all(key.values()):
            return False
        for name, field in _keys_of(kind, before.__class__):
            if getattr(after, field, None) != key[name]:
                return False
        element = key_element(key)
        if not _compare(kind.element.map, before, after, (*path, element), found):
            return False
    return True


@cache
def _keys_of(kind: List, cls: type[Struct]) -> tuple[tuple[str, str], ...]:
    """The names in JSON and in Python of the fields that make the key of an item."""
    fields = dict(zip(cls.__struct_encode_fields__, cls.__struct_fields__, strict=True))
    return tuple((name, fields.get(name, "")) for name, _ in kind.keys)

"""A fast path for finding the changed fields between two structs.

The most frequent writes, such as heartbeats and progress updates, only replace the values of existing fields.
Writes that add or remove fields fall back to a slower comparison of JSON trees.
"""

from functools import cache
from typing import Any

from msgspec import Struct
from msgspec.structs import astuple

from kube.apimachinery.managedfields.elements import COST_PER_ITEM
from kube.apimachinery.managedfields.fieldsets import FieldSet, Path, encode_list_key_path_element
from kube.apimachinery.managedfields.schema import ListSchema, MapSchema, SchemaNode
from kube.base.concurrency.cost import charge_loop_work_budget

_SCALARS = frozenset((str, int, float, bool))
_STRUCT_METACLASS = type(Struct)
"""The metaclass of Structs, used for a type check that is faster than `isinstance`."""
_FEW = 64


def find_changed_value_paths(node: SchemaNode, old: Struct, new: Struct) -> FieldSet | None:
    """Returns the paths of the fields whose values changed, or None if any field or item was added or removed."""
    found: list[Path] = []
    if node.map is None or not _collect_changed_field_paths(node.map, old, new, (), found):
        return None
    return frozenset(found)


def _collect_changed_field_paths(
    kind: MapSchema, old: Struct, new: Struct, path: Path, found: list[Path]
) -> bool:
    """Appends the paths of changed fields to ``found``. Returns False if a field or item was added or removed."""
    cls = old.__class__
    if new.__class__ is not cls:
        return False
    fields = zip(_struct_field_schema_nodes(kind, cls), astuple(old), astuple(new))  # noqa: B905  # strict=True would double the time of this hot loop
    for (element, node, is_whole), before, after in fields:
        if before is after or before == after:
            continue
        form = before.__class__
        if not before or not after or after.__class__ is not form or node is None:
            # An empty value can mean unset, so the field may have been added or removed.
            return False
        if is_whole or form in _SCALARS:
            # A struct without any field set is truthy, but it can mean unset too.
            if form.__class__ is _STRUCT_METACLASS and form() in (before, after):
                return False
            found.append((*path, element))
        elif form.__class__ is _STRUCT_METACLASS:
            if node.map is None or not _collect_changed_field_paths(
                node.map, before, after, (*path, element), found
            ):
                return False
        elif not _collect_collection_changes(node, before, after, (*path, element), found):
            return False
    return True


@cache
def _struct_field_schema_nodes(
    kind: MapSchema, cls: type[Struct]
) -> tuple[tuple[str, SchemaNode | None, bool], ...]:
    """Returns each struct field's path element, its schema node (None if unknown) and whether it is atomic."""
    nodes = [(name, kind.fields.get(name)) for name in cls.__struct_encode_fields__]
    return tuple((f"f:{name}", node, node is not None and node.is_atomic) for name, node in nodes)


def _collect_collection_changes(node: SchemaNode, old: Any, new: Any, path: Path, found: list[Path]) -> bool:
    """Compares two non-atomic maps or lists, appending changed paths to ``found``. Returns False if their
    keys differ.
    """
    if isinstance(old, dict):
        return _compare_string_maps(old, new, path, found)
    return (
        isinstance(old, tuple)
        and node.list is not None
        and _compare_keyed_lists(node.list, old, new, path, found)
    )


def _compare_string_maps(old: dict[str, Any], new: dict[str, Any], path: Path, found: list[Path]) -> bool:
    """Compares two string maps, such as labels, appending changed paths to ``found``. Returns False if their
    keys differ.
    """
    if old.keys() != new.keys():
        return False
    charge_loop_work_budget(COST_PER_ITEM * len(new))
    for key, value in new.items():
        if value.__class__ is not str:
            return False
        if value != old[key]:
            found.append((*path, f"f:{key}"))
    return True


def _compare_keyed_lists(kind: ListSchema, old: Any, new: Any, path: Path, found: list[Path]) -> bool:
    """Compares two keyed lists, appending changed paths to ``found``. Returns False unless they have the same
    keys in the same order.
    """
    if kind.relation != "map" or kind.element.map is None or len(old) != len(new):
        return False
    for before, after in zip(old, new, strict=True):
        if before == after:
            continue
        key = {name: getattr(before, field, None) for name, field in _list_key_fields(kind, before.__class__)}
        if not all(key.values()):
            return False
        for name, field in _list_key_fields(kind, before.__class__):
            if getattr(after, field, None) != key[name]:
                return False
        element = encode_list_key_path_element(key)
        if not _collect_changed_field_paths(kind.element.map, before, after, (*path, element), found):
            return False
    return True


@cache
def _list_key_fields(kind: ListSchema, cls: type[Struct]) -> tuple[tuple[str, str], ...]:
    """Returns the JSON name and Python name of each key field of a list's items."""
    fields = dict(zip(cls.__struct_encode_fields__, cls.__struct_fields__, strict=True))
    return tuple((name, fields.get(name, "")) for name, _ in kind.keys)

"""Computes the fields in which two objects differ, and the field set of an object."""

import msgspec

from kube.apimachinery.json.text import JsonTree
from kube.apimachinery.managedfields.elements import (
    ABSENT,
    COST_PER_ITEM,
    classify_as_map_list_or_scalar,
    list_item_path_element,
    values_equal,
)
from kube.apimachinery.managedfields.fieldsets import FieldSet, Path
from kube.apimachinery.managedfields.schema import DEDUCED, ListSchema, MapSchema, SchemaNode
from kube.base.concurrency.cost import charge_loop_work_budget


class FieldSetComparison(msgspec.Struct, frozen=True):
    """The fields that were added, modified and removed between two objects."""

    added: FieldSet
    modified: FieldSet
    removed: FieldSet


def compare_objects(node: SchemaNode, old: JsonTree, new: JsonTree) -> FieldSetComparison:
    """Compares two valid trees of a type. Raises InvalidListItemError."""
    walk = _CompareWalker()
    walk.visit(node, old, new, ())
    return FieldSetComparison(
        _to_field_set(walk.added), _to_field_set(walk.modified), _to_field_set(walk.removed)
    )


def _to_field_set(paths: list[Path]) -> FieldSet:
    """Returns the paths as a set, without the empty root path, which has no owner."""
    return frozenset(filter(None, paths))


class _CompareWalker:
    """Walks two trees and collects the paths at which they differ."""

    def __init__(self) -> None:
        self.added: list[Path] = []
        self.modified: list[Path] = []
        self.removed: list[Path] = []

    def visit(self, node: SchemaNode, old: JsonTree, new: JsonTree, path: Path) -> None:
        if old is ABSENT:
            _collect_all_paths(node, new, path, self.added)
        elif new is ABSENT:
            _collect_all_paths(node, old, path, self.removed)
        elif not values_equal(old, new):
            before, after = (
                classify_as_map_list_or_scalar(node, old),
                classify_as_map_list_or_scalar(node, new),
            )
            if before != after:
                self._compare_unequal_values(node, before, old, new, path)
            self._compare_unequal_values(node, after, old, new, path)

    def _compare_unequal_values(
        self, node: SchemaNode, form: str, old: JsonTree, new: JsonTree, path: Path
    ) -> None:
        """Records the differences between two unequal values. ``form`` says whether to compare them as a
        "map", "list" or "scalar". A value that is not of that type is treated as empty.
        """
        if form == "map":
            kind = node.map
            old_map = old if isinstance(old, dict) else {}
            new_map = new if isinstance(new, dict) else {}
            if kind is not None and not kind.atomic and (old_map or new_map):
                self._visit_map(kind, old_map, new_map, path)
                return
        elif form == "list":
            items = node.list
            old_list = old if isinstance(old, list) else []
            new_list = new if isinstance(new, list) else []
            if items is not None and items.relation != "atomic" and (old_list or new_list):
                self._visit_list(items, old_list, new_list, path)
                return
        self.modified.append(path)

    def _visit_map(
        self, kind: MapSchema, old: dict[str, JsonTree], new: dict[str, JsonTree], path: Path
    ) -> None:
        charge_loop_work_budget(COST_PER_ITEM * (len(old) + len(new)))
        fields, other = kind.fields, kind.element or DEDUCED
        for key, value in new.items():
            held = old.get(key, ABSENT)
            if held is not value and (held != value or held.__class__ is not str):
                self.visit(fields.get(key) or other, held, value, (*path, f"f:{key}"))
        for key, value in old.items():
            if key not in new:
                _collect_all_paths(fields.get(key) or other, value, (*path, f"f:{key}"), self.removed)

    def _visit_list(self, kind: ListSchema, old: list[JsonTree], new: list[JsonTree], path: Path) -> None:
        """List items with duplicate keys are compared together, as a single value."""
        before, after = _group_by_path_element(kind, old), _group_by_path_element(kind, new)
        for element in {**before, **after}:
            left, right = before.get(element, []), after.get(element, [])
            at = (*path, element)
            if len(left) <= 1 and len(right) <= 1:
                self.visit(kind.element, left[0] if left else ABSENT, right[0] if right else ABSENT, at)
            elif len(left) > 1 and len(right) > 1:
                if not values_equal(left, right):
                    self.modified.append(at)
            elif len(left) > 1:
                if right:
                    self.visit(kind.element, ABSENT, right[0], at)
                self.removed.append(at)
            else:
                if left:
                    self.visit(kind.element, left[0], ABSENT, at)
                self.added.append(at)


def _group_by_path_element(kind: ListSchema, items: list[JsonTree]) -> dict[str, list[JsonTree]]:
    charge_loop_work_budget(COST_PER_ITEM * len(items))
    found: dict[str, list[JsonTree]] = {}
    for item in items:
        found.setdefault(list_item_path_element(kind, item), []).append(item)
    return found


def _collect_all_paths(node: SchemaNode, value: JsonTree, path: Path, found: list[Path]) -> None:
    """Appends the path of a field, and the paths of everything below it, to ``found``."""
    if value:
        if isinstance(value, dict):
            kind = node.map
            if kind is not None and not kind.atomic:
                charge_loop_work_budget(COST_PER_ITEM * len(value) + len(path))
                fields, other = kind.fields, kind.element or DEDUCED
                for key, below in value.items():
                    at = (*path, f"f:{key}")
                    if below.__class__ is dict or below.__class__ is list:
                        _collect_all_paths(fields.get(key) or other, below, at, found)
                    else:
                        found.append(at)
        elif isinstance(value, list):
            items = node.list
            if items is not None and items.relation != "atomic":
                for element, group in _group_by_path_element(items, value).items():
                    at = (*path, element)
                    if len(group) > 1:
                        found.append(at)
                    else:
                        _collect_all_paths(items.element, group[0], at, found)
    found.append(path)


def applied_field_set(node: SchemaNode, tree: JsonTree) -> FieldSet:
    """Returns the fields that an applied configuration sets: its leaves, map keys and list items.

    Raises InvalidListItemError.
    """
    found: list[Path] = []
    _collect_applied_field_paths(node, tree, (), found)
    return _to_field_set(found)


def _collect_applied_field_paths(node: SchemaNode, value: JsonTree, path: Path, found: list[Path]) -> None:
    form = classify_as_map_list_or_scalar(node, value)
    if form == "map" and node.map is not None:
        if node.map.atomic:
            found.append(path)
        elif isinstance(value, dict):
            _collect_applied_map_paths(node.map, value, path, found)
    elif form == "list" and node.list is not None:
        if node.list.relation == "atomic":
            found.append(path)
        elif isinstance(value, list):
            for element, group in _group_by_path_element(node.list, value).items():
                at = (*path, element)
                if len(group) == 1:
                    _collect_applied_field_paths(node.list.element, group[0], at, found)
                found.append(at)
    else:
        found.append(path)


def _collect_applied_map_paths(
    kind: MapSchema, value: dict[str, JsonTree], path: Path, found: list[Path]
) -> None:
    """Appends to ``found`` the field paths that a manager would own after applying this map."""
    charge_loop_work_budget(COST_PER_ITEM * len(value))
    fields, other = kind.fields, kind.element or DEDUCED
    for key, below in value.items():
        at = (*path, f"f:{key}")
        if below.__class__ is list or (below and below.__class__ is dict):
            _collect_applied_field_paths(fields.get(key) or other, below, at, found)
            # For a field declared in the schema, such as ``spec``, the manager owns only the contents.
            if key not in fields:
                found.append(at)
        else:
            found.append(at)

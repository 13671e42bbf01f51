"""Merges an applied configuration into the live object, and removes fields from an object.

The arguments are never mutated. The result shares its unchanged parts with the live object. If nothing
changes, the live object itself is returned.
"""

from collections.abc import Iterable, Iterator
from typing import Any

from kube.apimachinery.json.text import JsonTree
from kube.apimachinery.managedfields.elements import (
    ABSENT,
    COST_PER_ITEM,
    classify_as_map_list_or_scalar,
    list_item_path_element,
    values_equal,
)
from kube.apimachinery.managedfields.fieldsets import Path
from kube.apimachinery.managedfields.schema import DEDUCED, ListSchema, MapSchema, SchemaNode
from kube.base.concurrency.cost import charge_loop_work_budget


def merge_applied_into_live(node: SchemaNode, live: JsonTree, applied: JsonTree) -> JsonTree:
    """Returns ``live`` with ``applied`` merged into it. Both must be valid under the schema ``node``."""
    if live is applied:
        return live
    form = classify_as_map_list_or_scalar(node, applied)
    if applied is not None and form != classify_as_map_list_or_scalar(node, live):
        return applied
    if form == "map" and node.map is not None and not node.map.atomic:
        held = live if isinstance(live, dict) else {}
        if held or applied:
            return _merge_map(node.map, held, applied or {})
    elif form == "list" and node.list is not None and node.list.relation != "atomic":
        items = live if isinstance(live, list) else []
        if items or applied:
            return _merge_list(node.list, items, applied or [])
    return live if values_equal(live, applied) else applied


def _merge_map(
    kind: MapSchema, live: dict[str, JsonTree], applied: dict[str, JsonTree]
) -> dict[str, JsonTree]:
    charge_loop_work_budget(COST_PER_ITEM * len(applied))
    merged, fields, other = live, kind.fields, kind.element or DEDUCED
    for key, value in applied.items():
        held = live.get(key, ABSENT)
        if value == held and (value.__class__ is str or values_equal(value, held)):
            continue
        result = value if held is ABSENT else merge_applied_into_live(fields.get(key) or other, held, value)
        if result is not held:
            if merged is live:
                merged = dict(live)
            merged[key] = result
    return merged


def _merge_list(kind: ListSchema, live: list[JsonTree], applied: list[JsonTree]) -> list[JsonTree]:
    """Merges two associative lists. Applied items keep the order in which they were applied."""
    charge_loop_work_budget(COST_PER_ITEM * (len(live) + len(applied)))
    left = [list_item_path_element(kind, item) for item in live]
    wanted = {list_item_path_element(kind, item): item for item in applied}
    counts: dict[str, int] = {}
    for element in left:
        counts[element] = counts.get(element, 0) + 1
    held = {element: item for element, item in zip(left, live, strict=True) if counts[element] == 1}

    def merge_item(element: str) -> JsonTree:
        """Merges the applied item into the live item with the same key. If several live items have that key,
        the applied item replaces them.
        """
        value = wanted[element]
        return merge_applied_into_live(kind.element, held[element], value) if element in held else value

    order = _merged_list_order(left, list(wanted), counts)
    result = [merge_item(element) if place is None else live[place] for element, place in order]
    if len(result) == len(live) and all(new is old for new, old in zip(result, live, strict=True)):
        return live
    return result


def _merged_list_order(
    left: list[str], right: list[str], counts: dict[str, int]
) -> Iterator[tuple[str, int | None]]:
    """Yields (path element, index in the live list) for each item of the merged list. The index is None for
    an applied item.

    For example, live ``[a, x, b]`` and applied ``[a, b, c]`` merge to ``[a, x, b, c]``.
    """
    in_right, done = set(right), set[str]()
    shared = iter([element for element in right if element in counts])
    following = next(shared, None)
    i = j = 0
    while i < len(left) or j < len(right):
        if i < len(left) and j < len(right):
            if left[i] == right[j]:
                done.add(left[i])
                yield left[i], None
                i, j, following = i + 1, j + 1, next(shared, None)
                continue
            if left[i] in in_right and following is not None and following != left[i]:
                i += 1
                continue
        if i < len(left):
            if left[i] not in in_right:
                yield left[i], i
                i += 1
                continue
            if left[i] in done:
                i += 1
        if j < len(right):
            element = right[j]
            done.add(element)
            yield element, None
            j += 1
            if following == element:
                following = next(shared, None)


class FieldTrie:
    """A set of fields stored as a trie, for traversal alongside an object."""

    __slots__ = ("below", "members")

    def __init__(self, paths: Iterable[Path] = ()) -> None:
        self.members: set[str] = set()
        self.below: dict[str, FieldTrie] = {}
        for path in paths:
            node = self
            for element in path[:-1]:
                node = node.below.setdefault(element, FieldTrie())
            node.members.add(path[-1])


def remove_fields(node: SchemaNode, tree: JsonTree, fields: FieldTrie) -> JsonTree:
    """Returns the tree without the given fields. A list or object that becomes empty turns into null, as upstream."""
    if isinstance(tree, dict) and node.map is not None and not node.map.atomic:
        kept: dict[str, Any] = {}
        for key, value in tree.items():
            element = f"f:{key}"
            if element not in fields.members:
                below = fields.below.get(element)
                kept[key] = value if below is None else remove_fields(node.map.child(key), value, below)
        return kept or None
    if isinstance(tree, list) and node.list is not None and node.list.relation != "atomic":
        items = []
        for value in tree:
            element = list_item_path_element(node.list, value)
            if element not in fields.members:
                below = fields.below.get(element)
                items.append(value if below is None else remove_fields(node.list.element, value, below))
        return items or None
    return tree

"""Undoes the test's writes to an object of someone else, and keeps what others have written to it.

This is a three-way merge for each field. A field's edits are taken back from the last to the first, each only if the
field has the value that the edit gave it. Any other value is someone else's, and stays. If that happened between two of
the test's edits, it is their value that comes back, and not the one from before the test.

Storing the whole object and putting it back would be simpler, but would overwrite the work of others.
"""

import math
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from kube.apimachinery.patch.merge import apply_merge_patch
from kube.existing.objects import Item, Tree

type FieldPath = tuple[str, ...]

_SERVER_FIELDS: Final = (
    ("apiVersion",),
    ("metadata", "generation"),
    ("metadata", "managedFields"),
    ("metadata", "resourceVersion"),
)


class _Edit(NamedTuple):
    """None stands for a missing field."""

    before: Any
    after: Any
    is_certain: bool


@dataclass(eq=False)
class JournaledWrite:
    before: Tree
    after: Tree
    """What a dry run has predicted, until the response arrives."""
    of_status: bool = False
    is_certain: bool = False
    """False while the write is under way, and if its response was lost."""
    open_until: float = math.inf
    """Until then, the server may still carry out an uncertain write."""


@dataclass
class Change:
    """All that the test has written to one object."""

    original: Item
    managers: set[str] = field(default_factory=set)
    """The field managers of the writes."""
    writes: list[JournaledWrite] = field(default_factory=list)

    def confirm(self, write: JournaledWrite, stored: Tree) -> None:
        write.after = stored
        write.is_certain = True
        if len(self.writes) > 1 and self.writes[-1] is write:
            previous = self.writes[-2]
            # Joining writes that nothing has come between keeps the record of a renewed Lease short.
            if (
                previous.is_certain
                and previous.of_status == write.of_status
                and previous.after == write.before
            ):
                previous.after = self.writes.pop().after

    def may_still_change(self, now: float) -> bool:
        return any(not each.is_certain and now < each.open_until for each in self.writes)

    def restore(self, current: Tree) -> tuple[Tree, list[str]]:
        """Returns ``current`` without the test's writes, and the fields that keep someone else's later value."""
        fields = dict(_flatten(current))
        kept = []
        for path, edits in self._list_edits().items():
            fields[path], is_overwritten = _take_back(edits, fields.get(path))
            if is_overwritten:
                kept.append(".".join(path))
        return _unflatten(fields), sorted(kept)

    def restore_managers(self, current: Item) -> list[Tree]:
        """Returns the ``managedFields`` that give the fields back to their managers, whose next apply would
        otherwise conflict.
        """
        entries = {_identify(each): each for each in self.original.metadata.get("managedFields") or ()}
        for each in current.metadata.get("managedFields") or ():
            if each.get("manager", "") not in self.managers:
                entries[_identify(each)] = apply_merge_patch(entries.get(_identify(each)), each)
        return list(entries.values())

    def _list_edits(self) -> dict[FieldPath, list[_Edit]]:
        edits: dict[FieldPath, list[_Edit]] = {}
        for write in self.writes:
            before, after = dict(_flatten(write.before)), dict(_flatten(write.after))
            for path in before | after:
                if before.get(path) != after.get(path) and path not in _SERVER_FIELDS:
                    edit = _Edit(before.get(path), after.get(path), write.is_certain)
                    edits.setdefault(path, []).append(edit)
        return edits


def _take_back(edits: list[_Edit], value: Any) -> tuple[Any, bool]:
    """Also returns whether someone else has overwritten the test's last value."""
    is_last = True
    for edit in reversed(edits):
        if value == edit.after:
            value = edit.before
        elif value == edit.before and not edit.is_certain:
            continue  # the write never arrived
        elif (merged := _take_back_from_list(edit, value)) is not None:
            value = merged or None
        else:
            return value, is_last and all(value != each.before for each in edits)
        is_last = False
    return value, False


def _take_back_from_list(edit: _Edit, value: Any) -> list[Any] | None:
    """Others may have added their own finalizers or taints to a list. Returns None if the edit can't be told apart."""
    if not isinstance(value, list) or not isinstance(edit.before or [], list):
        return None
    if not isinstance(edit.after or [], list):
        return None
    before, after = edit.before or [], edit.after or []
    added = [each for each in after if each not in before]
    removed = [each for each in before if each not in after and each not in value]
    if removed and any(each not in value for each in added):
        return None  # the test has edited an element, and so has someone else
    return [each for each in value if each not in added] + removed


def _flatten(tree: Tree, prefix: FieldPath = ()) -> Iterator[tuple[FieldPath, Any]]:
    """A list or an empty map is one value."""
    for key, value in tree.items():
        if isinstance(value, dict) and value:
            yield from _flatten(value, (*prefix, key))
        else:
            yield (*prefix, key), value


def _unflatten(fields: dict[FieldPath, Any]) -> Tree:
    tree: Tree = {}
    for path in sorted(fields, key=len):
        if fields[path] is None:
            continue
        parent = tree
        for key in path[:-1]:
            if not (isinstance(parent.get(key), dict) and parent[key]):
                parent[key] = {}
            parent = parent[key]
        parent[path[-1]] = fields[path]
    return tree


def _identify(entry: Tree) -> tuple[object, ...]:
    return entry.get("manager"), entry.get("operation"), entry.get("subresource")

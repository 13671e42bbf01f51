"""Updates and applies change the owners of fields as structured-merge-diff's merge.Updater does."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final, NamedTuple, Protocol

from kube.apimachinery.json.text import JsonTree
from kube.apimachinery.managedfields.compare import Comparison, compare, field_set
from kube.apimachinery.managedfields.elements import PART, same
from kube.apimachinery.managedfields.fieldsets import EMPTY, FieldSet, Path
from kube.apimachinery.managedfields.merge import Selection, merge, remove
from kube.apimachinery.managedfields.schema import Node
from kube.base.cache import memoize
from kube.base.cost import spend

Filter = Callable[[FieldSet], FieldSet]
"""Leaves out the fields that a write can't change: status in an update of the object itself, for example."""


class Manager(NamedTuple):
    """Identifies an owner. ``api_version`` is empty for an applier, which has one entry for all versions."""

    name: str
    operation: str
    api_version: str = ""
    subresource: str = ""


class Owned(NamedTuple):
    """The fields of one owner, by their names in one API version."""

    fields: FieldSet
    api_version: str
    is_applied: bool


Owners = dict[Manager, Owned]


class MissingVersionError(Exception):
    """An API version in which the kind is not served any more. Its owners are forgotten."""


class RemovedVersionError(Exception):
    """An owner has used a version that its CRD no longer has.

    As in Kubernetes, an apply then fails, and an update clears the managed fields. Operators that migrate their CRDs
    test that they prevent this.
    """


class Versions(Protocol):
    """The API versions of one kind. Both methods raise MissingVersionError."""

    def node(self, api_version: str) -> Node:
        """The schema of a version."""

    def convert(self, tree: JsonTree, api_version: str) -> JsonTree:
        """An object of any version in the given one."""


class Conflict(NamedTuple):
    """A field that an apply would change, and its present owner."""

    manager: Manager
    path: Path


class ConflictsError(Exception):
    """An apply changes fields of others, and is not forced."""

    def __init__(self, conflicts: Iterable[Conflict]) -> None:
        super().__init__()
        self.conflicts: Final = tuple(conflicts)


Trees = Callable[[str], tuple[JsonTree, JsonTree]]
"""The object before and after a write in an API version. Both may lack parts that are equal.

Raises MissingVersionError.
"""


class Updater:
    """The writes to one resource or subresource in one API version."""

    def __init__(self, versions: Versions, api_version: str, keep: Filter, keep_elsewhere: Filter) -> None:
        """``keep_elsewhere`` is the filter for the fields of other API versions."""
        self._versions = versions
        self._version = api_version
        self.keep = keep
        self._keep_elsewhere = keep_elsewhere
        # A cache of the module would keep the schemas of deleted definitions.
        self._under_schema = memoize(256)(reconciled)

    def update(self, owners: Owners, trees: Trees, manager: Manager) -> Owners:
        """The owners after an object was replaced by another."""
        owners = self._reconciled(owners)
        changes = _Changes(self._versions, self._filter_of, trees)
        change = changes.at(self._version)
        owners = _taken(owners, changes, manager, force=True)
        held = owners[manager].fields if manager in owners else EMPTY
        fields = self.keep(held - change.removed) | change.modified | change.added
        if fields:
            owners[manager] = Owned(fields, self._version, False)
        else:
            owners.pop(manager, None)
        return owners

    def apply(
        self, owners: Owners, live: JsonTree, config: JsonTree, manager: Manager, *, force: bool
    ) -> tuple[JsonTree, Owners]:
        """``live`` with the applied configuration, and the owners. It is ``live`` itself if nothing changes.

        Raises ConflictsError.
        """
        owners = self._reconciled(owners)
        node = self._versions.node(self._version)
        merged = merge(node, live, config)
        last = owners.get(manager)
        owners[manager] = Owned(self.keep(field_set(node, config)), self._version, True)
        if last is not None and not _covers(owners[manager], last):
            merged = self._pruned(merged, owners, last)
        if merged is not live and same(live, merged):
            merged = live

        def trees(version: str) -> tuple[JsonTree, JsonTree]:
            return self._versions.convert(live, version), self._versions.convert(merged, version)

        changes = _Changes(self._versions, self._filter_of, trees)
        return merged, _taken(owners, changes, manager, force=force)

    def unchanged(self, applied: JsonTree, live: JsonTree) -> FieldSet:
        """The fields of an applied configuration that have the same values in ``live``."""
        node = self._versions.node(self._version)
        change = compare(node, applied, live)
        return field_set(node, applied) - change.modified - change.added - change.removed

    def _filter_of(self, version: str) -> Filter:
        return self.keep if version == self._version else self._keep_elsewhere

    def _reconciled(self, owners: Owners) -> Owners:
        """The owners under the present schema. Those of versions that are not served are gone."""
        found: Owners = {}
        for manager, owned in owners.items():
            try:
                node = self._versions.node(owned.api_version)
            except MissingVersionError:
                continue
            fields = self._under_schema(node, owned.fields)
            found[manager] = owned if fields is owned.fields else owned._replace(fields=fields)
        return found

    def _pruned(self, merged: JsonTree, owners: Owners, last: Owned) -> JsonTree:
        """The merged object without the fields that its manager no longer applies, if no other owner has them."""
        try:
            tree = self._versions.convert(merged, last.api_version)
            node = self._versions.node(last.api_version)
        except MissingVersionError:
            return merged
        dropped = with_parents(node, last.fields)
        pruned = remove(node, tree, Selection(dropped))
        pruned = self._versions.convert(
            self._with_owned(tree, pruned, owners, last.api_version), last.api_version
        )
        present = with_parents(node, field_set(node, tree))
        kept = with_parents(node, field_set(node, pruned))
        return self._versions.convert(
            remove(node, tree, Selection((present - kept) & dropped)), self._version
        )

    def _with_owned(self, merged: JsonTree, pruned: JsonTree, owners: Owners, first: str) -> JsonTree:
        """Gives back to ``pruned`` what has an owner, version by version; ``first`` comes first."""
        owned: dict[str, FieldSet] = {first: EMPTY}
        for each in owners.values():
            owned[each.api_version] = owned.get(each.api_version, EMPTY) | each.fields
        for version, fields in owned.items():
            if not fields:
                continue
            try:
                node = self._versions.node(version)
                merged, pruned = (self._versions.convert(tree, version) for tree in (merged, pruned))
            except MissingVersionError:
                continue
            present = with_parents(node, field_set(node, merged))
            kept = with_parents(node, field_set(node, pruned)) | with_parents(node, fields)
            pruned = remove(node, merged, Selection(present - kept))
        return pruned


class _Changes:
    """One change of an object, compared in each API version that an owner needs."""

    def __init__(self, versions: Versions, filter_of: Callable[[str], Filter], trees: Trees) -> None:
        self._versions = versions
        self._filter_of = filter_of
        self._trees = trees
        self._found: dict[str, Comparison] = {}

    def at(self, version: str) -> Comparison:
        """Raises MissingVersionError."""
        found = self._found.get(version)
        if found is None:
            whole = compare(self._versions.node(version), *self._trees(version))
            keep = self._filter_of(version)
            found = Comparison(keep(whole.added), keep(whole.modified), keep(whole.removed))
            self._found[version] = found
        return found


def _taken(owners: Owners, changes: _Changes, manager: Manager, *, force: bool) -> Owners:
    """The owners after ``manager`` has changed fields of others. Raises ConflictsError unless it is forced."""
    left: Owners = {}
    conflicts: list[Conflict] = []
    for other, owned in owners.items():
        fields = owned.fields
        if other != manager:
            try:
                change = changes.at(owned.api_version)
            except MissingVersionError:
                continue
            taken = fields & change.modified | fields & change.added
            conflicts += [Conflict(other, path) for path in taken]
            gone = fields & change.removed
            if taken or gone:
                fields = fields - taken - gone
        if fields:
            left[other] = owned if fields is owned.fields else owned._replace(fields=fields)
    if conflicts and not force:
        raise ConflictsError(conflicts)
    return left


def _covers(new: Owned, last: Owned) -> bool:
    """Whether a manager applies everything again that it applied last. Then there is nothing to prune."""
    return new.api_version == last.api_version and last.fields <= new.fields


def with_parents(node: Node, fields: FieldSet) -> FieldSet:
    """The set with all declared fields that contain a member."""
    found = set(fields)
    for path in fields:
        at: Node | None = node
        for depth, element in enumerate(path[:-1], 1):
            if at is None:
                break
            if element.startswith("f:") and at.map is not None and element[2:] in at.map.fields:
                found.add(path[:depth])
            at = _below(at, element)
    return frozenset(found)


def reconciled(node: Node, fields: FieldSet) -> FieldSet:
    """The set under a schema in which some maps and lists may have become atomic since it was written."""
    spend(PART * len(fields))
    found = frozenset([_within_atomic(node, path) for path in fields])
    return fields if found == fields else found


def _within_atomic(node: Node, path: Path) -> Path:
    """The path, up to the first part that has one owner."""
    at: Node | None = node
    for depth, element in enumerate(path):
        if at is None:
            break
        if depth and at.is_atomic:
            return path[:depth]
        at = _below(at, element)
    return path


def _below(node: Node, element: str) -> Node | None:
    """Returns the type of a part, or None if the schema does not have it."""
    if element.startswith("f:"):
        return None if node.map is None else node.map.fields.get(element[2:]) or node.map.element
    return None if node.list is None else node.list.element

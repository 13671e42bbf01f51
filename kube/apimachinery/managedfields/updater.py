"""Computes how updates and applies change field ownership, like structured-merge-diff's merge.Updater."""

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
"""Drops the fields that a write can't change, such as the status in an update of the main resource."""


class Manager(NamedTuple):
    """Identifies an owner. ``api_version`` is empty for an applier, which has one entry for all versions."""

    name: str
    operation: str
    api_version: str = ""
    subresource: str = ""


class Owned(NamedTuple):
    """The fields that one manager owns, with the API version that their paths refer to."""

    fields: FieldSet
    api_version: str
    is_applied: bool


Owners = dict[Manager, Owned]


class MissingVersionError(Exception):
    """Raised for an API version that is not served. Managers that used it are dropped."""


class RemovedVersionError(Exception):
    """Raised if a manager's entry refers to a version that has been removed from the CRD.

    As in Kubernetes, an apply then fails, and an update clears the managed fields. Operators that migrate their CRDs
    test that they prevent this.
    """


class Versions(Protocol):
    """The API versions of one kind. Both methods raise MissingVersionError."""

    def node(self, api_version: str) -> Node:
        """Returns the merge schema of a version."""

    def convert(self, tree: JsonTree, api_version: str) -> JsonTree:
        """Converts an object of any version to the given version."""


class Conflict(NamedTuple):
    """A field that an apply would change, and its present owner."""

    manager: Manager
    path: Path


class ConflictsError(Exception):
    """Raised if an apply without force would change fields that other managers own."""

    def __init__(self, conflicts: Iterable[Conflict]) -> None:
        super().__init__()
        self.conflicts: Final = tuple(conflicts)


Trees = Callable[[str], tuple[JsonTree, JsonTree]]
"""Returns the old and new object of a write in the given API version. Unchanged parts may be omitted.

Raises MissingVersionError.
"""


class Updater:
    """Computes field ownership for writes to one resource or subresource in one API version."""

    def __init__(self, versions: Versions, api_version: str, keep: Filter, keep_elsewhere: Filter) -> None:
        """``keep_elsewhere`` is the filter for the fields of other API versions."""
        self._versions = versions
        self._version = api_version
        self.keep = keep
        self._keep_elsewhere = keep_elsewhere
        # The cache is per instance, because a global one would keep the schemas of deleted CRDs alive.
        self._under_schema = memoize(256)(reconciled)

    def update(self, owners: Owners, trees: Trees, manager: Manager) -> Owners:
        """Returns the field owners after an update."""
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
        """Returns the merged object and the new owners. The object is ``live`` itself if nothing changes.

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
        """Returns the fields of an applied configuration that have the same values in ``live``."""
        node = self._versions.node(self._version)
        change = compare(node, applied, live)
        return field_set(node, applied) - change.modified - change.added - change.removed

    def _filter_of(self, version: str) -> Filter:
        return self.keep if version == self._version else self._keep_elsewhere

    def _reconciled(self, owners: Owners) -> Owners:
        """Adapts the owners' field sets to the current schema, and drops owners whose version is not served."""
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
        """Removes the fields that the manager has stopped applying, unless another manager owns them."""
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
        """Restores to ``pruned`` the fields that still have an owner, one API version at a time, starting
        with ``first``.
        """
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
    """Lazily compares the old and new object of a write, in each API version that a manager uses."""

    def __init__(self, versions: Versions, filter_of: Callable[[str], Filter], trees: Trees) -> None:
        self._versions = versions
        self._filter_of = filter_of
        self._trees = trees
        self._found: dict[str, Comparison] = {}

    def at(self, version: str) -> Comparison:
        """Returns the comparison in the given API version. Raises MissingVersionError."""
        found = self._found.get(version)
        if found is None:
            whole = compare(self._versions.node(version), *self._trees(version))
            keep = self._filter_of(version)
            found = Comparison(keep(whole.added), keep(whole.modified), keep(whole.removed))
            self._found[version] = found
        return found


def _taken(owners: Owners, changes: _Changes, manager: Manager, *, force: bool) -> Owners:
    """Removes the changed fields from the other managers. Raises ConflictsError on a conflict unless
    ``force`` is set.
    """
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
    """Returns whether the new apply includes all fields of the previous one, so that there is nothing to prune."""
    return new.api_version == last.api_version and last.fields <= new.fields


def with_parents(node: Node, fields: FieldSet) -> FieldSet:
    """Returns the set plus every declared field that is an ancestor of one of its members."""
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
    """Adapts a field set to a schema in which some maps or lists may have become atomic."""
    spend(PART * len(fields))
    found = frozenset([_within_atomic(node, path) for path in fields])
    return fields if found == fields else found


def _within_atomic(node: Node, path: Path) -> Path:
    """Truncates the path at the first atomic map or list."""
    at: Node | None = node
    for depth, element in enumerate(path):
        if at is None:
            break
        if depth and at.is_atomic:
            return path[:depth]
        at = _below(at, element)
    return path


def _below(node: Node, element: str) -> Node | None:
    """Returns the schema of the child that ``element`` names, or None if there is no such child."""
    if element.startswith("f:"):
        return None if node.map is None else node.map.fields.get(element[2:]) or node.map.element
    return None if node.list is None else node.list.element

"""Computes how updates and applies change field ownership, like structured-merge-diff's merge.Updater."""

from collections.abc import Callable, Iterable
from typing import Final, NamedTuple, Protocol

from kube.apimachinery.json.text import JsonTree
from kube.apimachinery.managedfields.compare import FieldSetComparison, applied_field_set, compare_objects
from kube.apimachinery.managedfields.elements import COST_PER_ITEM, values_equal
from kube.apimachinery.managedfields.fieldsets import EMPTY, FieldSet, Path
from kube.apimachinery.managedfields.merge import FieldTrie, merge_applied_into_live, remove_fields
from kube.apimachinery.managedfields.schema import SchemaNode
from kube.base.cache import memoize
from kube.base.concurrency.cost import charge_loop_work_budget

Filter = Callable[[FieldSet], FieldSet]
"""Drops the fields that a write can't change, such as the status in an update of the main resource."""


class FieldManagerIdentity(NamedTuple):
    """Identifies a field manager. ``api_version`` is empty for Apply operations, which share one entry across
    all API versions.
    """

    name: str
    operation: str
    api_version: str = ""
    subresource: str = ""


class OwnedFields(NamedTuple):
    """The fields that one manager owns, with the API version that their paths refer to."""

    fields: FieldSet
    api_version: str
    is_applied: bool


Owners = dict[FieldManagerIdentity, OwnedFields]


class MissingVersionError(Exception):
    """Raised for an API version that is not served. Managers that used it are dropped."""


class RemovedVersionError(Exception):
    """Raised if a managedFields entry refers to a version that the CRD no longer has.

    As in Kubernetes, an apply then fails, and an update clears the managed fields.
    """


class VersionConverter(Protocol):
    """Provides the merge schemas of a kind's API versions, and converts objects between them. Its methods
    raise MissingVersionError for a version that is not served.
    """

    def schema_for(self, api_version: str) -> SchemaNode:
        """Returns the merge schema of a version."""

    def convert(self, tree: JsonTree, api_version: str) -> JsonTree:
        """Converts an object of any version to the given version."""


class Conflict(NamedTuple):
    """A field that an apply would change, and its present owner."""

    manager: FieldManagerIdentity
    path: Path


class ConflictsError(Exception):
    """Raised if an apply without force would change fields that other managers own."""

    def __init__(self, conflicts: Iterable[Conflict]) -> None:
        super().__init__()
        self.conflicts: Final = tuple(conflicts)


Trees = Callable[[str], tuple[JsonTree, JsonTree]]
"""A function that returns a write's old and new object in the given API version. It may omit the unchanged
parts.

Raises MissingVersionError.
"""


class ManagedFieldsUpdater:
    """Computes field ownership for writes to one resource or subresource in one API version."""

    def __init__(
        self, versions: VersionConverter, api_version: str, keep: Filter, keep_elsewhere: Filter
    ) -> None:
        """``keep`` takes a set of fields and returns those that a write in ``api_version`` can change.
        ``keep_elsewhere`` does the same for writes in other API versions.
        """
        self._versions = versions
        self._version = api_version
        self.keep = keep
        self._keep_elsewhere = keep_elsewhere
        # The cache is per instance, because a global one would keep the schemas of deleted CRDs alive.
        self._under_schema = memoize(256)(reconcile_field_set)

    def update(self, owners: Owners, trees: Trees, manager: FieldManagerIdentity) -> Owners:
        """Returns which field manager owns which fields after ``manager`` has updated the object."""
        owners = self._reconcile_with_schema(owners)
        changes = _PerVersionComparisonCache(self._versions, self._field_filter_for_api_version, trees)
        change = changes.compare_in_version(self._version)
        owners = _take_ownership(owners, changes, manager, force=True)
        held = owners[manager].fields if manager in owners else EMPTY
        fields = self.keep(held - change.removed) | change.modified | change.added
        if fields:
            owners[manager] = OwnedFields(fields, self._version, False)
        else:
            owners.pop(manager, None)
        return owners

    def apply(
        self, owners: Owners, live: JsonTree, config: JsonTree, manager: FieldManagerIdentity, *, force: bool
    ) -> tuple[JsonTree, Owners]:
        """Returns the merged object and the new owners. The object is ``live`` itself if nothing changes.

        Raises ConflictsError.
        """
        owners = self._reconcile_with_schema(owners)
        node = self._versions.schema_for(self._version)
        merged = merge_applied_into_live(node, live, config)
        last = owners.get(manager)
        owners[manager] = OwnedFields(self.keep(applied_field_set(node, config)), self._version, True)
        if last is not None and not _includes_previously_applied_fields(owners[manager], last):
            merged = self._prune_unapplied_fields(merged, owners, last)
        if merged is not live and values_equal(live, merged):
            merged = live

        def convert_old_and_new(version: str) -> tuple[JsonTree, JsonTree]:
            return self._versions.convert(live, version), self._versions.convert(merged, version)

        changes = _PerVersionComparisonCache(
            self._versions, self._field_filter_for_api_version, convert_old_and_new
        )
        return merged, _take_ownership(owners, changes, manager, force=force)

    def unchanged_fields(self, applied: JsonTree, live: JsonTree) -> FieldSet:
        """Returns the fields of an applied configuration that have the same values in ``live``."""
        node = self._versions.schema_for(self._version)
        change = compare_objects(node, applied, live)
        return applied_field_set(node, applied) - change.modified - change.added - change.removed

    def _field_filter_for_api_version(self, version: str) -> Filter:
        return self.keep if version == self._version else self._keep_elsewhere

    def _reconcile_with_schema(self, owners: Owners) -> Owners:
        """Adapts the owners' field sets to the current schema, and drops owners whose version is not served."""
        found: Owners = {}
        for manager, owned in owners.items():
            try:
                node = self._versions.schema_for(owned.api_version)
            except MissingVersionError:
                continue
            fields = self._under_schema(node, owned.fields)
            found[manager] = owned if fields is owned.fields else owned._replace(fields=fields)
        return found

    def _prune_unapplied_fields(self, merged: JsonTree, owners: Owners, last: OwnedFields) -> JsonTree:
        """Removes the fields that the manager has stopped applying, unless another manager owns them."""
        try:
            tree = self._versions.convert(merged, last.api_version)
            node = self._versions.schema_for(last.api_version)
        except MissingVersionError:
            return merged
        dropped = add_parent_fields(node, last.fields)
        pruned = remove_fields(node, tree, FieldTrie(dropped))
        pruned = self._versions.convert(
            self._add_back_owned_fields(tree, pruned, owners, last.api_version), last.api_version
        )
        present = add_parent_fields(node, applied_field_set(node, tree))
        kept = add_parent_fields(node, applied_field_set(node, pruned))
        return self._versions.convert(
            remove_fields(node, tree, FieldTrie((present - kept) & dropped)), self._version
        )

    def _add_back_owned_fields(
        self, merged: JsonTree, pruned: JsonTree, owners: Owners, first: str
    ) -> JsonTree:
        """Returns ``pruned`` plus the fields of ``merged`` that a field manager still owns."""
        # Fields are restored one API version at a time, starting with ``first``.
        owned: dict[str, FieldSet] = {first: EMPTY}
        for each in owners.values():
            owned[each.api_version] = owned.get(each.api_version, EMPTY) | each.fields
        for version, fields in owned.items():
            if not fields:
                continue
            try:
                node = self._versions.schema_for(version)
                merged, pruned = (self._versions.convert(tree, version) for tree in (merged, pruned))
            except MissingVersionError:
                continue
            present = add_parent_fields(node, applied_field_set(node, merged))
            kept = add_parent_fields(node, applied_field_set(node, pruned)) | add_parent_fields(node, fields)
            pruned = remove_fields(node, merged, FieldTrie(present - kept))
        return pruned


class _PerVersionComparisonCache:
    """Lazily compares the old and new object of a write, in each API version that a manager uses."""

    def __init__(self, versions: VersionConverter, filter_of: Callable[[str], Filter], trees: Trees) -> None:
        self._versions = versions
        self._filter_of = filter_of
        self._trees = trees
        self._found: dict[str, FieldSetComparison] = {}

    def compare_in_version(self, version: str) -> FieldSetComparison:
        """Returns the fields that were added, modified and removed, as seen in the given API version. Raises
        MissingVersionError.
        """
        found = self._found.get(version)
        if found is None:
            whole = compare_objects(self._versions.schema_for(version), *self._trees(version))
            keep = self._filter_of(version)
            found = FieldSetComparison(keep(whole.added), keep(whole.modified), keep(whole.removed))
            self._found[version] = found
        return found


def _take_ownership(
    owners: Owners, changes: _PerVersionComparisonCache, manager: FieldManagerIdentity, *, force: bool
) -> Owners:
    """Makes all field managers except ``manager`` give up the changed fields. Raises ConflictsError if one of
    them owns an added or modified field, unless ``force`` is set.
    """
    left: Owners = {}
    conflicts: list[Conflict] = []
    for other, owned in owners.items():
        fields = owned.fields
        if other != manager:
            try:
                change = changes.compare_in_version(owned.api_version)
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


def _includes_previously_applied_fields(new: OwnedFields, last: OwnedFields) -> bool:
    """Returns whether the new apply includes all fields of the previous one, so that there is nothing to prune."""
    return new.api_version == last.api_version and last.fields <= new.fields


def add_parent_fields(node: SchemaNode, fields: FieldSet) -> FieldSet:
    """Returns ``fields`` plus their parent paths. A parent is added only if it is a named field in the
    schema, not a map key or list item.
    """
    found = set(fields)
    for path in fields:
        at: SchemaNode | None = node
        for depth, element in enumerate(path[:-1], 1):
            if at is None:
                break
            if element.startswith("f:") and at.map is not None and element[2:] in at.map.fields:
                found.add(path[:depth])
            at = _child_schema(at, element)
    return frozenset(found)


def reconcile_field_set(node: SchemaNode, fields: FieldSet) -> FieldSet:
    """Adapts a field set to a schema in which some maps or lists may have become atomic."""
    charge_loop_work_budget(COST_PER_ITEM * len(fields))
    found = frozenset([_truncate_path_at_atomic_field(node, path) for path in fields])
    return fields if found == fields else found


def _truncate_path_at_atomic_field(node: SchemaNode, path: Path) -> Path:
    """Truncates the path at the first atomic map or list."""
    at: SchemaNode | None = node
    for depth, element in enumerate(path):
        if at is None:
            break
        if depth and at.is_atomic:
            return path[:depth]
        at = _child_schema(at, element)
    return path


def _child_schema(node: SchemaNode, element: str) -> SchemaNode | None:
    """Returns the schema of the child that ``element`` names, or None if there is no such child."""
    if element.startswith("f:"):
        return None if node.map is None else node.map.fields.get(element[2:]) or node.map.element
    return None if node.list is None else node.list.element

"""Maintains the entries of ``metadata.managedFields``, including their timestamps and the limit on their
number.

Source of the semantics: k8s.io/apimachinery/pkg/util/managedfields/internal.
"""

from collections.abc import Iterable
from typing import Final

import msgspec
from msgspec.structs import replace

from kube.apimachinery.json.text import JsonTree
from kube.apimachinery.managedfields.conflicts import build_apply_conflict_error
from kube.apimachinery.managedfields.fieldsets import (
    FieldSet,
    FieldTree,
    add_to_field_tree,
    decode_field_tree,
    decode_fields_v1,
    encode_field_tree,
    encode_fields_v1,
    remove_from_field_tree,
)
from kube.apimachinery.managedfields.last_applied import client_side_applied_fields, with_last_applied
from kube.apimachinery.managedfields.updater import (
    ConflictsError,
    FieldManagerIdentity,
    ManagedFieldsUpdater,
    OwnedFields,
    Owners,
    Trees,
)
from kube.apimachinery.meta.v1 import ManagedFieldsEntry
from kube.apimachinery.time import Time
from kube.base.concurrency.cost import charge_loop_work_budget

APPLY: Final = "Apply"
UPDATE: Final = "Update"
MAX_UPDATERS: Final = 10
"""The maximum number of Update entries. Beyond it, the oldest are merged into one entry per API version."""

_ANCIENT_CHANGES_MANAGER: Final = "ancient-changes"
_BEFORE_FIRST_APPLY: Final = "before-first-apply"
_KUBECTL: Final = "kubectl"
_CURRENT: Final = FieldManagerIdentity("current-operation", "")

Entries = tuple[ManagedFieldsEntry, ...]

RESET_MANAGED_FIELDS: Final[Entries] = (ManagedFieldsEntry(),)
"""The managedFields value ``[{}]``, which clients send to clear the managed fields.

``[]`` is decoded as ``[{}]`` too. Otherwise it would look like an omitted field.
"""

NEVER_OWNED_FIELDS: Final[FieldSet] = frozenset(
    [("f:apiVersion",), ("f:kind",), ("f:metadata",)]
    + [
        ("f:metadata", f"f:{name}")
        for name in (
            "name",
            "namespace",
            "creationTimestamp",
            "selfLink",
            "uid",
            "clusterName",
            "generation",
            "managedFields",
            "resourceVersion",
        )
    ]
)
"""Fields that identify an object or are set by the server. No manager owns them."""


class ManagedFieldsError(ValueError):
    """Raised for managedFields entries that can't be decoded."""


class ManagedFieldsState:
    """The decoded managedFields of one object."""

    __slots__ = ("_sources", "owners", "times")

    def __init__(self, entries: Iterable[ManagedFieldsEntry] = (), *, are_stored: bool = True) -> None:
        """Parses managedFields entries. Pass ``are_stored=False`` for entries from a client, so that they are
        re-encoded in canonical form.

        Raises ManagedFieldsError.
        """
        self.owners: Owners = {}
        self.times: dict[FieldManagerIdentity, Time | None] = {}
        self._sources: dict[FieldManagerIdentity, tuple[OwnedFields, ManagedFieldsEntry]] = {}
        for index, entry in enumerate(entries):
            manager = _parse_manager(entry, index)
            try:
                fields = decode_fields_v1(bytes(entry.fields_v1) or b"{}")
            except ValueError as error:
                raise ManagedFieldsError(f"error decoding set: {error}") from None
            owned = OwnedFields(fields, entry.api_version, entry.operation == APPLY)
            self.owners[manager] = owned
            self.times[manager] = entry.time
            if are_stored:
                self._sources[manager] = owned, entry

    def with_owners(self, owners: Owners) -> ManagedFieldsState:
        """Returns a copy with the given owners, keeping the current timestamps."""
        found = ManagedFieldsState()
        found.owners, found.times, found._sources = owners, dict(self.times), self._sources
        return found

    def to_entries(self) -> Entries:
        """Returns the encoded entries, reusing the original entries that have not changed."""
        return sort_entries([self._build_entry(*each) for each in self.owners.items()])

    def _build_entry(self, manager: FieldManagerIdentity, owned: OwnedFields) -> ManagedFieldsEntry:
        time = self.times.get(manager)
        source, entry = self._sources.get(manager, (None, None))
        if entry is not None and source is owned and entry.time == time:
            return entry
        return ManagedFieldsEntry(
            manager=manager.name,
            operation=manager.operation,
            api_version=owned.api_version,
            time=time,
            fields_type="FieldsV1",
            fields_v1=encode_fields_v1(owned.fields),
            subresource=manager.subresource,
        )


def sort_entries(entries: Iterable[ManagedFieldsEntry]) -> Entries:
    """Returns the entries sorted in upstream's order."""
    found = tuple(entries)
    return found if len(found) < 2 else tuple(sorted(found, key=_entry_sort_key))


def _entry_sort_key(entry: ManagedFieldsEntry) -> tuple[str, str, str, str, str]:
    return (entry.operation, entry.time or "", entry.manager, entry.api_version, entry.subresource)


def _parse_manager(entry: ManagedFieldsEntry, index: int) -> FieldManagerIdentity:
    """Validates the entry and returns its manager. Raises ManagedFieldsError."""
    if entry.operation not in (APPLY, UPDATE):
        raise ManagedFieldsError("operation must be `Apply` or `Update`")
    if not entry.api_version:
        raise ManagedFieldsError("apiVersion must not be empty")
    if not entry.fields_type:
        raise ManagedFieldsError(f"missing fieldsType in managed fields entry {index}")
    if entry.fields_type != "FieldsV1":
        raise ManagedFieldsError(f'invalid fieldsType "{entry.fields_type}" in managed fields entry {index}')
    version = "" if entry.operation == APPLY else entry.api_version
    return FieldManagerIdentity(entry.manager, entry.operation, version, entry.subresource)


class FieldManager:
    """Updates managedFields on writes to one resource or subresource in one API version."""

    def __init__(self, updater: ManagedFieldsUpdater, api_version: str, subresource: str) -> None:
        self._updater = updater
        self._version = api_version
        self._subresource = subresource

    def record_changes(
        self, entries: Entries, changed: FieldTree, removed: FieldTree, manager: str, now: Time
    ) -> Entries:
        """Gives the same result as ``update``, for fewer than ``MAX_UPDATERS`` entries in this API version."""
        manager = manager or "unknown"
        own = changed
        own_encoded = None
        updated = []
        for entry in entries:
            charge_loop_work_budget(len(entry.fields_v1))
            held = decode_field_tree(bytes(entry.fields_v1))
            fields = remove_from_field_tree(held, removed) if removed else held
            if changed and (entry.manager, entry.subresource, entry.operation) == (
                manager,
                self._subresource,
                UPDATE,
            ):
                own = add_to_field_tree(fields, changed)
                own_encoded = entry.fields_v1 if own is held else None
            elif fields := remove_from_field_tree(fields, changed):
                updated.append(
                    entry if fields is held else replace(entry, fields_v1=encode_field_tree(fields))
                )
        if own:
            updated.append(
                ManagedFieldsEntry(
                    manager=manager,
                    operation=UPDATE,
                    api_version=self._version,
                    time=now,
                    fields_type="FieldsV1",
                    fields_v1=own_encoded or encode_field_tree(own),
                    subresource=self._subresource,
                )
            )
        return sort_entries(updated)

    def update(self, state: ManagedFieldsState, trees: Trees, manager: str, now: Time) -> ManagedFieldsState:
        owner = FieldManagerIdentity(manager or "unknown", UPDATE, self._version, self._subresource)
        owners = self._updater.update(state.owners, trees, _CURRENT)
        current = owners.pop(_CURRENT, None)
        after = state.with_owners(owners)
        if current is not None and (fields := current.fields - NEVER_OWNED_FIELDS):
            held = owners.get(owner)
            owners[owner] = OwnedFields(
                fields if held is None else fields | held.fields, self._version, False
            )
            after.times[owner] = now
        _merge_oldest_update_entries(after)
        return after

    def apply(
        self,
        state: ManagedFieldsState,
        live: JsonTree,
        config: JsonTree,
        manager: str,
        *,
        zero: JsonTree,
        now: Time,
        force: bool,
    ) -> tuple[JsonTree, ManagedFieldsState]:
        """Performs a server-side apply, and returns the merged object and its new managed fields. If nothing
        changes, the returned object is ``live`` itself.

        ``zero`` is an empty object of the same kind. Raises ApiError (409).
        """
        if not state.owners:
            state = self.update(state, lambda _: (zero, live), _BEFORE_FIRST_APPLY, now)
        try:
            return self._merge_config_and_update_owners(state, live, config, manager, now=now, force=force)
        except ConflictsError as error:
            conflicts = error.conflicts
        if manager == _KUBECTL:
            allowed = client_side_applied_fields(self._updater, live, self._version)
            if allowed is not None:
                conflicts = tuple(each for each in conflicts if each.path not in allowed)
                if not conflicts:
                    return self._merge_config_and_update_owners(
                        state, live, config, manager, now=now, force=True
                    )
        raise build_apply_conflict_error(conflicts)

    def _merge_config_and_update_owners(
        self,
        state: ManagedFieldsState,
        live: JsonTree,
        config: JsonTree,
        manager: str,
        *,
        now: Time,
        force: bool,
    ) -> tuple[JsonTree, ManagedFieldsState]:
        owner = FieldManagerIdentity(manager, APPLY, "", self._subresource)
        merged, owners = self._updater.apply(dict(state.owners), live, config, owner, force=force)
        after = state.with_owners(owners)
        if owner in owners:
            owned = owners[owner]
            fields = owned.fields - NEVER_OWNED_FIELDS
            if fields:
                owners[owner] = owned._replace(fields=fields)
            else:
                del owners[owner]
        if merged is not live:
            after.times[owner] = now
        if manager == _KUBECTL:
            merged = with_last_applied(merged, config)
        return merged, after


def _merge_oldest_update_entries(state: ManagedFieldsState) -> None:
    """Merges the entries of the oldest updaters if there are too many."""
    owners, times = state.owners, state.times
    updaters = [manager for manager, owned in owners.items() if not owned.is_applied]
    surplus = len(updaters) - MAX_UPDATERS
    if surplus <= 0:
        return
    updaters.sort(key=lambda manager: (times.get(manager) or "", _manager_identifier(manager)))
    first: dict[str, FieldManagerIdentity] = {}
    for manager in updaters:
        if surplus <= 0:
            break
        owned = owners[manager]
        version = owned.api_version
        if version not in first:
            first[version] = manager
            continue
        bucket = FieldManagerIdentity(_ANCIENT_CHANGES_MANAGER, UPDATE, version)
        if bucket not in owners:
            owners[bucket] = owners.pop(first[version])
        owners[bucket] = OwnedFields(owned.fields | owners[bucket].fields, version, False)
        del owners[manager]
        times[bucket] = times.get(manager)
        surplus -= 1


def _manager_identifier(manager: FieldManagerIdentity) -> bytes:
    """Returns the key by which upstream orders managers that have the same timestamp."""
    text = {"manager": manager.name, "operation": manager.operation, "apiVersion": manager.api_version}
    if manager.subresource:
        text["subresource"] = manager.subresource
    return msgspec.json.encode({name: value for name, value in text.items() if value})

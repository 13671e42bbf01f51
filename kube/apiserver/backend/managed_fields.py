"""Maintains metadata.managedFields for the writes to one resource or subresource."""

from collections.abc import Sequence
from functools import cached_property
from operator import attrgetter
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from kube.api.releases import gated_fields
from kube.api.releases.features import LATEST, EnabledFeatureGates
from kube.api.resources import ObjectHandler, Resource, ResourceTable, Subresource
from kube.api.types.core_v1 import Pod
from kube.apimachinery.errors import ApiError, bad_request
from kube.apimachinery.json.body_limits import COUNT_THRESHOLD_BYTES, enforce_limits_after_patch
from kube.apimachinery.json.text import JsonTree, parse_json
from kube.apimachinery.managedfields import validation
from kube.apimachinery.managedfields.elements import InvalidListItemError
from kube.apimachinery.managedfields.fieldsets import decode_fields_v1, exclude_fields, to_field_tree
from kube.apimachinery.managedfields.manager import (
    MAX_UPDATERS,
    NEVER_OWNED_FIELDS,
    RESET_MANAGED_FIELDS,
    Entries,
    FieldManager,
    ManagedFieldsError,
    ManagedFieldsState,
)
from kube.apimachinery.managedfields.schema import SchemaNode
from kube.apimachinery.managedfields.updater import (
    ManagedFieldsUpdater,
    RemovedVersionError,
    reconcile_field_set,
)
from kube.apimachinery.meta.accessor import ApiObject
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.serializer import DecodeError, encode
from kube.apimachinery.time import Time, time_from_unix_seconds
from kube.apiserver.backend import patch
from kube.apiserver.backend.conversions import WebhookConversions
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.errors import split_api_version
from kube.apiserver.registry.given_lists import (
    ALWAYS_SERIALIZED_LISTS,
    EXPLICIT_EMPTY,
    ListPath,
    pop_explicit_empty_lists,
)
from kube.apiserver.registry.metadata import with_managed_fields
from kube.apiserver.registry.reset_fields import keep_all_fields, list_reset_fields, reset_fields_filter
from kube.base.cache import memoize, memoize_recent_calls

_get_entry_identity: Final = attrgetter("manager", "operation", "subresource")


class _KindVersionConverter:
    """Converts objects between the API versions of one kind. Implements ``updater.VersionConverter``.

    As in upstream, it does not convert between API groups. Writing an Event through core ``v1`` therefore
    drops the managedFields entries written through ``events.k8s.io/v1``, and vice versa.
    """

    def __init__(
        self, table: ResourceTable, body: Resource | Subresource, conversions: WebhookConversions
    ) -> None:
        self._table = table
        self._conversions = conversions
        self._kind = body.kind
        self._group, _ = split_api_version(body.api_version)
        self._own = body.objects
        self._objects: dict[str, ObjectHandler] = {body.api_version: body.objects}

    def object_handler_for_version(self, api_version: str) -> ObjectHandler:
        """Returns the codec and schema for an API version. Raises MissingVersionError or RemovedVersionError."""
        found = self._objects.get(api_version)
        if found is None:
            resource = self._table.by_api_version(api_version, self._kind)
            if resource is None or resource.group != self._group:
                found = self._own.handler_for_unserved_version(api_version)
            else:
                found = resource.objects
            self._objects[api_version] = found
        return found

    def schema_for(self, api_version: str) -> SchemaNode:
        return self.object_handler_for_version(api_version).merge_schema

    def convert(self, tree: JsonTree, api_version: str) -> JsonTree:
        given = tree.get("apiVersion", "")
        if given == api_version:
            return tree
        wanted = self.object_handler_for_version(api_version)
        if wanted.is_converted_by_webhook:
            return self._conversions.convert(tree, api_version)
        return wanted.with_target_api_version(tree, self.object_handler_for_version(given))


class ManagedFieldsTracker:
    """The field manager for one resource or subresource. Objects are in the served API version."""

    def __init__(
        self,
        table: ResourceTable,
        resource: Resource,
        body: Resource | Subresource,
        subresource: str,
        conversions: WebhookConversions,
        *,
        features: EnabledFeatureGates = LATEST,
    ) -> None:
        """``body`` describes the type of the request body: the resource's own kind, or Scale for the scale
        subresource.
        """
        self._kind = body.kind
        self._version = body.api_version
        self._objects = body.objects
        self._subresource = subresource
        self._lists = ALWAYS_SERIALIZED_LISTS.get((self._version, self._kind), ())
        self._versions = _KindVersionConverter(table, body, conversions)
        keep = reset_fields_filter(resource, subresource, features)
        is_same_elsewhere = table.is_builtin(resource) or subresource == "status"
        updater = ManagedFieldsUpdater(
            self._versions, self._version, keep, keep if is_same_elsewhere else keep_all_fields
        )
        self._manager = FieldManager(updater, self._version, subresource)
        self._ignored = None
        """The fields that these writes never own. If it is None, only the general algorithm applies."""
        if (reset := list_reset_fields(resource, subresource, features)) is not None:
            self._ignored = to_field_tree(
                reset | exclude_fields(NEVER_OWNED_FIELDS - {("f:metadata",)}, reset)
            )
        self._is_custom = resource.is_custom
        self._features = features
        self._fits_schema = memoize(256)(self._check_against_schema)
        self._try_record_replica = memoize_recent_calls(self._try_record_diff)

    def record_write(self, old: ApiObject | None, new: ApiObject, manager: str, now: float) -> ApiObject:
        """Returns ``new`` with its managed fields. ``old`` is the object that it replaces, or None."""
        if self._lists:
            new, given = pop_explicit_empty_lists(new, self._lists)
            if given:
                return self.record_update(old, new, manager, now, given)
        elif type(new) is Pod and new.status.resource_claim_statuses is EXPLICIT_EMPTY:
            # An explicitly empty resourceClaimStatuses list tells the pod strategy to clear the field. No
            # field manager may own it, so hide it while computing managedFields.
            cleared = replace(new, status=replace(new.status, resource_claim_statuses=()))
            return with_managed_fields(
                new, self.record_write(old, cleared, manager, now).metadata.managed_fields
            )
        return self.record_update(old, new, manager, now)

    def record_update(
        self, old: ApiObject | None, new: ApiObject, manager: str, now: float, given: Sequence[ListPath] = ()
    ) -> ApiObject:
        """Returns ``new`` with its managedFields updated for this write. It also handles creates, for which
        ``old`` is None.

        ``given`` holds the paths of lists that the client explicitly sent as empty.
        """
        held: Entries = () if old is None else old.metadata.managed_fields
        wanted: Entries = new.metadata.managed_fields
        before = self._objects.zero if old is None else old
        time = time_from_unix_seconds(now)
        is_usual = not given and (held or old is None) and (self._subresource or not wanted or wanted == held)
        is_replica = old is None and type(new) is Pod and not new.metadata.name
        try_record = self._try_record_replica if is_replica else self._try_record_diff
        entries = try_record(held, before, new, manager, time) if is_usual else None
        if entries is None:
            state = self._initial_managed_fields_state(held, wanted)
            if old is not None and not state.owners:
                return with_managed_fields(new, ())
            left, right = _without_system_fields(before), _without_system_fields(new)
            entries = self._managed_fields_after_update(state, left, right, manager, time, given=given)
        return with_managed_fields(new, entries)

    def _try_record_diff(self, held: Entries, old: Any, new: Any, manager: str, time: Time) -> Entries | None:
        """Returns the entries after an ordinary write, or None if it needs the general algorithm."""
        if self._ignored is None or len(held) >= MAX_UPDATERS:
            return None
        if len(set(map(_get_entry_identity, held))) < len(held):
            return None  # as in Kubernetes, scaling to the current size leaves two entries of one manager
        try:
            for entry in held:
                if entry.api_version != self._version:
                    return None
                if self._is_custom and not self._fits_schema(bytes(entry.fields_v1)):
                    return None
            changed, removed = self._objects.diff(old, new, self._ignored)
            return self._manager.record_changes(held, changed, removed, manager, time)
        except ValueError, msgspec.DecodeError, RecursionError:
            return None

    def _check_against_schema(self, fields_v1: bytes) -> bool:
        """Returns False if the CRD has made a field atomic since a manager wrote its parts."""
        fields = decode_fields_v1(fields_v1)
        return reconcile_field_set(self._objects.merge_schema, fields) is fields

    def _managed_fields_after_update(
        self,
        state: ManagedFieldsState,
        left: Any,
        right: Any,
        manager: str,
        time: Time,
        *,
        given: Sequence[ListPath] = (),
    ) -> Entries:
        """Computes the managedFields entries after ``left`` is replaced by ``right``."""

        def trees_in_version(version: str) -> tuple[JsonTree, JsonTree]:
            if version == self._version:
                before, after = map(parse_json, self._objects.encode_differing_fields(left, right))
                for path in given:
                    _set_empty_list_to_null(before, path)
                return before, after
            convert, tree = self._versions.convert, self._objects.to_json_tree
            return convert(tree(left), version), convert(tree(right), version)

        try:
            return self._manager.update(state, trees_in_version, manager, time).to_entries()
        except RemovedVersionError:
            return ()
        except InvalidListItemError, RecursionError:  # leave the malformed object for validation to reject
            return ()

    def _initial_managed_fields_state(self, held: Entries, given: Entries) -> ManagedFieldsState:
        """Returns the state to start from: the request's managedFields if they are valid, otherwise the
        stored entries.
        """
        if not self._subresource and given and given != held:
            if given == RESET_MANAGED_FIELDS:
                return ManagedFieldsState()
            try:
                return ManagedFieldsState(given, are_stored=False)
            except ManagedFieldsError:
                pass
        try:
            return ManagedFieldsState(held)
        except ManagedFieldsError:
            return ManagedFieldsState()

    def apply(self, old: Any, config: JsonTree, manager: str, now: float, *, force: bool) -> Any:
        """Merges the apply configuration into ``old`` (None for a new object). Defaults are not applied.

        Returns ``old`` itself if nothing changes. Raises ApiError (400, 409, 500).
        """
        self._validate_apply_config(config)
        zero = self._empty_object_as_json
        live = zero if old is None else self._objects.to_json_tree(with_managed_fields(old, ()))
        held: Entries = () if old is None else old.metadata.managed_fields
        try:
            state = ManagedFieldsState(held)
        except ManagedFieldsError as error:
            raise ApiError(500, "", f"failed to decode managed fields: {error}") from None
        try:
            merged, after = self._manager.apply(
                state, live, config, manager, zero=zero, now=time_from_unix_seconds(now), force=force
            )
        except RemovedVersionError as error:
            raise ApiError(500, "", str(error)) from None
        except (InvalidListItemError, RecursionError) as error:
            raise ApiError(500, "", f"failed to merge config: {error}") from None
        if merged is live and old is not None:
            return with_managed_fields(old, after.to_entries())
        data = encode(merged)
        if len(data) > COUNT_THRESHOLD_BYTES:
            enforce_limits_after_patch(data, encode(live), self._objects.max_nested_json_objects)
        try:
            new = self._objects.decode_strict(data, encoded=True, converts=True).object
        except DecodeError as error:
            what = f"failed to convert new object ({self._describe_object(config)}) to proper version"
            why = f"unable to convert unstructured object to {_format_gvk(self._version, self._kind)}"
            raise ApiError(500, "", f"{what}: {why}: {patch.format_type_mismatch_like_go(error)}") from None
        return with_managed_fields(new, after.to_entries())

    @cached_property
    def _empty_object_as_json(self) -> JsonTree:
        return self._objects.to_json_tree(self._objects.zero)

    @cached_property
    def _declared_schema(self) -> SchemaNode:
        """The merge schema without the fields that came after the served Kubernetes version."""
        schema = self._objects.merge_schema
        if self._features is LATEST or self._is_custom:
            return schema
        later = gated_fields.unknown_field_matcher(self._objects.zero.__class__, self._features.version)
        return later.remove_from_schema(schema)

    def _validate_apply_config(self, config: JsonTree) -> None:
        """Validates the body of a server-side apply request. Raises ApiError (400, 500)."""
        given, kind = _get_string_field(config, "apiVersion"), _get_string_field(config, "kind")
        if (given, kind) != (self._version, self._kind):
            raise bad_request(f"invalid object type: {_format_gvk(given, kind)}")
        if _get_apply_config_metadata(config).get("managedFields") is not None:
            raise bad_request("metadata.managedFields must be nil")
        if found := validation.find_schema_errors(self._declared_schema, config):
            why = validation.format_errors(found)
            raise ApiError(
                500, "", f"failed to create typed patch object ({self._describe_object(config)}): {why}"
            )

    def _describe_object(self, config: JsonTree) -> str:
        metadata = _get_apply_config_metadata(config)
        where = f"{_get_string_field(metadata, 'namespace')}/{_get_string_field(metadata, 'name')}"
        return f"{where}; {_format_gvk(self._version, self._kind)}"


def _get_apply_config_metadata(config: JsonTree) -> JsonTree:
    """Returns the ``metadata`` of a server-side apply body, or an empty dict if ``metadata`` is missing or
    not a JSON object.
    """
    found = config.get("metadata")
    return found if isinstance(found, dict) else {}


def _get_string_field(tree: JsonTree, name: str) -> str:
    """The value of a field, or "" if it is not a string."""
    found = tree.get(name)
    return found if isinstance(found, str) else ""


def _format_gvk(api_version: str, kind: str) -> str:
    group, version = split_api_version(api_version)
    return f"{group}/{version}, Kind={kind}"


def _without_system_fields(obj: Any) -> Any:
    """Returns the object without the metadata fields that no field manager can own."""
    meta: ObjectMeta = obj.metadata
    bare = replace(
        meta,
        name="",
        namespace="",
        self_link="",
        uid="",
        resource_version="",
        generation=0,
        creation_timestamp=None,
        managed_fields=(),
    )
    return replace(obj, metadata=bare)


def _set_empty_list_to_null(tree: JsonTree, path: ListPath) -> None:
    """Replaces the list at ``path`` with null if it is empty. Upstream distinguishes an unset list (null)
    from a list that a client explicitly sent as empty.
    """
    *parents, name = path
    for parent in parents:
        tree = tree[parent]
    tree[name] = tree[name] or None


def revert_invalid_managed_fields(admitted: ApiObject, before: ApiObject, ctx: RequestContext) -> ApiObject:
    """Returns the object after admission. If a mutating webhook corrupted its managedFields, they are
    restored from ``before``.
    """
    entries, held = admitted.metadata.managed_fields, before.metadata.managed_fields
    if entries is held or entries == held:
        return admitted
    try:
        ManagedFieldsState(entries)
    except ManagedFieldsError as error:
        ctx.warn(_INVALID_AFTER_ADMISSION.format(error))
        return with_managed_fields(admitted, held)
    return admitted


_INVALID_AFTER_ADMISSION: Final = (
    ".metadata.managedFields was in an invalid state after admission; this could be caused by an outdated mutating"
    " admission controller; please fix your requests: {}"
)

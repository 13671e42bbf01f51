"""The operations of resources, groups and the server, independent of the OpenAPI version."""

from collections.abc import Iterator
from typing import Final, Literal

from msgspec import Struct

from kube.api import schema
from kube.api.json_schema.builder import PATCH, VERSION_INFO, TypeKey
from kube.api.json_schema.names import (
    capitalize_first_letter,
    custom_resource_schema_name,
    go_package_of_type_reference,
    group_version_for_operation_id,
    operation_tag,
)
from kube.api.resources import GroupInfo, Resource, Subresource

SchemaKey = TypeKey | str
Location = Literal["path", "query"]

JSON_TYPES: Final = ("application/json", "application/yaml")
WATCH_TYPES: Final = (*JSON_TYPES, "application/json;stream=watch")
PATCH_TYPES: Final = (
    "application/json-patch+json",
    "application/merge-patch+json",
    "application/strategic-merge-patch+json",
    "application/apply-patch+yaml",
)
STRATEGIC_MERGE_PATCH_TYPE: Final = "application/strategic-merge-patch+json"
"""The media type of strategic merge patches. Custom resources don't support them, because their schemas have
no patch strategies.
"""
ANY_TYPES: Final = ("*/*",)
LOG_TYPES: Final = ("text/plain", *JSON_TYPES)
PLAIN_TEXT_SCHEMA_KEY: Final = "string"
"""Used in place of a schema name for a response that is plain text."""

_STATUS: Final = ("meta/v1", "Status")
_DELETE_OPTIONS: Final = ("meta/v1", "DeleteOptions")


class Parameter(Struct, frozen=True):
    name: str
    location: Location
    type: str
    description: str = ""


class Operation(Struct, frozen=True, kw_only=True):
    """An OpenAPI operation: one HTTP method on one path."""

    method: str
    id: str
    tag: str
    description: str
    action: str = ""
    """``x-kubernetes-action``: get, list, post, put, patch, delete, deletecollection, connect."""
    kind: tuple[str, str, str] | None = None
    """The group, version and kind of the operation's object. For exec and similar operations, this is an
    options type such as PodExecOptions.
    """
    parameters: tuple[Parameter, ...] = ()
    body: SchemaKey | None = None
    body_required: bool = True
    consumes: tuple[str, ...] = ()
    produces: tuple[str, ...] = JSON_TYPES
    responses: tuple[tuple[int, SchemaKey], ...]
    """The status codes and their schemas. A 401 response is added to every operation."""


class PathItem(Struct, frozen=True):
    path: str
    parameters: tuple[Parameter, ...]
    operations: tuple[Operation, ...]


def _query_parameters(*resources: tuple[str, str, str]) -> tuple[Parameter, ...]:
    return tuple(Parameter(name, "query", type_, text) for name, type_, text in resources)


PRETTY: Final = Parameter("pretty", "query", "string", "If true, the output is indented.")
NAMESPACE: Final = Parameter("namespace", "path", "string", "Namespace of the object.")
_DRY_RUN: Final = ("dryRun", "string", "All: the request is processed, but nothing is stored.")
_FIELD_MANAGER_PARAMETER: Final = (
    "fieldManager",
    "string",
    "Name of who makes the change; at most 128 printable characters.",
)
_FIELD_VALIDATION_PARAMETER: Final = (
    "fieldValidation",
    "string",
    "What unknown and duplicate fields lead to: Ignore, Warn (the default) or Strict.",
)
WRITE_PARAMETERS: Final = _query_parameters(_DRY_RUN, _FIELD_MANAGER_PARAMETER, _FIELD_VALIDATION_PARAMETER)
FORCE: Final = _query_parameters(
    ("force", "boolean", "Takes over fields that others manage; for apply patches only.")
)
DELETE: Final = _query_parameters(
    _DRY_RUN,
    ("gracePeriodSeconds", "integer", "Seconds before the object is gone; 0 deletes at once."),
    (
        "ignoreStoreReadErrorWithClusterBreakingPotential",
        "boolean",
        "Deletes an object that cannot be read from the store, finalizers notwithstanding.",
    ),
    ("orphanDependents", "boolean", "Deprecated in favour of propagationPolicy."),
    ("propagationPolicy", "string", "What happens to dependents: Orphan, Background or Foreground."),
)
SELECTION_PARAMETERS: Final = _query_parameters(
    ("continue", "string", "Token of the previous page."),
    ("fieldSelector", "string", "Restricts the objects by their fields."),
    ("labelSelector", "string", "Restricts the objects by their labels."),
    ("limit", "integer", "Most objects on a page."),
    ("resourceVersion", "string", "The version that the answer is at, or not older than."),
    ("resourceVersionMatch", "string", "How resourceVersion is meant: Exact or NotOlderThan."),
    ("sendInitialEvents", "boolean", "A watch begins with the objects that exist, then sends a bookmark."),
    ("timeoutSeconds", "integer", "Longest duration of the call."),
)
WATCH: Final = _query_parameters(
    ("allowWatchBookmarks", "boolean", "Asks for events that only have the current version."),
    ("watch", "boolean", "Stream of changes instead of a list."),
)
LIST: Final = tuple(sorted((*SELECTION_PARAMETERS, *WATCH), key=lambda parameter: parameter.name))
DELETE_COLLECTION: Final = tuple(
    sorted((*SELECTION_PARAMETERS, *DELETE), key=lambda parameter: parameter.name)
)

_ITEM_VERBS: Final = frozendict(
    {
        "get": ("get", "read", "get"),
        "update": ("put", "replace", "put"),
        "create": ("post", "create", "post"),
        "patch": ("patch", "patch", "patch"),
        "delete": ("delete", "delete", "delete"),
    }
)
"""Maps each API verb to its HTTP method, its operation ID prefix and its x-kubernetes-action."""

_PARAMETER_TYPES: Final = frozendict(
    {"string": "string", "bool": "boolean", "int32": "integer", "int64": "integer"}
)


def resource_schema_keys(resource: Resource) -> tuple[SchemaKey, SchemaKey]:
    package = go_package_of_type_reference(resource.type_reference)
    if package and schema.GROUPS[package.partition("/")[0]] == resource.group:
        return (package, resource.kind), (package, resource.list_kind)
    name = custom_resource_schema_name(resource.group, resource.version, resource.kind)
    return name, f"{name}List"


def query_parameters_for_options_type(package: str, kind: str) -> tuple[Parameter, ...]:
    """Returns the query parameters for the fields of an options type such as PodExecOptions, skipping
    non-scalar fields such as timestamps.
    """
    return tuple(
        Parameter(field.json, "query", _PARAMETER_TYPES[field.type.name])
        for field in sorted(schema.fields_of(package, kind), key=lambda field: field.json)
        if field.type.name in _PARAMETER_TYPES
    )


class _ResourcePathBuilder:
    """Builds the OpenAPI paths of one resource."""

    def __init__(self, resource: Resource) -> None:
        self._resource = resource
        self._item, self._list = resource_schema_keys(resource)
        self._group = group_version_for_operation_id(resource.group, resource.version)
        self._tag = operation_tag(resource.group, resource.version)
        self._scope = "Namespaced" if resource.namespaced else ""
        patches = [
            kind for kind in PATCH_TYPES if not (resource.is_custom and kind == STRATEGIC_MERGE_PATCH_TYPE)
        ]
        self._patches = tuple(patches)
        self._name = Parameter("name", "path", "string", f"Name of the {resource.kind}.")

    def build_paths(self) -> Iterator[PathItem]:
        resource = self._resource
        if "list" in resource.verbs and resource.namespaced:
            operation = self._build_list_operation(f"list{self._group}{resource.kind}ForAllNamespaces")
            yield PathItem(resource.path(), (PRETTY,), (operation,))
        if collection := tuple(self._collection_operations()):
            yield PathItem(resource.path("{namespace}"), self._path_parameters(), collection)
        verbs = [verb for verb in resource.verbs if verb in ("get", "update", "patch", "delete")]
        if verbs:
            operations = tuple(self._build_single_object_operation(verb) for verb in verbs)
            yield PathItem(
                resource.path("{namespace}", "{name}"), self._path_parameters(self._name), operations
            )
        for subresource in resource.subresources:
            yield from self._subresource_paths(subresource)

    def _path_parameters(self, *more: Parameter, pretty: bool = True) -> tuple[Parameter, ...]:
        namespace = (NAMESPACE,) if self._resource.namespaced else ()
        return (*more, *namespace, *((PRETTY,) if pretty else ()))

    def _collection_operations(self) -> Iterator[Operation]:
        resource = self._resource
        name = f"{self._scope}{resource.kind}"
        if "list" in resource.verbs:
            yield self._build_list_operation(f"list{self._group}{name}")
        if "create" in resource.verbs:
            yield self._build_single_object_operation("create")
        if "deletecollection" in resource.verbs:
            yield Operation(
                method="delete",
                id=f"delete{self._group}Collection{name}",
                tag=self._tag,
                description=f"Delete all {resource.kind} objects that are selected.",
                action="deletecollection",
                kind=resource.gvk,
                parameters=DELETE_COLLECTION,
                body=_DELETE_OPTIONS,
                body_required=False,
                consumes=ANY_TYPES,
                responses=((200, _STATUS),),
            )

    def _build_list_operation(self, operation_id: str) -> Operation:
        return Operation(
            method="get",
            id=operation_id,
            tag=self._tag,
            description=f"List or watch objects of kind {self._resource.kind}.",
            action="list",
            kind=self._resource.gvk,
            parameters=LIST,
            consumes=ANY_TYPES,
            produces=JSON_TYPES if self._resource.is_custom else WATCH_TYPES,
            responses=((200, self._list),),
        )

    def _build_single_object_operation(self, verb: str) -> Operation:
        resource = self._resource
        returned = self._item if verb != "delete" or resource.returns_deleted else _STATUS
        return self._operation_for_verb(
            verb,
            f"{self._scope}{resource.kind}",
            f"{verb.capitalize()} a {resource.kind}.",
            kind=resource.gvk,
            written=self._item,
            returned=returned,
        )

    def _operation_for_verb(
        self,
        verb: str,
        suffix: str,
        description: str,
        *,
        kind: tuple[str, str, str],
        written: SchemaKey,
        returned: SchemaKey,
    ) -> Operation:
        resource, (method, word, action) = self._resource, _ITEM_VERBS[verb]
        codes = {"get": (200,), "create": (200, 201, 202), "delete": (200, 202)}.get(verb, (200, 201))
        if verb == "patch" and resource.is_custom:
            codes = (200,)
        body: dict[str, SchemaKey] = {
            "create": written,
            "update": written,
            "patch": PATCH,
            "delete": _DELETE_OPTIONS,
        }
        parameters = {"get": (), "delete": DELETE, "patch": (*WRITE_PARAMETERS, *FORCE)}.get(
            verb, WRITE_PARAMETERS
        )
        return Operation(
            method=method,
            id=f"{word}{self._group}{suffix}",
            tag=self._tag,
            description=description,
            action=action,
            kind=kind,
            parameters=parameters,
            body=body.get(verb),
            body_required=verb != "delete",
            consumes=self._patches if verb == "patch" else JSON_TYPES if resource.is_custom else ANY_TYPES,
            responses=tuple((code, returned) for code in codes),
        )

    def _subresource_paths(self, subresource: Subresource) -> Iterator[PathItem]:
        resource = self._resource
        path = resource.path("{namespace}", "{name}", subresource.name)
        if subresource.is_connect_subresource:
            yield from self._build_connect_subresource_paths(subresource, path)
            return
        if subresource.options:
            yield PathItem(
                path,
                self._path_parameters(self._name),
                (self._build_get_operation_with_options(subresource),),
            )
            return
        package = go_package_of_type_reference(subresource.module)
        key: SchemaKey = self._item
        if (subresource.group, subresource.version, subresource.kind) != resource.gvk:
            key = (package, subresource.kind)
        kind = (subresource.group, subresource.version, subresource.kind)
        suffix = self._build_operation_id_suffix(subresource)
        operations = tuple(
            self._operation_for_verb(
                verb,
                suffix,
                f"{verb.capitalize()} {subresource.name} of a {resource.kind}.",
                kind=kind,
                written=key,
                returned=key,
            )
            for verb in subresource.verbs
        )
        yield PathItem(path, self._path_parameters(self._name), operations)

    def _build_operation_id_suffix(self, subresource: Subresource) -> str:
        return f"{self._scope}{self._resource.kind}{capitalize_first_letter(subresource.name)}"

    def _build_get_operation_with_options(self, subresource: Subresource) -> Operation:
        package = go_package_of_type_reference(subresource.module)
        return Operation(
            method="get",
            id=f"read{self._group}{self._build_operation_id_suffix(subresource)}",
            tag=self._tag,
            description=f"Read {subresource.name} of a {self._resource.kind}.",
            action="get",
            kind=(subresource.group, subresource.version, subresource.kind),
            parameters=query_parameters_for_options_type(package, subresource.options),
            consumes=ANY_TYPES,
            produces=LOG_TYPES,
            responses=((200, PLAIN_TEXT_SCHEMA_KEY),),
        )

    def _build_connect_subresource_paths(self, subresource: Subresource, path: str) -> Iterator[PathItem]:
        package = go_package_of_type_reference(subresource.module)
        parameters = query_parameters_for_options_type(package, subresource.kind)

        def build_connect_operations(suffix: str) -> tuple[Operation, ...]:
            return tuple(
                Operation(
                    method=method.lower(),
                    id=f"connect{self._group}{method.capitalize()}{self._build_operation_id_suffix(subresource)}{suffix}",
                    tag=self._tag,
                    description=f"Connect {method} requests to {subresource.name} of a {self._resource.kind}.",
                    action="connect",
                    kind=(subresource.group, subresource.version, subresource.kind),
                    consumes=ANY_TYPES,
                    produces=ANY_TYPES,
                    responses=((200, PLAIN_TEXT_SCHEMA_KEY),),
                )
                for method in subresource.methods
            )

        shared = (*self._path_parameters(self._name, pretty=False), *parameters)
        yield PathItem(path, shared, build_connect_operations(""))
        if subresource.takes_path:
            rest = Parameter("path", "path", "string", "Path at the backend.")
            yield PathItem(f"{path}/{{path}}", (*shared, rest), build_connect_operations("WithPath"))


def build_resource_path_items(resource: Resource) -> tuple[PathItem, ...]:
    return tuple(_ResourcePathBuilder(resource).build_paths())


def _build_read_only_path_item(
    path: str, operation_id: str, tag_: str, description: str, key: SchemaKey
) -> PathItem:
    operation = Operation(
        method="get",
        id=operation_id,
        tag=tag_,
        description=description,
        consumes=JSON_TYPES,
        responses=((200, key),),
    )
    return PathItem(path, (), (operation,))


def build_group_version_path_item(group: str, version: str) -> PathItem:
    """Returns the OpenAPI path item for a group version's discovery endpoint."""
    path = f"/apis/{group}/{version}/" if group else f"/api/{version}/"
    return _build_read_only_path_item(
        path,
        f"get{group_version_for_operation_id(group, version)}APIResources",
        operation_tag(group, version),
        "Get the resources of the version.",
        ("meta/v1", "APIResourceList"),
    )


def build_group_path_item(group: GroupInfo) -> PathItem:
    """Returns the OpenAPI path item for a group's discovery endpoint, which is ``/api/`` for the core group."""
    if not group.name:
        return _build_read_only_path_item(
            "/api/", "getCoreAPIVersions", "core", "Get the core versions.", ("meta/v1", "APIVersions")
        )
    return _build_read_only_path_item(
        f"/apis/{group.name}/",
        f"get{group_version_for_operation_id(group.name, '')}APIGroup",
        operation_tag(group.name, ""),
        "Get the versions of the group.",
        ("meta/v1", "APIGroup"),
    )


def build_api_groups_path_item() -> PathItem:
    return _build_read_only_path_item(
        "/apis/", "getAPIVersions", "apis", "Get the groups.", ("meta/v1", "APIGroupList")
    )


def build_version_path_item() -> PathItem:
    return _build_read_only_path_item(
        "/version/", "getCodeVersion", "version", "Get the version of the server.", VERSION_INFO
    )

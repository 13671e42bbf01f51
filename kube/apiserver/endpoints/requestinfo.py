"""Derives a request's resource, verb and object name from its method, path and query.

Source of the semantics: RequestInfo of k8s.io/apiserver/pkg/endpoints/request, and the page "Kubernetes API
Concepts". These functions do no I/O and read only the resource table.
"""

from typing import Final

from msgspec import Struct

from kube.api.resources import Resource, ResourceTable, Subresource
from kube.apimachinery import errors, fields
from kube.apimachinery.errors import ApiError, generic_server_response, method_not_allowed
from kube.apiserver.http.messages import NO_QUERY, Query, first_query_value
from kube.base.cache import memoize

_VERBS: Final = frozendict(
    {
        "POST": "create",
        "GET": "get",
        "HEAD": "get",
        "PUT": "update",
        "PATCH": "patch",
        "DELETE": "delete",
    }
)
_VERBS_REQUIRING_NAME: Final = frozenset({"get", "update", "patch", "delete"})
_LIST_AND_WATCH_VERBS: Final = frozenset({"list", "watch"})
_NAMESPACE_SUBRESOURCES: Final = frozenset({"status", "finalize"})


class RequestInfo(Struct, frozen=True, kw_only=True):
    """The parsed target of a request. `verb` is the API verb. For a non-resource request, `resource` is empty
    and `verb` is the lowercase HTTP method.

    `rest` holds the path segments after the subresource.
    """

    path: str
    verb: str
    method: str
    group: str = ""
    version: str = ""
    namespace: str = ""
    resource: str = ""
    subresource: str = ""
    name: str = ""
    selected_name: str = ""
    """The name that a list or watch selects with `metadata.name=`. RBAC resourceNames are matched against it."""
    label_selector: str = ""
    field_selector: str = ""
    """The field selector of a list, watch or deletecollection. Authorizers may take it and the label selector
    into account.
    """
    rest: tuple[str, ...] = ()

    @property
    def is_resource_request(self) -> bool:
        return self.resource != ""


class ResourceRoute(Struct, frozen=True):
    """The resource and subresource that a request path refers to."""

    resource: Resource
    subresource: Subresource | None = None


def parse_query_bool(text: str) -> bool:
    """Parses a boolean query parameter as upstream does: every value except `0` and `false` is true."""
    return text.lower() not in ("false", "0")


def request_info(method: str, path: str, query: Query = NO_QUERY) -> RequestInfo:
    if query:
        return _parse_request_info(method, path, query)
    return _cached_request_info(method, path)


@memoize(1024)
def _cached_request_info(method: str, path: str) -> RequestInfo:
    """Parses a request that has no query. Results are cached, because the same paths are requested repeatedly."""
    return _parse_request_info(method, path, NO_QUERY)


def _parse_request_info(method: str, path: str, query: Query) -> RequestInfo:
    parts = path.strip("/").split("/")
    if parts[0] == "api" and len(parts) >= 3:
        return _parse_resource_path(method, path, query, "", parts[1:])
    if parts[0] == "apis" and len(parts) >= 4:
        return _parse_resource_path(method, path, query, parts[1], parts[2:])
    return RequestInfo(path=path, verb=method.lower(), method=method)


def _parse_resource_path(method: str, path: str, query: Query, group: str, parts: list[str]) -> RequestInfo:
    """Parses a resource path. `parts` holds its segments, starting with the API version."""
    version, *parts = parts
    verb = _VERBS.get(method, "")
    if parts[0] == "watch" and len(parts) > 1:  # the deprecated form /api/v1/watch/...
        verb, parts = "watch", parts[1:]
    namespace = ""
    if parts[0] == "namespaces" and len(parts) > 1:
        namespace = parts[1]
        if len(parts) > 2 and parts[2] not in _NAMESPACE_SUBRESOURCES:
            parts = parts[2:]
    name = parts[1] if len(parts) > 1 else ""
    if not name:
        if verb == "get":
            watch = query.get("watch")
            verb = "watch" if watch and parse_query_bool(watch[0]) else "list"
        elif verb == "delete":
            verb = "deletecollection"
    label_selector = field_selector = ""
    if verb in _LIST_AND_WATCH_VERBS or verb == "deletecollection":
        label_selector, field_selector = (
            first_query_value(query, "labelSelector"),
            first_query_value(query, "fieldSelector"),
        )
    return RequestInfo(
        path=path,
        verb=verb,
        method=method,
        group=group,
        version=version,
        namespace=namespace,
        resource=parts[0],
        subresource=parts[2] if len(parts) > 2 else "",
        name=name,
        selected_name=_name_from_field_selector(field_selector) if verb in _LIST_AND_WATCH_VERBS else "",
        label_selector=label_selector,
        field_selector=field_selector,
        rest=tuple(parts[3:]),
    )


def _name_from_field_selector(field_selector: str) -> str:
    if "metadata.name" not in field_selector:
        return ""
    try:
        name = fields.parse_field_selector(field_selector).requires_exact_match("metadata.name")
    except fields.FieldSelectorError:
        return ""
    return "" if name is None or name in (".", "..") or "/" in name or "%" in name else name


def find_route(info: RequestInfo, table: ResourceTable) -> ResourceRoute:
    """Returns the resource and subresource that a request targets.

    Raises ApiError 404 for an unknown path, or 405 for an unsupported verb. The messages match upstream's.
    """
    resource = table.get(info.group, info.version, info.resource)
    if resource is None or not _matches_scope(info, resource):
        raise not_found_error()
    if not info.subresource:
        if info.verb not in resource.verbs or not _is_name_presence_valid_for_verb(info, resource):
            raise (
                _unsupported_verb_error(info, resource)
                if _is_path_served(info, resource)
                else not_found_error()
            )
        return ResourceRoute(resource)
    subresource = resource.subresource(info.subresource)
    if subresource is None and resource.is_custom:
        raise errors.not_found(resource.group_resource, info.name)
    if subresource is None or (info.rest and not subresource.takes_path):
        raise not_found_error()
    allowed = (
        info.method in subresource.methods
        if subresource.is_connect_subresource
        else info.verb in subresource.verbs and info.method != "HEAD"
    )
    if not allowed:
        raise _unsupported_verb_error(info, resource)
    return ResourceRoute(resource, subresource)


def _unsupported_verb_error(info: RequestInfo, resource: Resource) -> ApiError:
    if not resource.is_custom:
        return method_not_allowed()
    if not info.name and info.verb in _VERBS_REQUIRING_NAME:
        return errors.bad_request("name must be provided")
    return errors.method_not_supported(resource.group_resource, info.verb)


def _matches_scope(info: RequestInfo, resource: Resource) -> bool:
    """Returns whether the path matches the resource's scope: namespaced objects need a namespace, and
    cluster-scoped objects must not have one.
    """
    if resource.namespaced:
        return bool(info.namespace) or info.verb in ("list", "watch") or not (info.name or resource.is_custom)
    if resource.plural == "namespaces" and resource.group == "":
        return info.namespace in ("", info.name)
    return not info.namespace


def _is_path_served(info: RequestInfo, resource: Resource) -> bool:
    """Returns whether the resource supports any verb at this path. For example, ``tokenreviews/NAME``
    supports none.
    """
    if info.name:
        return not _VERBS_REQUIRING_NAME.isdisjoint(resource.verbs)
    return bool(info.namespace) or not resource.namespaced or "list" in resource.verbs


def _is_name_presence_valid_for_verb(info: RequestInfo, resource: Resource) -> bool:
    """Returns whether the path includes an object name when the verb requires one, and omits it for create."""
    if info.method == "HEAD":
        return resource.is_custom
    if info.verb == "create":
        return not info.name and (bool(info.namespace) or not resource.namespaced)
    return info.verb not in _VERBS_REQUIRING_NAME or bool(info.name)


def not_found_error() -> ApiError:
    return generic_server_response(404, "")

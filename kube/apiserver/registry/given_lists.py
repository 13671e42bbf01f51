"""Preserves the difference between an empty list and an absent list in a request body, which decoding would
otherwise lose.

The difference matters in three cases:
- An empty managedFields list clears the managed fields.
- If a list field lacks `omitempty` upstream, a client that sends it empty becomes its field manager.
- A pod's ``resourceClaimStatuses`` is kept if absent and cleared if empty.
"""

import re
from collections.abc import Mapping
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kube.apimachinery.json.text import JsonTree, parse_json
from kube.apimachinery.managedfields.manager import RESET_MANAGED_FIELDS
from kube.apiserver.registry.metadata import with_managed_fields

ListPath = tuple[str, ...]
"""The JSON field names on the path to a list."""

ALWAYS_SERIALIZED_LISTS: Final[Mapping[tuple[str, str], tuple[ListPath, ...]]] = frozendict(
    {
        ("autoscaling/v2", "HorizontalPodAutoscaler"): (("status", "currentMetrics"),),
        ("discovery.k8s.io/v1", "EndpointSlice"): (("endpoints",), ("ports",)),
        ("rbac.authorization.k8s.io/v1", "ClusterRole"): (("rules",),),
        ("rbac.authorization.k8s.io/v1", "Role"): (("rules",),),
        ("resource.k8s.io/v1", "ResourceClaim"): (("spec", "devices", "requests"),),
        ("resource.k8s.io/v1", "ResourceClaimTemplate"): (("spec", "spec", "devices", "requests"),),
        ("storage.k8s.io/v1", "CSINode"): (("spec", "drivers"),),
        ("v1", "LimitRange"): (("spec", "limits"),),
    }
)
"""The lists that appear in JSON even when empty, by (apiVersion, kind). Lists inside a `listType=atomic` list
are left out.
"""
_CLAIM_STATUSES: Final = ("status", "resourceClaimStatuses")


class _ExplicitEmptyList(tuple[Any, ...]):
    """The type of the marker for a list that a client explicitly sent as empty. A subclass is needed so that
    ``is`` can tell the marker from ``()``.
    """

    __slots__ = ()


EXPLICIT_EMPTY: Final = _ExplicitEmptyList()
"""A marker for a list that the client explicitly sent as ``[]``. It compares equal to ``()``. An object holds
the marker only until its managedFields have been computed.
"""

_EMPTY_LIST_PATTERN: Final = re.compile(
    rb'"(?:managedFields|resourceClaimStatuses|%s)"\s*:\s*\[\s*\]'
    % b"|".join(sorted({path[-1].encode() for paths in ALWAYS_SERIALIZED_LISTS.values() for path in paths}))
)


def may_have_explicit_empty_list(data: bytes) -> bool:
    return _EMPTY_LIST_PATTERN.search(data) is not None


def mark_explicit_empty_lists(obj: Any, data: bytes) -> Any:
    """Returns ``obj`` with marker values in place of the lists that the client sent as `[]`. ``data`` is the
    JSON from which ``obj`` was decoded.
    """
    if _EMPTY_LIST_PATTERN.search(data) is None:
        return obj
    tree = parse_json(data)
    if not obj.metadata.managed_fields and _get_json_value_at_path(tree, ("metadata", "managedFields")) == []:
        obj = with_managed_fields(obj, RESET_MANAGED_FIELDS)
    for path in ALWAYS_SERIALIZED_LISTS.get((obj.api_version, obj.kind), ()):
        if _get_json_value_at_path(tree, path) == []:
            obj = _replace_at_path(obj, path, EXPLICIT_EMPTY)
    if (obj.api_version, obj.kind) == ("v1", "Pod") and _get_json_value_at_path(tree, _CLAIM_STATUSES) == []:
        obj = _replace_at_path(obj, _CLAIM_STATUSES, EXPLICIT_EMPTY)
    return obj


def pop_explicit_empty_lists(obj: Any, paths: tuple[ListPath, ...]) -> tuple[Any, list[ListPath]]:
    """Finds the lists at ``paths`` that the client explicitly sent as empty (EXPLICIT_EMPTY). Returns the
    object with each of them replaced by ``()``, and their paths.
    """
    found = []
    for path in paths:
        value = obj
        for name in path:
            value = getattr(value, _attribute_for_json_name(value, name))
        if value is EXPLICIT_EMPTY:
            obj = _replace_at_path(obj, path, ())
            found.append(path)
    return obj, found


def _get_json_value_at_path(tree: JsonTree, path: ListPath) -> JsonTree:
    for name in path:
        tree = tree.get(name) if isinstance(tree, dict) else None
    return tree


def _replace_at_path(struct: Struct, path: ListPath, value: tuple[Any, ...]) -> Any:
    name = _attribute_for_json_name(struct, path[0])
    return replace(
        struct, **{name: _replace_at_path(getattr(struct, name), path[1:], value) if path[1:] else value}
    )


def _attribute_for_json_name(struct: Struct, name: str) -> str:
    return struct.__struct_fields__[struct.__struct_encode_fields__.index(name)]

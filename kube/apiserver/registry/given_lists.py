"""Empty lists in the body of a request that mean something else than absent ones. Decoded objects don't show the
difference.

Empty managed fields are an order to remove them. A list that is always part of its object gets an owner if a client
gives it empty, although upstream stores and shows it as null. A pod's ``resourceClaimStatuses`` are kept if they are
absent, and cleared if they are empty.
"""

import re
from collections.abc import Mapping
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kube.apimachinery.json.text import JsonTree, parse
from kube.apimachinery.managedfields.manager import RESET
from kube.apiserver.registry.metadata import with_entries

ListPath = tuple[str, ...]
"""The names in JSON that lead to a list."""

ALWAYS_PRESENT: Final[Mapping[tuple[str, str], tuple[ListPath, ...]]] = {
    ("autoscaling/v2", "HorizontalPodAutoscaler"): (("status", "currentMetrics"),),
    ("discovery.k8s.io/v1", "EndpointSlice"): (("endpoints",), ("ports",)),
    ("rbac.authorization.k8s.io/v1", "ClusterRole"): (("rules",),),
    ("rbac.authorization.k8s.io/v1", "Role"): (("rules",),),
    ("resource.k8s.io/v1", "ResourceClaim"): (("spec", "devices", "requests"),),
    ("resource.k8s.io/v1", "ResourceClaimTemplate"): (("spec", "spec", "devices", "requests"),),
    ("storage.k8s.io/v1", "CSINode"): (("spec", "drivers"),),
    ("v1", "LimitRange"): (("spec", "limits"),),
}
"""The lists that may be empty, and are neither left out when they are nor part of a list with one owner."""
_CLAIM_STATUSES: Final = ("status", "resourceClaimStatuses")


class _GivenEmpty(tuple[Any, ...]):
    """The type of GIVEN_EMPTY, which is another object than ``()``."""

    __slots__ = ()


GIVEN_EMPTY: Final = _GivenEmpty()
"""Equals ``()``, and stands for it until the owners of the fields are known."""

_EMPTY: Final = re.compile(
    rb'"(?:managedFields|resourceClaimStatuses|%s)"\s*:\s*\[\s*\]'
    % b"|".join(sorted({path[-1].encode() for paths in ALWAYS_PRESENT.values() for path in paths}))
)


def as_given(obj: Any, data: bytes) -> Any:
    """``obj``, which was decoded from ``data``, with RESET or GIVEN_EMPTY for lists that are there, but empty."""
    if _EMPTY.search(data) is None:
        return obj
    tree = parse(data)
    if not obj.metadata.managed_fields and _at(tree, ("metadata", "managedFields")) == []:
        obj = with_entries(obj, RESET)
    for path in ALWAYS_PRESENT.get((obj.api_version, obj.kind), ()):
        if _at(tree, path) == []:
            obj = _with(obj, path, GIVEN_EMPTY)
    if (obj.api_version, obj.kind) == ("v1", "Pod") and _at(tree, _CLAIM_STATUSES) == []:
        obj = _with(obj, _CLAIM_STATUSES, GIVEN_EMPTY)
    return obj


def taken_out(obj: Any, paths: tuple[ListPath, ...]) -> tuple[Any, list[ListPath]]:
    """The object with ``()`` for each GIVEN_EMPTY, and the paths of these lists."""
    found = []
    for path in paths:
        value = obj
        for name in path:
            value = getattr(value, _attribute(value, name))
        if value is GIVEN_EMPTY:
            obj = _with(obj, path, ())
            found.append(path)
    return obj, found


def _at(tree: JsonTree, path: ListPath) -> JsonTree:
    for name in path:
        tree = tree.get(name) if isinstance(tree, dict) else None
    return tree


def _with(struct: Struct, path: ListPath, value: tuple[Any, ...]) -> Any:
    name = _attribute(struct, path[0])
    return replace(struct, **{name: _with(getattr(struct, name), path[1:], value) if path[1:] else value})


def _attribute(struct: Struct, name: str) -> str:
    return struct.__struct_fields__[struct.__struct_encode_fields__.index(name)]

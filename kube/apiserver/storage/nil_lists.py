"""Handles the values that upstream writes as null: zero timestamps and some empty lists.

For example, a Role without rules has ``"rules": null``, because the Go field lacks `omitempty`.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final

import msgspec
from msgspec import Raw

from kube.apimachinery.time import ZERO_TIME

_Paths = Mapping[tuple[str, str], tuple[str, ...]]
"""Maps (apiVersion, kind) to field paths. A ``*`` in a path matches every item of a list."""

_JOB_POLICY_RULE_PATHS: Final = ("spec.podFailurePolicy.rules", "spec.successPolicy.rules")
_NULLABLE_LIST_PATHS: Final[_Paths] = {
    ("apiextensions.k8s.io/v1", "CustomResourceDefinition"): ("status.conditions",),
    ("autoscaling/v2", "HorizontalPodAutoscaler"): ("status.currentMetrics",),
    ("batch/v1", "CronJob"): tuple(f"spec.jobTemplate.{path}" for path in _JOB_POLICY_RULE_PATHS),
    ("batch/v1", "Job"): _JOB_POLICY_RULE_PATHS,
    ("discovery.k8s.io/v1", "EndpointSlice"): ("endpoints", "ports"),
    ("rbac.authorization.k8s.io/v1", "ClusterRole"): ("rules",),
    ("rbac.authorization.k8s.io/v1", "Role"): ("rules",),
    ("resource.k8s.io/v1", "ResourceClaim"): ("spec.devices.requests",),
    ("resource.k8s.io/v1", "ResourceClaimTemplate"): ("spec.spec.devices.requests",),
    ("storage.k8s.io/v1", "CSINode"): ("spec.drivers", "spec.drivers.*.topologyKeys"),
    ("v1", "LimitRange"): ("spec.limits",),
    ("v1", "Node"): ("status.images.*.names",),
}
_NULLABLE_TIME_PATHS: Final[_Paths] = {
    ("autoscaling/v2", "HorizontalPodAutoscaler"): ("status.lastScaleTime",),
    ("batch/v1", "CronJob"): ("status.lastScheduleTime", "status.lastSuccessfulTime"),
    ("batch/v1", "Job"): ("status.startTime", "status.completionTime"),
    ("coordination.k8s.io/v1", "Lease"): ("spec.acquireTime", "spec.renewTime"),
    ("v1", "Node"): ("spec.taints.*.timeAdded",),
    ("v1", "Pod"): ("status.startTime",),
}

_decode_raw_object: Final = msgspec.json.Decoder(dict[str, Raw] | None).decode
_decode_raw_array: Final = msgspec.json.Decoder(list[Raw] | None).decode


class _JsonFieldValueReplacer:
    """Replaces the JSON value ``old`` with ``new`` in the field at ``path``."""

    def __init__(self, path: str, old: str, new: str) -> None:
        # Match the full path, because free-form JSON may contain a key with the same name.
        self._path = path.split(".")
        self._old, self._new = Raw(old.encode()), Raw(new.encode())
        self.hint = f'"{self._path[-1]}":{old}'.encode()
        """A substring for a quick check: JSON that does not contain it needs no replacement."""

    def __call__(self, data: bytes) -> bytes:
        try:
            return bytes(self._replace_at_path(Raw(data), self._path))
        except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
            return data  # the data is malformed, and the decoder will report why

    def _replace_at_path(self, value: Raw, path: Sequence[str]) -> Raw:
        """Parses only the objects and lists along the path. All other values keep their original bytes."""
        if not path:
            return self._new if value == self._old else value
        name, *rest = path
        if name == "*":
            items = _decode_raw_array(value)
            return (
                Raw(msgspec.json.encode([self._replace_at_path(each, rest) for each in items]))
                if items
                else value
            )
        members = _decode_raw_object(value)
        if not members or name not in members:
            return value
        return Raw(msgspec.json.encode(members | {name: self._replace_at_path(members[name], rest)}))


_REPLACERS_ON_WRITE: Final = frozendict(
    {
        kind: [_JsonFieldValueReplacer(path, "[]", "null") for path in paths]
        for kind, paths in _NULLABLE_LIST_PATHS.items()
    }
)
_REPLACERS_ON_READ: Final = frozendict(
    {
        kind: [_JsonFieldValueReplacer(path, "null", "[]") for path in _NULLABLE_LIST_PATHS.get(kind, ())]
        + [
            _JsonFieldValueReplacer(path, "null", f'"{ZERO_TIME}"')
            for path in _NULLABLE_TIME_PATHS.get(kind, ())
        ]
        for kind in (*_NULLABLE_LIST_PATHS, *_NULLABLE_TIME_PATHS)
    }
)


def empty_lists_to_null(obj: Any, data: bytes) -> bytes:
    """Returns an object's JSON with the empty lists in ``_NULLABLE_LIST_PATHS`` replaced by null."""
    for swap in _REPLACERS_ON_WRITE.get((obj.api_version, obj.kind), ()):
        if swap.hint in data:
            data = swap(data)
    return data


def nulls_to_zero_values(zero: Any, data: bytes) -> bytes:
    """Turns nulls in stored JSON back into the empty lists and zero timestamps that they stand for.

    ``zero`` is any object of the same kind as ``data``. Only its apiVersion and kind are used.
    """
    for swap in _REPLACERS_ON_READ.get((zero.api_version, zero.kind), ()):
        if swap.hint in data:
            data = swap(data)
    return data

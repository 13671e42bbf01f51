"""Decides whether an object is ready, following ``kubectl rollout status`` and ``kubectl wait``.

Every function takes a typed object or its JSON tree, so that no caller has to convert on each event.
"""

import json
import re
from collections.abc import Callable, Iterator
from functools import cache, partial
from typing import Any, Final, NamedTuple

from kube.apimachinery import jsonpath, serializer

HEALTH_CONDITIONS: Final = ("Ready", "Available", "Established")
"""The condition types that are True on a healthy object."""
_FAILED_STATES: Final = ("degraded", "error", "failed", "failure")
ROLLOUT_KINDS: Final = ("DaemonSet", "Deployment", "ReplicaSet", "ReplicationController", "StatefulSet")
_READY_STATES: Final = frozendict(
    {
        "APIService": ("Available",),
        "CustomResourceDefinition": ("Established",),
        "Job": ("Complete",),
        "Namespace": ("Active",),
        "Node": ("Ready",),
        "PersistentVolumeClaim": ("Bound",),
        "Pod": ("Ready", "Succeeded"),
    }
)
_SPELLINGS: Final = '"Ready", "condition=Ready=False", "status.state=done" or "jsonpath={.status.state}=done"'


class Goal(NamedTuple):
    """A state to wait for."""

    is_met: Callable[[Any], bool]
    name: str = ""
    """The condition or phase, if the goal is one."""
    reads_status: bool = True


def parse_goal(text: str) -> Goal:
    """Parses a condition, a phase, FIELD=VALUE, or a value of ``kubectl wait --for``. Raises ValueError.

    ``delete`` is no state of an object, so callers that can wait for it check for it first.
    """
    if text.lower() == "delete":
        raise ValueError(f"a deleted object is never ready: write {_SPELLINGS}")
    if text.lower() == "create":
        return Goal(lambda _: True, reads_status=False)
    prefix, _, rest = text.partition("=")
    if prefix == "jsonpath":
        return _parse_field_goal(rest)
    is_explicit = prefix.lower() == "condition"
    name, _, status = (rest if is_explicit else text).partition("=")
    is_status = status.capitalize() in ("", "True", "False", "Unknown")
    # Condition types can have dots too, as in example.com/Ready=False.
    is_path = re.match(r"\.|(status|spec|metadata|data)\.[^/]*$", name)
    if status and not is_explicit and (is_path or (not is_status and name[:1].islower())):
        field = _parse_field_goal(text)
        return field._replace(is_met=lambda obj: field.is_met(obj) and is_status_current(obj))
    if not name or not is_status or (is_path and not is_explicit):
        raise ValueError(f"a condition is written {_SPELLINGS}, not {text!r}")
    return Goal(has_condition(name, status or "True"), name)


def _parse_field_goal(text: str) -> Goal:
    # The operators of a filter, such as ==, do not end the path.
    path, *values = re.split(r"(?<![=!<>])=(?!=)", text, maxsplit=1)
    path = path.strip("'\"").removeprefix("{").removesuffix("}").removeprefix("$").removeprefix(".")
    if not path or values == [""]:
        raise ValueError(f"a condition is written {_SPELLINGS}, not {text!r}")
    try:
        parsed = jsonpath.parse_jsonpath(f".{path}")
    except jsonpath.JSONPathError as error:
        raise ValueError(f"{path} is not a JSONPath: {error}") from None

    def is_met(obj: Any) -> bool:
        try:
            found = parsed.find(obj if isinstance(obj, dict) else json.loads(serializer.encode(obj)))
        except jsonpath.JSONPathError:  # for example, the list is still too short for the index
            return False
        if not found or not values:
            return bool(found)
        if len(found) > 1 or isinstance(found[0], dict | list):
            raise ValueError(f"{path} must select one string, number or boolean")
        value = found[0] if isinstance(found[0], str) else json.dumps(found[0])
        return bool(value.strip() == values[0].strip("'\"").strip())

    return Goal(is_met, reads_status=path.startswith("status"))


def has_condition(name: str, value: str = "True") -> Callable[[Any], bool]:
    """Returns a predicate for a condition or a phase. One that describes an older generation does not count."""
    return partial(_has_state, name, value)


def _has_state(name: str, value: str, obj: Any) -> bool:
    for each in _list_conditions(obj):
        if str(_get(each, "type")).lower() == name.lower():
            return str(_get(each, "status")).lower() == value.lower() and is_status_current(obj, each)
    phase = _get(obj, "status", "phase")
    return (
        bool(phase)
        and (str(phase).lower(), "true") == (name.lower(), value.lower())
        and is_status_current(obj)
    )


def iter_state_names(obj: Any) -> Iterator[str]:
    """Yields the object's phase and the types of its conditions."""
    names = (_get(obj, "status", "phase"), *(_get(each, "type") for each in _list_conditions(obj)))
    return (str(name) for name in names if name)


def is_status_current(obj: Any, condition: Any = None) -> bool:
    """Returns False only if the status says that it describes an older generation."""
    # Some operators report the generation as a string, or as a hash that can't be compared.
    observed = str(_get(condition, "observedGeneration") or _get(obj, "status", "observedGeneration"))
    return not (observed.isdecimal() and 0 < int(observed) < (_get(obj, "metadata", "generation") or 0))


def is_ready(obj: Any, *, is_custom: bool = False) -> bool:
    """A kind without a status only has to exist. Raises ValueError for other kinds that have no rule."""
    kind = _get(obj, "kind")
    if is_custom:
        return _has_state("Ready", "True", obj)
    if kind in _READY_STATES:
        return any(_has_state(name, "True", obj) for name in _READY_STATES[kind])
    if kind in ROLLOUT_KINDS:
        return _is_rolled_out(obj)
    if _get(obj, "status") is not None:
        raise ValueError(
            f'there is no rule for when a {kind} is ready: pass a condition or a function, or "create" to wait until it exists'
        )
    return True


def needs_attention(obj: Any, *, is_custom: bool) -> bool:
    """Many custom resources never get a condition, so they count only if they report a problem."""
    if _get(obj, "metadata", "deletionTimestamp"):
        return True
    if is_custom:
        if any(str(_get(obj, "status", key)).lower() in _FAILED_STATES for key in ("phase", "state")):
            return True
        return not all(
            _has_state(name, "True", obj) for name in iter_state_names(obj) if name in HEALTH_CONDITIONS
        )
    return not is_ready(obj)


def has_rollout_failed(obj: Any) -> bool:
    """Returns whether the latest rollout of a Deployment has exceeded its progress deadline."""
    is_observed = _count(obj, "observedGeneration") >= (_get(obj, "metadata", "generation") or 0)
    return is_observed and any(
        (_get(each, "type"), _get(each, "reason")) == ("Progressing", "ProgressDeadlineExceeded")
        for each in _list_conditions(obj)
    )


def _is_rolled_out(obj: Any) -> bool:
    """Unlike kubectl, this also waits for a scale-down, and for the minReadySeconds of a StatefulSet."""
    if _get(obj, "kind") == "DaemonSet":
        wanted = _count(obj, "desiredNumberScheduled")
        counts = [_count(obj, "numberAvailable")]
    else:
        wanted = _get(obj, "spec", "replicas")
        counts = [_count(obj, "replicas"), _count(obj, "availableReplicas")]
    return (
        _count(obj, "observedGeneration") >= (_get(obj, "metadata", "generation") or 0)
        and all(each == wanted for each in counts)
        and _count_updated_pods(obj) <= wanted
        and not count_outdated_pods(obj, wanted)
    )


def count_outdated_pods(obj: Any, pods: int) -> int:
    """Returns how many of a workload's ``pods`` its update strategy has yet to replace."""
    strategy = _get(obj, "spec", "updateStrategy")
    if _get(obj, "kind") in ("ReplicaSet", "ReplicationController") or _get(strategy, "type") == "OnDelete":
        return 0
    partition: int = _get(strategy, "rollingUpdate", "partition") or 0
    return max(pods - partition - _count_updated_pods(obj), 0)


def _count_updated_pods(obj: Any) -> int:
    return _count(obj, "updatedNumberScheduled" if _get(obj, "kind") == "DaemonSet" else "updatedReplicas")


def _count(obj: Any, field: str) -> int:
    return _get(obj, "status", field) or 0


def _list_conditions(obj: Any) -> list[Any] | tuple[Any, ...]:
    found = _get(obj, "status", "conditions")
    return found if isinstance(found, list | tuple) else ()


def _get(value: Any, *path: str) -> Any:
    for key in path:
        value = value.get(key) if isinstance(value, dict) else getattr(value, _to_attribute(key), None)
    return value


@cache
def _to_attribute(key: str) -> str:
    return re.sub("([A-Z])", r"_\1", key).lower()

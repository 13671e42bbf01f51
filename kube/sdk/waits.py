"""The conditions that ``Client.wait_for`` supports, and the hint shown when a wait times out."""

from collections.abc import Callable, Mapping
from difflib import get_close_matches
from typing import Any, Final

from kube.api.apiextensions.custom_object import CustomObject
from kube.client.classes import codec
from kube.client.errors import ClassMismatchError
from kube.client.wait import has_condition, phase_and_condition_types

_UNSUPPORTED_SYNTAX_HINTS: Final = {
    "delete": "use wait_for_deletion",
    "jsonpath": "pass a function, as in lambda found: found.status.ready_replicas == 3",
}
_UPDATED_REPLICAS_FIELDS: Final = {
    "Deployment": "updated_replicas",
    "StatefulSet": "updated_replicas",
    "ReplicaSet": "replicas",
    "ReplicationController": "replicas",
}
"""Maps each workload kind to the status field that counts pods with the current template."""
_READY_CONDITIONS: Final[Mapping[str, str]] = {
    "APIService": "Available",
    "CustomResourceDefinition": "Established",
    "Job": "Complete",
    "Namespace": "Active",
    "Node": "Ready",
    "PersistentVolumeClaim": "Bound",
    "Pod": "Ready",
}


class WaitCondition:
    """The condition to wait for: a predicate, a string in ``kubectl wait --for`` syntax, or None for the
    kind's default readiness check.
    """

    def __init__(self, wanted: Callable[[Any], object] | str | None, cls: type | None) -> None:
        """``cls`` is the user's class, if the kind was given as one."""
        self._cls = cls
        self._is_function = callable(wanted)
        self._mismatch = ""
        self._name = ""
        self._seen: set[str] = set()
        self._predicate = self._parse_to_predicate(wanted) if isinstance(wanted, str) else wanted or _is_ready

    def _parse_to_predicate(self, text: str) -> Callable[[Any], object]:
        if remedy := _UNSUPPORTED_SYNTAX_HINTS.get(text.partition("=")[0]):
            raise ValueError(f"{text!r} is not a condition: {remedy}")
        if text == "create":
            return lambda _: True
        self._name, _, status = text.removeprefix("condition=").partition("=")
        if not self._name or status.capitalize() not in ("", "True", "False", "Unknown"):
            raise ValueError(f'a condition is written "Ready" or "condition=Ready=False", not {text!r}')
        return has_condition(self._name, status.capitalize() or "True")

    def is_met(self, obj: Any) -> object:
        """Evaluates the condition on the object. Returns an awaitable if the predicate is async."""
        __tracebackhide__ = True
        if self._name:
            self._seen.update(phase_and_condition_types(obj))
        self._mismatch = ""
        if obj is None:
            return False
        try:
            converted = self.convert(obj)
        except ClassMismatchError as error:
            self._mismatch = f"{error}\n"
            return False
        # A named condition is looked up in the stored object, because the class may lack the conditions.
        return self._predicate(converted if self._is_function else obj)

    def convert(self, obj: Any) -> Any:
        """Returns the object in the type that the user asked for."""
        return obj if self._cls is None else codec.decode(self._cls, obj)

    def timeout_hint(self) -> str:
        """Returns a hint for the timeout error that names the most similar condition seen on the object.
        Returns an empty string if the awaited condition was seen, or if no condition was seen.
        """
        seen = {name.lower(): name for name in sorted(self._seen)}
        if self._mismatch or not seen or self._name.lower() in seen:
            return self._mismatch
        (nearest,) = get_close_matches(self._name.lower(), seen, 1, 0)
        return f'It has not had the condition "{self._name}". The nearest one that it has had is "{seen[nearest]}".\n'


def _is_ready(obj: Any) -> bool:
    """Returns whether the object is ready. A workload is ready once it is rolled out. An object whose kind
    has no status is always ready. Raises ValueError for kinds with no readiness rule.
    """
    if isinstance(obj, CustomObject):
        return has_condition("Ready")(obj)
    if obj.kind in _READY_CONDITIONS:
        return has_condition(_READY_CONDITIONS[obj.kind])(obj)
    if obj.kind == "DaemonSet":
        status, wanted = obj.status, obj.status.desired_number_scheduled
        counts = [status.updated_number_scheduled, status.number_available]
    elif obj.kind in _UPDATED_REPLICAS_FIELDS:
        status, wanted = obj.status, obj.spec.replicas
        counts = [
            status.replicas,
            getattr(status, _UPDATED_REPLICAS_FIELDS[obj.kind]),
            status.available_replicas,
        ]
    elif hasattr(obj, "status"):
        raise ValueError(
            f'there is no rule for when a {obj.kind} is ready: pass a condition or a function, or "create" to wait until it exists'
        )
    else:
        return True
    return status.observed_generation >= obj.metadata.generation and all(each == wanted for each in counts)

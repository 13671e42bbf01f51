"""The conditions that ``Client.wait_for`` supports, and the hint shown when a wait times out."""

import re
from collections.abc import Callable
from typing import Any, Final

from kube.api import readiness
from kube.api.apiextensions.custom_object import CustomObject
from kube.api.printers.registry import printer_for
from kube.api.types.apps_v1 import Deployment
from kube.api.types.batch_v1 import Job
from kube.api.types.certificates_v1 import CertificateSigningRequest
from kube.api.types.core_v1 import Node, PersistentVolume, PersistentVolumeClaim, Pod
from kube.base.concurrency.tasks import TaskOwner
from kube.base.spelling import find_nearest_name
from kube.client.classes import codec
from kube.client.errors import ClassMismatchError
from kube.client.typed import TypedClient
from kube.client.wait import ObjectWaiter
from kube.sdk.pods.endless_pods import wait_for_endless_object

_FINAL_STATES: Final[dict[type, tuple[str, str]]] = {
    CertificateSigningRequest: ("Denied", "Failed"),
    Job: ("Complete", "Failed"),
    Pod: ("Succeeded", "Failed"),
}
_LIFECYCLE_STATES: Final = (
    "complete",
    "completed",
    "failed",
    "succeeded",
    "running",
    "pending",
    "ready",
    "containersready",
    "successcriteriamet",
    "approved",
    "denied",
)
_LIFECYCLE_FIELD_PATTERN: Final = re.compile(r"status\.(phase|succeeded|failed|completiontime|certificate)\b")
"""Matches the lowercase conditions about a field that no longer changes in a final state."""
_END_PATTERN: Final = re.compile(
    r"(?:condition=|.*status\.phase\W*=\W*)?(completed?|succeeded|successcriteriamet|failed)(?:=true)?\W*"
    r"|.*status\.(succeeded|completiontime)\W*(?:=\W*[1-9].*)?"
)
"""Matches the lowercase conditions that only the end of a pod or a Job can meet."""
_GROUPS_OF_KINDS_WITH_STATUS_COLUMN: Final[dict[type, str]] = {
    Job: "batch",
    Node: "",
    PersistentVolume: "",
    PersistentVolumeClaim: "",
    Pod: "",
}
_OWNERS_WITH_NEW_NAMES: Final = ("CronJob", "Job", "ReplicaSet", "DaemonSet")
"""Other owners, such as a StatefulSet or an operator, may create a finished object again under its name."""


class WaitCondition:
    """The condition to wait for: a predicate, a string in ``kubectl wait --for`` syntax, or None for the
    kind's default readiness check.
    """

    def __init__(self, wanted: Callable[[Any], object] | str | None, cls: type | None) -> None:
        """``cls`` is the user's class, if the kind was given as one."""
        self._cls = cls
        self._is_function = callable(wanted)
        self._is_default = wanted is None
        self._text = wanted.lower() if isinstance(wanted, str) else ""
        self._endless: Any = None
        self._mismatch = ""
        self._name = ""
        self._seen: set[str] = set()
        self._predicate = self._parse_to_predicate(wanted) if isinstance(wanted, str) else wanted or _is_ready

    def _parse_to_predicate(self, text: str) -> Callable[[Any], object]:
        goal = readiness.parse_goal(text)
        self._name = goal.name
        if not goal.name or "=" in text:
            return goal.is_met
        return lambda obj: goal.is_met(obj) or _shows_status(obj, text.lower())

    def is_met(self, obj: Any) -> object:
        """Evaluates the condition on the object. Returns an awaitable if the predicate is async."""
        __tracebackhide__ = True
        if self._name:
            self._seen.update(readiness.iter_state_names(obj), _list_shown_statuses(obj))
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

    async def wait(self, client: TypedClient, wait: ObjectWaiter, seconds: float | None) -> bool:
        """Returns False after the timeout, or as soon as the condition can't be met. ``explain_early_end`` says why."""
        __tracebackhide__ = True
        kind = wait.resource.kind if wait.resource.group in ("", "batch") else ""
        end = _END_PATTERN.fullmatch(self._text)

        async def give_up_if_endless() -> None:
            awaits_failure = end is not None and end[1] == "failed"
            self._endless = await wait_for_endless_object(client, wait, awaits_failure=awaits_failure)
            wait.give_up()

        async with TaskOwner("wait") as tasks:
            if (end and kind in ("Job", "Pod")) or (self._is_default and kind == "Job"):
                tasks.start(give_up_if_endless(), name="endless pods")
            return await wait.wait_until(self.is_met, seconds, lambda: self._find_failure(wait))

    def explain_early_end(self, wait: ObjectWaiter) -> str:
        """Returns what has happened to the object at fault, and makes it the wait's ``last``. Returns "" after a timeout."""
        if failure := self._find_failure(wait):
            return failure
        if self._endless is not None:
            wait.last = self._endless
            return "has a simulated container that never exits"
        return ""

    def _find_failure(self, wait: ObjectWaiter) -> str:
        if state := self._find_final_state(wait):
            return f"is {state}, which is final"
        # Only the wait for the rollout ends here. As in kubectl, one for a condition goes on.
        if self._is_default and type(wait.last) is Deployment:
            for obj in wait.objects:
                if readiness.has_rollout_failed(obj) and not self._predicate(obj):
                    wait.last = obj
                    return "has exceeded its progress deadline"
        return ""

    def _find_final_state(self, wait: ObjectWaiter) -> str:
        """Returns the state of an object that has finished without meeting the condition, and makes that
        object the wait's ``last``. Returns "" if the wait can still succeed.
        """
        states = _FINAL_STATES.get(type(wait.last))
        if states is None:
            return ""
        awaits_state = self._name.lower() in _LIFECYCLE_STATES or _LIFECYCLE_FIELD_PATTERN.search(self._text)
        if not (self._is_default or awaits_state):
            return ""
        # A selector's wait also succeeds if an owner deletes the object.
        harmless = _OWNERS_WITH_NEW_NAMES if wait.name else ()
        for obj in wait.objects:
            metadata = obj.metadata
            if metadata.deletion_timestamp or any(
                each.kind not in harmless for each in metadata.owner_references
            ):
                continue
            for state in states:
                if readiness.has_condition(state)(obj) and not self._predicate(obj):
                    wait.last = obj
                    return state
        return ""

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
        nearest = find_nearest_name(self._name.lower(), seen, 0)
        return f'It has not had the condition "{self._name}". The nearest one that it has had is "{seen[nearest]}".\n'


def _shows_status(obj: Any, name: str) -> bool:
    """A phase or condition is left to its own rule, by which one of an older generation does not count."""
    is_shown = name in map(str.lower, _list_shown_statuses(obj))
    return is_shown and name not in map(str.lower, readiness.iter_state_names(obj))


def _list_shown_statuses(obj: Any) -> list[str]:
    """Returns the column STATUS of ``kubectl get``, and each of its parts, as in ``Ready,SchedulingDisabled``."""
    group = _GROUPS_OF_KINDS_WITH_STATUS_COLUMN.get(type(obj))
    if group is None:
        return []
    printer = printer_for(group, obj.kind)
    index = [column.name for column in printer.columns].index("Status")
    shown = str(printer.cells(obj, 0.0)[index])
    return [each for each in (shown, *shown.split(",")) if each]


def _is_ready(obj: Any) -> bool:
    return readiness.is_ready(obj, is_custom=isinstance(obj, CustomObject))

"""The conditions that ``Client.wait_for`` supports, and the hint shown when a wait times out."""

from collections.abc import Callable
from difflib import get_close_matches
from typing import Any

from kube.api import readiness
from kube.api.apiextensions.custom_object import CustomObject
from kube.client.classes import codec
from kube.client.errors import ClassMismatchError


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
        goal = readiness.parse_goal(text)
        self._name = goal.name
        return goal.is_met

    def is_met(self, obj: Any) -> object:
        """Evaluates the condition on the object. Returns an awaitable if the predicate is async."""
        __tracebackhide__ = True
        if self._name:
            self._seen.update(readiness.iter_state_names(obj))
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
    return readiness.is_ready(obj, is_custom=isinstance(obj, CustomObject))

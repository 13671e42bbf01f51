"""Puts users' scheduler plugins behind the boundary for the host's code, and checks their results."""

import math
from collections.abc import Callable, Collection, Mapping
from functools import partial
from inspect import iscoroutinefunction
from itertools import islice
from numbers import Real
from typing import Any, Final

import numpy as np

from kube.base.callbacks import call_host_function
from kube.base.concurrency.host_tasks import call_in_host_task
from kube.base.logging import USER, get_logger
from kube.base.unpatched import asyncio
from kube.health.evidence import read_time, register_part
from kube.health.ledger import GRACE_SECONDS, HUNG_SECONDS, Ledger
from kube.health.locations import describe_error, describe_wait
from kube.scheduler.config.load import to_plugin_factory
from kube.scheduler.framework.cycle_state import CycleState
from kube.scheduler.framework.events import ClusterEventWithHint
from kube.scheduler.framework.failures import PluginError
from kube.scheduler.framework.runtime import PRE_BIND_TIMEOUT_SECONDS
from kube.scheduler.framework.status import SUCCESS, Code, Status


def guard_plugin_factory(factory: Callable[..., Any]) -> Callable[..., Any]:
    create = to_plugin_factory(factory)
    return lambda args, handle: _GuardedPlugin(call_host_function(create, args, handle))


class _GuardedPlugin:
    """Has the same attributes as the plugin, because the framework finds extension points by their names."""

    def __init__(self, plugin: Any) -> None:
        self._plugin = plugin
        self._errors: dict[str, tuple[str, float]] = {}
        """The error of each method's last call, or ""."""
        self._running: dict[object, tuple[str, float]] = {}

    def __getattr__(self, name: str) -> Any:
        found = getattr(self._plugin, name)
        if name in ("pre_bind", "bind"):
            found = vars(self)[name] = partial(self._call_async, name, found)
        elif callable(found) and not iscoroutinefunction(found):  # the framework refuses an async method
            found = vars(self)[name] = partial(self._call, name, found)
        return found

    def _call(self, name: str, method: Callable[..., Any], *arguments: Any) -> Any:
        try:
            result = self._check_result(name, call_host_function(method, *arguments), arguments)
        except Exception as error:
            self._record_call(name, describe_error(error))
            raise
        self._record_call(name, "")
        return result

    async def _call_async(self, name: str, method: Callable[..., Any], *arguments: Any) -> Any:
        call = object()
        self._running[call] = name, asyncio.get_running_loop().time()
        register_part(self, None)
        try:
            async with asyncio.timeout(PRE_BIND_TIMEOUT_SECONDS):
                result = self._check_result(name, await call_in_host_task(method, *arguments), arguments)
        except Exception as error:
            self._record_call(name, describe_error(error))
            raise
        finally:
            del self._running[call]
        self._record_call(name, "")
        return result

    def _record_call(self, name: str, error: str) -> None:
        # This method is also called on a plugin that only validates the configuration.
        if name == "events_to_register":
            return
        if not self._errors:
            register_part(self, None)
        self._errors[name] = error, read_time(self) if error else 0.0

    def check_health(self, ledger: Ledger) -> None:
        entry = ledger.open_entry("your code", f"scheduler plugin {self.name}")
        for name, (error, failed_at) in self._errors.items():
            entry.record_last_call(error and f"{name} failed: {error}", read_time(self) - failed_at)
        for name, since in islice(self._running.values(), 1):
            if (seconds := asyncio.get_running_loop().time() - since) >= GRACE_SECONDS:
                entry.record_trouble(describe_wait(name, None, seconds), seconds, HUNG_SECONDS)

    def _check_result(self, name: str, result: Any, arguments: tuple[Any, ...]) -> Any:
        state = arguments[0] if arguments else None
        if isinstance(state, CycleState) and not _are_strings(
            (*state.annotations, *state.annotations.values())
        ):
            raise PluginError(f'plugin "{self.name}" set state.annotations to something other than strings')
        if name not in _RESULTS:
            return result
        convert, expected = _RESULTS[name]
        try:
            return convert(result)
        except TypeError, ValueError:
            raise PluginError(
                f'plugin "{self.name}" returned {result!r:.200}: {name} must return {expected}'
            ) from None


class _SortKey:
    """Keeps keys that can't be compared from breaking the queue that all pods share."""

    __slots__ = ("has_failed", "key")
    __hash__ = None  # type: ignore[assignment]  # the queue only compares keys

    def __init__(self, key: Any) -> None:
        self.key = key
        self.has_failed = False

    def __eq__(self, other: object) -> bool:
        return isinstance(other, _SortKey) and self.key == other.key

    def __lt__(self, other: _SortKey) -> bool:
        try:
            return bool(self.key < other.key)
        except TypeError as error:
            if not (self.has_failed or other.has_failed):
                self.has_failed = other.has_failed = True
                get_logger(USER).error("the results of sort_key can't be compared", error=str(error))
            return False


def _require(condition: object) -> None:
    if not condition:
        raise TypeError


def _are_strings(values: object) -> bool:
    is_collection = isinstance(values, Collection) and not isinstance(values, str)
    return is_collection and all(isinstance(each, str) for each in values)  # type: ignore[attr-defined]  # narrowed above


def _to_status(result: Any) -> Status:
    if result is None or result is SUCCESS:
        return SUCCESS
    _require(isinstance(result, Status) and _are_strings(result.reasons))
    return Status(Code(result.code), tuple(result.reasons), str(result.plugin))


def _to_candidates(result: Any) -> tuple[frozenset[str] | None, Status]:
    names, status = (None, None) if result is None else result
    _require(names is None or _are_strings(names))
    return None if names is None else frozenset(names), _to_status(status)


def _to_nomination(result: Any) -> tuple[str | None, Status]:
    name, status = (None, None) if result is None else result
    _require(isinstance(name, str | None))
    return name, _to_status(status)


def _to_permit(result: Any) -> tuple[Status, float]:
    status, seconds = (None, 0) if result is None else result
    _require(not math.isnan(seconds or 0))
    return _to_status(status), seconds or 0


def _to_score(result: Any) -> Any:
    _require(isinstance(result, Real | np.bool_) and math.isfinite(result))
    return result


def _to_array(result: Any) -> Any:
    array = None if result is None else np.asarray(result)
    _require(array is None or (array.ndim == 1 and array.dtype.kind in "biuf"))
    return array


def _to_sort_key(result: Any) -> _SortKey:
    sorted((result, result))  # raises TypeError if the type has no order
    return _SortKey(result)


def _to_events(result: Any) -> tuple[ClusterEventWithHint, ...]:
    events = tuple(result)
    _require(all(isinstance(each, ClusterEventWithHint) for each in events))
    return events


_RESULTS: Final[Mapping[str, tuple[Callable[[Any], Any], str]]] = frozendict(
    {
        **dict.fromkeys(
            ("pre_enqueue", "filter", "pre_score", "reserve", "pre_bind", "bind"),
            (_to_status, 'SUCCESS or unschedulable("the reason")'),
        ),
        **dict.fromkeys(
            ("filter_all", "score_all"), (_to_array, "None or an array with a number for each node")
        ),
        "events_to_register": (_to_events, "a list of ClusterEventWithHint"),
        "permit": (_to_permit, "a Status and a timeout in seconds"),
        "post_filter": (_to_nomination, "a node's name or None, and a Status"),
        "pre_filter": (_to_candidates, "a set of node names or None, and a Status"),
        "score": (_to_score, "a number"),
        "sort_key": (_to_sort_key, "a value that can be sorted"),
    }
)
"""For each method, a function that normalizes its result or raises, and a description of a valid result."""

"""What a running cluster keeps for its next health check: its users' parts, and its recent warnings."""

import asyncio
import sys
import threading
from collections.abc import Mapping
from typing import Any, Final, Protocol
from weakref import WeakKeyDictionary

from kube.base.clock import Clock, LoopClock, get_underlying_clock
from kube.base.logging import WARNING_LISTENERS
from kube.health.ledger import GRACE_SECONDS, RECENT_SECONDS, Ledger, Status, shorten
from kube.health.locations import describe_error

_MAX_REMEMBERED: Final = 50
_JUDGED_ELSEWHERE: Final = (
    "reconcile failed",
    "actor failed",
    "actor is stopped",
    "informer failed",
    "admission webhook failed",
    "a call has not returned",
    "This call blocks",
    "the function keeps triggering itself",
    "the function of the external metric",
    "failed to reload configuration",
    "cannot list or watch",
    "the cluster has failed",
    "etcd can",
    "alarm",
)
"""The beginnings of log events whose part has a check, which also notices when it recovers."""
_LASTING: Final = ("a watch sink failed",)
"""The beginnings of log events that end a part for good. Only the application knows whether it has replaced that part."""
_ADVICE: Final = ("Warning: ", "the files of PersistentVolumes will be lost")


class CheckedPart(Protocol):
    def check_health(self, ledger: Ledger) -> None: ...


class Evidence:
    """Belongs to one run of a cluster. It has no task or timer, so it costs nothing while all is well."""

    def __init__(self, clock: Clock) -> None:
        self.clock = clock
        self.loop = asyncio.get_running_loop()
        self.is_real_time = not isinstance(get_underlying_clock(clock), LoopClock)
        self.parts: WeakKeyDictionary[CheckedPart, None] = WeakKeyDictionary()
        self.ended: dict[str, str] = {}
        """For each part of the user that no longer runs, the error that ended it, or ""."""
        self.has_started = False
        """The warnings of a start are about settings and earlier runs, so they are not kept."""
        self._warnings: dict[str, tuple[float, str]] = {}
        self._lock = threading.Lock()
        WARNING_LISTENERS.append(self)

    def close(self) -> None:
        WARNING_LISTENERS.remove(self)

    def record_warning(self, event: str, fields: Mapping[str, Any]) -> None:
        """Any thread may call this."""
        if not self.has_started or event.startswith((*_JUDGED_ELSEWHERE, *_ADVICE)):
            return
        if _find_running_loop() not in (None, self.loop):
            return
        name, _, rest = event.partition("\n")
        error = sys.exception() if fields.get("exc_info") is True else fields.get("exc_info")
        details = [describe_error(error)] if isinstance(error, BaseException) else []
        details += [line.strip() for line in rest.splitlines() if line.startswith(" ")][-1:]
        details += [
            f"{key}: {value}"
            for key, value in fields.items()
            if isinstance(value, str | int) and key != "exc_info"
        ]
        with self._lock:
            warning = self.clock.monotonic(), shorten(", ".join(details), 600)
            _remember(self._warnings, shorten(name.rstrip(":."), 600), warning)

    def check_parts(self, ledger: Ledger) -> None:
        for part in list(self.parts):
            part.check_health(ledger)
        for name, error in list(self.ended.items()):
            if ("your code", name) in ledger.entries:
                if ledger.entries["your code", name].status == "healthy":
                    del self.ended[name]  # it was started again
            elif error:
                ledger.open_entry("your code", name).record("unhealthy", f"it has stopped: {error}")
            else:
                ledger.open_entry("your code", name).record("not checked", "the application has stopped it")

    def check_log(self, ledger: Ledger) -> None:
        """Any warning counts, so a failure shows even if no check was written for it."""
        now = self.clock.monotonic()
        with self._lock:
            recent = [
                (event, now - at, text)
                for event, (at, text) in self._warnings.items()
                if now - at < RECENT_SECONDS or event.startswith(_LASTING)
            ]
        for number, (event, age, text) in enumerate(sorted(recent), 1):
            detail = f"{event}: {text}" if text else event
            status: Status = "unhealthy" if age < RECENT_SECONDS else "not checked"
            ledger.open_entry("log", f"logged warning {number}").record(status, f"{detail} ({age:.0f} s ago)")
        if not recent:
            ledger.open_entry("log", "warnings").record("healthy", "none in the last minute")


class LastCall:
    """Judges a user's function by the outcome of its last call."""

    def __init__(self, name: str, clock: Clock | None = None) -> None:
        self.name = name
        self.error: str | None = None
        """Empty after a successful call, and None before the first one."""
        self.seconds = 0.0
        register_part(self, clock)

    def check_health(self, ledger: Ledger) -> None:
        entry = ledger.open_entry("your code", self.name)
        if self.error is None:
            entry.record("not checked", "it has not been called yet")
        elif not self.error and self.seconds >= GRACE_SECONDS:
            entry.record("unhealthy", f"its last call held up a request for {self.seconds:.0f} s")
        else:
            entry.record_outcome(self.error, "its last call succeeded")


def register_part(part: CheckedPart, clock: Clock | None) -> None:
    """Adds a part to the checks of its cluster, without keeping it alive."""
    for evidence in _find_evidence(clock):
        evidence.parts[part] = None


def unregister_part(part: CheckedPart) -> None:
    for evidence in _find_evidence(None):
        evidence.parts.pop(part, None)


def record_end(name: str, error: BaseException | None, clock: Clock | None) -> None:
    """Keeps a part that has stopped in the ledger, until one with the same name runs."""
    for evidence in _find_evidence(clock):
        _remember(evidence.ended, name, "" if error is None else describe_error(error))


def _find_evidence(clock: Clock | None) -> list[Evidence]:
    """A cluster's components and in-process clients share its clock. Other parts count for all clusters of the loop."""
    loop = _find_running_loop()
    found = [each for each in tuple(WARNING_LISTENERS) if isinstance(each, Evidence) and each.loop is loop]
    return [each for each in found if each.clock is clock] or found


def _find_running_loop() -> asyncio.AbstractEventLoop | None:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


def _remember(recent: dict[str, Any], key: str, value: object) -> None:
    recent.pop(key, None)
    recent[key] = value
    if len(recent) > _MAX_REMEMBERED:
        del recent[next(iter(recent))]

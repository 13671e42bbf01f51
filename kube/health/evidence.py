"""What a running cluster keeps for its next health check: its users' parts, and its recent warnings."""

import sys
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, Final, NamedTuple, Protocol
from weakref import WeakKeyDictionary

from kube.base.clock import Clock, LoopClock, StallTolerantClock, get_underlying_clock
from kube.base.concurrency.backpressure import BACKPRESSURE
from kube.base.logging import WARNING_LISTENERS, Advice
from kube.base.unpatched import asyncio
from kube.health.ledger import (
    DEADLINE_SECONDS,
    GRACE_SECONDS,
    RECENT_SECONDS,
    Ledger,
    Recurrence,
    Status,
    shorten,
)
from kube.health.locations import describe_error

_MAX_REMEMBERED: Final = 50
_MAX_SHOWN_NOTES: Final = 5
_CLUSTER_CLOCK: Final[ContextVar[Clock | None]] = ContextVar("kube_cluster_clock", default=None)


class PastEvent(NamedTuple):
    text: str
    recurrence: Recurrence
    is_advice: bool = False
    has_error: bool = False


class CheckedPart(Protocol):
    def check_health(self, ledger: Ledger) -> None: ...


class Evidence:
    """Belongs to one run of a cluster. It has no task or timer, so it costs nothing while all is well."""

    def __init__(self, clock: Clock) -> None:
        self.clock = clock
        self.loop = asyncio.get_running_loop()
        self.is_real_time = not isinstance(get_underlying_clock(clock), LoopClock)
        self.parts: WeakKeyDictionary[CheckedPart, None] = WeakKeyDictionary()
        self.ended: dict[str, tuple[Status, str]] = {}
        """The verdict on each part of the user that no longer runs."""
        self.has_started = False
        """The warnings of a start are about settings and earlier runs, so they count as advice."""
        self.tracebacks: dict[str, PastEvent] = {}
        """The last one in the log of each pod, by its namespace and name."""
        self._warnings: dict[str, PastEvent] = {}
        self._lock = threading.Lock()
        WARNING_LISTENERS.append(self)

    def close(self) -> None:
        WARNING_LISTENERS.remove(self)

    def record_warning(self, event: str, fields: Mapping[str, Any]) -> None:
        """Any thread may call this."""
        if self not in _find_evidence(None):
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
        name = shorten(name.rstrip(":."), 600)
        warning = PastEvent(
            f"{name}: {shorten(', '.join(details), 600)}" if details else name,
            Recurrence(),
            is_advice=isinstance(event, Advice) or not self.has_started,
            has_error=error is not None or "error" in fields,
        )
        with self._lock:
            _remember_event(self._warnings, name, warning, self.clock.monotonic())

    def check_parts(self, ledger: Ledger) -> None:
        for part in list(self.parts):
            part.check_health(ledger)
        for name, verdict in list(self.ended.items()):
            entry = ledger.open_entry("your code", name)
            if entry.status == "healthy":
                del self.ended[name]  # it was started again
            elif not entry.details:
                entry.record(*verdict)

    def check_log(self, ledger: Ledger) -> None:
        """Any warning counts, so a failure shows even if no check was written for it."""
        now = self.clock.monotonic()
        with self._lock:
            warnings = list(reversed(self._warnings.values()))
        notes = []
        number = 0
        for each in warnings:
            age = now - each.recurrence.last_at
            detail = f"{each.text} ({age:.0f} s ago)"
            is_ongoing = each.has_error and each.recurrence.is_ongoing(now)
            if not each.is_advice and (is_ongoing or age < RECENT_SECONDS):
                number += 1
                entry = ledger.open_entry("log", f"logged warning {number}")
                entry.record_failure(detail, is_current=is_ongoing, is_symptom=True)
            elif age < DEADLINE_SECONDS:
                notes.append(detail)
        if notes or not number:
            entry = ledger.open_entry("log", "warnings")
            entry.record("healthy", "these need no action" if notes else "none in the last minute")
            entry.notes = notes[:_MAX_SHOWN_NOTES]


class LastCall:
    """Judges a user's function by the outcome of its last call."""

    def __init__(self, name: str, clock: Clock | None = None) -> None:
        self.name = name
        self.error: str | None = None
        """Empty after a successful call, and None before the first one."""
        self._called_at = 0.0
        register_part(self, clock)

    def record(self, error: str, seconds: float = 0.0) -> None:
        if not error and seconds >= GRACE_SECONDS:
            error = f"its last call held up a request for {seconds:.0f} s"
        self.error = error
        self._called_at = read_time(self)

    def check_health(self, ledger: Ledger) -> None:
        entry = ledger.open_entry("your code", self.name)
        if self.error is None:
            entry.record("not checked", "it has not been called yet")
        else:
            entry.record_last_call(self.error, read_time(self) - self._called_at)


def read_time(part: CheckedPart) -> float:
    """Returns the monotonic time of the part's cluster, whose clock a test can advance."""
    return next((each.clock.monotonic() for each in _list_evidence() if part in each.parts), 0.0)


def register_part(part: CheckedPart, clock: Clock | None) -> None:
    """Adds a part to the checks of its cluster, without keeping it alive."""
    for evidence in _find_evidence(clock):
        evidence.parts[part] = None


def unregister_part(part: CheckedPart) -> None:
    for evidence in _list_evidence():
        evidence.parts.pop(part, None)


def record_end(
    name: str, error: BaseException | None, clock: Clock | None, status: Status = "unhealthy"
) -> None:
    """Keeps a part that has stopped in the ledger, until one with the same name runs. ``status`` is that of an error."""
    verdict: tuple[Status, str] = ("not checked", "the application has stopped it")
    if error is not None:
        verdict = status, f"it has stopped: {describe_error(error)}"
    for evidence in _find_evidence(clock):
        _remember(evidence.ended, name, verdict)


def record_traceback(namespace: str, pod: str, text: str) -> None:
    for evidence in _find_evidence(None):
        traceback = PastEvent(text, Recurrence())
        _remember_event(evidence.tracebacks, f"{namespace}/{pod}", traceback, evidence.clock.monotonic())


def _list_evidence() -> list[Evidence]:
    """Returns that of each cluster on the running loop. In a worker thread, it returns that of all clusters."""
    loop = _find_running_loop()
    return [
        each for each in tuple(WARNING_LISTENERS) if isinstance(each, Evidence) and loop in (None, each.loop)
    ]


def _find_evidence(clock: Clock | None) -> list[Evidence]:
    """A cluster's components and in-process clients share its clock. Other code counts only for a lone cluster."""
    found = _list_evidence()
    if (clock := _find_cluster_clock(clock)) is not None:
        return [each for each in found if each.clock is clock]
    return found if len(found) == 1 else []


def _find_cluster_clock(given: Clock | None) -> Clock | None:
    """Returns the clock of the cluster for which the running code works, or None if it belongs to no cluster."""
    backpressure = BACKPRESSURE.get()
    candidates = given, backpressure and backpressure.clock, _CLUSTER_CLOCK.get()
    return next((each for each in candidates if isinstance(each, StallTolerantClock)), None)


@contextmanager
def attribute_findings(clock: StallTolerantClock | None) -> Iterator[None]:
    """Keeps the warnings of the block, and of the tasks that it starts, out of the health of other clusters."""
    token = _CLUSTER_CLOCK.set(clock)
    try:
        yield
    finally:
        _CLUSTER_CLOCK.reset(token)


def _find_running_loop() -> asyncio.AbstractEventLoop | None:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


def _remember_event(recent: dict[str, PastEvent], key: str, event: PastEvent, now: float) -> None:
    if key in recent:
        event = event._replace(recurrence=recent[key].recurrence)
    event.recurrence.record(now)
    _remember(recent, key, event)


def _remember(recent: dict[str, Any], key: str, value: object) -> None:
    recent.pop(key, None)
    recent[key] = value
    if len(recent) > _MAX_REMEMBERED:
        del recent[next(iter(recent))]

"""The health of a cluster as a ledger: a part counts as healthy only after evidence for that was recorded."""

from collections.abc import Callable, Hashable, Iterable
from itertools import pairwise
from typing import Any, Final, Literal

from msgspec import Struct, to_builtins

Status = Literal["healthy", "not checked", "unhealthy"]
Area = Literal["store", "host", "components", "nodes", "workloads", "your code", "log"]

GRACE_SECONDS: Final = 3.0
"""Trouble that is younger than this may be only a retry, or a cache that is catching up."""
BACKLOG_SECONDS: Final = 10.0
"""How long work may wait in a queue."""
START_SECONDS: Final = 15.0
"""How long an object may wait without a sign of progress."""
DEADLINE_SECONDS: Final = 600.0
"""How long an object may take to start. This is the default of a Deployment's ``progressDeadlineSeconds``."""
HUNG_SECONDS: Final = 30.0
"""How long one call of a user's function may take."""
RECENT_SECONDS: Final = 60.0
"""How long a past failure leaves its part not checked, if nothing shows that its cause is gone."""
RECOVERY_SECONDS: Final = 10.0
"""How long a part must work before it counts as recovered."""
RETRY_SECONDS: Final = 330.0
"""A failure that is still relevant recurs within this time. The scheduler and the kubelet back off for 300 s."""

_SEVERITY: Final[dict[Status, int]] = {"healthy": 0, "not checked": 1, "unhealthy": 2}
_MAX_DETAIL_BYTES: Final = 800
_MIN_DRAINED_ITEMS: Final = 3


class HealthCheck(Struct, frozen=True):
    """The health of one part of a cluster, or of the application that it runs."""

    area: Area
    """The group that the part belongs to."""
    name: str
    """The part, such as ``event loop`` or ``Deployment shop/web``."""
    status: Status
    """``healthy``, ``unhealthy`` or ``not checked``."""
    detail: str
    """The evidence, the cause of the failure, or why the part could not be checked. Its wording may change."""

    def __str__(self) -> str:
        return f"[{self.status}] {self.name}: {self.detail}"


class Health(Struct, frozen=True):
    """The result of ``Cluster.health``. As a string, it has a line for each part that is not healthy."""

    status: Status
    """The worst status of all checks. ``not checked`` is worse than ``healthy``, and better than ``unhealthy``."""
    checks: tuple[HealthCheck, ...]
    """One check for each part, the worst first."""
    can_serve: bool = True
    """Whether the store and the cluster's own components work. Use this for a probe: the failure of a pod, a
    client or one of your functions does not make it false.
    """

    def to_dict(self) -> dict[str, Any]:
        """Returns ``status`` and ``checks`` in a form that can be encoded as JSON."""
        return {"status": self.status, "checks": [to_builtins(each) for each in self.checks]}

    def __bool__(self) -> bool:
        # By default, `if await cluster.health()` would pass for every cluster.
        return self.status == "healthy"

    def __str__(self) -> str:
        return "\n".join(str(each) for each in self.checks if each.status != "healthy") or self.status


class HealthEntry:
    """One part in a ledger. The worst evidence decides, and evidence of equal weight is joined."""

    def __init__(self) -> None:
        self.status: Status = "not checked"
        self.details: list[str] = []
        self.notes: list[str] = []
        """Past events, which are shown with any status."""
        self.has_symptom = False

    def record(self, status: Status, detail: str) -> None:
        if not self.details or _SEVERITY[status] > _SEVERITY[self.status]:
            self.status = status
            self.details = [detail]
        elif status == self.status and detail not in self.details:
            self.details.append(detail)

    def record_outcome(self, error: str, evidence: str) -> None:
        """``error`` is empty if the check has passed."""
        self.record("unhealthy" if error else "healthy", error or evidence)

    def record_trouble(self, detail: str, seconds: float, limit: float, is_symptom: bool = False) -> None:
        """Trouble that has lasted less than ``limit`` proves neither health nor a failure."""
        self.record_failure(detail, is_current=seconds >= limit, is_symptom=is_symptom)

    def record_failure(self, detail: str, *, is_current: bool, is_symptom: bool = False) -> None:
        """A symptom usually has its cause in another part, so it is unhealthy only if no other part is."""
        self.has_symptom |= is_current and is_symptom
        self.record("unhealthy" if is_current and not is_symptom else "not checked", detail)

    def record_last_call(self, error: str, age: float, limit: float = RETRY_SECONDS) -> None:
        """A call that is not repeated within ``limit`` was probably made for an object that is gone."""
        if error:
            self.record_failure(f"{error} ({age:.0f} s ago)", is_current=age < limit)
        else:
            self.record("healthy", "its last call succeeded")


class Ledger:
    def __init__(self) -> None:
        self.entries: dict[tuple[Area, str], HealthEntry] = {}
        self.can_serve = True

    def record_outage(self, area: Area, name: str, detail: str) -> None:
        """Records a failure that keeps the whole process from serving."""
        self.open_entry(area, name).record("unhealthy", detail)
        self.can_serve = False

    def open_entry(self, area: Area, name: str) -> HealthEntry:
        """Returns the part's entry. A new one is not checked."""
        return self.entries.setdefault((area, name), HealthEntry())

    def summarize(self, escape: Callable[[str], str] = str) -> Health:
        """``escape`` is applied to names and details, which quote users' text."""
        checks = []
        has_cause = any(each.status == "unhealthy" for each in self.entries.values())
        for (area, name), entry in self.entries.items():
            status = "unhealthy" if entry.has_symptom and not has_cause else entry.status
            details = (*(entry.details or ["there is no evidence"]), *entry.notes)
            detail = escape("; ".join(each.removesuffix(".") for each in details))
            checks.append(
                HealthCheck(area, shorten(escape(name)), status, shorten(detail, _MAX_DETAIL_BYTES))
            )
        checks.sort(key=lambda each: -_SEVERITY[each.status])
        return Health(checks[0].status if checks else "not checked", tuple(checks), self.can_serve)


class Recurrence:
    """Tells a failure that keeps recurring from one that is over."""

    def __init__(self, times: Iterable[float] = ()) -> None:
        self.last_at = 0.0
        self._bursts: list[float] = []
        """When the last three bursts began. Failures in quick succession are one event."""
        for each in times:
            self.record(each)

    def record(self, now: float) -> None:
        self.last_at = now
        if not self._bursts or now - self._bursts[-1] >= GRACE_SECONDS:
            self._bursts = [*self._bursts[-2:], now]

    def is_ongoing(self, now: float) -> bool:
        """Returns whether the failure has come three times, and the next one is not overdue."""
        gaps = [later - earlier for earlier, later in pairwise(self._bursts)]
        if len(gaps) < 2 or max(gaps) > RETRY_SECONDS:
            return False
        backoff_factor = min(2.0, max(1.0, gaps[1] / gaps[0]))
        return now - self.last_at < max(RECOVERY_SECONDS, gaps[1] * backoff_factor + GRACE_SECONDS)


class BacklogTrend:
    """Compares the lengths of a queue at successive checks."""

    def __init__(self) -> None:
        self._peak = 0
        self._lowest = 0
        """The shortest length since the peak."""
        self._lowest_at = 0.0

    def is_draining(self, now: float, waiting: int) -> bool:
        if not waiting or waiting > self._peak:
            self._peak = self._lowest = waiting
        elif waiting < self._lowest:
            self._lowest = waiting
            self._lowest_at = now
        return self._peak - self._lowest >= _MIN_DRAINED_ITEMS and now - self._lowest_at < BACKLOG_SECONDS


class WaitTracker:
    """Measures the waits in queues that keep no timestamps, by comparing their counters between checks."""

    def __init__(self) -> None:
        self._now = 0.0
        self._checks = 0
        self._marks: dict[Hashable, tuple[float, int, BacklogTrend]] = {}
        """For each queue: when an item was seen at its end, and the count at which that item will be done."""
        self._previous = self._marks

    def begin_check(self, now: float) -> None:
        """Forgets the queues that the previous check did not measure."""
        self._now = now
        self._checks += 1
        self._previous = self._marks
        self._marks = {}

    def measure(self, queue: Hashable, *, done: int, waiting: int) -> float:
        """Returns a lower bound for the seconds that the oldest item has waited. ``done`` is a running total."""
        if not waiting:
            return 0.0
        since, target, trend = self._previous.get(queue) or (0.0, done, BacklogTrend())
        if done >= target:
            since = self._now
            target = done + waiting
        self._marks[queue] = since, target, trend
        return self._now - since

    def judge(
        self,
        queue: Hashable,
        entry: HealthEntry,
        detail: str,
        *,
        done: int,
        waiting: int,
        is_moving: bool = False,
    ) -> None:
        """``detail`` says what waits. At the first check, that may have waited for any time, unless ``is_moving``."""
        seconds = self.measure(queue, done=done, waiting=waiting)
        is_draining = waiting > 0 and self._marks[queue][2].is_draining(self._now, waiting)
        if seconds >= 1:
            is_behind = seconds >= BACKLOG_SECONDS and not is_draining
            entry.record_failure(f"{detail}, some for at least {seconds:.0f} s", is_current=is_behind)
        elif waiting and self._checks == 1 and not is_moving:
            entry.record("not checked", f"{detail}, and only the next check can tell for how long")


def shorten(text: str, max_bytes: int = 200) -> str:
    """Limits the size of a string, and escapes lone surrogates, which UTF-8 can't encode."""
    encoded = text.encode(errors="backslashreplace")
    if len(encoded) <= max_bytes:
        return encoded.decode()
    return encoded[:max_bytes].decode(errors="ignore") + "…"

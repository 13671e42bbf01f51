"""The health of a cluster as a ledger: a part counts as healthy only after evidence for that was recorded."""

from collections.abc import Hashable
from typing import Any, Final, Literal

from msgspec import Struct, to_builtins

Status = Literal["healthy", "not checked", "unhealthy"]
Area = Literal["store", "host", "components", "nodes", "workloads", "your code", "log"]

GRACE_SECONDS: Final = 3.0
"""Trouble that is younger than this may be only a retry, or a cache that is catching up."""
BACKLOG_SECONDS: Final = 10.0
"""How long work may wait in a queue."""
START_SECONDS: Final = 15.0
"""How long an object may take to become ready, in addition to the time that a pod's probes allow."""
HUNG_SECONDS: Final = 30.0
"""How long one call of a user's function may take."""
RECENT_SECONDS: Final = 60.0
"""How long a crash or a logged failure counts, because nothing else shows that its cause is gone."""

_SEVERITY: Final[dict[Status, int]] = {"healthy": 0, "not checked": 1, "unhealthy": 2}
_MAX_DETAIL_BYTES: Final = 800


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

    def to_dict(self) -> dict[str, Any]:
        """Returns the result in a form that can be encoded as JSON."""
        return {"status": self.status, "checks": [to_builtins(each) for each in self.checks]}

    def __bool__(self) -> bool:
        # By default, `if await cluster.health()` would pass for every cluster.
        return self.status == "healthy"

    def __str__(self) -> str:
        return "\n".join(str(each) for each in self.checks if each.status != "healthy") or self.status


class Entry:
    """One part in a ledger. The worst evidence decides, and evidence of equal weight is joined."""

    def __init__(self) -> None:
        self.status: Status = "not checked"
        self.details: list[str] = []

    def record(self, status: Status, detail: str) -> None:
        if not self.details or _SEVERITY[status] > _SEVERITY[self.status]:
            self.status = status
            self.details = [detail]
        elif status == self.status and detail not in self.details:
            self.details.append(detail)

    def record_outcome(self, error: str, evidence: str) -> None:
        """``error`` is empty if the check has passed."""
        self.record("unhealthy" if error else "healthy", error or evidence)

    def record_trouble(self, detail: str, seconds: float, limit: float) -> None:
        """Trouble that has lasted less than ``limit`` proves neither health nor a failure."""
        self.record("unhealthy" if seconds >= limit else "not checked", detail)


class Ledger:
    def __init__(self) -> None:
        self.entries: dict[tuple[Area, str], Entry] = {}

    def open_entry(self, area: Area, name: str) -> Entry:
        """Returns the part's entry. A new one is not checked."""
        return self.entries.setdefault((area, name), Entry())

    def summarize(self) -> Health:
        checks = []
        for (area, name), entry in self.entries.items():
            detail = "; ".join(each.removesuffix(".") for each in entry.details) or "there is no evidence"
            checks.append(HealthCheck(area, shorten(name), entry.status, shorten(detail, _MAX_DETAIL_BYTES)))
        checks.sort(key=lambda each: -_SEVERITY[each.status])
        return Health(checks[0].status if checks else "not checked", tuple(checks))


class WaitTracker:
    """Measures the waits in queues that keep no timestamps, by comparing their counters between checks."""

    def __init__(self) -> None:
        self._now = 0.0
        self._checks = 0
        self._marks: dict[Hashable, tuple[float, int]] = {}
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
        mark = self._previous.get(queue)
        if mark is None or done >= mark[1]:
            mark = self._now, done + waiting
        self._marks[queue] = mark
        return self._now - mark[0]

    def judge(
        self, queue: Hashable, entry: Entry, detail: str, *, done: int, waiting: int, is_moving: bool = False
    ) -> None:
        """``detail`` says what waits. At the first check, that may have waited for any time, unless ``is_moving``."""
        seconds = self.measure(queue, done=done, waiting=waiting)
        if seconds >= 1:
            entry.record_trouble(f"{detail}, some for at least {seconds:.0f} s", seconds, BACKLOG_SECONDS)
        elif waiting and self._checks == 1 and not is_moving:
            entry.record("not checked", f"{detail}, and only the next check can tell for how long")


def shorten(text: str, max_bytes: int = 200) -> str:
    """Limits the size of a string, and escapes lone surrogates, which UTF-8 can't encode."""
    encoded = text.encode(errors="backslashreplace")
    if len(encoded) <= max_bytes:
        return encoded.decode()
    return encoded[:max_bytes].decode(errors="ignore") + "…"

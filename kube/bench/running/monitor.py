"""Keeps an eye on a run: its timeline, and whether the load generator keeps up. Does no I/O."""

from collections.abc import Callable

from kube.bench.reporting.results import Timeline, percentile
from kube.bench.rows import COPY_GONE, COPY_READY, Measurement
from kube.bench.running.pods import PHASES

MOST_POINTS = 400
WINDOW_SECONDS = 0.25
LEAST_IDLE_SHARE = 0.15


class RunTimeline:
    """Samples the number of pods in each phase, that of pods that are no longer ready, and that of ready copies.

    The period doubles as the run goes on.
    """

    def __init__(self, began: float) -> None:
        self._began = began
        self._period = 0.025
        self._marks: dict[str, float] = {}
        self._points: list[tuple[int, ...]] = []

    def advance(self, now: float, count: Callable[[], list[int]]) -> None:
        while self._began + self._period * (len(self._points) + 1) <= now:
            self._points.append(tuple(count()))
            if len(self._points) == MOST_POINTS:
                del self._points[::2]
                self._period *= 2

    def mark(self, step: str, now: float) -> None:
        self._marks[step] = now - self._began

    def build(self, counts: list[int]) -> Timeline:
        """Shows the copies if the run had no pods."""
        columns: list[list[float]] = [list(each) for each in zip(*self._points, counts, strict=True)]
        *pods, unready, copies = columns
        if not any(map(any, [*pods, unready])):
            return Timeline(
                "Copies", "copies", self._period, {"ready": copies}, is_stacked=True, marks=self._marks
            )
        order = "ready", "started", "scheduled", "unscheduled", "terminating"
        series = {name: pods[PHASES.index(name)] for name in order} | {"no longer ready": unready}
        return Timeline("Pods by phase", "pods", self._period, series, is_stacked=True, marks=self._marks)


def build_step_timelines(step: str, measurement: Measurement) -> list[Timeline]:
    """Returns the rate of the copies that were finished in each period, and how long they took."""
    count = len(measurement.ended)
    if count < 2:
        return []
    failures = measurement.failures
    seconds = max([max(measurement.ended) - measurement.began, *(each.end for each in failures)])
    # With fewer than about ten copies in a period, a steady rate would look uneven.
    periods: list[list[float]] = [[] for _ in range(min(max(count // 10, 10), 100))]
    period = seconds / len(periods)
    for due, ended in zip(measurement.due, measurement.ended, strict=True):
        index = min(int((ended - measurement.began) / period), len(periods) - 1)
        periods[index].append(1e3 * (ended - due))
    rates = {"finished": [len(each) / period for each in periods]}
    durations = {
        name: [percentile(each, rank) if each else 0.0 for each in periods]
        for name, rank in (("p50", 50), ("max", 100))
    }
    names = (name for name in (COPY_READY, COPY_GONE) if measurement.times.get(name))
    title = f"{step}: {next(names, 'time until the last response')}"
    return [
        Timeline(f"{step}: throughput", "copies per second", period, rates, step=step, failures=failures),
        Timeline(title, "milliseconds", period, durations, step=step, failures=failures),
    ]


class OverloadDetector:
    """Adds up the time in which the generator hardly waited, because it had too much work or got no core."""

    def __init__(self, now: float, idle: float) -> None:
        self.seconds = 0.0
        self._began = now
        self._window = now, idle

    def advance(self, now: float, idle: float) -> None:
        since, idle_before = self._window
        if now - since >= WINDOW_SECONDS:
            if idle - idle_before < LEAST_IDLE_SHARE * (now - since):
                self.seconds += now - since
            self._window = now, idle

    @property
    def is_overloaded(self) -> bool:
        """More than a hundredth of a step would show in its p99."""
        return self.seconds > max(1.0, (self._window[0] - self._began) / 100)

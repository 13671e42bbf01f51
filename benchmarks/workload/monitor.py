"""Keeps an eye on a run: its timeline, and whether the load generator keeps up. Does no I/O."""

from benchmarks.results import Timeline
from benchmarks.workload.pods import PHASES

MOST_POINTS = 400
WINDOW_SECONDS = 0.25
LEAST_IDLE_SHARE = 0.15


class PodTimeline:
    """Samples the number of pods in each phase. The period doubles as the run goes on."""

    def __init__(self, began: float) -> None:
        self._began = began
        self._period = 0.025
        self._points: list[tuple[int, ...]] = []

    def advance(self, now: float, by_phase: list[int]) -> None:
        while self._began + self._period * (len(self._points) + 1) <= now:
            self._points.append(tuple(by_phase))
            if len(self._points) == MOST_POINTS:
                del self._points[::2]
                self._period *= 2

    def build(self, by_phase: list[int]) -> list[Timeline]:
        """Returns nothing if the run had no pods."""
        series = dict(zip(PHASES, map(list, zip(*self._points, by_phase, strict=True)), strict=True))
        if not any(map(any, series.values())):
            return []
        stacked = {
            name: series[name] for name in ("ready", "started", "scheduled", "unscheduled", "terminating")
        }
        return [Timeline("Pods by phase", "pods", self._period, stacked, is_stacked=True)]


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

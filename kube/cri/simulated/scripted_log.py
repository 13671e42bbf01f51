"""The scripted log of a simulated container.

Lines are computed on demand from the script and the current time, so the log needs no storage and no timer.
"""

from bisect import bisect_right
from collections.abc import Awaitable, Callable
from math import inf
from typing import Final, NamedTuple

from kube.cri.interface import ContainerStatus
from kube.cri.streaming import LogLine

MAX_LINES: Final = 10_000
"""Only this many recent lines are readable, to mimic the kubelet's log rotation."""


class SimulatedLogSchedule(NamedTuple):
    """The log output of a simulated container. ``lines`` holds (seconds since start, line) pairs. Those
    from the index ``repeat_from`` on are written ``times`` times, once every ``period`` seconds.
    """

    lines: tuple[tuple[float, str], ...] = ()
    period: float = 0.0
    times: float = 1
    repeat_from: int = 0


def build_periodic_log_schedule(text: str, interval: float, times: float) -> SimulatedLogSchedule:
    """Returns a schedule that logs the lines of ``text``, one every ``interval`` seconds."""
    texts = text.splitlines()
    if times == inf:
        interval = interval or 1.0
    lines = [(number * interval, line) for number, line in enumerate(texts)]
    return SimulatedLogSchedule(tuple(lines), len(lines) * interval, times)


class ScriptedLog:
    """The ``ContainerLog`` of a simulated container, whose lines appear on a schedule.

    The callbacks ``status`` and ``now`` return the container's status and the wall-clock time. ``pause``
    waits for the given seconds or until the container exits.
    """

    def __init__(
        self,
        script: SimulatedLogSchedule,
        *,
        status: Callable[[], ContainerStatus],
        now: Callable[[], float],
        pause: Callable[[float], Awaitable[None]],
    ) -> None:
        self._script = script
        self._repeated = len(script.lines) - script.repeat_from
        self._total = script.repeat_from + self._repeated * script.times if script.lines else 0
        self._status = status
        self._now = now
        self._pause = pause

    def available_line_range(self) -> range:
        status, script = self._status(), self._script
        if not status.started_at or not script.lines:
            return range(0)
        age = (status.finished_at or self._now()) - status.started_at + 1e-6
        repeating = max(age - script.lines[script.repeat_from][0], 0.0)
        whole = int(min(repeating / script.period, script.times)) if script.period else script.times - 1
        in_last = bisect_right(script.lines, age - whole * script.period, key=lambda line: line[0])
        end = int(min(whole * self._repeated + in_last, self._total))
        return range(max(0, end - MAX_LINES), end)

    def read_line(self, number: int) -> LogLine:
        script = self._script
        repetition = max(number - script.repeat_from, 0) // self._repeated
        seconds, text = script.lines[number - repetition * self._repeated]
        return LogLine(self._status().started_at + repetition * script.period + seconds, f"{text}\n".encode())

    async def wait_for_line(self, number: int) -> bool:
        while number >= self.available_line_range().stop:
            status = self._status()
            if status.finished_at:
                return False
            is_next = number < self._total and status.started_at
            await self._pause(max(self.read_line(number).time - self._now(), 0.001) if is_next else inf)
        return True

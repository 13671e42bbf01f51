"""Measures the delay of the event loop from a thread, and names the user's code that blocks it."""

import inspect
import sys
import threading
import traceback
from collections import defaultdict, deque
from collections.abc import Collection
from functools import partial
from types import FrameType
from typing import Final, NamedTuple

from kube.base.clock import SystemClock, get_time_function_for_metrics
from kube.base.logging import ROOT, USER, Checked, get_logger
from kube.base.terminal import BackgroundStderr
from kube.base.unpatched import asyncio
from kube.health.ledger import RECOVERY_SECONDS, HealthEntry, Recurrence
from kube.health.locations import get_package, is_installed, locate

THREAD_NAME: Final = "kube blocked loop"
_IDLE_PERIOD_SECONDS: Final = 0.5
_SAMPLE_SECONDS: Final = 0.025
_WINDOW_SECONDS: Final = 30.0
_BLOCKED_SECONDS: Final = 1.0
"""How long the user's code may hold the loop at once."""
_TOTAL_BLOCKED_SECONDS: Final = 3.0
"""How long one function may hold it within the window, in stalls of at least ``_NOTICEABLE_SECONDS``."""
_NOTICEABLE_SECONDS: Final = 0.075
_UNEXPLAINED_SECONDS: Final = 3.0
_SHOWN_FRAMES: Final = 6
_LOOP_MODULES: Final = ("asyncio.events", "asyncio.base_events", "asyncio.runners")

_read_time: Final = get_time_function_for_metrics(SystemClock())


class Probe(NamedTuple):
    """A callback that the thread has sent to the loop."""

    at: float
    delay: float
    place: str = ""
    """The user's code that held the loop for longest meanwhile."""
    held: float = 0.0

    @property
    def function(self) -> str:
        """The place without its line, which varies in a function that computes."""
        return self.place.rpartition(":")[0]


def _is_blocking(stalls: Collection[Probe]) -> bool:
    seconds = [each.held for each in stalls]
    return max(seconds, default=0.0) >= _BLOCKED_SECONDS or sum(seconds) >= _TOTAL_BLOCKED_SECONDS


def judge_probes(probes: Collection[Probe], entry: HealthEntry) -> None:
    if not probes:
        entry.record("not checked", "the first measurement is under way")
        return
    stalls: dict[str, list[Probe]] = defaultdict(list)
    for probe in probes:
        if probe.place:
            stalls[probe.function].append(probe)
    window = f"in the last {_WINDOW_SECONDS:g} s"
    now = max(each.at for each in probes)
    for same in stalls.values():
        if _is_blocking(same):
            seconds = sum(each.held for each in same)
            _judge_stalls(same, now, f"{same[-1].place} has blocked it for {seconds:.1f} s {window}", entry)
    if late := [each for each in probes if each.delay >= _UNEXPLAINED_SECONDS and not each.place]:
        detail = f"it was {late[-1].delay:.1f} s late: the process is overloaded, or was suspended"
        _judge_stalls(late, now, detail, entry)
    delay = max(each.delay for each in probes)
    entry.record("healthy", f"its longest delay {window} was {1000 * delay:.0f} ms")


def _judge_stalls(stalls: list[Probe], now: float, detail: str, entry: HealthEntry) -> None:
    """A check runs only after a stall has ended, so a single one is a past event."""
    recurrence = Recurrence(each.at for each in stalls)
    if recurrence.is_ongoing(now) or now - recurrence.last_at < RECOVERY_SECONDS:
        entry.record_failure(detail, is_current=recurrence.is_ongoing(now))
    else:
        entry.notes.append(detail)


class BlockedLoopReporter:
    """Watches the running loop, and logs each blocking call once, while it still blocks."""

    def __init__(self, terminal: BackgroundStderr | None) -> None:
        self._terminal = terminal
        self._loop = asyncio.get_running_loop()
        self._loop_thread = threading.get_ident()
        self._closed = threading.Event()
        self._responded = threading.Event()
        self._reported: set[str] = set()
        self._probes: deque[Probe] = deque(maxlen=int(_WINDOW_SECONDS / _SAMPLE_SECONDS))
        self._alert_until = 0.0
        """Until then, probes follow each other closely. An idle cluster should rarely be woken."""
        self._thread = threading.Thread(target=self._watch, name=THREAD_NAME, daemon=True)
        self._thread.start()

    def close(self) -> None:
        self._closed.set()
        self._responded.set()
        self._thread.join(_BLOCKED_SECONDS)  # it may be stuck in a log handler

    def list_probes(self, seconds: float = _WINDOW_SECONDS) -> list[Probe]:
        since = _read_time() - seconds
        return [each for each in self._probes.copy() if each.at >= since]

    def _watch(self) -> None:
        due = _read_time()
        while not self._closed.is_set():
            self._responded.clear()
            try:
                self._loop.call_soon_threadsafe(self._responded.set)
            except RuntimeError:  # the loop is closed
                return
            self._sample_until_response(due)
            pause = _SAMPLE_SECONDS if _read_time() < self._alert_until else _IDLE_PERIOD_SECONDS
            due = _read_time() + pause
            self._closed.wait(pause)

    def _sample_until_response(self, due: float) -> None:
        """Counts from when the probe was ``due``, because a call that keeps the GIL delays this thread too."""
        probe = Probe(due, 0.0)
        is_published = False
        held: dict[str, float] = defaultdict(float)
        previous = due
        while not self._responded.is_set() and not self._closed.is_set():
            now = _read_time()
            frames = self._sample_stack()
            sample = Probe(now, now - due, locate(frames))
            held[sample.function] += now - previous
            previous = now
            if sample.place and held[sample.function] >= max(probe.held, _NOTICEABLE_SECONDS):
                probe = sample._replace(held=held[sample.function])
                # A check may run as soon as the loop is free, before this thread does.
                self._publish(probe, replaces=is_published)
                is_published = True
                self._alert_until = now + _WINDOW_SECONDS
                self._log_if_blocked(probe, frames)
            self._responded.wait(_SAMPLE_SECONDS)
        now = _read_time()
        self._publish(probe._replace(at=now, delay=max(0.0, now - due)), replaces=is_published)

    def _publish(self, probe: Probe, *, replaces: bool) -> None:
        if replaces:
            self._probes[-1] = probe
        else:
            self._probes.append(probe)

    def _sample_stack(self) -> list[tuple[FrameType, int]]:
        """Returns the frames of the user's code that runs on the loop, the outermost first."""
        frames: list[tuple[FrameType, int]] = []
        frame = sys._current_frames().get(self._loop_thread)  # noqa: SLF001  # documented
        while frame and get_package(frame) != ROOT and frame.f_globals.get("__name__") not in _LOOP_MODULES:
            frames.insert(0, (frame, frame.f_lineno or frame.f_code.co_firstlineno))
            if frame.f_code.co_flags & inspect.CO_COROUTINE:
                return frames
            frame = frame.f_back
        # Without a coroutine, an installed package is probably a library that the cluster itself has called.
        return (
            []
            if frame is None or not frames or is_installed(frames[0][0]) or not locate(frames[:1])
            else frames
        )

    def _log_if_blocked(self, probe: Probe, frames: list[tuple[FrameType, int]]) -> None:
        if probe.function in self._reported:
            return
        if not _is_blocking([each for each in self.list_probes() if each.function == probe.function]):
            return
        self._reported.add(probe.function)
        stack = traceback.StackSummary.extract(iter(frames), limit=_SHOWN_FRAMES)
        message = (
            "This call blocks the event loop, and with it the whole cluster. Use an async library or "
            f"asyncio.to_thread, or run the pod as module:name:\n{''.join(stack.format()).rstrip()}"
        )
        log = partial(get_logger(USER).warning, Checked(message))
        if self._terminal is None:
            log()
        else:
            # On a stalled terminal, this thread would keep the handler's lock, which Python needs to exit.
            self._terminal.submit(log, len(message))

"""Lets real threads take turns with the event loop. Exactly one of them runs at any moment, until it waits or yields."""

import _thread
import sys
import threading
import time
import traceback
from collections.abc import Callable
from typing import Any, Final

from kube.simulation.network.findings import REAL_TIME_ADVICE, Findings
from kube.simulation.network.hosts import SimulatedProcess

CHECK_SECONDS: Final = 1.0
_MAX_IDLE_CHECKS: Final = 5
_IDLE_SHARE: Final = 0.03
"""The process counts as idle while it uses less than this share of a core."""
MAX_BUSY_SECONDS: Final = 15.0
"""The processor time that one turn of a thread may take."""
MAX_UNWINDS: Final = 100
"""Code that has caught this many errors at the end of a run is left to wait forever."""
_DEBUGGER_FILE_NAMES: Final = ("bdb.py", "pydevd.py")


class RunEnded(SystemExit):
    """Unwinds code that still waits when the run is over."""


def _create_gate() -> _thread.LockType:
    gate = _thread.allocate_lock()
    gate.acquire()
    return gate


class SimulatedThread:
    def __init__(self, thread: threading.Thread, process: SimulatedProcess | None) -> None:
        self.thread = thread
        self.process = process
        self.is_daemon = thread.daemon
        self.is_finished = False
        self.must_unwind = False
        self.unwinds = 0
        self.switch_points = 0
        """The number of calls at which it could have lost its turn since it last had to wait."""
        self.turn_began = _create_gate()
        self.turn_ended = _create_gate()


class CallbackScheduler:
    def __init__(self, findings: Findings, count_iterations: Callable[[], int]) -> None:
        self.threads: dict[threading.Thread, SimulatedThread] = {}
        self.is_in_real_call = False
        self.running: SimulatedThread | None = None
        self.loop_thread = 0
        self._findings = findings
        self._count_iterations = count_iterations

    def give_turn(self, thread: SimulatedThread) -> None:
        """Runs a thread until it waits or ends. One that does neither is abandoned."""
        if thread.thread not in self.threads:
            return
        has_returned = False
        self.running = thread
        try:
            thread.turn_began.release()
            has_returned = self._pass_gate(thread.turn_ended, thread)
        finally:
            self.running = None
            if thread.is_finished or not has_returned:
                thread.must_unwind = True
                del self.threads[thread.thread]
        if thread.is_finished:
            thread.thread.join()

    def wait_for_turn(self, thread: SimulatedThread) -> None:
        """Raises RunEnded. It does so if the loop's thread is stuck, too, which may need a lock of this thread."""
        if not self._pass_gate(thread.turn_began, None):
            thread.must_unwind = True
        if thread.must_unwind:
            raise RunEnded

    def end_turn(self, thread: SimulatedThread) -> None:
        """Returns when the thread has its next turn. Raises RunEnded."""
        if not thread.must_unwind:
            thread.turn_ended.release()
            self.wait_for_turn(thread)
            return
        thread.unwinds += 1
        if thread.unwinds > MAX_UNWINDS:
            thread.turn_ended.release()
            _create_gate().acquire()
        raise RunEnded

    def unwind(self, thread: SimulatedThread) -> None:
        thread.must_unwind = True
        self.give_turn(thread)
        self.threads.pop(thread.thread, None)

    def _pass_gate(self, gate: _thread.LockType, watched: SimulatedThread | None) -> bool:
        """Returns False, and fails the run, if the watched thread gets stuck first. None is the loop's thread."""
        idle_checks = 0
        busy_seconds = 0.0
        last_place = None
        last_time = 0.0
        while not gate.acquire(timeout=CHECK_SECONDS):
            ident: Any = watched.thread.ident if watched else self.loop_thread
            frame = sys._current_frames().get(ident)  # noqa: SLF001  # a documented function
            if frame is None or self.running is not watched or self.is_in_real_call or _is_debugged(frame):
                last_place = None
                continue
            place = self._count_iterations(), frame.f_code, frame.f_lasti
            used = time.process_time() - last_time
            last_time += used
            is_same_turn = last_place is not None and (watched is not None or place == last_place)
            busy_seconds = busy_seconds + used if is_same_turn else 0.0
            is_idle = used < _IDLE_SHARE * CHECK_SECONDS
            idle_checks = idle_checks + is_idle if place == last_place else 0
            last_place = place
            max_idle_checks = _MAX_IDLE_CHECKS if self._findings.failure is None else 1
            if idle_checks >= max_idle_checks or busy_seconds > MAX_BUSY_SECONDS:
                self._report_stuck_thread(watched, frame)
                return False
        return True

    def _report_stuck_thread(self, thread: SimulatedThread | None, frame: Any) -> None:
        name = f"the thread {thread.thread.name!r}" if thread else "the event loop"
        owner = f" of {thread.process.name}" if thread and thread.process else ""
        self._findings.refuse(
            "a wait that the simulation can't see",
            f"{name}{owner} is stuck. Wait with time.sleep, a socket, or a lock or queue that is created during "
            f"the test, or {REAL_TIME_ADVICE}. Its stack:\n{''.join(traceback.format_stack(frame, 12))}",
        )


def _is_debugged(frame: Any) -> bool:
    return any(
        each.f_code.co_filename.endswith(_DEBUGGER_FILE_NAMES) for each, _ in traceback.walk_stack(frame)
    )

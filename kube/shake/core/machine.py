"""One run as a state machine: observations and ticks go in, and commands come out.

    CONNECTING -> WARMING_UP -> TESTING -> SETTLING -> (DOUBTING ->) SETTLED

A change leads from DOUBTING back to SETTLING. At a checkpoint, SETTLED leads back to TESTING.

A timer alone never ends a trial badly. The machine's clock counts ticks, and almost stands still while the server has a
request or a program computes or waits for a processor. A short silence ends a trial only if the state is the learned one.
"""

from enum import Enum, auto
from typing import Final

from msgspec import Struct

from kube.shake.core.injection import Injection, Stage
from kube.shake.core.records import Pace

_TICKS: Final = 10
"""The number of ticks in the time ``quiet``."""
_BUSY_SHARE: Final = 0.1
"""The share of a busy tick that counts, so that the run of an operator that never rests ends too."""
_LONGEST_PAUSE: Final = 3.0
"""The seconds after which a killed operator is started and held events are delivered, even if the others are not silent.
The operator's period is added.
"""
_ALL_PAUSES: Final = 10.0
"""The seconds after which a watch stops lagging until the test's next write, because the test has timeouts of its own."""
_LIFETIMES: Final = 10.0
"""A state is hidden for at most this many of its usual lifetimes, because a test may go on after a wait has timed out."""
_FEW_LIFETIMES: Final = 1.5
"""The same while the test does not run."""
_LONGEST_SEARCH: Final = 30.0
"""The most seconds by which a run without faults waits longer than a new period, to see whether that was the whole one."""
_TEST_TIMEOUTS: Final = 10
"""A test is stopped when nothing has changed for one timeout, or after this many."""
_RESTARTS: Final = 5
_CHANGES: Final = 10_000
"""A run with more changes than this is in an endless loop."""
_ENDLESS: Final = "the test does not end"
UNSETTLED: Final = "the cluster never settles"
TEST_FAILS: Final = "the test fails"
GAVE_UP: Final = "the test gives up while a state is hidden"
"""This is no finding. The trial is repeated with ``Fault.is_brief``."""


class Phase(Enum):
    CONNECTING = auto()
    """Until the operator's first request."""
    WARMING_UP = auto()
    """Until the operator has opened its watches and is silent."""
    TESTING = auto()
    """Until the test ends or begins to delete."""
    SETTLING = auto()
    """Until a short silence."""
    DOUBTING = auto()
    """The state is not the learned one. The operator may be in a back-off, or a timer may be pending, so this takes a long
    silence.
    """
    SETTLED = auto()


class Command(Enum):
    WAIT = auto()
    """Sleep for ``tick_seconds``, and call ``tick``."""
    START_TEST = auto()
    STOP_TEST = auto()
    """Kill what the test has left running."""
    RESTART = auto()
    """Start the operator again."""
    CATCH_UP = auto()
    """Deliver the events that were held back."""
    COMPARE = auto()
    """Compare the state with the learned one, and call ``compared``."""
    CHECKPOINT = auto()
    """Record the state. Unless the trial has failed, let the test delete."""
    FINISH = auto()


class Limits(Struct, frozen=True, kw_only=True):
    """Timeouts in seconds. ``patience`` is how long an idle operator gets to recover from an unexpected state."""

    quiet: float
    patience: float
    timeout: float
    pace: Pace = Pace()
    lifetime: float = 0.0
    """That of the state which the fault ``hide`` conceals."""


class Observation(Struct, frozen=True, kw_only=True):
    """What the trial sees at one tick.

    An ``*_ending`` field is None while that program runs, "" after a success, and otherwise describes the failure.
    """

    has_called: bool = True
    """Whether the operator has sent a request since its last start."""
    has_watches: bool = True
    """Whether the watches are open that it had in the learned runs."""
    operator_ending: str | None = None
    test_ending: str | None = None
    is_at_checkpoint: bool = False


class RunFailedError(Exception):
    def __init__(self, failure: str, detail: str = "") -> None:
        super().__init__(failure, detail)
        self.failure = failure
        self.detail = detail


class TrialMachine:
    """The operator has just been started."""

    def __init__(self, limits: Limits, injection: Injection) -> None:
        self.phase = Phase.CONNECTING
        self.tick_seconds = limits.quiet / _TICKS
        self.has_passed = False
        """Whether the test has."""
        self._limits = limits
        self._injection = injection
        self._period = self._checked_period = limits.pace.period
        # After a fault, an operator that polls needs a round to fail, one to try again, and one to report.
        rounds = 3 * self._period
        self._patience = limits.patience if injection.fault is None else max(limits.patience, rounds)
        self._timeout = limits.timeout + (
            rounds if injection.fault is None else limits.pace.start + 2 * self._patience
        )
        self._now = 0.0
        self._deadline = self._timeout
        """Of the present step: the operator's start, the test, or the settling."""
        self._test_seconds_left = _TEST_TIMEOUTS * self._timeout
        self._ready_at = self._silent_since = limits.pace.start
        """Silence counts only after the pause at the operator's start."""
        self._timers = self._longest_timers = 0.0
        self._paused_since: float | None = None
        self._lag_seconds_left = _ALL_PAUSES
        self._changes = self._restarts = self._test_steps = 0
        self._has_hidden_long = False
        """Whether the fault ``hide`` has used up more of the test's timeouts than a test must allow for."""
        self._is_rewound = False
        """Whether the fault ``stale`` has happened in this settling."""

    def tick(self, changes: int, *, is_busy: bool) -> None:
        """``changes`` is the number of all writes that have changed something. Raises RunFailedError."""
        self._now += self.tick_seconds * (_BUSY_SHARE if is_busy else 1)
        if changes > self._changes:
            self._changes = changes
            self._break_silence()
            if self.phase is Phase.DOUBTING:
                self.phase = Phase.SETTLING
            is_settling = self.phase in (Phase.WARMING_UP, Phase.SETTLING)
            if changes > _CHANGES or (is_settling and self._now >= self._deadline + self._longest_timers):
                raise RunFailedError(UNSETTLED)

    def compared(self, *, is_usual: bool, timers: float = 0.0, period: float = 0.0) -> None:
        """``timers`` is how long the cluster may still change by itself, and ``period`` is what this run has measured."""
        self.phase = Phase.SETTLED if is_usual else Phase.DOUBTING
        self._period = max(self._period, period)
        # A period is measured from the last change, so a new one may be only the end of the operator's pause.
        is_new = self._period > 1.5 * self._checked_period
        self._timers = max(timers, min(3 * self._period, _LONGEST_SEARCH) if is_new else period / 4)
        self._longest_timers = max(self._timers, self._longest_timers)

    def advance(self, seen: Observation) -> Command:
        """Raises RunFailedError."""
        if self._injection.stage is not Stage.DOWN and seen.operator_ending is not None:
            return self._restart_after_crash(seen.operator_ending)
        if command := self._end_pause(seen) or self._follow_phase(seen):
            return command
        self._check_timeouts()
        return Command.WAIT

    # -- the phases

    def _follow_phase(self, seen: Observation) -> Command | None:
        quiet = self._limits.quiet
        match self.phase:
            case Phase.CONNECTING if seen.has_called:
                self.phase = Phase.WARMING_UP
                self._break_silence()
            case Phase.WARMING_UP if self._is_silent(quiet / 2, seen):
                self._enter(Phase.TESTING, self._test_seconds_left)
                return Command.START_TEST
            case Phase.TESTING if seen.is_at_checkpoint or seen.test_ending is not None:
                return self._leave_test(seen)
            case Phase.SETTLING if self._is_silent(quiet + self._period, seen):
                return Command.COMPARE
            case Phase.DOUBTING if self._is_silent(self._timers + self._patience + self._period, seen):
                self._checked_period = self._period
                return self._leave_settling()
            case Phase.SETTLED:
                return self._leave_settling()
        return None

    def _enter(self, phase: Phase, timeout: float) -> None:
        self.phase, self._deadline = phase, self._now + timeout
        self._break_silence()

    def _break_silence(self) -> None:
        self._silent_since = max(self._now, self._ready_at)

    def _leave_test(self, seen: Observation) -> Command | None:
        if seen.test_ending and not seen.is_at_checkpoint:
            raise RunFailedError(GAVE_UP if self._has_hidden_long else TEST_FAILS, seen.test_ending)
        self._test_seconds_left = self._deadline - self._now
        self._enter(Phase.SETTLING, self._timeout)
        self.has_passed = not seen.is_at_checkpoint
        return Command.STOP_TEST if self.has_passed else None

    def _leave_settling(self) -> Command:
        if self._injection.old_revision and not self._is_rewound:
            self._is_rewound = True
            self._injection.rewind()
            self._enter(Phase.SETTLING, self._timeout)
            return self._restart()
        if self.has_passed:
            return Command.FINISH
        self._is_rewound = False
        self._enter(Phase.TESTING, self._test_seconds_left)
        return Command.CHECKPOINT

    def _check_timeouts(self) -> None:
        if self.phase is Phase.CONNECTING and self._now >= self._deadline:
            remedy = "it must use the kubeconfig that $KUBECONFIG names"
            raise RunFailedError(
                "the operator does not connect", f"no request in {self._timeout:g} s; {remedy}"
            )
        if self.phase is Phase.TESTING and self._silence >= self._timeout and self._paused_since is None:
            raise RunFailedError(_ENDLESS, f"nothing has changed for {self._timeout:.0f} s")
        if self.phase is Phase.TESTING and self._now >= self._deadline:
            raise RunFailedError(_ENDLESS, f"it was stopped after {_TEST_TIMEOUTS * self._timeout:.0f} s")

    @property
    def _silence(self) -> float:
        return self._now - self._silent_since

    def _is_silent(self, seconds: float, seen: Observation) -> bool:
        return self._silence >= seconds and self._injection.stage is Stage.NOTHING and self._is_back(seen)

    def _is_back(self, seen: Observation) -> bool:
        """Whether the operator has connected, or has been waited for long enough."""
        return (seen.has_called and seen.has_watches) or self._silence >= self._patience

    # -- the fault

    def _restart(self) -> Command:
        self._ready_at = self._now + self._limits.pace.start
        self._break_silence()
        return Command.RESTART

    def _restart_after_crash(self, ending: str) -> Command:
        """To end after an error is no bug, because Kubernetes would start the operator again."""
        self._restarts += 1
        if self._injection.began_at is None or self._restarts > _RESTARTS:
            raise RunFailedError("the operator ends", ending or "it must keep running, in the foreground")
        return self._restart()

    def _end_pause(self, seen: Observation) -> Command | None:
        """A fault lasts until the test, the cluster and the operator have done all that they can do meanwhile."""
        injection = self._injection
        if injection.stage is Stage.NOTHING or (injection.old_revision and not self._is_back(seen)):
            return None  # in the second case, it has not read all of the old state yet
        if self._paused_since is None:
            self._break_silence()
            self._paused_since = self._silent_since
        was_down = injection.stage is Stage.DOWN
        pause, period = self._now - self._paused_since, 0.0 if was_down else self._period
        longest = _LONGEST_PAUSE + period
        if injection.hidden and not injection.is_brief:
            self._has_hidden_long |= pause > longest
            lifetimes = _LIFETIMES if self.phase is Phase.TESTING else _FEW_LIFETIMES
            longest = max(longest, lifetimes * self._limits.lifetime + period)
        if (self._silence < self._limits.quiet / 2 + period or injection.hidden) and pause < longest:
            return None
        self._paused_since = None
        self._has_hidden_long &= injection.hidden is not None
        self._break_silence()
        self._deadline += pause
        if injection.test_steps > self._test_steps:
            self._test_steps, self._lag_seconds_left = injection.test_steps, _ALL_PAUSES
        self._lag_seconds_left -= pause
        injection.release(lags_again=injection.action == "hold" and self._lag_seconds_left > 0)
        return self._restart() if was_down else Command.CATCH_UP

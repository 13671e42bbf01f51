"""The state machine for one run of the operator's test. It takes status updates and clock ticks, and returns
commands.

    CONNECTING -> WARMING_UP -> TESTING -> SETTLING -> (DOUBTING ->) SETTLED

``TrialPhase`` describes the phases. A write during DOUBTING leads back to SETTLING.
"""

from enum import Enum, auto
from math import inf
from typing import Final

from msgspec import Struct

from kube.shake.core.injection import FaultInjectionState, FaultStage
from kube.shake.core.records import OperatorTiming, RunFailure

_TICKS_PER_QUIET_PERIOD: Final = 10
"""The cluster counts as settled after a quiet period without writes. That period lasts this many ticks."""
BUSY_TICK_FRACTION: Final = 0.1
"""While the API server or a process is busy, the trial's clock runs at this fraction of its normal speed. If
it stopped entirely, a run with a constantly busy operator would never end.
"""
_MAX_BRIEF_PERIOD_SECONDS: Final = 10.0
_MAX_PAUSE_SECONDS: Final = 3.0
"""How many seconds an injected fault may keep the operator down or withhold its watch events. For an operator
that polls, the limit is extended by its polling period.
"""
_MAX_TOTAL_LAG_SECONDS: Final = 10.0
"""The maximum total seconds for which watch events are withheld between two of the test's writes. Longer
delays could make the test time out.
"""
_MAX_HIDDEN_LIFETIMES: Final = 10.0
"""The ``hide`` fault may keep a state that usually lasts 2 s from the operator for 10 * 2 s. Any longer, and
the test could time out.
"""
_MAX_HIDDEN_LIFETIMES_IDLE: Final = 1.5
"""Replaces ``_MAX_HIDDEN_LIFETIMES`` while the test is not running. It limits how long watch events are
withheld from the operator.
"""
_MAX_PERIOD_SEARCH_SECONDS: Final = 30.0
"""The maximum extra seconds that a run waits to confirm how often the operator polls."""
_TEST_TIMEOUT_MULTIPLIER: Final = 10
"""The test's total time limit, as a multiple of the ``timeout`` setting. The test is also stopped if no
object changes for ``timeout`` seconds.
"""
_EXTRA_SETTLING_PERIODS: Final = 10
"""The polling periods that are added to the timeout for settling. An operator that polls may take only one step
in each period.
"""
_MAX_RESTARTS: Final = 5
_MAX_CHANGES: Final = 10_000
"""If objects change more often than this in one test run, the run is assumed to be in an endless loop."""


class TrialPhase(Enum):
    CONNECTING = auto()
    """Waiting for the operator's first request."""
    WARMING_UP = auto()
    """Waiting for the operator to open its watches and become idle."""
    TESTING = auto()
    """The test is running. This phase lasts until the test exits or starts deleting objects."""
    SETTLING = auto()
    """Waiting for a short period without writes."""
    DOUBTING = auto()
    """The cluster state differs from the baseline. The trial waits for a long period without writes, in case
    the operator is backing off or a timer is pending.
    """
    SETTLED = auto()
    """The cluster state was compared with the fault-free runs. A paused test returns to TESTING."""


class TrialCommand(Enum):
    WAIT = auto()
    """Sleep for ``tick_seconds``, and call ``tick``."""
    START_TEST = auto()
    STOP_TEST = auto()
    """Kill any processes that the test left running."""
    RESTART = auto()
    """Start the operator again."""
    CATCH_UP = auto()
    """Deliver the watch events that were withheld from the operator."""
    RETRY = auto()
    """Make the operator retry its failed reconciles now, because their back-off may last for many minutes."""
    COMPARE = auto()
    """Compare the cluster state with that of the fault-free runs, and pass the result to
    ``record_baseline_comparison``.
    """
    CHECKPOINT = auto()
    """Record the cluster state while the test's delete request is held back. Then release the request, unless
    the run has failed.
    """
    FINISH = auto()


class TrialTimeouts(Struct, frozen=True, kw_only=True):
    """The timeouts of one test run, in seconds. ``patience`` is how long to wait for an idle operator to
    correct an unexpected cluster state.
    """

    quiet: float
    patience: float
    timeout: float
    pace: OperatorTiming = OperatorTiming()
    lifetime: float = 0.0
    """The seconds for which the object state that is hidden from the operator (the ``hide`` fault) normally
    lasts before it changes again.
    """


class OperatorAndTestStatus(Struct, frozen=True, kw_only=True):
    """The status of the operator process and the test process at one moment.

    ``operator_ending`` and ``test_ending`` are None while the process runs, "" if it succeeded, and otherwise
    describe its failure.
    """

    has_called: bool = True
    """Whether the operator has sent a request since its last start."""
    has_watches: bool = True
    """Whether the operator has opened all the watches that it opened in the baseline runs."""
    operator_ending: str | None = None
    test_ending: str | None = None
    is_at_checkpoint: bool = False


class RunFailedError(Exception):
    def __init__(self, failure: RunFailure, detail: str = "") -> None:
        super().__init__(failure, detail)
        self.failure: RunFailure = failure
        self.detail = detail


class TrialStateMachine:
    """The state machine for one test run of an operator. Create it immediately after starting the operator."""

    def __init__(self, limits: TrialTimeouts, injection: FaultInjectionState) -> None:
        self.phase = TrialPhase.CONNECTING
        self.tick_seconds = limits.quiet / _TICKS_PER_QUIET_PERIOD
        self.has_passed = False
        """Whether the test has passed."""
        self._limits = limits
        self._injection = injection
        self._period = self._checked_period = limits.pace.period
        # To recover from a fault, an operator that polls needs three polling periods: one to fail, one to
        # retry, and one to update the status.
        rounds = 3 * self._period
        self._recovery_timeout = limits.patience if injection.fault is None else max(limits.patience, rounds)
        self._timeout = limits.timeout + (
            rounds if injection.fault is None else limits.pace.start + 2 * self._recovery_timeout
        )
        self._now = 0.0
        self._deadline = self._timeout
        """The deadline of the current step: operator startup, the test, or settling."""
        self._test_seconds_left = _TEST_TIMEOUT_MULTIPLIER * self._timeout
        self._ready_at = self._silent_since = limits.pace.start
        """When the operator should have finished starting. Time without writes counts only from then on."""
        self._timers = self._longest_timers = 0.0
        self._paused_since: float | None = None
        self._lag_seconds_left = _MAX_TOTAL_LAG_SECONDS
        self._changes = self._restarts = self._test_steps = 0
        self._has_hidden_long = False
        """Whether watch events were hidden from the operator for so long that the test's own timeouts may
        have expired.
        """
        self._is_rewound = False
        """Whether the operator has already been served outdated state (the ``stale`` fault) in this settling phase."""
        self._is_backing_off = False
        self._retried_at = -inf
        self._may_retry = True
        """Allows one RETRY for each settling phase and each restart. An operator that changes something at every
        retry would never settle otherwise.
        """

    def tick(self, changes: int, *, is_busy: bool) -> None:
        """Advances the run's clock by one tick. ``changes`` is the number of writes so far that changed an
        object. Raises RunFailedError if objects never stop changing.
        """
        # Nearly stop the clock while anything is busy, so that a slow host can't fail a trial.
        self._now += self.tick_seconds * (BUSY_TICK_FRACTION if is_busy else 1)
        if changes > self._changes:
            self._changes = changes
            self._reset_quiet_timer()
            if self.phase is TrialPhase.DOUBTING:
                self.phase = TrialPhase.SETTLING
            is_settling = self.phase in (TrialPhase.WARMING_UP, TrialPhase.SETTLING)
            deadline = self._deadline + self._longest_timers + _EXTRA_SETTLING_PERIODS * self._period
            if changes > _MAX_CHANGES or (is_settling and self._now >= deadline):
                raise RunFailedError("never-settles")

    def record_baseline_comparison(
        self,
        *,
        is_usual: bool,
        timers: float = 0.0,
        period: float = 0.0,
        is_backing_off: bool = False,
        retry: float = 0.0,
    ) -> None:
        """Records the result of a COMPARE command.

        - ``is_usual``: whether the cluster state matches the fault-free runs.
        - ``timers``: for how many seconds pending timers may still change the state.
        - ``period``: the operator's measured polling period.
        - ``is_backing_off``: whether the operator keeps failing to reconcile an object.
        - ``retry``: the seconds until a retry that the operator has announced.
        """
        if retry:
            timers = max(timers, self._quiet_seconds + retry)  # timers count from the last change
            self._deadline = max(self._deadline, self._now + retry + self._timeout)
        self._is_backing_off = is_backing_off
        self.phase = TrialPhase.SETTLED if is_usual else TrialPhase.DOUBTING
        self._period = max(self._period, period)
        # If the measured polling period has grown a lot, wait for a few more polls. The measurement may have
        # begun between two polls, and so still be too short.
        is_new = self._period > 1.5 * self._checked_period
        self._timers = max(
            timers, min(3 * self._period, _MAX_PERIOD_SEARCH_SECONDS) if is_new else period / 4
        )
        self._longest_timers = max(self._timers, self._longest_timers)

    def advance(self, seen: OperatorAndTestStatus) -> TrialCommand:
        """Returns the next command. Raises RunFailedError if the run has failed."""
        if self._injection.stage is not FaultStage.DOWN and seen.operator_ending is not None:
            return self._restart_after_crash(seen.operator_ending)
        if command := self._end_fault_if_due(seen) or self._advance_phase(seen):
            return command
        self._check_timeouts()
        return TrialCommand.WAIT

    @property
    def reaction_timeout(self) -> float:
        """The seconds within which a working operator reacts to a change."""
        return self._recovery_timeout + self._period

    # -- phase transitions

    def _advance_phase(self, seen: OperatorAndTestStatus) -> TrialCommand | None:
        quiet = self._limits.quiet
        match self.phase:
            case TrialPhase.CONNECTING if seen.has_called:
                self.phase = TrialPhase.WARMING_UP
                self._reset_quiet_timer()
            case TrialPhase.WARMING_UP if self._has_been_quiet_for(quiet / 2, seen):
                self._enter_phase(TrialPhase.TESTING, self._test_seconds_left)
                return TrialCommand.START_TEST
            case TrialPhase.TESTING if seen.is_at_checkpoint or seen.test_ending is not None:
                return self._finish_testing_phase(seen)
            case TrialPhase.SETTLING if self._has_been_quiet_for(quiet + self._period, seen):
                return TrialCommand.COMPARE
            case TrialPhase.DOUBTING if self._has_been_quiet_for(
                self._timers + self._recovery_timeout + self._period, seen
            ):
                return self._finish_doubting_phase()
            case TrialPhase.SETTLED:
                return self._finish_settling_phase()
        return None

    def _enter_phase(self, phase: TrialPhase, timeout: float) -> None:
        self.phase, self._deadline = phase, self._now + timeout
        self._reset_quiet_timer()

    def _reset_quiet_timer(self) -> None:
        self._silent_since = max(self._now, self._ready_at)

    def _finish_testing_phase(self, seen: OperatorAndTestStatus) -> TrialCommand | None:
        if seen.test_ending and not seen.is_at_checkpoint:
            raise RunFailedError("test-gives-up" if self._has_hidden_long else "test-fails", seen.test_ending)
        self._test_seconds_left = self._deadline - self._now
        self._enter_phase(TrialPhase.SETTLING, self._timeout)
        self.has_passed = not seen.is_at_checkpoint
        return TrialCommand.STOP_TEST if self.has_passed else None

    def _finish_doubting_phase(self) -> TrialCommand | None:
        if self._is_backing_off and self._may_retry:
            self._may_retry, self._retried_at = False, self._now
            self._deadline = max(self._deadline, self._now + self._timeout)
            return TrialCommand.RETRY
        if self._now < self._retried_at + self._limits.quiet + self._period:
            return None
        self._checked_period = self._period
        return self._finish_settling_phase()

    def _finish_settling_phase(self) -> TrialCommand:
        self._may_retry = True
        if self._injection.old_revision and not self._is_rewound:
            self._is_rewound = True
            self._injection.start_stale_reads()
            self._enter_phase(TrialPhase.SETTLING, self._timeout)
            return self._restart_operator()
        if self.has_passed:
            return TrialCommand.FINISH
        self._is_rewound = False
        self._enter_phase(TrialPhase.TESTING, self._test_seconds_left)
        return TrialCommand.CHECKPOINT

    def _check_timeouts(self) -> None:
        if self.phase is TrialPhase.CONNECTING and self._now >= self._deadline:
            remedy = "it must use the kubeconfig that $KUBECONFIG names"
            raise RunFailedError("no-connection", f"no request in {self._timeout:g} s; {remedy}")
        if (
            self.phase is TrialPhase.TESTING
            and self._quiet_seconds >= self._timeout
            and self._paused_since is None
        ):
            raise RunFailedError("test-hangs", f"nothing has changed for {self._timeout:.0f} s")
        if self.phase is TrialPhase.TESTING and self._now >= self._deadline:
            raise RunFailedError(
                "test-hangs",
                f"it was stopped after {_TEST_TIMEOUT_MULTIPLIER * self._timeout:.0f} s",
            )

    @property
    def _quiet_seconds(self) -> float:
        return self._now - self._silent_since

    def _has_been_quiet_for(self, seconds: float, seen: OperatorAndTestStatus) -> bool:
        return (
            self._quiet_seconds >= seconds
            and self._injection.stage is FaultStage.NOTHING
            and self._is_operator_ready(seen)
        )

    def _is_operator_ready(self, seen: OperatorAndTestStatus) -> bool:
        """Returns whether the operator has connected and opened its watches, or the wait for that has timed out."""
        return (seen.has_called and seen.has_watches) or self._quiet_seconds >= self._recovery_timeout

    # -- fault handling

    def _restart_operator(self) -> TrialCommand:
        self._ready_at, self._may_retry = self._now + self._limits.pace.start, True
        self._reset_quiet_timer()
        return TrialCommand.RESTART

    def _restart_after_crash(self, ending: str) -> TrialCommand:
        """Restarts an operator that exited after a fault. The exit is not reported as a bug, because a real
        cluster would simply restart the operator.
        """
        self._restarts += 1
        if self._injection.began_at is None or self._restarts > _MAX_RESTARTS:
            raise RunFailedError("operator-ends", ending or "it must keep running, in the foreground")
        return self._restart_operator()

    def _end_fault_if_due(self, seen: OperatorAndTestStatus) -> TrialCommand | None:
        """Ends the injected fault once writes have stopped or the fault's time limit has passed."""
        injection = self._injection
        if injection.stage is FaultStage.NOTHING or (
            injection.old_revision and not self._is_operator_ready(seen)
        ):
            # no fault is active, or the operator is still loading the outdated state that the fault serves it
            return None
        if self._paused_since is None:
            self._reset_quiet_timer()
            self._paused_since = self._silent_since
        was_down = injection.stage is FaultStage.DOWN
        pause, period = self._now - self._paused_since, 0.0 if was_down else self._period
        # A test need not outwait an operator's long timer. If it gives up, the trial is repeated briefly.
        if injection.is_brief:
            period = min(period, _MAX_BRIEF_PERIOD_SECONDS)
        elif period > _MAX_BRIEF_PERIOD_SECONDS:
            self._has_hidden_long |= pause > _MAX_PAUSE_SECONDS + _MAX_BRIEF_PERIOD_SECONDS
        longest = _MAX_PAUSE_SECONDS + period
        if injection.hidden and not injection.is_brief:
            self._has_hidden_long |= pause > longest
            lifetimes = (
                _MAX_HIDDEN_LIFETIMES if self.phase is TrialPhase.TESTING else _MAX_HIDDEN_LIFETIMES_IDLE
            )
            longest = max(longest, lifetimes * self._limits.lifetime + period)
        if (self._quiet_seconds < self._limits.quiet / 2 + period or injection.hidden) and pause < longest:
            return None
        self._paused_since = None
        self._has_hidden_long &= injection.hidden is not None
        self._reset_quiet_timer()
        self._deadline += pause
        if injection.test_steps > self._test_steps:
            self._test_steps, self._lag_seconds_left = injection.test_steps, _MAX_TOTAL_LAG_SECONDS
        self._lag_seconds_left -= pause
        injection.end_fault(lags_again=injection.action == "hold" and self._lag_seconds_left > 0)
        return self._restart_operator() if was_down else TrialCommand.CATCH_UP

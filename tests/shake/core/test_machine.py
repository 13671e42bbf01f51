"""The course of one run, tick by tick."""

from typing import Any

import pytest
from msgspec.structs import replace

from kube.shake.core.injection import FaultInjectionState
from kube.shake.core.machine import (
    OperatorAndTestStatus,
    RunFailedError,
    TrialCommand,
    TrialPhase,
    TrialStateMachine,
    TrialTimeouts,
)
from kube.shake.core.names import GeneratedNameNormalizer
from kube.shake.core.plan import PlannedFault
from kube.shake.core.records import ObjectRef, OperatorTiming

LIMITS = TrialTimeouts(quiet=1.0, patience=10.0, timeout=60.0)


def wait(
    machine: TrialStateMachine, *, is_busy: bool = False, changes: int = 0, **seen: Any
) -> tuple[TrialCommand, int]:
    """The next command, and the seconds until it comes."""
    ticks = 0
    while (command := machine.advance(OperatorAndTestStatus(**seen))) is TrialCommand.WAIT:
        machine.tick(changes, is_busy=is_busy)
        ticks += 1
    return command, round(ticks * machine.tick_seconds)


def in_test(
    fault: PlannedFault | None = None, limits: TrialTimeouts = LIMITS
) -> tuple[TrialStateMachine, FaultInjectionState]:
    injection = FaultInjectionState(fault, GeneratedNameNormalizer())
    machine = TrialStateMachine(limits, injection)
    assert wait(machine)[0] is TrialCommand.START_TEST
    return machine, injection


def test_a_run_settles_at_each_checkpoint_and_at_its_end() -> None:
    machine, _ = in_test()
    assert wait(machine, is_at_checkpoint=True) == (TrialCommand.COMPARE, 1)
    machine.record_baseline_comparison(is_usual=True)
    assert wait(machine) == (TrialCommand.CHECKPOINT, 0)
    assert wait(machine, test_ending="") == (TrialCommand.STOP_TEST, 0)
    assert wait(machine) == (TrialCommand.COMPARE, 1)
    machine.record_baseline_comparison(is_usual=False)
    assert wait(machine) == (TrialCommand.FINISH, 9)


def test_a_change_after_an_unusual_comparison_resumes_settling() -> None:
    machine, _ = in_test()
    wait(machine, is_at_checkpoint=True)
    machine.record_baseline_comparison(is_usual=False)
    assert (wait(machine, changes=1), machine.phase) == ((TrialCommand.COMPARE, 1), TrialPhase.SETTLING)


def test_an_operator_in_back_off_retries_once_before_each_checkpoint() -> None:
    machine, _ = in_test(limits=replace(LIMITS, patience=100))
    for changes in (1, 2):
        wait(machine, is_at_checkpoint=True)
        machine.record_baseline_comparison(is_usual=False, is_backing_off=True)
        assert wait(machine) == (TrialCommand.RETRY, 99)
        # The timeout of 60 s starts again, so the retry's write is not taken for an endless loop.
        assert wait(machine, changes=changes) == (TrialCommand.COMPARE, 1)
        machine.record_baseline_comparison(is_usual=False, is_backing_off=True)
        assert wait(machine) == (TrialCommand.CHECKPOINT, 99)


def test_a_retry_that_changes_nothing_costs_one_quiet_period() -> None:
    machine, _ = in_test()
    wait(machine, is_at_checkpoint=True)
    machine.record_baseline_comparison(is_usual=False, is_backing_off=True)
    assert wait(machine)[0] is TrialCommand.RETRY
    assert wait(machine) == (TrialCommand.CHECKPOINT, 1)


def test_time_almost_stands_still_while_a_program_is_busy() -> None:
    machine, _ = in_test()
    assert wait(machine, is_at_checkpoint=True, is_busy=True) == (TrialCommand.COMPARE, 10)


def test_a_killed_operator_is_started_again_and_waited_for() -> None:
    machine, injection = in_test(PlannedFault("kill", "create Pod a"))
    injection.mark_killed()
    assert wait(machine, operator_ending="signal 9")[0] is TrialCommand.RESTART
    assert wait(machine, is_at_checkpoint=True, has_watches=False) == (TrialCommand.COMPARE, 10)


def test_pauses_and_timers_are_waited_for() -> None:
    machine, injection = in_test(
        PlannedFault("kill", "create Pod a"), replace(LIMITS, pace=OperatorTiming(start=8, period=5))
    )
    injection.mark_killed()
    assert wait(machine)[0] is TrialCommand.RESTART
    assert wait(machine, is_at_checkpoint=True) == (TrialCommand.COMPARE, 8 + 5 + 1)
    machine.record_baseline_comparison(is_usual=False, timers=100)
    assert wait(machine) == (TrialCommand.CHECKPOINT, 100 + 3 * 5 - 1)


@pytest.mark.parametrize(
    ("lifetime", "is_brief", "seconds"), [(0, False, 3), (10, False, 100), (10, True, 3)]
)
def test_a_state_is_hidden_for_longer_than_it_usually_lasts(
    lifetime: int, is_brief: bool, seconds: int
) -> None:
    machine, injection = in_test(
        PlannedFault("hide", "test create Pod a", is_brief), replace(LIMITS, lifetime=lifetime)
    )
    injection.start_holding_watch_events("Pod")
    injection.hidden = ObjectRef("Pod", "", "a")
    assert wait(machine) == (TrialCommand.CATCH_UP, seconds)


def test_a_test_that_fails_while_a_state_is_hidden_is_no_finding() -> None:
    machine, injection = in_test(PlannedFault("hide", "test create Pod a"), replace(LIMITS, lifetime=30))
    injection.start_holding_watch_events("Pod")
    injection.hidden = ObjectRef("Pod", "", "a")
    for _ in range(50):
        machine.advance(OperatorAndTestStatus())
        machine.tick(0, is_busy=False)
    with pytest.raises(RunFailedError, match="test-gives-up"):
        wait(machine, test_ending="exit status 1")


def test_a_test_may_take_ten_timeouts_while_the_cluster_changes() -> None:
    machine, _ = in_test()
    for tick in range(5990):
        assert machine.advance(OperatorAndTestStatus()) is TrialCommand.WAIT
        machine.tick(tick // 100, is_busy=False)
    with pytest.raises(RunFailedError, match="stopped after 600 s"):
        wait(machine)


@pytest.mark.parametrize(("period", "seconds"), [(0, 60), (20, 60 + 13 * 20)])
def test_an_operator_that_polls_gets_longer_to_settle(period: int, seconds: int) -> None:
    machine, _ = in_test(limits=replace(LIMITS, pace=OperatorTiming(period=period)))
    machine.advance(OperatorAndTestStatus(is_at_checkpoint=True))
    for _ in range(10 * seconds - 5):
        machine.tick(0, is_busy=False)
    machine.tick(1, is_busy=False)
    for _ in range(10):
        machine.tick(1, is_busy=False)
    with pytest.raises(RunFailedError, match="never-settles"):
        machine.tick(2, is_busy=False)


def test_an_operator_may_crash_five_times_after_the_fault() -> None:
    machine, injection = in_test(PlannedFault("fail", "create Pod a"))
    injection.mark_started()
    assert {wait(machine, operator_ending="exit status 1")[0] for _ in range(5)} == {TrialCommand.RESTART}
    with pytest.raises(RunFailedError, match="operator-ends"):
        wait(machine, operator_ending="exit status 1")


@pytest.mark.parametrize(
    ("seen", "failure"),
    [
        ({}, "test-hangs"),
        ({"test_ending": "exit status 1"}, "test-fails"),
        ({"operator_ending": ""}, "operator-ends"),
        ({"changes": 10**6}, "never-settles"),
    ],
)
def test_failed_runs_are_classified(seen: dict[str, Any], failure: str) -> None:
    with pytest.raises(RunFailedError, match=failure):
        wait(in_test()[0], **seen)

"""The behaviours of OTP's supervisor_SUITE."""

import asyncio
import math
import sys
from functools import partial

import pytest

from kube.actors import (
    Actor,
    ActorStoppedError,
    MailboxSpec,
    NameTakenError,
    Overflow,
    Restart,
    Strategy,
    Supervision,
)
from tests.actors.runtime.harness import Puppet, busy, crash, finish, on_restart, staged
from tests.models import now


@pytest.mark.parametrize(
    ("restart", "message", "expected"),
    [
        (Restart.ALWAYS, finish, "-d -c -b +b +c +d"),
        (Restart.ALWAYS, crash, "-d -c -b +b +c +d"),
        (Restart.ON_FAILURE, finish, "-b"),
        (Restart.ON_FAILURE, crash, "-d -c -b +b +c +d"),
        (Restart.NEVER, finish, "-b"),
        (Restart.NEVER, crash, "-b"),
    ],
)
@staged
async def test_later_siblings_restart_only_if_the_child_does(stage, restart, message, expected):
    """OTP: normal_termination, abnormal_termination, rest_for_one."""
    stage.spawn_supervisor()
    refs = {name: stage.spawn(name, "p", restart if name == "b" else "always") for name in "abcd"}
    assert await stage.record_hooks(refs["b"], message) == expected


@staged
async def test_a_temporary_sibling_stops_and_is_forgotten(stage):
    """OTP: temporary_bystander, do_not_save_child_specs_for_temporary_children."""
    stage.spawn_supervisor()
    refs = [stage.spawn(name, "p", "never" if name == "b" else "always") for name in "abc"]
    assert await stage.record_hooks(refs[0], crash) == "-c -b -a +a +c"
    assert stage.system.lookup("/p/b") is None


@staged
async def test_a_sibling_that_fails_to_restart_leaves_the_earlier_ones_running(stage):
    """OTP: rest_for_one_other_child_fails_restart."""
    stage.spawn_supervisor()
    starts = [busy(0), busy(1, crash), busy(1)]
    first = stage.spawn("a", "p")
    stage.spawn("b", "p", setup=lambda context: starts.pop(0)(context))  # noqa: PLW0108  # each start takes the next
    stage.spawn("c", "p")
    await asyncio.sleep(1)
    assert await stage.record_hooks(first, crash) == "-c -b -a +a +b -b +b +c"


@pytest.mark.parametrize("message", [crash, finish])
@pytest.mark.parametrize("strategy", list(Strategy))
@staged
async def test_a_supervisor_ends_with_its_children_beyond_the_limit(stage, strategy, message):
    """OTP: one_for_one, rest_for_one."""
    parent = stage.spawn_supervisor(strategy, max_restarts=1)
    stage.spawn("a", "p")
    last = stage.spawn("b", "p", "always")
    assert await stage.record_hooks(last, message) == "-b +b"
    assert await stage.record_hooks(last, message) == "-b -a -p"
    with pytest.raises(ActorStoppedError, match="/p/b failed more than 1 times"):
        await parent.ask(1, timeout=1)


@staged
async def test_unlike_in_otp_each_child_has_its_own_limit(stage):
    """OTP: one_for_one, rest_for_one."""
    stage.spawn_supervisor(max_restarts=1)
    first, second = stage.spawn("a", "p"), stage.spawn("b", "p")
    assert await stage.record_hooks(first, crash) == "-b -a +a +b"
    assert await stage.record_hooks(second, crash) == "-b +b"


@pytest.mark.parametrize("target", ["/p", "/p/a"])
@pytest.mark.parametrize("seconds", [0.5, 1.5, 2.5])
@staged
async def test_a_loop_of_failing_restarts_can_be_stopped_at_once(stage, target, seconds):
    """OTP: hanging_restart_loop."""
    stage.spawn_supervisor(max_restarts=100)
    stage.spawn("a", "p", setup=busy(1, crash))
    await asyncio.sleep(seconds)
    await asyncio.wait_for(stage.system.stop_actor(stage.system.lookup(target)), 0.1)
    assert stage.hooks.count("+a") == stage.hooks.count("-a")
    assert (stage.system.lookup("/p/a"), len(stage.system.timers)) == (None, 0)


@pytest.mark.parametrize(("limit", "expected"), [(math.inf, 8), ("10s", 8), (3, 6), (0, 0)])
@staged
async def test_each_child_gets_its_own_stop_timeout_and_exceeding_it_is_logged(
    stage, limit, expected, caplog
):
    """OTP: sup_stop_infinity, sup_stop_timeout, sup_stop_brutal_kill."""
    stage.spawn_supervisor()
    for name in "ab":
        stage.spawn(name, "p", stop_timeout=limit, cleanup=busy(4))
    began = now()
    await stage.system.stop()
    assert now() - began == pytest.approx(expected, abs=0.01)
    cut = [(each.fields["actor"], each.fields["cancelled"]) for each in caplog.records]
    assert cut == ([("/p/b", "on_stop"), ("/p/a", "on_stop")] if expected < 8 else [])


@staged
async def test_a_deadline_for_the_system_shortens_a_stop_that_has_begun(stage, caplog):
    stage.spawn("a", stop_timeout=math.inf, cleanup=busy(500)).tell(finish)
    await asyncio.sleep(1)
    await asyncio.wait_for(stage.system.stop(timeout=2), 3)
    assert "cut short" in caplog.text


@staged
async def test_a_subtree_stops_from_its_leaves_and_leaves_its_neighbours_alone(stage):
    """OTP: tree."""
    left = stage.spawn("l")
    for name, parent in (("r", None), ("a", "l"), ("b", "l"), ("c", "a"), ("d", "r")):
        stage.spawn(name, parent)
    assert await stage.record_hooks(left, crash) == "-b -c -a -l +l"
    assert [each.path for each in stage.system.describe()] == ["/l", "/r", "/r/d"]


@staged
async def test_a_stop_from_outside_ends_even_a_permanent_child_alone(stage):
    """OTP: child_adm."""
    stage.spawn_supervisor()
    first, second = stage.spawn("a", "p", "always"), stage.spawn("b", "p")
    await stage.system.stop_actor(first)
    assert await stage.record_hooks(second, 1) == ""


@staged
async def test_finding_and_stopping_a_child_visits_no_other(stage):
    """OTP: simple_one_for_one_scale_many_temporary_children."""

    async def count_calls(path):
        events = []
        sys.setprofile(lambda _frame, event, _argument: events.append(event))
        try:
            await stage.system.stop_actor(stage.system.lookup(path))
        finally:
            sys.setprofile(None)
        return events.count("call")

    stage.spawn("first")
    alone = await count_calls("/first")
    for number in range(1000):
        stage.spawn(str(number))
    assert await count_calls("/500") < alone + 400


@pytest.mark.parametrize(
    "settings",
    [
        {"stop_timeout": None},
        {"stop_timeout": math.nan},
        {"stop_timeout": "soon"},
        {"mailbox": 10},
    ],
    ids=str,
)
@staged
async def test_a_child_with_an_invalid_setting_is_refused(stage, settings):
    """OTP: child_specs."""
    with pytest.raises((TypeError, ValueError), match=f"Puppet: {next(iter(settings))}"):
        stage.spawn("a", **settings)
    assert stage.system.describe() == ()


@staged
async def test_an_invalid_supervision_is_refused_at_the_first_child(stage):
    stage.spawn("p", supervision=Strategy.REST_FOR_ONE)
    with pytest.raises(TypeError, match="Puppet: supervision must be a Supervision"):
        stage.spawn("a", "p")


@staged
@pytest.mark.parametrize("kinds", [("OSError",), [OSError]])
async def test_an_invalid_list_of_exceptions_is_refused(stage, kinds):
    with pytest.raises(TypeError, match="Puppet: resume_on must be a tuple of exception classes"):
        stage.spawn("a", resume_on=kinds)


def test_a_policy_is_taken_by_its_name_or_refused():
    """OTP: sup_flags."""
    assert Supervision("one-for-one").strategy is Strategy.ONE_FOR_ONE
    assert MailboxSpec(overflow="close").overflow is Overflow.CLOSE
    with pytest.raises((TypeError, ValueError), match="strategy"):
        Supervision("one-for-all")
    with pytest.raises(TypeError, match="backoff"):
        Supervision(backoff=1)


@pytest.mark.parametrize(
    ("wrong", "text"),
    [({"factory": "Actor"}, "factory"), ({"factory": dict}, "factory"), ({"restart": "often"}, "often")],
)
@staged
async def test_an_invalid_factory_or_restart_policy_is_refused(stage, wrong, text):
    """OTP: sup_start_error_return, sup_start_map_faulty_specs, child_specs_map."""
    with pytest.raises((TypeError, ValueError), match=text):
        stage.system.spawn(**{"factory": Actor, "name": "a", **wrong})
    assert stage.system.describe() == ()


@pytest.mark.parametrize("message", [crash, finish])
@pytest.mark.parametrize("restart", list(Restart))
@staged
async def test_a_child_that_ends_while_its_parent_stops_is_not_restarted(stage, restart, message):
    """OTP: sup_stop_race."""
    parent = stage.spawn_supervisor()
    stage.spawn("a", "p")
    stage.spawn("b", "p", restart).tell(busy(1, message))
    stage.spawn("c", "p", stop_timeout=10, cleanup=busy(5))
    assert await stage.record_hooks(parent, finish) == "-c -b -a -p"


@staged
async def test_a_failed_start_of_a_child_reaches_the_caller_that_starts_its_parent(stage):
    """OTP: faulty_application_shutdown."""

    async def setup(context):
        stage.spawn("a", "p")
        await context.start(partial(Puppet, stage, "b", {"setup": crash}), name="b")

    with pytest.raises(OSError, match="broken"):
        await stage.system.start(partial(Puppet, stage, "p", {"setup": setup}), name="p")
    assert (" ".join(stage.hooks), stage.system.describe()) == ("+p +a +b -b -a -p", ())


@pytest.mark.parametrize("strategy", list(Strategy))
@staged
async def test_failed_restarts_count_towards_the_limit(stage, strategy):
    """OTP: one_for_one_escalation, rest_for_one_escalation."""
    stage.spawn_supervisor(strategy, max_restarts=2)
    stage.spawn("a", "p")
    last = stage.spawn("b", "p", setup=on_restart(crash))
    assert await stage.record_hooks(last, crash) == "-b +b -b +b -b -a -p"


@staged
async def test_a_restarting_child_keeps_its_name_and_holds_back_later_siblings_until_it_is_stopped(stage):
    """OTP: count_restarting_children, hanging_restart_loop_rest_for_one."""
    stage.spawn_supervisor(max_restarts=100)
    stage.spawn("a", "p")
    failing = stage.spawn("b", "p", setup=on_restart(crash))
    last = stage.spawn("c", "p")
    await stage.record_hooks(failing, crash)
    assert [each.state for each in stage.system.describe()[1:]] == ["running", "restarting", "restarting"]
    with pytest.raises(NameTakenError):
        stage.spawn("b", "p")
    await stage.system.stop_actor(failing)
    assert await last.ask(1, timeout=5) == 1


@staged
async def test_a_restart_is_logged_and_a_first_start_is_not(stage, caplog):
    """OTP: external_start_no_progress_log."""
    caplog.set_level("INFO", logger="kube")
    ref = stage.spawn("a", restart="always")
    await ref.ask(1, timeout=1)
    assert not caplog.records
    await stage.record_hooks(ref, finish)
    assert "restarted" in caplog.text

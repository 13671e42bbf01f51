"""The behaviours of Pekko's SupervisionSpec, WatchSpec, DeathWatchSpec and TimerSpec."""

import asyncio

import pytest

from kube.actors import (
    Backoff,
    MailboxSpec,
    Overflow,
    RestartIntensityError,
    Supervision,
    Terminated,
)
from tests.actors.runtime.harness import busy, crash, finish, on_restart, staged
from tests.models import now

# Supervision


@pytest.mark.parametrize("failing", [crash, busy(1, crash)])
@staged
async def test_an_actor_resumes_only_after_a_listed_exception(stage, failing, caplog):
    ref = stage.spawn("a", resume_on=(OSError,), refusals=(ZeroDivisionError,))
    assert await stage.record_hooks(ref, failing) == ""
    assert "broken" in caplog.text
    with pytest.raises(OSError, match="broken"):
        await ref.ask(failing, timeout=5)
    assert await stage.record_hooks(ref, lambda _: 1 / 0) == "-a +a"


@staged
async def test_an_actor_does_not_resume_a_failed_start(stage):
    await stage.spawn("a", restart="never", resume_on=(OSError,), setup=crash).wait_stopped()


@staged
async def test_failed_starts_stop_their_children_and_keep_the_queue(stage):
    def setup(context):
        stage.spawn("c", "a", cleanup=busy(0.5))
        if stage.hooks.count("+a") < 3:
            crash(context)

    ref = stage.spawn("a", setup=setup)
    ref.tell(1)
    await ref.ask(2, timeout=10)
    assert (" ".join(stage.hooks), stage.seen) == ("+a +c -c -a +a +c -c -a +a +c", [1, 2])


@staged
async def test_messages_that_overflow_during_a_backoff_are_counted(stage):
    stage.spawn_supervisor()
    ref = stage.spawn("a", "p", mailbox=MailboxSpec(2, Overflow.CLOSE))
    ref.tell(crash)
    await asyncio.sleep(0.5)
    assert list(map(ref.tell, range(4))) == [True, True, False, False]
    await asyncio.sleep(1)
    assert (stage.seen, stage.system.describe()[1].dead_letters) == ([0, 1], 2)


@staged
async def test_a_second_failure_in_the_queue_stops_the_new_children_and_keeps_the_rest(stage):
    ref = stage.spawn("a")
    stage.spawn("b", "a", cleanup=busy(0.5))
    for message in (crash, 1, lambda _: stage.spawn("c", "a"), crash, 2):
        ref.tell(message)
    assert (await stage.record_hooks(ref, 3), stage.seen) == ("-b -a +a +c -c -a +a", [1, 2, 3])


@staged
async def test_the_backoff_starts_over_after_a_period_without_failures(stage):
    stage.spawn("p", supervision=Supervision(period=20, backoff=Backoff(1, 8)))
    ref, delays = stage.spawn("a", "p"), []
    for pause in (0, 0, 21):
        await asyncio.sleep(pause)
        began = now()
        ref.tell(crash)
        await ref.ask(1, timeout=10)
        delays.append(now() - began)
    assert delays == pytest.approx([1, 2, 1], abs=0.01)


@staged
async def test_an_actor_that_stops_while_it_restarts_stays_stopped(stage):
    ref = stage.spawn("a", setup=on_restart(finish))
    assert await stage.record_hooks(ref, crash) == "-a +a -a"
    assert stage.system.describe() == ()


@staged
async def test_unlike_in_pekko_a_stack_overflow_is_an_ordinary_failure(stage):
    def recurse(context):
        recurse(context)

    assert await stage.record_hooks(stage.spawn("a"), recurse) == "-a +a"


# Watching


@staged
async def test_each_current_monitor_is_notified_once_of_a_stop_and_never_of_a_restart(stage):
    target = stage.spawn("t")
    for name in "abc":
        stage.spawn(name, setup=lambda context: context.monitor(target))
    stage.contexts["a"].monitor(target)
    stage.contexts["b"].demonitor(target)
    await stage.record_hooks(target, crash)
    assert stage.seen == []
    await stage.record_hooks(target, finish)
    assert stage.seen == [Terminated(target, None)] * 2


@pytest.mark.parametrize(("restart", "reason"), [("never", OSError), ("always", RestartIntensityError)])
@staged
async def test_a_monitor_gets_the_failure_even_if_it_comes_late(stage, restart, reason):
    stage.spawn_supervisor(max_restarts=0)
    target = stage.spawn("t", "p", restart)
    for name in "ab":
        stage.spawn(name, setup=lambda context: context.monitor(target))
        await stage.record_hooks(target, crash)
    assert [(each.ref, type(each.reason)) for each in stage.seen] == [(target, reason)] * 2


@staged
async def test_successive_children_with_one_name_are_reported_separately(stage):
    stage.spawn("p")
    refs = []
    for _ in range(2):
        refs.append(stage.spawn("c", "p"))
        stage.contexts["p"].monitor(refs[-1])
        await stage.record_hooks(refs[-1], finish)
    assert [each.ref for each in stage.seen] == refs


@pytest.mark.parametrize("way", ["demonitor", "restart"])
@staged
async def test_a_queued_notice_ends_with_its_monitor(stage, way):
    watcher, target = stage.spawn("w"), stage.spawn("t")
    stage.contexts["w"].monitor(target)
    watcher.tell(busy(1, crash if way == "restart" else lambda context: context.demonitor(target)))
    await stage.record_hooks(target, finish)
    assert (stage.seen, stage.system.describe()[0].dead_letters) == ([], 1)


@staged
async def test_a_restarted_parent_is_not_notified_about_its_former_children(stage):
    parent = stage.spawn("p", setup=lambda context: context.monitor(stage.spawn("c", "p", cleanup=busy(0.5))))
    assert (await stage.record_hooks(parent, crash), stage.seen) == ("-c -p +p +c", [])


@staged
async def test_an_actor_can_be_monitored_again_after_demonitor(stage):
    target = stage.spawn("t")
    stage.spawn("w", setup=lambda context: context.monitor(target))
    stage.contexts["w"].demonitor(target)
    stage.contexts["w"].monitor(target)
    await stage.record_hooks(target, finish)
    assert stage.seen == [Terminated(target, None)]


# Timers


@pytest.mark.parametrize("message", [crash, finish])
@staged
async def test_timers_run_side_by_side_and_are_inactive_in_the_last_hook(stage, message):
    ref = stage.spawn(
        "a", restart="never", cleanup=lambda _: stage.seen.extend(each.active for each in timers)
    )
    timers = [stage.contexts["a"].every(seconds, seconds) for seconds in (2, 3)]
    await asyncio.sleep(5)
    await stage.record_hooks(ref, message)
    assert stage.seen == [2, 3, 2, False, False]


@staged
async def test_a_timer_repeats_without_drift_until_it_is_cancelled(stage):
    stage.spawn("a")
    began = now()
    timer = stage.contexts["a"].every("1s", busy(0.25, lambda _: stage.seen.append(now() - began)))
    await asyncio.sleep(3.5)
    assert timer.active
    timer.cancel()
    await asyncio.sleep(5)
    assert stage.seen == pytest.approx([1.25, 2.25, 3.25], abs=0.01)


@staged
async def test_ticks_do_not_pile_up_behind_a_slow_handler(stage):
    stage.spawn("a").tell(busy(5.5))
    stage.contexts["a"].every(1, "tick")
    await asyncio.sleep(6.5)
    assert (stage.seen, stage.system.describe()[0].coalesced) == (["tick"] * 2, 4)


@pytest.mark.parametrize("mailbox", [MailboxSpec(), MailboxSpec(1), MailboxSpec(9, Overflow.COALESCE, id)])
@pytest.mark.parametrize("method", ["after", "every"])
@pytest.mark.parametrize("way", ["cancel", "restart"])
@staged
async def test_a_queued_tick_ends_with_its_timer(stage, way, method, mailbox):
    ref = stage.spawn("a", mailbox=mailbox)
    timer = getattr(stage.contexts["a"], method)(1, "tick")
    ref.tell(busy(3, crash if way == "restart" else lambda _: timer.cancel()))
    await ref.tell_wait("before")
    await asyncio.sleep(2)
    await ref.tell_wait("after")
    await asyncio.sleep(10)
    assert stage.seen == ["before", "after"]


@pytest.mark.parametrize("message", [crash, finish])
@staged
async def test_no_timer_outlives_its_actor_even_if_the_last_hook_sets_it(stage, message):
    def set_timer(context):
        context.every(100, "tick")

    await stage.record_hooks(stage.spawn("a", restart="never", setup=set_timer, cleanup=set_timer), message)
    assert len(stage.system.timers) == 0


@staged
async def test_a_period_of_zero_is_refused(stage):
    stage.spawn("a")
    with pytest.raises(ValueError, match="positive"):
        stage.contexts["a"].every(0, "tick")

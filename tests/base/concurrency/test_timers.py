import asyncio

from kube.base.cause import CURRENT, CauseFactory, because
from kube.base.clock import SystemClock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.concurrency.timers import TimerScheduler
from tests.clock import FakeClock


async def settle():
    for _ in range(10):
        await asyncio.sleep(0)


async def test_calls_are_made_in_the_order_of_their_deadlines_then_of_their_arming():
    clock = FakeClock()
    async with TaskOwner("t") as owner:
        timers = TimerScheduler(clock, owner)
        log = []
        for seconds, name in ((3, "c"), (1, "a"), (2, "b1"), (2, "b2"), (5, "never")):
            timers.call_later(seconds, log.append, name)
        await settle()
        clock.advance(1)
        await settle()
        assert log == ["a"]
        clock.advance(2)
        await settle()
        assert log == ["a", "b1", "b2", "c"]
        assert len(timers) == 1


async def test_a_cancelled_timer_does_not_ring():
    clock = FakeClock()
    async with TaskOwner("t") as owner:
        timers = TimerScheduler(clock, owner)
        log = []
        timer = timers.call_later(1, log.append, "no")
        timers.call_later(2, log.append, "yes")
        await settle()
        timer.cancel()
        timer.cancel()
        assert not timer.active
        assert len(timers) == 1
        clock.advance(2)
        await settle()
        assert log == ["yes"]
        assert len(timers) == 0


async def test_many_cancelled_timers_do_not_stay():
    async with TaskOwner("t") as owner:
        timers = TimerScheduler(FakeClock(), owner)
        log = []
        kept = timers.call_later(50, log.append, "kept")
        for _ in range(1000):
            timers.call_later(100, log.append, "gone").cancel()
        assert len(timers) == 1
        assert len(timers._heap) < 200
        assert kept.active


async def test_an_earlier_timer_wakes_the_sleeper():
    clock = FakeClock()
    async with TaskOwner("t") as owner:
        timers = TimerScheduler(clock, owner)
        log = []
        timers.call_later(100, log.append, "late")
        await settle()
        timers.call_later(1, log.append, "early")
        await settle()
        clock.advance(1)
        await settle()
        assert log == ["early"]


async def test_calls_that_rearm_themselves_at_once_leave_the_loop_its_turns():
    async with TaskOwner("t") as owner:
        timers = TimerScheduler(SystemClock(), owner)
        rings = []

        def ring():
            rings.append(1)
            timers.call_later(0, ring)

        timers.call_later(0, ring)
        for _ in range(50):
            await asyncio.sleep(0)
        assert 1 < len(rings) < 50


async def test_a_call_that_raises_is_heard_and_stops_no_other():
    clock = FakeClock()
    heard = []
    async with TaskOwner("t", on_error=lambda _, error: heard.append(str(error))) as owner:
        timers = TimerScheduler(clock, owner)
        log = []

        def broken():
            raise ValueError("broken")

        timers.call_later(1, broken)
        timers.call_later(1, log.append, "same time")
        timers.call_later(2, log.append, "later")
        await settle()
        clock.advance(1)
        await settle()
        assert (heard, log) == (["broken"], ["same time"])
        clock.advance(1)
        await settle()
        assert log == ["same time", "later"]


async def test_a_call_has_the_cause_of_whoever_armed_it():
    clock = FakeClock()
    async with TaskOwner("t") as owner:
        timers = TimerScheduler(clock, owner)
        seen = []
        timers.call_later(1, lambda: seen.append(CURRENT.get()))
        with because(CauseFactory().create_root_cause("apply")) as cause:
            timers.call_later(2, lambda: seen.append(CURRENT.get()))
        await settle()
        clock.advance(2)
        await settle()
        assert seen == [None, cause]


async def test_it_can_be_armed_again_after_all_have_rung():
    clock = FakeClock()
    async with TaskOwner("t") as owner:
        timers = TimerScheduler(clock, owner)
        log = []
        for number in range(3):
            timers.call_later(1, log.append, number)
            await settle()
            clock.advance(1)
            await settle()
        assert log == [0, 1, 2]
        assert len(owner) == 0


async def test_a_turn_comes_at_its_moment_or_up_to_a_period_later_for_all_together():
    clock = FakeClock()
    async with TaskOwner("t") as owner:
        timers = TimerScheduler(clock, owner)
        first, second, third = [timers.wait_on_shared_timer(moment, 2.0) for moment in (0.5, 2.0, 2.1)]
        cancelled = timers.wait_on_shared_timer(1.0, 2.0)
        cancelled.cancel()
        assert len(timers) == 2
        await settle()
        clock.advance(2)
        await settle()
        assert (first.result(), second.result(), third.done()) == (2.0, 2.0, False)
        clock.advance(7)
        await settle()
        assert third.result() == 9.0, "so that no heartbeat makes up for turns that a stall has cost"
        assert len(timers) == 0

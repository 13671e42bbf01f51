import asyncio

import pytest

from kube.base.cause import CURRENT, CauseFactory, because
from kube.base.clock import AdvanceableClock, SystemClock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.concurrency.timers import TimerScheduler
from tests.clock import FakeClock
from tests.models import for_each_seed, now


async def settle():
    for _ in range(10):
        await asyncio.sleep(0)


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


async def test_timers_that_rearm_at_once_do_not_starve_the_loop():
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


async def test_a_callback_that_raises_is_reported_and_stops_no_other():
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


async def test_a_callback_inherits_the_cause_of_the_code_that_armed_it():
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


async def test_periodic_waits_fire_on_time_or_together_up_to_a_period_later():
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


@pytest.mark.parametrize("source", ["scheduler", "advanceable clock", "virtual loop"])
@for_each_seed
async def test_timers_fire_at_their_deadlines_and_then_in_the_order_of_their_creation(rng, source):
    async with TaskOwner("t") as owner:
        timers = {
            "scheduler": TimerScheduler(SystemClock(), owner),
            "advanceable clock": AdvanceableClock(),
            "virtual loop": asyncio.get_running_loop(),
        }[source]
        fired, expected = [], []
        for number in range(40):
            # So many cancellations make the heap shrink while other timers wait.
            cancelled = [timers.call_later(rng.uniform(5, 99), lambda: fired.append(None)) for _ in range(12)]
            seconds = rng.choice([0, 1, 2, 2, 9, 30])
            timers.call_later(seconds, lambda number=number: fired.append((now(), number)))
            expected.append((now() + seconds, number))
            await asyncio.sleep(rng.choice([0, 0, 1]))
            for timer in cancelled * 2:
                timer.cancel()
            await asyncio.sleep(rng.choice([0] * 15 + [100]))
        await asyncio.sleep(100)
        assert fired == sorted(expected)
        assert len(owner) == 0


@for_each_seed
async def test_a_jump_of_the_clock_fires_the_due_timers_in_order_and_brings_the_others_closer(rng):
    clock, fired = AdvanceableClock(), []
    deadlines = rng.sample(range(1, 60), 20)
    for each in deadlines:
        clock.call_at(each, lambda each=each: fired.append((each, clock.monotonic())))
    async with clock.suspend_timers():
        assert clock.seconds_until_next_timer() == min(deadlines)
        clock.ahead += 30
        clock.run_due_timers()
    await clock.sleep(30)
    assert fired == [(each, max(each, 30)) for each in sorted(deadlines)]

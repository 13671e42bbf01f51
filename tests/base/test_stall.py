import asyncio

import pytest

from kube.base.clock import StallTolerantClock, SystemClock
from kube.simulation.loop import VirtualTimeLoop
from tests.clock import FakeClock


class BlockedLoop(VirtualTimeLoop):
    """A loop on which a test can let time pass as if the process had stood still."""

    def block(self, seconds):
        self._now += seconds


def run(scenario):
    with asyncio.Runner(loop_factory=BlockedLoop) as runner:
        runner.run(scenario())


def test_a_block_of_60_s_counts_as_one():
    async def scenario():
        guard = StallTolerantClock(SystemClock())
        guard.start()
        begin = guard.monotonic()
        asyncio.get_running_loop().block(60)
        assert guard.monotonic() - begin == 1.0
        await asyncio.sleep(0.25)
        assert (guard.monotonic() - begin, guard.stalled_seconds) == (1.25, 59)
        guard.stop()

    run(scenario)


def test_readings_within_one_blocked_turn_count_the_block_once():
    async def scenario():
        guard = StallTolerantClock(SystemClock())
        guard.start()
        begin = guard.monotonic()
        for _ in range(60):
            asyncio.get_running_loop().block(1)
            guard.monotonic()
        assert guard.monotonic() - begin == 1.0
        guard.stop()

    run(scenario)


def test_every_turn_counts_at_most_one_second_of_its_block():
    async def scenario():
        guard = StallTolerantClock(SystemClock())
        guard.start()
        begin = guard.monotonic()
        for _ in range(5):
            asyncio.get_running_loop().block(60)
            await asyncio.sleep(0)
            await asyncio.sleep(0)
        assert guard.monotonic() - begin == 5.0
        guard.stop()

    run(scenario)


def test_a_sleep_is_not_cut_short_by_a_stall():
    async def scenario():
        guard = StallTolerantClock(SystemClock(), limit=0.05)
        guard.start()
        sleep = asyncio.create_task(guard.sleep(0.2))
        await asyncio.sleep(0)
        asyncio.get_running_loop().block(60)
        begin = asyncio.get_running_loop().time()
        await sleep
        assert asyncio.get_running_loop().time() - begin == pytest.approx(0.15)
        guard.stop()

    run(scenario)


def test_without_stalls_it_runs_as_its_clock_does():
    async def scenario():
        guard = StallTolerantClock(SystemClock(), limit=0.2)
        guard.start()
        guard.start()
        await asyncio.sleep(3)
        assert (guard.monotonic(), guard.stalled_seconds) == (pytest.approx(3), 0)
        guard.stop()

    run(scenario)


async def test_it_never_runs_backwards_and_stands_still_when_stopped():
    clock = FakeClock()
    guard = StallTolerantClock(clock)
    assert guard.monotonic() == 0
    guard.start()
    readings = [guard.monotonic()]
    for seconds in (0.5, 100, 0.25):
        clock.advance(seconds)
        readings.append(guard.monotonic())
    guard.stop()
    readings.append(guard.monotonic())
    clock.advance(10)
    readings.append(guard.monotonic())
    assert readings == [0, 0.5, 1.0, 1.0, 1.0, 1.0]
    assert guard.now() == clock.now()


def test_a_limit_is_positive():
    with pytest.raises(ValueError, match="event loop iteration"):
        StallTolerantClock(FakeClock(), limit=0)


def test_the_shortest_sleep_lets_virtual_time_pass():
    """A guard that starts late counts in finer steps than its loop, so the rest of a wait can be that short."""

    async def scenario():
        await asyncio.sleep(1000)
        guard = StallTolerantClock(SystemClock())
        guard.start()
        await guard.sleep(1e-16)
        assert guard.monotonic() >= 1e-16
        guard.stop()

    run(scenario)

import asyncio
import random
import subprocess
import sys
import time
from contextlib import closing, suppress

import pytest

from kube.base.concurrency.virtual_process import CURRENT_PROCESS
from kube.simulation.patches.loop import PatchedLoop
from tests.simulation.patches.runs import Container, simulate, simulation


@pytest.mark.parametrize(
    ("gap", "steps", "outcomes"), [(0.0002, 1, {False, True}), (0.0002, 50, {True}), (0.002, 1, {False})]
)
def test_only_a_close_timer_can_overtake_the_work_of_an_earlier_one(gap, steps, outcomes):
    async def test():
        fired = []
        asyncio.get_running_loop().call_later(1 + gap, fired.append, True)
        await asyncio.sleep(1)
        for _ in range(steps):
            await asyncio.sleep(0)
        return bool(fired)

    assert {simulate(test, seed) for seed in range(10)} == outcomes


@simulation
async def test_sleeps_keep_their_exact_length_among_close_events():
    async def sleep():
        for _ in range(100):
            start, seconds = time.monotonic(), random.uniform(0, 0.005)
            await asyncio.sleep(seconds)
            assert time.monotonic() == start + seconds
            await asyncio.sleep(0)

    await asyncio.gather(*[sleep() for _ in range(20)])


@simulation
async def test_code_that_polls_sees_time_pass():
    sleeper = asyncio.create_task(asyncio.sleep(2))
    polls = 0
    while not sleeper.done():
        polls += 1
        await asyncio.sleep(0)
    assert polls < 3100  # a thousand take no time, and each further one a millisecond
    assert 2 <= time.monotonic() < 2.01


@simulation
async def test_a_timer_that_keeps_setting_itself_for_now_sees_time_pass():
    while time.monotonic() < 2:
        await asyncio.sleep(1e-12)


def test_a_blocking_sleep_in_a_timer_that_is_almost_due_lasts_as_long_as_asked():
    def block():
        start = time.monotonic()
        time.sleep(1)
        lengths.append(time.monotonic() - start)

    async def test():
        for _ in range(2):
            asyncio.get_running_loop().call_later(0.0001, block)
        for _ in range(10):
            await asyncio.sleep(0)
        await asyncio.sleep(5)

    lengths = []
    for seed in range(5):
        simulate(test, seed)
    assert lengths == pytest.approx([1] * 10, abs=0.01)


RUN_IN_THREAD = """
import asyncio, gc, threading, time, kube.simulation

async def main():
    loops.append(asyncio.get_running_loop())

def work():
    kube.simulation.run(main(), patch=True)
    gc.freeze()

loops = []
for _ in range(3):
    thread = threading.Thread(target=work)
    thread.start()
    thread.join()
    time.sleep(0.1)  # greenlet cleans up after the join, and nothing signals that
    gc.unfreeze()
    gc.collect()
"""


@pytest.mark.long
def test_a_frozen_loop_that_outlives_its_thread_does_not_crash_the_interpreter():
    subprocess.run([sys.executable, "-X", "dev", "-c", RUN_IN_THREAD], check=True)


@simulation
async def test_after_a_short_sleep_code_no_longer_counts_as_polling():
    for iterations, takes_time in ((1100, True), (10, False)):
        start = time.monotonic()
        for _ in range(iterations):
            await asyncio.sleep(0)
        assert (time.monotonic() > start) == takes_time
        await asyncio.sleep(0.0005)


@simulation
async def test_a_blocking_wait_that_times_out_cancels_its_coroutine():
    async def work():
        with suppress(asyncio.CancelledError):
            await asyncio.sleep(10)
        ends.append(time.monotonic())

    ends = []
    with pytest.raises(TimeoutError):
        asyncio.get_running_loop().wait_for(work, 1)
    await asyncio.sleep(1)
    assert ends == [1]


def test_closing_the_loop_cancels_a_containers_callback_that_was_about_to_continue():
    def block():
        CURRENT_PROCESS.set(loop.network.create_process(loop.network.test_host, "web"))
        try:
            loop.wait_until(lambda: loop.time() == 1)
        except asyncio.CancelledError:
            steps.append("cancelled")

    steps = []
    with closing(PatchedLoop(0)) as loop:
        loop.call_soon(block)
        loop.call_later(1, loop.call_soon, loop.stop)
        loop.run_forever()
    assert steps == ["cancelled"]


@simulation
async def test_callbacks_that_become_due_during_a_blocking_call_run_afterwards_in_order():
    async def main():
        for seconds in random.sample(range(1, 9), 8):
            asyncio.get_running_loop().call_later(seconds, fired.append, seconds)
        time.sleep(5.5)  # blocking is the subject
        assert not fired
        await asyncio.sleep(5)

    fired = []
    await Container(main)
    assert fired == list(range(1, 9))

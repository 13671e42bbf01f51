"""Many tasks that share the time of a turn."""

import asyncio

import pytest

from kube.base.time_slice import STEPS, WAVE, TimeSlice, next_step


@pytest.mark.parametrize(("cost", "most"), [(1, 5), (0, STEPS)], ids=["slow steps", "clock stands still"])
async def test_a_turn_has_only_the_steps_that_fit_and_they_keep_their_order(cost, most):
    done: list[int] = []
    shared = TimeSlice(lambda: len(done) * cost, 5)

    async def step(number: int) -> None:
        await shared.wait()
        done.append(number)

    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(step(number)) for number in range(300)]
        await asyncio.sleep(0)
        turns = [len(done)]
        tasks[200].cancel()
        while len(done) < 299:
            await asyncio.sleep(0)
            turns.append(len(done) - sum(turns))
    assert max(turns) == most
    assert done == [number for number in range(300) if number != 200]


async def test_tasks_that_wait_take_each_step_together_and_finish_before_later_ones_begin():
    done: list[tuple[int, int]] = []
    shared = TimeSlice(lambda: 0, 5)

    async def work(number: int) -> None:
        await shared.wait()
        for step in range(3):
            done.append((number, step))
            await next_step()

    await asyncio.gather(*map(work, range(STEPS + 2 * WAVE)))
    waves = [[number] for number in range(STEPS)]  # the tasks of the first turn don't wait
    waves += [[*range(begin, begin + WAVE)] for begin in (STEPS, STEPS + WAVE)]
    assert done == [(number, step) for wave in waves for step in range(3) for number in wave]

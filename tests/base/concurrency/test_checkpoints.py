"""Many tasks that share the time of an iteration of the loop."""

import asyncio
import gc
import weakref
from collections.abc import Coroutine, Iterable
from contextlib import closing
from typing import Any

import pytest

from kube.base.concurrency.checkpoints import (
    DEFAULT_COST_MICROSECONDS,
    MAX_PAUSE_SECONDS,
    MIN_PAUSE_ITERATIONS,
    Queue,
    Throttle,
    WriteCounter,
    checkpoint,
    get_checkpoint_scheduler,
    iter_batches_with_checkpoints,
)
from kube.base.concurrency.cost import LOOP_BUDGET, SLICE, charge_loop_work_budget
from kube.base.concurrency.offload import offload
from kube.simulation.loop import run

STEPS = SLICE // DEFAULT_COST_MICROSECONDS


async def iterations(done: list[Any], work: Iterable[Coroutine[Any, Any, None]]) -> list[list[Any]]:
    """Run the work, and return what it has added to ``done`` in each iteration in which it added something."""
    tasks, found, seen = [asyncio.create_task(each) for each in work], [], 0
    while not all(task.done() for task in tasks):
        await asyncio.sleep(0)
        found.append(done[seen:])
        seen = len(done)
    await asyncio.gather(*tasks)
    return [each for each in found if each]


async def steps(done: list[Any], name: object, count: int = 1, queue: Queue = "requests") -> None:
    for _ in range(count):
        await checkpoint(queue=queue)
        done.append(name)


@pytest.mark.parametrize(("took", "most"), [(0.22, 5), (0, STEPS)], ids=["slow steps", "clock stands still"])
async def test_an_iteration_has_only_the_steps_that_fit_and_they_keep_their_order(took, most):
    done: list[int] = []
    scheduler = get_checkpoint_scheduler()
    scheduler.stopwatch = lambda: len(done) * took * SLICE / 1e6
    found = await iterations(done, (steps(done, number) for number in range(300)))
    assert max(map(len, found)) == most
    assert done == list(range(300))


def test_long_tasks_take_whole_time_slices_in_turn():
    done: list[str] = []
    found = run(iterations(done, (steps(done, name, 3 * STEPS) for name in "ab")))
    assert found == [[name] * STEPS for name in "aababb"]


def test_checks_that_stay_on_the_loop_use_up_the_slice():
    done: list[int] = []

    async def work() -> None:
        for number in range(6):
            await offload(charge_loop_work_budget, LOOP_BUDGET // 3)
            done.append(number)

    assert run(iterations(done, [work()])) == [[0, 1], [2, 3], [4, 5]]


def test_a_task_stays_in_its_queue():
    done: list[str] = []

    async def pod() -> None:
        await checkpoint(queue="pods")
        await checkpoint(SLICE)
        done.append("pod")

    assert run(iterations(done, [pod(), steps(done, "request")])) == [["request"], ["pod"]]


def test_a_queue_does_not_wait_for_another():
    done: list[str] = []
    pods = [steps(done, "pod", queue="pods") for _ in range(10 * STEPS)]
    assert "request" in run(iterations(done, [*pods, steps(done, "request")]))[0]


def test_work_that_costs_more_than_a_slice_gets_an_iteration_of_its_own():
    done: list[int] = []

    async def large(number: int) -> None:
        await checkpoint(10 * SLICE)
        done.append(number)

    assert run(iterations(done, map(large, range(3)))) == [[0], [1], [2]]


def test_cancelled_tasks_give_up_their_places():
    done: list[int] = []

    async def main() -> None:
        tasks = [asyncio.create_task(steps(done, number)) for number in range(4 * STEPS)]
        await asyncio.sleep(0)
        for task in tasks[STEPS:-1]:
            task.cancel()
        await asyncio.wait(tasks)

    run(main())
    assert done == [*range(STEPS), 4 * STEPS - 1]


def test_batches_cover_all_items_over_several_iterations():
    done: list[int] = []

    async def work() -> None:
        async for batch in iter_batches_with_checkpoints(range(SLICE), cost=5):
            done.extend(batch)

    assert len(run(iterations(done, [work()]))) == 5
    assert done == list(range(SLICE))


def test_nothing_outlives_a_loop_that_ends_while_tasks_wait():
    async def main() -> list[weakref.ref[Any]]:
        tasks = [asyncio.create_task(checkpoint(SLICE)) for _ in range(50)]
        await tasks[0]
        return [weakref.ref(asyncio.get_running_loop()), weakref.ref(get_checkpoint_scheduler())]

    references = asyncio.run(main())
    gc.collect()
    assert [each() for each in references] == [None, None]


def test_an_idle_loop_keeps_no_scheduler():
    async def main() -> None:
        await checkpoint()
        scheduler = weakref.ref(get_checkpoint_scheduler())
        await asyncio.sleep(1)
        assert scheduler() is None

    run(main())


def test_a_task_from_another_queue_does_not_overtake():
    done: list[str] = []

    async def work(name: str, cost: int, slices_elsewhere: int = 0) -> None:
        for _ in range(slices_elsewhere):
            await checkpoint(SLICE, "pods")
        await checkpoint(cost, "requests")
        done.append(name)

    run(iterations(done, [work("a", SLICE), work("b", 1), work("c", SLICE), work("d", 1, 2)]))
    assert done == list("abcd")


def test_a_callback_may_use_a_slice_only_while_no_task_waits_for_it():
    answers: list[bool] = []

    def ask() -> None:
        scheduler = get_checkpoint_scheduler()
        answers.append(scheduler.may_continue_without_yielding(1, "writes"))
        with closing(scheduler.wait_for_time_slice(1, "writes", Throttle(WriteCounter()))) as waiting:
            waiting.send(None)
            answers.append(scheduler.may_continue_without_yielding(1, "writes"))
        answers.append(scheduler.may_continue_without_yielding(1, "writes"))

    async def main() -> None:
        asyncio.get_running_loop().call_soon(ask)
        await asyncio.sleep(0)

    run(main())
    assert answers == [True, False, True]


def test_a_write_that_takes_few_iterations_does_not_prolong_a_pause():
    writes = WriteCounter(started=1)
    throttle = Throttle(writes)
    throttle.backlogs["pods"] = 0
    throttle.begin_pause(0)
    for _ in range(MIN_PAUSE_ITERATIONS):
        throttle.count_iteration(MAX_PAUSE_SECONDS)
        writes.finished = 1
    assert not throttle.is_paused

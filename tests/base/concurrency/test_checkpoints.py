"""Many tasks that share the time of an iteration of the loop."""

import asyncio
import gc
import weakref
from collections.abc import Coroutine, Iterable
from typing import Any

import pytest

from kube.base.concurrency.checkpoints import (
    DEFAULT_COST_MICROSECONDS,
    MAX_PAUSE_ITERATIONS,
    Queue,
    admit_request,
    checkpoint,
    get_checkpoint_scheduler,
    iter_batches_with_checkpoints,
    report_backlog,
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


def test_long_tasks_take_whole_slices_by_turns():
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


async def write(done: list[Any], client: str, resource: str = "pods") -> None:
    await admit_request(client, resource, "", is_write=True)
    done.append(f"{client} {resource}")


def test_during_a_backlog_writes_get_their_minimum_share_by_turns_and_leases_pass():
    done: list[str] = []

    async def start_pod() -> None:
        await checkpoint(SLICE, "pods")
        done.append("started")

    pods = [start_pod() for _ in range(4 * MAX_PAUSE_ITERATIONS - 8)]
    flood = [write(done, "flood") for _ in range(100)]
    found = run(iterations(done, [*pods, *flood, write(done, "other"), write(done, "flood", "leases")]))
    during = [name for each in found[: len(pods)] for name in each if name != "started"]
    assert during == ["flood pods", "flood leases", "flood pods", "other pods", "flood pods"]
    assert len(found) < len(pods) + 10


def test_a_backlog_that_makes_no_progress_stops_throttling():
    done: list[str] = []

    async def main() -> list[list[str]]:
        report_backlog("watches")
        await asyncio.sleep(1)
        return await iterations(done, [write(done, "a") for _ in range(20)])

    assert len(run(main())) == 1


def test_slow_iterations_do_not_admit_a_write_each():
    done: list[str] = []

    async def reconcile() -> None:
        await checkpoint(SLICE, "controllers")
        asyncio.get_running_loop()._now += 0.05
        done.append("reconciled")

    found = run(
        iterations(done, [*(reconcile() for _ in range(40)), *(write(done, "a") for _ in range(100))])
    )
    assert 9 <= sum(each.count("a pods") for each in found[:40]) <= 11


def test_throttled_writes_begin_at_their_own_deadlines_wherever_they_wait():
    began: dict[float, float] = {}

    async def reconcile() -> None:
        await checkpoint(SLICE, "controllers")
        asyncio.get_running_loop()._now += 0.01

    async def limited_write(max_wait: float) -> None:
        loop = asyncio.get_running_loop()
        arrived = loop.time()
        await admit_request("a", "pods", "", is_write=True, max_wait=max_wait)
        began[max_wait] = loop.time() - arrived

    backlog = [*(reconcile() for _ in range(200)), *(write([], "a") for _ in range(100))]
    run(iterations([], [*backlog, *map(limited_write, (1.0, 0.25, 0.5))]))
    assert began == pytest.approx({0.25: 0.25, 0.5: 0.5, 1.0: 1.0}, abs=0.03)


def test_without_a_backlog_the_writes_of_64_clients_share_an_iteration():
    done: list[str] = []
    assert len(run(iterations(done, [write(done, str(client)) for client in range(64)]))) == 1

"""Short checks run on the loop, and long ones again in a thread."""

import asyncio
import gc
import threading
import weakref
from contextlib import suppress
from typing import Any

import pytest

from kube.base import unpatched
from kube.base.concurrency.cost import (
    IS_LENGTHY,
    LOOP_BUDGET,
    charge_loop_work_budget,
    remaining_work_budget,
    sort_in_chunks,
)
from kube.base.concurrency.offload import offload, wait_for_thread
from kube.simulation.loop import run


def check(*work):
    """A check that returns the threads in which it has run."""
    threads = []

    def called():
        threads.append(threading.get_ident())
        for units in work:
            charge_loop_work_budget(units)
        return threads

    return called


async def test_a_short_check_stays_on_the_loop():
    assert await offload(check(LOOP_BUDGET // 2)) == [threading.get_ident()]
    assert remaining_work_budget() is None


async def test_a_long_check_is_repeated_in_a_thread():
    first, second = await offload(check(LOOP_BUDGET // 2, LOOP_BUDGET))
    assert first == threading.get_ident() != second


async def test_a_long_check_that_fails_frees_its_data_without_the_garbage_collector():
    freed = threading.Event()

    def refuse():
        charge_loop_work_budget(2 * LOOP_BUDGET)
        weakref.finalize(data := {1, 2}, freed.set)
        raise ValueError(len(data))

    gc.disable()
    try:
        with suppress(ValueError):
            await offload(refuse)
        assert await asyncio.to_thread(freed.wait, 20)
    finally:
        gc.enable()


async def test_the_next_checks_of_a_long_request_do_not_begin_on_the_loop():
    await offload(check(LOOP_BUDGET))
    assert threading.get_ident() not in await offload(check(0))
    IS_LENGTHY.set(False)
    assert await offload(check(0)) == [threading.get_ident()]


@pytest.mark.parametrize("key", [None, str])
def test_many_items_are_sorted_in_steps(key: Any):
    items = [number * 7919 % 25_000 for number in range(25_000)]
    assert sort_in_chunks(items, key) == sorted(items, key=key)


async def test_long_checks_take_turns_and_the_loop_goes_on():
    running = []
    loop = asyncio.get_running_loop()

    def busy():
        charge_loop_work_budget(LOOP_BUDGET)
        running.append(1)
        at_once = asyncio.run_coroutine_threadsafe(count(), loop).result(timeout=60)
        running.pop()
        return at_once

    async def count():
        await asyncio.sleep(0.02)
        return len(running)

    assert await asyncio.gather(*(offload(busy) for _ in range(3))) == [1, 1, 1]


async def test_errors_are_those_of_the_check():
    def fails():
        charge_loop_work_budget(LOOP_BUDGET)
        raise KeyError("a")

    with pytest.raises(KeyError):
        await offload(fails)


def test_a_simulation_has_no_threads():
    async def main():
        return await offload(check(LOOP_BUDGET))

    assert run(main()) == [threading.get_ident()] * 2


def test_a_loop_releases_the_gil_at_one_rate_until_its_last_waiter_leaves(monkeypatch):
    async def count_sleeps():
        sleeps = []
        with monkeypatch.context() as patch:
            patch.setattr(unpatched.time, "sleep", sleeps.append)
            await asyncio.sleep(0.1)
        return len(sleeps)

    async def main():
        for _ in range(2):
            last, *others = [asyncio.Future[None]() for _ in range(200)]
            waiting = asyncio.gather(*map(wait_for_thread, [*others, last]), return_exceptions=True)
            assert 49 <= await count_sleeps() <= 51
            for each in others:
                each.set_result(None)
            assert 49 <= await count_sleeps() <= 51
            last.set_exception(OSError())
            await waiting
            assert await count_sleeps() == 0

    run(main())


async def test_other_tasks_run_even_if_the_thread_has_already_finished():
    loop, ran = asyncio.get_running_loop(), []
    result = loop.create_future()
    result.set_result("done")
    loop.call_soon(ran.append, "other")
    assert (await wait_for_thread(result), ran) == ("done", ["other"])

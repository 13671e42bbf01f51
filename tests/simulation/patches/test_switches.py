"""Threads also switch where they need not wait."""

import asyncio
import importlib
import sqlite3
import sys
import threading
import time
from contextlib import closing
from functools import partial

import pytest

from tests.simulation.patches.runs import simulate


def take_lock():
    threading.Lock().acquire()


def commit():
    with closing(sqlite3.connect(":memory:")) as database:
        database.commit()


async def count_winners(call, gap):
    def redeem(delay, winners):
        time.sleep(delay)
        if not winners:
            call()
            winners.append(delay)

    rounds = [[] for _ in range(20)]
    for winners in rounds:
        await asyncio.gather(*[asyncio.to_thread(redeem, delay, winners) for delay in (1, 1 + gap)])
    return list(map(len, rounds))


@pytest.mark.parametrize(("call", "gap"), [(take_lock, 0), (commit, 0.0002)])
def test_the_seed_decides_whether_a_race_shows(call, gap):
    first, replay, other = [simulate(partial(count_winners, call, gap), seed) for seed in (0, 0, 1)]
    assert set(first) == {1, 2}
    assert first == replay != other


def test_long_loops_over_locks_take_no_virtual_time():
    async def test():
        await asyncio.gather(*[asyncio.to_thread(lambda: [take_lock() for _ in range(5000)]) for _ in "ab"])
        return time.monotonic()

    assert simulate(test) == 0


def test_two_threads_may_import_a_module_that_takes_locks(tmp_path, monkeypatch):
    async def test():
        return await asyncio.gather(*[asyncio.to_thread(importlib.import_module, "locking") for _ in "ab"])

    (tmp_path / "locking.py").write_text("import threading\nfor _ in range(50): threading.Lock().acquire()")
    monkeypatch.syspath_prepend(tmp_path)
    assert simulate(test) == [sys.modules.pop("locking")] * 2

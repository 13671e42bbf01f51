import _thread
import asyncio
import atexit
import queue
import socket
import sqlite3
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, nullcontext, suppress
from types import SimpleNamespace

import anyio
import pytest

from kube.simulation.loop import UnsupportedIOError
from kube.simulation.network.findings import Findings
from kube.simulation.patches import scheduler
from kube.simulation.patches.references import find_references
from kube.simulation.patches.threads import submit_to_anyio
from kube.simulation.scope import use_real_functions
from tests.simulation.patches.runs import Container, simulate, simulation

LOCKS = {"Lock": threading.Lock(), "RLock": threading.RLock(), "Condition": threading.Condition()}
EXECUTOR = ThreadPoolExecutor(1)
QUEUE = queue.Queue()


def test_the_seed_decides_the_order_of_threads():
    async def test():
        def work(number):
            time.sleep(1)
            order.append(number)

        order = []
        await asyncio.gather(*[asyncio.to_thread(work, number) for number in range(8)])
        assert time.monotonic() == 1
        return order

    assert simulate(test, 1) == simulate(test, 1) != simulate(test, 2)


@simulation
@pytest.mark.parametrize("kind", LOCKS)
async def test_a_lock_from_an_import_excludes_on_virtual_time(kind):
    def work():
        with LOCKS[kind]:
            time.sleep(10)

    await asyncio.gather(*[asyncio.to_thread(work) for _ in range(3)])
    assert time.monotonic() == 30


@simulation
async def test_a_queue_from_an_import_waits_on_virtual_time():
    threading.Timer(90, QUEUE.put, ["late"]).start()
    with pytest.raises(queue.Empty):
        await asyncio.to_thread(QUEUE.get, timeout=60)
    assert (QUEUE.get(), time.monotonic()) == ("late", 90)


@simulation
async def test_a_global_executor_has_its_own_workers_in_each_container_and_seed():
    async def main():
        with EXECUTOR:
            list(EXECUTOR.map(time.sleep, [10, 10]))

    await asyncio.gather(Container(main), Container(main))
    assert time.monotonic() == 20


@simulation
async def test_anyio_has_its_own_workers_and_limit_in_each_container():
    async def main():
        anyio.to_thread.current_default_thread_limiter().total_tokens = 1
        await asyncio.gather(*[anyio.to_thread.run_sync(time.sleep, 10) for _ in range(2)])

    killed, survivor = Container(main), Container(main)
    await asyncio.sleep(5)
    killed.kill()
    assert (await survivor, time.monotonic()) == (0, 20)


@pytest.mark.parametrize("is_in_thread", [False, True])
def test_a_kill_freezes_blocked_code_until_the_run_is_over(is_in_thread):
    def work():
        try:
            while True:
                steps.append(time.monotonic())
                time.sleep(2)
        finally:
            steps.append("unwound")

    async def main():
        await asyncio.to_thread(work) if is_in_thread else work()

    async def test():
        container = Container(main)
        await asyncio.sleep(3)
        container.kill()
        await asyncio.sleep(60)
        assert steps == [0, 2]

    steps, threads = [], set(threading.enumerate())
    simulate(test)
    assert steps == [0, 2, "unwound"]
    assert set(threading.enumerate()) <= threads


@simulation
async def test_the_run_ends_although_a_blocked_container_catches_every_exception():
    async def main():
        while True:
            with suppress(BaseException):
                time.sleep(1)

    container = Container(main)
    await asyncio.sleep(3)
    container.kill()
    assert await container == 137


@simulation
async def test_anyio_does_not_give_work_to_the_idle_worker_of_an_ended_container():
    for _ in range(2):
        assert await Container(lambda: anyio.to_thread.run_sync(int)) == 0


def test_work_for_a_thread_of_an_ended_container_gets_a_warning():
    async def main():
        threading.Thread(target=shared.get, daemon=True).start()
        await asyncio.sleep(1)

    async def test():
        await Container(main)
        await asyncio.sleep(1)
        shared.put("work")
        await asyncio.sleep(1)

    shared = queue.Queue()
    with pytest.warns(RuntimeWarning, match="container web, which had ended.*fresh_modules"):
        simulate(test)


def write(path, seconds, **options):
    with closing(sqlite3.connect(path / "db", **options)) as database, database:
        database.execute("PRAGMA synchronous = OFF")
        database.execute("CREATE TABLE IF NOT EXISTS t (a)")
        database.execute("INSERT INTO t VALUES (1)")
        time.sleep(seconds)
        return database.execute("SELECT count(*) FROM t").fetchone()[0]


@simulation
async def test_a_second_sqlite_writer_waits_until_its_timeout(tmp_path):
    first = asyncio.create_task(asyncio.to_thread(write, tmp_path, 2))
    await asyncio.sleep(0.1)
    with pytest.raises(sqlite3.OperationalError, match="locked"):
        await asyncio.to_thread(write, tmp_path, 0, timeout=1)
    assert time.monotonic() > 1
    assert (await asyncio.to_thread(write, tmp_path, 0), await first) == (2, 1)


@simulation
async def test_a_kill_rolls_a_sqlite_transaction_back(tmp_path):
    container = Container(lambda: asyncio.to_thread(write, tmp_path, 100))
    await asyncio.sleep(1)
    container.kill()
    assert write(tmp_path, 0) == 1


@simulation
async def test_sqlite_still_refuses_another_thread():
    with closing(sqlite3.connect(":memory:")) as database, pytest.raises(sqlite3.ProgrammingError):
        await asyncio.to_thread(database.execute, "SELECT 1")


@pytest.mark.parametrize("kind", ["blocks", "spins"])
def test_a_thread_that_waits_unseen_fails_the_test_with_its_stack(monkeypatch, kind):
    def wait_unseen():
        while not acquire(kind == "blocks"):
            pass

    monkeypatch.setattr(scheduler, "CHECK_SECONDS", 0.05)
    monkeypatch.setattr(scheduler, "MAX_BUSY_SECONDS", 0.2)
    acquire = _thread.allocate_lock().acquire
    acquire()
    with pytest.raises(UnsupportedIOError, match=r"(?s)of container web is stuck.*in wait_unseen"):
        simulate(lambda: Container(lambda: asyncio.to_thread(wait_unseen)))
    acquire.__self__.release()


def test_a_loop_that_waits_unseen_for_a_thread_fails_the_test(monkeypatch):
    def hold(lock):
        with lock:
            time.sleep(10)

    async def test():
        lock = _thread.allocate_lock()
        threading.Thread(target=hold, args=(lock,)).start()
        await asyncio.sleep(1)
        lock.acquire()

    monkeypatch.setattr(scheduler, "CHECK_SECONDS", 0.05)
    with pytest.raises(UnsupportedIOError, match="the event loop is stuck"):
        simulate(test)


def test_a_test_that_blocks_forever_times_out():
    async def test():
        threading.Event().wait()

    with pytest.raises(TimeoutError, match="still waiting"):
        simulate(test)


def test_a_killed_container_has_no_effect_while_it_unwinds():
    async def main():
        atexit.register(steps.append, "atexit")
        try:
            await asyncio.sleep(100)
        finally:
            with pytest.raises(OSError, match="has ended"):
                await asyncio.open_connection("localhost", 80)
            with suppress(UnsupportedIOError):
                asyncio.get_running_loop().add_reader()
            threading.Thread(target=steps.append, args=["thread"]).start()
            steps.append("unwound")

    async def test():
        container = Container(main)
        await asyncio.sleep(1)
        container.kill()
        await asyncio.sleep(1)

    steps = []
    simulate(test)
    assert steps == ["unwound"]


def test_an_exit_in_the_tests_own_callback_ends_the_run():
    async def test():
        asyncio.get_running_loop().call_soon(sys.exit, 3)
        await asyncio.sleep(1)

    with pytest.raises(SystemExit, match="3"):
        simulate(test)


def test_an_error_while_a_thread_unwinds_is_not_reported(caplog):
    def work():
        try:
            time.sleep(100)
        finally:
            raise KeyError

    async def test():
        threading.Thread(target=work).start()
        await asyncio.sleep(1)

    simulate(test)
    assert "KeyError" not in caplog.text


@simulation
async def test_wrong_uses_of_threads_and_sleep_raise_pythons_errors():
    thread = threading.Timer(1, int)
    thread.start()
    with pytest.raises(RuntimeError, match="only be started once"):
        thread.start()
    with pytest.raises(ValueError, match="non-negative"):
        time.sleep(-1)


@simulation
async def test_an_attempt_to_lock_without_waiting_lets_nothing_else_run():
    lock = threading.Lock()
    lock.acquire()
    asyncio.get_running_loop().call_soon(lock.release)
    assert not lock.acquire(blocking=False)
    assert not lock.acquire(timeout=0)


def test_a_lock_from_a_run_works_afterwards():
    lock = simulate(lambda: asyncio.sleep(0, threading.Lock()))
    assert (lock.acquire(), lock.acquire(timeout=0.001)) == (True, False)


@simulation
async def test_sqlite_waits_only_for_locks_and_follows_its_pragma(tmp_path):
    first = asyncio.create_task(asyncio.to_thread(write, tmp_path, 60))
    await asyncio.sleep(1)
    with closing(sqlite3.connect(tmp_path / "db")) as database:
        with pytest.raises(sqlite3.OperationalError, match="no such table"):
            database.execute("SELECT * FROM missing")
        assert time.monotonic() == 1
        database.execute("PRAGMA busy_timeout = 500")
        database.execute("PRAGMA busy_timeout")
        with pytest.raises(sqlite3.OperationalError, match="locked"):
            database.execute("DELETE FROM t")
        assert time.monotonic() == pytest.approx(1.5, abs=0.2)
    await first


@simulation
async def test_sqlite_rolls_back_after_an_error_and_can_be_shared_on_request():
    with closing(sqlite3.connect(":memory:", check_same_thread=False)) as database:
        await asyncio.to_thread(database.execute, "CREATE TABLE t (a)")
        with suppress(KeyError), database:
            database.execute("INSERT INTO t VALUES (1)")
            raise KeyError
        assert database.execute("SELECT * FROM t").fetchall() == []


@simulation
async def test_run_in_executor_uses_the_given_executor():
    loop = asyncio.get_running_loop()
    await asyncio.gather(*[loop.run_in_executor(EXECUTOR, time.sleep, 10) for _ in range(2)])
    assert time.monotonic() == 20


@simulation
async def test_locks_from_an_import_stay_distinct_when_they_are_held_together():
    with LOCKS["Lock"], LOCKS["RLock"]:
        time.sleep(1)
        assert not LOCKS["Lock"].acquire(timeout=1)
        assert LOCKS["RLock"].acquire(timeout=1)
        LOCKS["RLock"].release()


@pytest.mark.parametrize("place", ["thread", "callback"])
def test_the_tests_own_blocked_work_unwinds_at_the_end_even_if_its_cleanup_waits(place):
    def work():
        try:
            time.sleep(100)
            steps.append("woke")
        finally:
            with suppress(BaseException):
                socket.gethostbyname("localhost")
            steps.append("unwound")

    async def test():
        threading.Thread(target=work).start() if place == "thread" else asyncio.get_running_loop().call_soon(
            work
        )
        await asyncio.sleep(1)

    steps = []
    simulate(test)
    assert steps == ["unwound"]


@simulation
async def test_sqlite_keeps_the_users_class_of_connection():
    class Connection(sqlite3.Connection):
        def execute(self, sql):
            return super().execute(sql).fetchone()

    with closing(sqlite3.connect(":memory:", factory=Connection)) as database:
        assert database.execute("SELECT 1") == (1,)


@pytest.mark.parametrize("place", ["debugger", "real call"])
def test_a_thread_that_may_wait_on_real_time_is_not_stuck(monkeypatch, place):
    def wait():
        gate = _thread.allocate_lock()
        gate.acquire()
        with use_real_functions() if place == "real call" else nullcontext():
            monkeypatch.setattr(scheduler, "_MAX_IDLE_CHECKS", 3)
            gate.acquire(timeout=0.3)
            monkeypatch.setattr(scheduler, "_MAX_IDLE_CHECKS", 10**6)
        return "continued"

    async def test():
        threading.Timer(100, int).start()
        code = compile("wait()", "bdb.py" if place == "debugger" else "app.py", "eval")
        return await asyncio.to_thread(eval, code, {"wait": wait})

    monkeypatch.setattr(scheduler, "CHECK_SECONDS", 0.02)
    monkeypatch.setattr(scheduler, "_MAX_IDLE_CHECKS", 10**6)
    assert simulate(test) == "continued"


@simulation
async def test_sqlite_fails_at_once_where_waiting_would_be_a_deadlock(tmp_path, monkeypatch):
    monkeypatch.setattr("kube.simulation.patches.sqlite._read_real_clock", float)
    write(tmp_path, 0)
    with (
        closing(sqlite3.connect(tmp_path / "db")) as reader,
        closing(sqlite3.connect(tmp_path / "db")) as writer,
    ):
        reader.execute("BEGIN")
        reader.execute("SELECT * FROM t").fetchall()
        writer.execute("DELETE FROM t")
        with pytest.raises(sqlite3.OperationalError, match="locked"):
            reader.execute("DELETE FROM t")
    assert time.monotonic() < 0.001


@pytest.mark.parametrize("is_in_container", [False, True])
def test_the_run_ends_although_a_blocked_callback_catches_every_exception(is_in_container, caplog):
    def block():
        while True:
            try:
                time.sleep(1)
            except (SystemExit, asyncio.CancelledError) as error:
                caught.add(type(error))

    async def main():
        asyncio.get_running_loop().call_soon(block)
        await asyncio.sleep(3)

    async def test():
        container = Container(main)
        await asyncio.sleep(3)
        container.kill()

    caught = set()
    simulate(test if is_in_container else main)
    assert caught == {scheduler.RunEnded if is_in_container else asyncio.CancelledError}
    assert "Exception in callback" not in caplog.text


def test_a_thread_that_has_had_no_turn_by_the_end_of_its_container_never_runs():
    async def main():
        threading.Thread(target=steps.append, args=["ran"], daemon=True).start()

    steps = []
    simulate(lambda: Container(main))
    assert steps == []


def test_an_ended_container_does_not_unwind_the_threads_of_a_running_one():
    def work():
        try:
            time.sleep(10_000)
        finally:
            steps.append("thread")

    async def main():
        threading.Thread(target=work, daemon=True).start()
        try:
            await asyncio.sleep(10_000)
        finally:
            steps.append("main")

    async def test():
        Container(main)
        await Container(lambda: asyncio.sleep(1))

    steps = []
    simulate(test)
    assert steps == ["main", "thread"]


@simulation
async def test_the_tests_own_callbacks_may_block_at_the_same_time():
    def block(seconds):
        time.sleep(seconds)
        steps.append(seconds)

    steps = []
    for seconds in (2, 1):
        asyncio.get_running_loop().call_soon(block, seconds)
    await asyncio.sleep(3)
    assert steps == [1, 2]


def test_a_lock_from_an_import_is_found_in_each_run():
    async def test():
        with locks[0]:
            time.sleep(1)
            start = time.monotonic()
            assert not locks[0].acquire(timeout=1)
            return time.monotonic() - start

    locks = [threading.Lock()]
    assert [simulate(test), simulate(test)] == pytest.approx([1, 1])


def test_idle_workers_end_with_the_run_without_logging_an_error(caplog):
    simulate(lambda: asyncio.to_thread(int))
    assert "Exception in worker" not in caplog.text


def test_the_heap_is_searched_only_for_held_locks_that_may_be_in_a_variable(monkeypatch):
    def search(locks):
        searches.append(set(map(id, locks)))
        return find_references(locks)

    async def test():
        with changeable[0], constant[0]:
            time.sleep(1)
        time.sleep(1)

    searches, changeable, constant = [], [threading.Lock()], (threading.Lock(),)
    monkeypatch.setattr("kube.simulation.patches.locks.find_references", search)
    for _ in range(2):
        simulate(test)
    assert all(searches)
    assert [sum(id(lock) in each for each in searches) for lock in (*changeable, *constant)] == [2, 1]


def test_after_the_run_a_thread_is_not_woken_and_its_waits_replace_no_lock():
    def block(event):
        with suppress(asyncio.CancelledError):
            time.sleep(100)
        event.set()

    def work(event):
        with suppress(SystemExit):
            event.wait()
            seen.append("woke")
        with locks[0], suppress(SystemExit):
            time.sleep(1)
        seen.append(type(locks[0]))

    async def test():
        event = threading.Event()
        asyncio.get_running_loop().call_soon(block, event)
        threading.Thread(target=work, args=[event]).start()
        await asyncio.sleep(1)

    seen, locks = [], [threading.Lock()]
    simulate(test)
    assert seen == [_thread.LockType]


def test_a_thread_whose_turn_was_interrupted_is_not_awaited_again():
    turns, thread = (
        scheduler.CallbackScheduler(Findings(), int),
        scheduler.SimulatedThread(threading.Thread(), None),
    )
    turns.threads[thread.thread] = thread
    thread.turn_ended = SimpleNamespace(acquire=lambda **_: pytest.fail("Timeout"))
    with pytest.raises(pytest.fail.Exception):
        turns.give_turn(thread)
    with pytest.raises(scheduler.RunEnded):
        turns.wait_for_turn(thread)
    turns.unwind(thread)


def test_a_loop_without_a_thread_is_not_stuck():
    findings, thread = Findings(), scheduler.SimulatedThread(threading.Thread(), None)
    attempts = iter([*[False] * 10, True])
    thread.turn_began = SimpleNamespace(acquire=lambda **_: next(attempts))
    scheduler.CallbackScheduler(findings, int).wait_for_turn(thread)
    assert findings.failure is None


@simulation
async def test_each_container_keeps_one_copy_of_a_global_pool_of_anyio():
    async def main():
        for _ in range(2):
            submit_to_anyio(used.append, pool)

    pool, used = object(), []
    for _ in range(2):
        await Container(main)
    assert pool is not used[0] is used[1] is not used[2] is used[3]


@simulation
async def test_sqlite_runs_no_further_statement_after_a_query():
    statements = []
    with closing(sqlite3.connect(":memory:")) as database:
        database.set_trace_callback(statements.append)
        database.execute("SELECT 1")
    assert statements == ["SELECT 1"]


@simulation
async def test_a_sqlite_connection_may_be_freed_while_its_container_is_killed():
    class Owner(sqlite3.Connection):
        def close(self):
            connections.pop().close()
            super().close()

    async def main():
        connections.extend(sqlite3.connect(":memory:", factory=each) for each in (Owner, sqlite3.Connection))
        await asyncio.sleep(10)

    connections, container = [], Container(main)
    await asyncio.sleep(1)
    container.kill()
    assert (await container, len(connections)) == (137, 1)

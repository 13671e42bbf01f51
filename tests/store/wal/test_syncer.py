"""Blocking work in a separate thread."""

import asyncio
import threading

import pytest

from kube.store.wal.syncer import InlineIoExecutor, ThreadedIoExecutor


async def test_work_is_done_in_order_off_the_loop() -> None:
    syncer = ThreadedIoExecutor("sync")
    done: list[int] = []
    threads = await asyncio.gather(
        *(syncer.run(lambda n=n: (done.append(n), threading.current_thread().name)[1]) for n in range(20))
    )
    assert done == list(range(20))
    assert set(threads) == {"sync"}
    syncer.close()
    assert "sync" not in {thread.name for thread in threading.enumerate()}


@pytest.mark.parametrize("syncer", [ThreadedIoExecutor("sync"), InlineIoExecutor()], ids=["thread", "inline"])
async def test_an_exception_in_the_work_reaches_the_caller(
    syncer: ThreadedIoExecutor | InlineIoExecutor,
) -> None:
    def fails() -> None:
        raise OSError(5, "no")

    with pytest.raises(OSError, match="no"):
        await syncer.run(fails)
    assert await syncer.run(lambda: 3) == 3
    if isinstance(syncer, ThreadedIoExecutor):
        syncer.close()


async def test_closing_waits_for_the_running_work_of_a_cancelled_caller() -> None:
    syncer = ThreadedIoExecutor("sync")
    begun, go = threading.Event(), threading.Event()
    done: list[int] = []

    def work() -> None:
        begun.set()
        go.wait(5)
        done.append(1)

    waiting = asyncio.ensure_future(syncer.run(work))
    await asyncio.sleep(0)
    begun.wait(5)
    waiting.cancel()
    with pytest.raises(asyncio.CancelledError):
        await waiting
    go.set()
    syncer.close()
    assert done == [1]


def test_the_result_for_a_closed_event_loop_is_dropped() -> None:
    syncer = ThreadedIoExecutor("sync")
    go = threading.Event()

    async def begin() -> None:
        task = asyncio.ensure_future(syncer.run(lambda: go.wait(5)))
        await asyncio.sleep(0)
        task.cancel()

    asyncio.run(begin())
    go.set()
    syncer.close()


def test_a_syncer_that_was_never_used_has_no_thread() -> None:
    before = threading.active_count()
    syncer = ThreadedIoExecutor("sync")
    assert threading.active_count() == before
    syncer.close()

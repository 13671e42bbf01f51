"""The loop's virtual time, and its refusal to reach the outside world."""

import asyncio
import math
import signal
import threading
from contextlib import closing

import pytest

from kube.simulation import loop
from kube.simulation.loop import (
    UNSUPPORTED_METHODS,
    DeadlockError,
    LivelockError,
    UnsupportedIOError,
    VirtualTimeLoop,
)


def test_an_hour_of_sleep_takes_no_time() -> None:
    async def main() -> tuple[float, list[int]]:
        order: list[int] = []

        async def sleeper(seconds: int) -> None:
            await asyncio.sleep(seconds)
            order.append(seconds)

        tasks = [asyncio.ensure_future(sleeper(seconds)) for seconds in (3600, 1, 60)]
        for task in tasks:
            await task
        return asyncio.get_running_loop().time(), order

    assert loop.run(main()) == (3600.0, [1, 60, 3600])


def test_timers_of_one_moment_and_timeouts_work_as_on_the_stock_loop() -> None:
    async def main() -> float:
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(2.5):
                await asyncio.get_running_loop().create_future()
        return asyncio.get_running_loop().time()

    assert loop.run(main()) == 2.5


def test_cancelled_timers_are_not_kept_until_they_are_due() -> None:
    async def main() -> tuple[int, list[int]]:
        running = asyncio.get_running_loop()
        assert isinstance(running, VirtualTimeLoop)
        order: list[int] = []
        for number in range(3000):
            timer = running.call_later(3600 - number % 7, order.append, number)
            if number % 1000:
                timer.cancel()
        kept = len(running._timers)
        await asyncio.sleep(3600)
        return kept, order

    kept, order = loop.run(main())
    assert kept < 300
    assert order == [1000, 2000, 0]


def test_waiting_for_nothing_raises_an_error() -> None:
    async def main() -> None:
        await asyncio.get_running_loop().create_future()

    with pytest.raises(DeadlockError), asyncio.Runner(loop_factory=VirtualTimeLoop) as runner:
        runner.run(main())


def test_an_endless_loop_raises_an_error() -> None:
    async def main() -> None:
        running = asyncio.get_running_loop()
        assert isinstance(running, VirtualTimeLoop)
        running.max_turns = 100
        while True:  # noqa: ASYNC110  # it is to wait for nothing
            await asyncio.sleep(0)

    with pytest.raises(LivelockError):
        loop.run(main())


def test_a_long_run_is_no_endless_loop() -> None:
    async def main() -> None:
        running = asyncio.get_running_loop()
        assert isinstance(running, VirtualTimeLoop)
        running.max_turns = 100
        for _ in range(1000):
            await asyncio.sleep(2)

    loop.run(main())


@pytest.mark.parametrize("name", UNSUPPORTED_METHODS)
def test_the_outside_world_is_refused(name: str) -> None:
    virtual = VirtualTimeLoop()
    try:
        with pytest.raises(UnsupportedIOError, match=name):
            getattr(virtual, name)()
    finally:
        virtual.close()


def test_calls_from_other_threads_are_refused() -> None:
    refused: list[BaseException] = []

    async def main() -> None:
        running = asyncio.get_running_loop()

        def call() -> None:
            try:
                running.call_soon_threadsafe(print)
            except UnsupportedIOError as error:
                refused.append(error)

        thread = threading.Thread(target=call)
        thread.start()
        thread.join()

    loop.run(main())
    assert len(refused) == 1


@pytest.mark.parametrize(("owner", "name"), [(asyncio.BaseEventLoop, "_run_once"), (asyncio.Handle, "_args")])
def test_a_python_without_the_private_parts_of_asyncio_is_refused(monkeypatch, owner, name) -> None:
    monkeypatch.delattr(owner, name)
    with pytest.raises(RuntimeError, match=f"lacks: {name}. Use an older Python"):
        VirtualTimeLoop()


def test_a_run_works_inside_a_running_loop_as_in_a_notebook() -> None:
    async def sleep(error: Exception | None = None) -> float:
        await asyncio.sleep(3600)
        if error is not None:
            raise error
        return asyncio.get_running_loop().time()

    async def cell() -> float:
        with pytest.raises(LookupError, match="from the simulation"):
            loop.run(sleep(LookupError("from the simulation")))
        with pytest.raises(DeadlockError):
            loop.run(asyncio.Event().wait())
        return loop.run(sleep())

    assert asyncio.run(cell()) == 3600


@pytest.mark.parametrize("is_handled", [False, True])
def test_ctrl_c_cancels_a_run_inside_a_running_loop(is_handled: bool) -> None:
    async def run_forever() -> str:
        signal.raise_signal(signal.SIGINT)
        try:
            while True:  # noqa: ASYNC110  # a simulation that never ends
                await asyncio.sleep(60)
        except asyncio.CancelledError:
            steps.append("cancelled")
            if not is_handled:
                raise
        return "partial result"

    async def cell() -> None:
        handler = signal.getsignal(signal.SIGINT)
        try:
            steps.append(loop.run(run_forever()))
        except KeyboardInterrupt:
            steps.append("KeyboardInterrupt")
        assert signal.getsignal(signal.SIGINT) is handler

    steps: list[str] = []
    original = signal.signal(signal.SIGINT, signal.default_int_handler)  # a background job ignores SIGINT
    try:
        asyncio.run(cell())
    finally:
        signal.signal(signal.SIGINT, original)
    assert steps == ["cancelled", "partial result" if is_handled else "KeyboardInterrupt"]


def test_an_infinite_sleep_is_a_deadlock() -> None:
    with pytest.raises(loop.DeadlockError):
        loop.run(asyncio.sleep(math.inf))


def test_a_call_of_the_loop_leaves_later_callbacks_for_the_next_call() -> None:
    steps: list[str] = []
    with closing(VirtualTimeLoop()) as virtual:
        done = virtual.create_future()
        done.set_result(None)
        virtual.call_soon(lambda: virtual.call_soon(steps.append, "later"))
        for expected in ([], ["later"]):
            virtual.run_until_complete(done)
            assert steps == expected

"""The common deadline of requests."""

import asyncio

import pytest

from kube.apiserver.http import deadlines
from kube.apiserver.http.deadlines import RequestDeadline


@pytest.fixture(autouse=True)
def frequent_checks(monkeypatch):
    monkeypatch.setattr(deadlines, "SWEEP_SECONDS", 0.005)


async def test_only_late_blocks_are_cut_off():
    deadline = RequestDeadline(0.05)

    async def block(seconds):
        with deadline:
            await asyncio.sleep(seconds)
        return "in time"

    late, punctual = await asyncio.gather(block(60), block(0), return_exceptions=True)
    assert (type(late), punctual) == (TimeoutError, "in time")


async def test_a_task_goes_on_after_its_timeout():
    with pytest.raises(TimeoutError), RequestDeadline(0.01):
        await asyncio.Event().wait()
    assert asyncio.current_task().cancelling() == 0
    await asyncio.sleep(0)


async def test_another_cancellation_goes_through():
    async def wait():
        with RequestDeadline(60):
            await asyncio.Event().wait()

    task = asyncio.ensure_future(wait())
    await asyncio.sleep(0)
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task


async def test_an_error_of_the_block_goes_through():
    with pytest.raises(KeyError), RequestDeadline(60):
        raise KeyError("x")


async def test_a_suspended_deadline_starts_again_afterwards():
    deadline, reached = RequestDeadline(0.01), []

    async def expire():
        with pytest.raises(TimeoutError), deadline:
            await asyncio.Event().wait()

    async def outlast():
        with deadline:
            with deadline.suspended():
                await asyncio.ensure_future(expire())
            reached.append(True)
            await asyncio.Event().wait()

    with pytest.raises(TimeoutError):
        await outlast()
    assert reached

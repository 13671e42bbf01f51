"""The client's pool, and the boundary around users' functions."""

import asyncio
import signal
from contextlib import AsyncExitStack

import pytest

from kube.base.callbacks import call_host_function
from kube.client.http.limiter import STALL_SECONDS, RequestLimiter
from tests.integration.interruptions.sweep import at_each_iteration


@pytest.mark.parametrize("seconds", [0.1, 2 * STALL_SECONDS], ids=["queue", "reserve"])
@at_each_iteration
async def test_a_cancelled_request_frees_its_slots(interrupt, seconds):
    async def send():
        async with similar.slot(), total.slot(flow=similar):
            await asyncio.sleep(seconds)

    similar, total = RequestLimiter(3), RequestLimiter(2)
    others = asyncio.gather(*(send() for _ in range(4)))
    await interrupt(send())
    await others
    async with asyncio.timeout(STALL_SECONDS / 2), AsyncExitStack() as slots:
        for limiter in (similar, similar, similar, total, total):
            await slots.enter_async_context(limiter.slot())


@pytest.fixture
def ctrl_c():
    """asyncio.run handles Ctrl-C only if it has the default handler, which a background job lacks."""
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    signal.signal(signal.SIGINT, before)


@at_each_iteration
async def test_a_second_ctrl_c_is_not_a_failure_of_the_function_that_it_interrupts(interrupt, ctrl_c):
    def press_again():
        with pytest.raises(KeyboardInterrupt):
            call_host_function(signal.raise_signal, signal.SIGINT)

    signal.raise_signal(signal.SIGINT)
    with pytest.raises(asyncio.CancelledError):
        await asyncio.sleep(1)
    await interrupt(asyncio.sleep(1), press_again)  # the program is cleaning up

"""A stream's call that outlasts its reader."""

import asyncio

import pytest

from kube.client.resumable import ResumableCall


def test_a_call_can_be_cancelled_after_its_loop_has_closed():
    """The garbage collector does so for a stream that was not closed."""
    call = ResumableCall({})

    async def abandon():
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(call.run(asyncio.Event().wait), 0.001)

    asyncio.run(abandon())
    call.cancel_soon()

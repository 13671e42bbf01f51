"""A handler can suspend the timeout of its write request."""

import asyncio

import pytest

from kube.apiserver.http.deadlines import WRITE_TIMEOUT, suspend_write_timeout
from kube.simulation.loop import run


def test_the_rest_of_the_timeout_applies_after_a_suspension():
    async def main():
        now = asyncio.get_running_loop().time
        begin = now()

        async def handle():
            async with asyncio.timeout(60) as timeout:
                WRITE_TIMEOUT.set(timeout)
                await asyncio.sleep(20)
                with suspend_write_timeout(), suspend_write_timeout():
                    await asyncio.sleep(1000)
                await asyncio.sleep(1000)

        with pytest.raises(TimeoutError):
            await handle()
        return now() - begin

    assert run(main()) == pytest.approx(1060)

"""The timeout of a cluster's start."""

import asyncio

import pytest

from kube.cluster.start import STARTUP_TIMEOUT_SECONDS, StartupTaskRunner
from tests.cluster.harness import on_virtual_time


@on_virtual_time
async def test_progress_renews_the_timeout_once_a_second_until_that_has_expired():
    steps, loop = StartupTaskRunner(), asyncio.get_running_loop()
    steps.report_progress()

    async def start():
        async with asyncio.timeout(STARTUP_TIMEOUT_SECONDS) as steps.timeout:
            for seconds in (30, 0.5, 3600):
                try:
                    await asyncio.sleep(seconds)
                finally:
                    steps.report_progress()

    began = loop.time()
    with pytest.raises(TimeoutError):
        await start()
    assert loop.time() - began == pytest.approx(30 + STARTUP_TIMEOUT_SECONDS, abs=0.1)

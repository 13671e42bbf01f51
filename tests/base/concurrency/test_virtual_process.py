"""Work that runs outside of its container."""

import asyncio
from types import SimpleNamespace

import pytest

from kube.base.concurrency.virtual_process import CURRENT_PROCESS, run_outside_process


@pytest.mark.parametrize("has_ended", [False, True])
async def test_only_a_killed_container_yields_to_the_loop_afterwards(has_ended):
    async def get_process():
        return CURRENT_PROCESS.get()

    async def run_container():
        CURRENT_PROCESS.set(SimpleNamespace(has_ended=has_ended))
        iterated = asyncio.Event()
        asyncio.get_running_loop().call_soon(iterated.set)
        return await run_outside_process(get_process()), iterated.is_set()

    assert await asyncio.create_task(run_container()) == (None, has_ended)

"""A call that blocks the event loop is named once."""

import asyncio
import threading
from contextlib import closing
from types import SimpleNamespace

from kube.base.concurrency import blocked_loop


def test_only_a_task_that_stays_in_the_code_of_the_user_is_reported(monkeypatch, caplog):
    arrived, allowed = threading.Semaphore(0), threading.Semaphore(0)

    def sample_when_allowed(loop):
        arrived.release()
        allowed.acquire()
        return asyncio.current_task(loop)

    def block(samples):
        for _ in range(samples):
            allowed.release()
            assert arrived.acquire(timeout=60)

    async def be_busy():
        block(1)

    async def block_in_the_cluster():
        eval("block(4)", {"__name__": "kube.part", "block": block})

    async def block_in_a_pod():
        block(5)

    async def main():
        with closing(blocked_loop.BlockedLoopReporter(None)):
            assert arrived.acquire(timeout=60)
            asyncio.get_running_loop().call_soon(block, 4)
            await asyncio.gather(be_busy(), be_busy(), block_in_the_cluster(), block_in_a_pod())
        allowed.release()

    sampling = SimpleNamespace(get_running_loop=asyncio.get_running_loop, current_task=sample_when_allowed)
    monkeypatch.setattr(blocked_loop, "asyncio", sampling)
    monkeypatch.setattr(blocked_loop, "_PERIOD_SECONDS", 0.001)
    monkeypatch.setattr(blocked_loop, "_MIN_BLOCKED_SECONDS", 0.001)
    asyncio.run(main())
    assert caplog.text.count("blocks the event loop") == 1
    assert "in block_in_a_pod" in caplog.text

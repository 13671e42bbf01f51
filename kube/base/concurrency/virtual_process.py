"""Identifies the container whose code is running on the virtual-time loop.

The loop stops running a container's callbacks when the container is killed. Code that the container shares with
the rest of the cluster must therefore run outside of it, or it could stop while it holds a lock.
"""

from collections.abc import Awaitable
from contextlib import suppress
from contextvars import ContextVar
from typing import Any, Final

from kube.base.unpatched import asyncio

CURRENT_PROCESS: Final[ContextVar[Any]] = ContextVar("kube_process", default=None)
"""The current ``kube.simulation.network.hosts.SimulatedProcess``, or None outside of a container."""


async def run_outside_process[T](work: Awaitable[T]) -> T:
    """Completes ``work`` even if the current container is killed meanwhile. In that case it does not return."""
    process = CURRENT_PROCESS.get()
    token = CURRENT_PROCESS.set(None)
    try:
        return await work
    finally:
        with suppress(ValueError):  # another task is closing this coroutine
            CURRENT_PROCESS.reset(token)
            if process.has_ended:
                await asyncio.sleep(0)  # the loop does not resume this task

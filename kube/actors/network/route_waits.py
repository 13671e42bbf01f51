"""Waits for changes of Services and their endpoints."""

from collections.abc import Callable
from contextlib import suppress
from typing import Final

from kube.base.concurrency.tasks import loop_lag_tolerant_timeout
from kube.base.unpatched import asyncio

PROPAGATION_SECONDS: Final = 2.0
"""How long a client waits for a Service or an endpoint that may just have been created. The EndpointSlice
controller can take a second.
"""


class RouteChanges:
    def __init__(self) -> None:
        self._changed = asyncio.Event()
        self._is_closed = False

    def notify(self) -> None:
        self._changed.set()

    def close(self) -> None:
        """Makes all waits raise RuntimeError."""
        self._is_closed = True
        self._changed.set()

    async def wait_until(self, condition: Callable[[], object]) -> None:
        while not self._is_closed:
            if condition():
                return
            self._changed.clear()
            await self._changed.wait()
        raise RuntimeError("the cluster is not running")

    async def wait_for_propagation(self, condition: Callable[[], object]) -> None:
        """Also returns when a recent write would have met the condition by now."""
        with suppress(TimeoutError):
            async with loop_lag_tolerant_timeout(PROPAGATION_SECONDS):
                await self.wait_until(condition)

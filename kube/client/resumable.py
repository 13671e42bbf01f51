"""Lets a stream's connection attempt or read outlast the timeout of its reader."""

from collections.abc import Awaitable, Callable
from typing import Any, Final, cast

from kube.base.concurrency.tasks import TaskOwner, wait_for_task
from kube.base.unpatched import asyncio
from kube.client.errors import ClientClosedError

PendingCalls = dict[asyncio.Task[Any], None]
"""The running calls of one client's streams, in the order of their start."""
_CANCEL_SECONDS: Final = 5.0
"""On virtual time, the tasks of a killed container never end."""


class ResumableCall[T]:
    """Runs one call at a time, in its own task. If the caller is cancelled, the next one gets the outcome."""

    def __init__(self, pending: PendingCalls) -> None:
        self._pending = pending
        self._task: asyncio.Task[tuple[T | None, Exception | None]] | None = None

    async def run(self, function: Callable[[], Awaitable[T]]) -> T:
        """Raises ClientClosedError from the moment that a call was cancelled."""
        if self._task is None:
            self._task = TaskOwner("stream").start(_capture_outcome(function), name="call")
            self._pending[self._task] = None
            self._task.add_done_callback(self._pending.pop)
        task = self._task
        await wait_for_task(task)
        if task.cancelled():
            raise ClientClosedError
        if self._task is task:
            self._task = None
        result, error = task.result()
        if error is not None:
            raise error
        return cast("T", result)

    def cancel_soon(self) -> None:
        """May be called from any thread, as by the garbage collector."""
        if self._task is not None and not (loop := self._task.get_loop()).is_closed():
            loop.call_soon_threadsafe(self._task.cancel)

    async def aclose(self) -> None:
        if self._task is not None:
            await cancel_calls({self._task: None})


async def cancel_calls(pending: PendingCalls) -> None:
    for task in [each for each in pending if each.cancel()]:
        await wait_for_task(task, _CANCEL_SECONDS)


async def _capture_outcome[T](function: Callable[[], Awaitable[T]]) -> tuple[T | None, Exception | None]:
    try:
        return await function(), None
    except Exception as error:  # noqa: BLE001  # it belongs to the next reader, and is not a failure of this task
        return None, error

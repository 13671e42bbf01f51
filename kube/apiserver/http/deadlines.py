"""Enforces the timeouts of all write requests with a single timer.

Creating a timer for each request would be one of the most expensive steps in handling it, and almost every
timer would be cancelled.
"""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from types import TracebackType
from typing import Any, Final

SWEEP_SECONDS: Final = 1.0
"""The interval between deadline checks. A request can overrun its deadline by this much."""


class RequestDeadline:
    """``with deadline:`` raises TimeoutError if the block takes longer than ``seconds``. It is not reentrant
    within a task.
    """

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self._ends: dict[asyncio.Task[Any] | None, float] = {}
        """Maps each task that is inside this context manager to its deadline, earliest first."""
        self._timer: asyncio.TimerHandle | None = None

    def __enter__(self) -> None:
        loop = asyncio.get_running_loop()
        self._ends[asyncio.current_task(loop)] = loop.time() + self._seconds
        if self._timer is None:
            self._timer = loop.call_later(SWEEP_SECONDS, self._cancel_expired_tasks, loop)

    @contextmanager
    def suspended(self) -> Iterator[None]:
        """Suspends the current task's deadline within the block. The full timeout restarts afterwards."""
        had_deadline = self._ends.pop(asyncio.current_task(), None) is not None
        try:
            yield
        finally:
            if had_deadline:
                self.__enter__()

    def _cancel_expired_tasks(self, loop: asyncio.AbstractEventLoop) -> None:
        for task, end in tuple(self._ends.items()):
            if end > loop.time():
                break
            del self._ends[task]
            if task is not None:
                task.cancel()
        self._timer = loop.call_later(SWEEP_SECONDS, self._cancel_expired_tasks, loop) if self._ends else None

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        task = asyncio.current_task()
        is_late = self._ends.pop(task, None) is None
        if is_late and task is not None and not task.uncancel() and kind is asyncio.CancelledError:
            raise TimeoutError from error

"""The deadline that all writing requests have in common.

A timer for each request would cost more than most of its handling, because nearly all timers are cancelled.
"""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from types import TracebackType
from typing import Any, Final

SWEEP_SECONDS: Final = 1.0
"""The interval of the checks. A request can exceed its deadline by this."""


class Deadline:
    """``with deadline:`` raises TimeoutError if the block takes longer than ``seconds``. A task can enter it once at
    a time.
    """

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self._ends: dict[asyncio.Task[Any] | None, float] = {}
        """The tasks in the block, in the order of the times at which they have to end."""
        self._timer: asyncio.TimerHandle | None = None

    def __enter__(self) -> None:
        loop = asyncio.get_running_loop()
        self._ends[asyncio.current_task(loop)] = loop.time() + self._seconds
        if self._timer is None:
            self._timer = loop.call_later(SWEEP_SECONDS, self._sweep, loop)

    @contextmanager
    def suspended(self) -> Iterator[None]:
        """The current task has no deadline in this block. If it had one, its time starts again afterwards."""
        had_deadline = self._ends.pop(asyncio.current_task(), None) is not None
        try:
            yield
        finally:
            if had_deadline:
                self.__enter__()

    def _sweep(self, loop: asyncio.AbstractEventLoop) -> None:
        for task, end in tuple(self._ends.items()):
            if end > loop.time():
                break
            del self._ends[task]
            if task is not None:
                task.cancel()
        self._timer = loop.call_later(SWEEP_SECONDS, self._sweep, loop) if self._ends else None

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        task = asyncio.current_task()
        is_late = self._ends.pop(task, None) is None
        if is_late and task is not None and not task.uncancel() and kind is asyncio.CancelledError:
            raise TimeoutError from error

"""Finds the exceptions of tasks that nothing awaits. asyncio would log them at some garbage collection after the test."""

import asyncio
from contextvars import Context
from typing import Any, Final

from kube.base.logging import USER, get_logger
from kube.simulation.loop import VirtualTimeLoop
from kube.simulation.network.hosts import find_process

_RETRIEVAL_SECONDS: Final = 1e-6
"""A task that awaits another one gets its exception before the clock advances."""


class FailedTasks:
    """Follows the tasks that the loop creates from now on. The loop must have its network already."""

    def __init__(self, loop: VirtualTimeLoop) -> None:
        self._loop = loop
        self._context = Context()
        self._failed: list[asyncio.Task[Any]] = []
        create: Any = loop.get_task_factory()

        def create_and_follow(*arguments: Any, **options: Any) -> Any:
            task = create(*arguments, **options)
            task.add_done_callback(self._on_done, context=self._context)
            return task

        loop.set_task_factory(create_and_follow)

    def _on_done(self, task: asyncio.Task[Any]) -> None:
        if _peek_at_exception(task) is not None:
            self._failed.append(task)
            self._loop.call_later(_RETRIEVAL_SECONDS, self._add_to_timeline, task)

    def _add_to_timeline(self, task: asyncio.Task[Any]) -> None:
        if (error := _peek_at_exception(task)) is not None and (process := find_process(task)):
            process.record_exception(error)

    def collect(self) -> list[BaseException]:
        """Logs the exceptions that nothing has retrieved, and returns those of the test's own code."""
        own = []
        for task in filter(_peek_at_exception, self._failed):
            error = task.exception()
            assert error is not None
            process = find_process(task)
            get_logger(USER).error(
                "a task has failed", owner=process.name if process else "the test", exc_info=error
            )
            code = getattr(task.get_coro(), "cr_code", None)
            if process is None and code is not None and "-packages" not in code.co_filename:
                own.append(error)
        return own


def _peek_at_exception(task: Any) -> BaseException | None:
    """Returns an exception that nothing has retrieved. ``task.exception()`` would mark it as retrieved."""
    return task._exception if task._log_traceback else None  # noqa: SLF001  # asyncio has no public way

"""Runs the host program's coroutines, which may raise anything or ignore their cancellation.

This is the asynchronous half of the boundary in ``kube.base.callbacks``.
"""

from collections.abc import Awaitable, Callable, Coroutine, Iterable
from contextlib import suppress
from typing import Any, Final

from kube.base.callbacks import to_exception
from kube.base.concurrency.tasks import TaskOwner, close_task, loop_lag_tolerant_timeout, wait_for_task
from kube.base.logging import USER, get_logger
from kube.base.unpatched import asyncio

STOP_SECONDS: Final = 2.0
"""How long the host's code may take to clean up after it was cancelled."""
_ABORT_SECONDS: Final = 0.1


async def call_async_host_function[T](function: Callable[..., Awaitable[T]], *arguments: Any) -> T:
    """Calls and awaits a user's function. Raises only an ``Exception``, unless the calling task is cancelled."""
    task = asyncio.current_task()
    assert task is not None
    cancellations = task.cancelling()
    try:
        return await function(*arguments)
    except Exception:
        raise
    except BaseException as error:
        if is_task_ending(error, cancellations):
            raise
        raise to_exception(error) from error


def is_task_ending(error: BaseException, earlier_cancellations: int = 0) -> bool:
    """Returns whether a caught error cancels or closes the current task, as opposed to having been raised by
    the code that it awaited.
    """
    if isinstance(error, GeneratorExit):
        return error.__traceback__ is None or error.__traceback__.tb_next is None
    if not isinstance(error, asyncio.CancelledError):
        return False
    task = asyncio.current_task()
    return task is not None and task.cancelling() > earlier_cancellations


async def stop_host_tasks(tasks: Iterable[asyncio.Task[Any]], seconds: float = STOP_SECONDS) -> None:
    """Cancels the tasks, and aborts those that are still running after ``seconds``."""
    running = [task for task in tasks if task is not asyncio.current_task()]
    for task in running:
        task.cancel()
    try:
        await wait_for_tasks(running, seconds)
    finally:  # the caller may be aborted itself
        await abort_tasks([task for task in running if not task.done()])


async def wait_for_tasks(tasks: list[asyncio.Task[Any]], seconds: float) -> None:
    if not tasks:
        return
    with suppress(TimeoutError):
        async with loop_lag_tolerant_timeout(seconds):
            for task in tasks:
                await wait_for_task(task)


async def abort_tasks(tasks: list[asyncio.Task[Any]]) -> None:
    """Ends tasks that have outlived their cancellation. ``asyncio.run`` would wait for them forever."""
    for task in tasks:
        get_logger(USER).warning("a task did not stop in time, and is aborted", task=task.get_name())
        task.cancel()
    try:
        await wait_for_tasks(tasks, _ABORT_SECONDS)
    finally:
        for task in tasks:
            close_task(task)
    await wait_for_tasks(tasks, _ABORT_SECONDS)


class HostTaskOwner(TaskOwner):
    """A ``TaskOwner`` for the host's coroutines. In a plain task, SystemExit would stop the event loop."""

    __slots__ = ()

    def start[T](self, coro: Coroutine[Any, Any, T], *, name: str) -> asyncio.Task[T]:
        if self.closed or not asyncio.iscoroutine(coro):
            return super().start(coro, name=name)  # raises the error
        task = super().start(call_async_host_function(lambda: coro), name=name)
        task.add_done_callback(lambda _: _close_if_never_started(coro))
        return task

    async def aclose(self) -> None:
        self.closed = True
        await stop_host_tasks(reversed(self.running()))


async def call_in_host_task[T](function: Callable[..., Awaitable[T]], *arguments: Any) -> T:
    """Like ``call_async_host_function``, but the caller can be cancelled even if the function ignores that."""
    owner = TaskOwner("host", on_error=lambda *_: None)
    task = owner.start(
        call_async_host_function(function, *arguments), name=getattr(function, "__name__", "call")
    )
    try:
        await wait_for_task(task)
    except asyncio.CancelledError:
        await stop_host_tasks([task])
        raise
    return task.result()


def _close_if_never_started(coro: Coroutine[Any, Any, Any]) -> None:
    if not getattr(coro, "cr_suspended", False):
        coro.close()

"""Manages asyncio tasks. Each task has an owner, which names it, handles its exceptions and cancels it."""

from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager, suppress
from typing import Any, Final, Self
from weakref import WeakSet

from kube.base.logging import USER, get_logger
from kube.base.unpatched import asyncio

ErrorHandler = Callable[["asyncio.Task[Any]", BaseException], None]


_MIN_TIMEOUT_ITERATIONS: Final = 5
_CLOSED_TASKS: Final[WeakSet[asyncio.Task[Any]]] = WeakSet()
"""Such a task ends with a RuntimeError when it resumes its closed coroutine, which is no failure of its code."""


class TaskOwner:
    """Starts tasks on the running loop, handles their exceptions, and cancels them when it is closed.

    A task's exception is passed to `on_error(task, exception)`. By default it is logged, and the first
    exception is stored in `failure`. Cancellation is not an error.
    """

    __slots__ = ("_loop", "_on_error", "_tasks", "closed", "failure", "name")

    def __init__(self, name: str, on_error: ErrorHandler | None = None) -> None:
        self.name = name
        self._on_error = on_error if on_error is not None else self._record_failure
        self._tasks: dict[asyncio.Task[Any], None] = {}
        self._loop: asyncio.AbstractEventLoop | None = None
        self.failure: BaseException | None = None
        self.closed = False

    @property
    def loop(self) -> asyncio.AbstractEventLoop:
        """The running loop. It is cached because the lookup costs half as much as starting a task."""
        if self._loop is None:
            self._loop = asyncio.get_running_loop()
        return self._loop

    def start[T](self, coro: Coroutine[Any, Any, T], *, name: str) -> asyncio.Task[T]:
        """Runs `coro` as a task named `OWNER/name`, starting in the next loop iteration.

        The task never starts eagerly, even with an eager task factory, because the caller may be in the
        middle of changing its state.

        If the owner is closed, closes the coroutine and raises RuntimeError.
        """
        if self.closed:
            coro.close()
            raise RuntimeError(f"{self.name} is closed and cannot start {name}")
        task = asyncio.Task(coro, loop=self.loop, name=f"{self.name}/{name}")
        self._tasks[task] = None
        task.add_done_callback(self._on_task_done)
        return task

    def __len__(self) -> int:
        return len(self._tasks)

    def names(self) -> tuple[str, ...]:
        """Returns the names of the running tasks, in the order in which they were started."""
        return tuple(task.get_name() for task in self._tasks)

    def running(self) -> list[asyncio.Task[Any]]:
        return list(self._tasks)

    async def aclose(self) -> None:
        """Cancels all tasks except the caller, newest first, and waits for them. No task can be started
        afterwards.

        A task that ignores cancellation blocks this call. Exceptions from the tasks go to `on_error` as
        usual.
        """
        self.closed = True
        current = asyncio.current_task()
        while pending := [task for task in self._tasks if task is not current]:
            for task in reversed(pending):
                task.cancel(f"{self.name} closes")
            for task in reversed(pending):
                await wait_for_task(task)
                self._on_task_done(task)  # call it now, because asyncio may only run the done callback later

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    def _on_task_done(self, task: asyncio.Task[Any]) -> None:
        if task not in self._tasks:
            return  # `aclose` has already handled this task
        del self._tasks[task]
        if not task.cancelled() and (exception := task.exception()) is not None and task not in _CLOSED_TASKS:
            self._on_error(task, exception)

    def _record_failure(self, task: asyncio.Task[Any], exception: BaseException) -> None:
        # Only this logger is printed if the program has not configured logging.
        get_logger(USER).error("task failed", task=task.get_name(), exc_info=exception)
        if self.failure is None:
            self.failure = exception


def close_task(task: asyncio.Task[Any]) -> None:
    """Ends a task that ignores its cancellation, by raising GeneratorExit in its coroutine."""
    if task.done():
        return
    _CLOSED_TASKS.add(task)
    coroutine: Any = task.get_coro()
    with suppress(Exception, asyncio.CancelledError):  # it may await again while it is closed
        task.get_context().run(coroutine.close)
    task.cancel()


async def finish_despite_cancellation[T](cleanup: Coroutine[Any, Any, T], *, name: str) -> T:
    """Runs ``cleanup`` to its end in a task of its own. If the caller was cancelled meanwhile, that error is
    raised afterwards. A ``finally`` block is not enough, because anyio cancels every await in a cancelled scope.
    """
    owner = TaskOwner(name, on_error=lambda *_: None)
    return await wait_despite_cancellation(owner.start(cleanup, name="stop"))


async def wait_despite_cancellation[T](
    task: asyncio.Task[T], on_cancel: Callable[[], None] | None = None
) -> T:
    """Like ``finish_despite_cancellation``, for a task that is already running."""
    cancellation = None
    while not task.done():
        try:
            await wait_for_task(task)
        except asyncio.CancelledError as error:
            cancellation = cancellation or error  # anyio recognizes its own error by the message
            if on_cancel is not None:
                on_cancel()
    if cancellation is None:
        return task.result()
    if not task.cancelled() and task.exception() is not None:
        get_logger(USER).error("cleanup failed", task=task.get_name(), exc_info=task.exception())
    raise cancellation


async def wait_for_task(task: asyncio.Future[Any], seconds: float | None = None) -> bool:
    """Waits for a task to finish, for at most ``seconds``. Returns whether it finished.

    Cancelling the wait does not cancel the task, and the task's exception is not raised here.
    """
    if not task.done():
        loop = asyncio.get_running_loop()
        over = loop.create_future()

        def wake_waiter(_: object = None) -> None:
            if not over.done():
                over.set_result(None)

        task.add_done_callback(wake_waiter)
        timer: _LoopLagTolerantTimer | asyncio.Handle | None = None
        if seconds is not None:
            timer = (
                _LoopLagTolerantTimer(seconds, wake_waiter) if seconds > 0 else loop.call_soon(wake_waiter)
            )
        try:
            await over
        finally:
            task.remove_done_callback(wake_waiter)
            if timer is not None:
                timer.cancel()
    return task.done()


@asynccontextmanager
async def loop_lag_tolerant_timeout(seconds: float, *, extra_iterations: int = 0) -> AsyncIterator[None]:
    """Like `asyncio.timeout`, but it expires only after several event loop iterations have passed as well. On
    a lagging loop, a plain timeout could expire before the block has had a chance to run.
    ``extra_iterations`` follow after that, without a pause.
    """
    async with asyncio.timeout(None) as limit:
        timer = _LoopLagTolerantTimer(seconds, lambda: limit.reschedule(0), extra_iterations)
        try:
            yield
        finally:
            timer.cancel()


class _LoopLagTolerantTimer:
    """Calls a function once both a delay and several loop iterations have passed. A single slow iteration
    therefore cannot cause a timeout.
    """

    __slots__ = ("_call", "_extra", "_left", "_step", "_timer")

    def __init__(self, seconds: float, call: Callable[[], object], extra_iterations: int = 0) -> None:
        self._call, self._extra = call, extra_iterations
        self._left, self._step = _MIN_TIMEOUT_ITERATIONS, seconds / _MIN_TIMEOUT_ITERATIONS
        self._schedule_next_tick()

    def _schedule_next_tick(self) -> None:
        delay = self._step if self._left > 0 else 0
        self._timer = asyncio.get_running_loop().call_later(delay, self._on_countdown_tick)

    def _on_countdown_tick(self) -> None:
        self._left -= 1
        if self._left + self._extra:
            self._schedule_next_tick()
        else:
            self._call()

    def cancel(self) -> None:
        self._timer.cancel()

"""One instance of an actor, from `on_start` to its last hook. It owns its handlers, tasks and timers."""

import math
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextvars import copy_context
from functools import partial
from typing import Any, Final, Protocol

from kube.actors.runtime.behavior import Behavior
from kube.actors.runtime.deadlocks import ACTOR, HANDLING
from kube.actors.runtime.errors import ActorFailedError, ActorStoppedError
from kube.actors.runtime.notifications import Notifications
from kube.actors.runtime.shutdown import Wait
from kube.actors.runtime.turns import DispatcherOwner, MessageDispatcher
from kube.base.callbacks import call_host_function, is_host_code
from kube.base.clock import Clock
from kube.base.concurrency.backpressure import BACKPRESSURE, Backpressure
from kube.base.concurrency.host_tasks import (
    STOP_SECONDS,
    HostTaskOwner,
    abort_tasks,
    call_async_host_function,
)
from kube.base.concurrency.tasks import TaskOwner, wait_for_task
from kube.base.concurrency.timers import TimerScheduler
from kube.base.durations import to_seconds
from kube.base.logging import USER, get_logger
from kube.base.unpatched import asyncio

_CLEANUP_ITERATIONS: Final = 100
"""On a lagging loop, the time runs out during a cleanup of many short steps, such as releasing a Lease."""
_GRACE_SECONDS: Final = 0.25
"""The time that each step of a shutdown gets even after the system's deadline."""


class InstanceServices(Protocol):
    """The part of `ActorSystem` that an instance uses."""

    backpressure: Backpressure
    clock: Clock
    timers: TimerScheduler
    stopwatch: Callable[[], float]
    stop_deadline: float
    is_stop_cancelled: bool
    waiting_for_stop: set[object]
    left_over: list[str]


class _BackgroundTasks(TaskOwner):
    """Starts tasks whose waits don't block their actor."""

    __slots__ = ()

    def start[T](self, coro: Coroutine[Any, Any, T], *, name: str) -> asyncio.Task[T]:
        token = ACTOR.set(None)
        try:
            return super().start(coro, name=name)
        finally:
            ACTOR.reset(token)


class _HostBackgroundTasks(_BackgroundTasks, HostTaskOwner):
    __slots__ = ()


class ActorInstance:
    """Runs the hooks of one actor object, and holds all that ends with it."""

    def __init__(self, system: InstanceServices, cell: DispatcherOwner, actor: Behavior[Any]) -> None:
        self._system = system
        self._cell = cell
        self._path = cell.mailbox.path
        self.actor = actor
        self._variables = copy_context()
        self._variables.run(ACTOR.set, cell.mailbox)
        self._variables.run(HANDLING.set, None)
        self._variables.run(BACKPRESSURE.set, system.backpressure)
        owner = _HostBackgroundTasks if is_host_code(actor) else _BackgroundTasks
        self.tasks: TaskOwner = owner(self._path, lambda task, error: cell.fail(error, task=task.get_name()))
        self.turns = MessageDispatcher(cell, actor, self._variables, system.stopwatch)
        self.notifications = Notifications(cell.mailbox, system.clock, system.timers, cell.fail)
        self.count_queued: Callable[[], int] | None = None
        self.count_requests: Callable[[], int] | None = None
        self._hook: asyncio.Task[None] | None = None
        self._stop_expected_at = math.inf
        self._handling_at_that_time: object = None

    def start(self, on_started: Callable[[], None]) -> None:
        """Runs `on_start`, and then either calls ``on_started`` or fails the cell."""
        self._call_hook(self.actor.on_start, "on_start", on_started, self._cell.fail)

    def expect_stop(self) -> None:
        """Called when an ancestor begins to stop its children, which may be long before this actor's turn."""
        if self._stop_expected_at == math.inf:
            self._stop_expected_at = asyncio.get_running_loop().time()
            self._handling_at_that_time = self._cell.mailbox.handling

    def _measure_used_timeout(self) -> float:
        """Siblings stop one after the other, but their handlers run at the same time and use up their timeouts."""
        used = asyncio.get_running_loop().time() - self._stop_expected_at
        if self._cell.mailbox.handling is not self._handling_at_that_time:
            used = min(used, self._system.stopwatch() - self.turns.awaiting_since)
        return max(0.0, used)

    def shut_down(self, error: BaseException | None, stop_children: Iterator[Wait]) -> Iterator[Wait]:
        """Ends the handler, the timers, the tasks and the children in turn, and then runs the last hook.

        It yields each wait to the caller, so that an idle actor stops without a task or a loop iteration.
        """
        if self.tasks.closed:  # the factory has failed to create a successor
            return
        turns, seconds = self.turns, to_seconds(self.actor.stop_timeout, "stop_timeout")
        yield from self._finish_or_cancel(self._take_hook(), "on_start", 0, seconds)
        used = self._measure_used_timeout()
        timeout = seconds if error is None else 0
        yield from self._finish_or_cancel(turns.handler, "handler", timeout, seconds, used)
        if turns.is_drained and turns.unanswered:
            yield partial(self._wait, [each.future for each in turns.unanswered if each.future], seconds)
        reason = ActorStoppedError(self._path) if error is None else ActorFailedError(self._path, error)
        turns.fail_pending_asks(reason)
        self.tasks.closed = True
        self.notifications.close()
        yield from self._cancel(self.tasks.running(), self._path, seconds)
        yield from stop_children
        hook = self.actor.on_stop if error is None else partial(self.actor.on_failure, error)
        self._call_hook(hook, "last hook", lambda: None, self._log_failed_last_hook)
        name = "on_stop" if error is None else "on_failure"
        yield from self._finish_or_cancel(self._take_hook(), name, seconds, seconds)
        self._cell.mailbox.handling = None

    @property
    def running_hook(self) -> asyncio.Task[None] | None:
        return self._hook

    def _take_hook(self) -> asyncio.Task[None] | None:
        task, self._hook = self._hook, None
        return task

    def _call_hook(
        self,
        hook: Callable[[], Awaitable[None] | None],
        name: str,
        on_success: Callable[[], None],
        on_error: Callable[[BaseException], None],
    ) -> None:
        def report_result(task: asyncio.Task[None]) -> None:
            if task.cancelled():
                if task is self._hook:  # otherwise the shutdown has cancelled it
                    on_error(ActorStoppedError(self._path))
            elif (error := task.exception()) is not None:
                on_error(error)
            elif task is self._hook:
                self._cell.mailbox.handling = self._hook = None
                on_success()

        try:
            waiting = self._variables.run(call_host_function, hook)
        except Exception as error:  # noqa: BLE001  # reported to the supervisor or the log
            on_error(error)
            return
        if waiting is None:
            on_success()
        else:
            self._hook = self._variables.run(self._cell.start_task, self._await_hook(waiting), name)
            self._hook.add_done_callback(report_result, context=self._variables)

    async def _await_hook(self, waiting: Awaitable[None]) -> None:
        entry = self._cell.mailbox.handling = waiting, None, None
        HANDLING.set(entry)
        await call_async_host_function(lambda: waiting)

    def _log_failed_last_hook(self, error: BaseException) -> None:
        get_logger(USER).error("on_stop failed", actor=self._path, exc_info=error)

    def _finish_or_cancel(
        self,
        task: asyncio.Task[None] | None,
        part: str,
        seconds: float,
        cleanup_seconds: float,
        used: float = 0,
    ) -> Iterator[Wait]:
        """Waits for a handler or hook, and cancels it after ``seconds``. Even with 0, it gets to start."""
        if task is None:
            return
        yield partial(self._wait, [task], seconds - used)
        if task.done():
            return
        is_expected = task in self._system.waiting_for_stop
        yield from self._cancel([task], task.get_name(), cleanup_seconds)
        if is_expected:
            return
        log = self._cell.log
        if seconds > 0:
            log.warning("actor did not stop in time, and was cut short", cancelled=part, stop_timeout=seconds)
        else:
            # Components are routinely stopped while they start.
            write = log.warning if is_host_code(self.actor) else log.info
            write("actor ends, and was cut short", cancelled=part)

    def _cancel(self, tasks: list[asyncio.Task[Any]], name: str, seconds: float) -> Iterator[Wait]:
        """Cancels tasks, newest first. Those that outlast ``seconds`` are aborted, and reported as ``name``."""
        for task in reversed(tasks):
            task.cancel(f"{self._path} closes")
        if tasks:
            yield partial(self._wait_or_abort, tasks, name, seconds)

    async def _wait_or_abort(self, tasks: list[asyncio.Task[Any]], name: str, seconds: float) -> None:
        await self._wait(list(tasks), max(seconds, 0) + _GRACE_SECONDS)
        for _ in range(_CLEANUP_ITERATIONS):
            if all(task.done() for task in tasks):
                return
            await asyncio.sleep(0)
        self._system.left_over.append(name)
        await abort_tasks([task for task in tasks if not task.done()])

    async def _wait(self, futures: list[asyncio.Future[Any]], seconds: float) -> None:
        """Waits for the futures for at most ``seconds``, and not beyond the system's deadline."""
        pending = [each for each in futures if not each.done()]
        if not pending:
            return
        done = pending[0] if len(pending) == 1 else asyncio.gather(*pending, return_exceptions=True)
        # The wait has steps because a later `ActorSystem.stop` may set the deadline.
        while not await wait_for_task(done, min(seconds, _GRACE_SECONDS)):
            seconds -= _GRACE_SECONDS
            if seconds <= 0 or done in self._system.waiting_for_stop or self._is_past_deadline():
                break

    def _is_past_deadline(self) -> bool:
        deadline = self._system.stop_deadline
        if self._system.is_stop_cancelled and is_host_code(self.actor):
            deadline = min(deadline, self._stop_expected_at + STOP_SECONDS)
        return asyncio.get_running_loop().time() >= deadline

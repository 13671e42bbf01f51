"""The supervision tree. An `ActorCell` manages the lifecycle of one actor, and its `Supervisor` holds the
cells of the actor's children.
"""

import asyncio
from collections.abc import Awaitable, Callable, Container, Coroutine
from contextvars import copy_context
from copy import copy
from functools import partial
from typing import Any, Final, Protocol, TypeVar

from kube.actors.runtime.ask import HANDLING, Reply
from kube.actors.runtime.behavior import Behavior
from kube.actors.runtime.errors import (
    ActorFailedError,
    ActorStoppedError,
    NameTakenError,
    RestartIntensityError,
    UnrecoverableError,
    format_failure,
)
from kube.actors.runtime.introspection import ActorInfo
from kube.actors.runtime.mailbox import MailboxSpec, make_mailbox
from kube.actors.runtime.ref import Ref
from kube.actors.runtime.supervision import ActorState, Restart, Strategy
from kube.actors.runtime.turns import MessageDispatcher
from kube.base.callbacks import call_host_function, is_host_code, require_plain_callback
from kube.base.chance import SeededRandom
from kube.base.clock import Clock
from kube.base.concurrency.backpressure import BACKPRESSURE, Backpressure
from kube.base.concurrency.host_tasks import HostTaskOwner, abort_tasks, call_async_host_function
from kube.base.concurrency.tasks import TaskOwner, loop_lag_tolerant_timeout, wait_for_task
from kube.base.concurrency.timers import Timer
from kube.base.durations import to_seconds
from kube.base.logging import USER, get_logger

C = TypeVar("C")

_CLEANUP_ITERATIONS: Final = 100
"""On a lagging loop, the time runs out during a cleanup of many short steps, such as releasing a Lease."""
CANCEL_GRACE_SECONDS: Final = 0.25
"""Seconds that a cancelled task gets to finish before it is reported as left running. This is also the
minimum timeout for each step of an actor's shutdown.
"""


class ActorSystemServices(Protocol):
    """The part of `ActorSystem` that an `ActorCell` uses."""

    backpressure: Backpressure
    clock: Clock
    jitter: SeededRandom
    stopwatch: Callable[[], float]
    hooks: TaskOwner
    left_over: list[str]

    def on_root_failed(self, error: BaseException) -> None: ...

    def on_actor_stopped(self, cell: "ActorCell") -> None: ...


class ActorCell:
    """Manages one actor's lifecycle. The cell outlives the actor instance, which is replaced on each restart."""

    def __init__(
        self,
        system: ActorSystemServices,
        parent: "ActorCell | None",
        path: str,
        factory: Callable[[], Behavior[Any]],
        *,
        restart: Restart,
        mailbox: MailboxSpec | None = None,
    ) -> None:
        self.system = system
        self.parent = parent
        self.path = path
        self.restart = restart
        self.restart_times: list[float] = []
        self.state = ActorState.STARTING
        self.failure: BaseException | None = None
        self._factory = factory
        self._stopped: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._starter: asyncio.Future[None] | None = None
        """The future that `start` is awaiting, if any."""
        actor = self._create_actor()
        self.mailbox = make_mailbox(mailbox if mailbox is not None else actor.mailbox, path)
        self.info = ActorInfo(path, type(actor).__name__, self.mailbox.capacity)
        self.reported: tuple[int, float, int] | None = None
        """The handled messages, busy seconds and waiting work at the last report on the control plane."""
        self.ref: Ref[Any] = Ref(self.mailbox, self._stopped)
        self._attach_actor(actor)

    def refresh_info(self) -> ActorInfo:
        """Updates the state and the mailbox's figures in `info`, and returns it."""
        info, depth = self.info, len(self.mailbox.queue)
        info.state, info.depth, info.dead_letters = self.state.value, depth, self.mailbox.dead_letters
        info.high_water = max(info.high_water, depth)
        return info

    def describe(self) -> ActorInfo:
        """Returns an up-to-date copy of `info`."""
        info = copy(self.refresh_info())
        if self.turns.awaiting_since is not None:
            info.busy += self.system.stopwatch() - self.turns.awaiting_since
        if self.count_queued is not None:
            info.queued = self.count_queued()
        if self.count_requests is not None:
            info.requests = self.count_requests()
        return info

    def _create_actor(self) -> Behavior[Any]:
        actor: object = call_host_function(self._factory)
        if not isinstance(actor, Behavior):
            raise TypeError(f"the factory of {self.path} must return an Actor, not {type(actor).__name__}")
        return actor

    def _attach_actor(self, actor: Behavior[Any]) -> None:
        """Attaches a new actor instance and resets all per-instance state."""
        self.actor = actor
        owner = HostTaskOwner if is_host_code(actor) else TaskOwner
        self.tasks = owner(self.path, on_error=lambda task, error: self.fail(error, task=task.get_name()))
        self.timers: list[Timer] = []
        self.count_queued: Callable[[], int] | None = None
        self.count_requests: Callable[[], int] | None = None
        self.children = Supervisor(self)
        self._starting: asyncio.Task[None] | None = None
        self._stop_hook_task: asyncio.Task[None] | None = None
        self._stop_hook_called = False
        """Whether `on_stop` or `on_failure` has been called."""
        self._variables = copy_context()
        self._variables.run(HANDLING.set, Reply(self.mailbox))
        self._variables.run(BACKPRESSURE.set, self.system.backpressure)
        self.turns = MessageDispatcher(
            self, actor, self.mailbox, self.info, self._variables, stopwatch=self.system.stopwatch
        )
        actor._attach_to_cell(self)  # noqa: SLF001  # internal to the runtime

    # Starting

    def start_nowait(self, *, again: bool = False) -> None:
        """Runs `on_start`, then starts handling messages. With `again`, a new actor instance is created first."""
        self.state, self.failure = ActorState.STARTING, None
        try:
            if again:
                self.info.restarts += 1
                self._attach_actor(self._create_actor())
            waiting = self._variables.run(call_host_function, self.actor.on_start)
        except Exception as error:  # noqa: BLE001  # any error stops the actor, and is reported
            self.fail(error)
            return
        if waiting is None:
            self._enter_running_state()
        else:
            self._starting = self._variables.run(
                self.start_task, _await_hook(waiting), "on_start", self._on_start_done
            )

    async def start(self, *, again: bool = False) -> None:
        """Like `start_nowait`, but waits until the actor is running, and raises the error if startup fails."""
        starter = self._starter = asyncio.get_running_loop().create_future()
        try:
            self.start_nowait(again=again)
            await starter
        except asyncio.CancelledError:
            self.stop_dispatching(ActorState.RESTARTING)
            raise
        finally:
            self._starter = None

    def _on_start_done(self, task: "asyncio.Task[None]") -> None:
        if self.state is ActorState.STARTING:
            error = ActorStoppedError(self.path) if task.cancelled() else task.exception()
            if error is None:
                self._enter_running_state()
            else:
                self.fail(error)

    def _enter_running_state(self) -> None:
        if self.state is ActorState.STARTING:  # `on_start` may have stopped the actor
            self.state = ActorState.RUNNING
            if self._starter is not None and not self._starter.done():
                self._starter.set_result(None)
            self.turns.start_dispatching()

    def start_task(
        self, work: Coroutine[Any, Any, Any], name: str, done: "Callable[[asyncio.Task[Any]], None]"
    ) -> "asyncio.Task[Any]":
        task = self.system.hooks.start(work, name=f"{self.path[1:]}/{name}")
        task.add_done_callback(done, context=self._variables)
        return task

    # Failing and stopping

    def stop_dispatching(self, state: ActorState) -> None:
        """Stops handling messages and moves to ``state``."""
        if self.state is not ActorState.STOPPED:
            self.state = state
        self.turns.running = False

    def fail(self, error: BaseException, **where: str) -> None:
        """Stops handling messages and asks the supervisor to restart this actor."""
        log = get_logger(USER if is_host_code(self.actor) else __name__).bind(actor=self.path, **where)
        if self.state not in (ActorState.STARTING, ActorState.RUNNING):
            if not isinstance(error, UnrecoverableError):
                log.warning("actor failed again while it stopped", exc_info=error)
            return
        self.stop_dispatching(ActorState.RESTARTING)
        self.failure = error
        self.info.last_failure = format_failure(error)
        self.info.failed_at = self.system.clock.monotonic()
        # A failure during `start` goes to the caller of `start`, not to the supervisor.
        if self._starter is not None and not self._starter.done():
            self._starter.set_exception(error)
            return
        try:
            if isinstance(error, (UnrecoverableError, ActorStoppedError)):
                log.info("actor failed", reason=str(error))
            else:
                log.error("actor failed", exc_info=error)
        finally:  # report the failure even if logging raises
            if self.parent is None:
                self.system.on_root_failed(error)
            else:
                self.parent.children.schedule_child_restart(self)

    def stop_after_current_message(self) -> None:
        """Stops the actor after the current message."""
        if self.state not in (ActorState.STARTING, ActorState.RUNNING) or self.parent is None:
            return
        if self.restart is Restart.ALWAYS:
            self.fail(ActorStoppedError(self.path))
        else:
            self.stop_dispatching(ActorState.STOPPING)
            siblings = self.parent.children
            self.parent.tasks.start(siblings.stop(self), name=f"stop {self.path}")

    async def shut_down_instance(self, deadline: float | None = None) -> None:
        """Shuts down the actor instance: first its running handler, then its tasks and children, and finally
        calls `on_stop`.

        Concurrent calls are safe. `deadline` is in event loop time. A failed actor's handler is cancelled
        immediately.
        """
        self.stop_dispatching(
            ActorState.STOPPING if self.state is ActorState.STOPPING else ActorState.RESTARTING
        )
        error, turns = self.failure, self.turns
        reason = ActorStoppedError(self.path) if error is None else ActorFailedError(self.path, error)
        if self._starter is not None and not self._starter.done():
            self._starter.set_exception(reason)
        await self._wait_or_cancel(self._starting, 0)
        await self._wait_or_cancel(
            turns.handler, self._compute_stop_timeout(deadline) if error is None else 0
        )
        turns.fail_pending_asks(reason)
        for timer in self.timers:
            timer.cancel()
        try:
            seconds = self._compute_stop_timeout(deadline) + CANCEL_GRACE_SECONDS
            async with loop_lag_tolerant_timeout(seconds, extra_iterations=_CLEANUP_ITERATIONS):
                await self.tasks.aclose()
        except TimeoutError:
            self.system.left_over.append(self.path)
            await abort_tasks(self.tasks.running())
        await self.children.close(deadline)
        if not self._stop_hook_called:
            self._stop_hook_called = True
            self._stop_hook_task = self._variables.run(self._call_stop_hook, error)
        await self._wait_or_cancel(self._stop_hook_task, self._compute_stop_timeout(deadline))

    def _call_stop_hook(self, error: BaseException | None) -> "asyncio.Task[None] | None":
        """Calls `on_stop` or `on_failure`. If the hook is async, returns the task that runs it."""
        log = get_logger(USER).bind(actor=self.path)

        async def await_hook(waiting: Awaitable[None]) -> None:
            try:
                await _await_hook(waiting)
            except Exception:
                log.exception("on_stop failed")

        try:
            waiting = call_host_function(
                self.actor.on_stop if error is None else partial(self.actor.on_failure, error)
            )
        except Exception:
            log.exception("on_stop failed")
            return None
        return None if waiting is None else self.start_task(await_hook(waiting), "last hook", lambda _: None)

    async def stop(self, deadline: float | None = None) -> None:
        """Stops the actor permanently. Concurrent calls wait for the same shutdown."""
        self.stop_dispatching(ActorState.STOPPING)
        self.mailbox.close()
        await self.shut_down_instance(deadline)
        if self.state is not ActorState.STOPPED:
            self.state = ActorState.STOPPED
            self._stopped.set_result(None)
            self.system.on_actor_stopped(self)

    def _compute_stop_timeout(self, deadline: float | None) -> float:
        """Returns the timeout for one shutdown step. A step gets a short grace period even past the deadline,
        in case the event loop was blocked.
        """
        timeout: float = to_seconds(self.actor.stop_timeout, "stop_timeout")
        if deadline is not None:
            timeout = min(timeout, max(CANCEL_GRACE_SECONDS, deadline - asyncio.get_running_loop().time()))
        return timeout

    async def _wait_or_cancel(self, task: "asyncio.Task[Any] | None", seconds: float) -> None:
        """Waits up to ``seconds`` for a task, then cancels it. A task that ignores the cancellation is aborted
        and added to ``system.left_over``.

        The task always gets to start, even if ``seconds`` is 0.
        """
        if task is not None and not await wait_for_task(task, seconds):
            task.cancel()
            if not await wait_for_task(task, CANCEL_GRACE_SECONDS):
                self.system.left_over.append(task.get_name())
                await abort_tasks([task])


class Supervisor:
    """Supervises an actor's children, which are kept in start order.

    Failed children are restarted by recovery tasks of the parent. Each failed child has its own task, except
    under REST_FOR_ONE, where one task restarts all affected children.
    """

    def __init__(self, owner: ActorCell) -> None:
        self._owner = owner
        self.cells: dict[str, ActorCell] = {}
        self._recoveries: dict[ActorCell | None, asyncio.Task[None]] = {}
        """The task that is restarting each failed child. With REST_FOR_ONE, all children share the key None.
        """

    def spawn(
        self,
        factory: Callable[[], Behavior[C]],
        *,
        name: str,
        restart: Restart = Restart.ON_FAILURE,
        mailbox: MailboxSpec | None = None,
    ) -> Ref[C]:
        """See `Context.spawn`."""
        cell = self._add_child(factory, name, restart, mailbox)
        cell.start_nowait()
        return cell.ref

    async def start(
        self,
        factory: Callable[[], Behavior[C]],
        *,
        name: str,
        restart: Restart = Restart.ON_FAILURE,
        mailbox: MailboxSpec | None = None,
    ) -> Ref[C]:
        """Starts a child actor and waits for its `on_start`. If that fails, removes the child and raises the error."""
        cell = self._add_child(factory, name, restart, mailbox)
        try:
            await cell.start()
        except BaseException:
            await self.stop(cell)
            raise
        return cell.ref

    def _add_child(
        self, factory: Callable[[], Behavior[Any]], name: str, restart: Restart, mailbox: MailboxSpec | None
    ) -> ActorCell:
        """Add a child without starting it. Raises NameTakenError, and exceptions of the factory."""
        require_plain_callback("an actor's factory", factory)
        if self._owner.tasks.closed:
            raise ActorStoppedError(self._owner.path)
        if not isinstance(mailbox, MailboxSpec | None):
            raise TypeError(f"mailbox is a MailboxSpec, not {type(mailbox).__name__}")
        if not name or "/" in name:
            raise ValueError(f"invalid actor name: {name!r}")
        path = f"{self._owner.path.rstrip('/')}/{name}"
        if self._is_name_taken(name):
            raise NameTakenError(path)
        cell = self.cells[name] = ActorCell(
            self._owner.system, self._owner, path, factory, restart=Restart(restart), mailbox=mailbox
        )
        return cell

    async def stop_all(self, kind: type, deadline: float) -> None:
        """Stops all children that are instances of ``kind``. They are stopped concurrently, which is much
        faster for thousands of busy children.
        """
        cells = [cell for cell in reversed(self.cells.values()) if isinstance(cell.actor, kind)]
        await asyncio.gather(*[self.stop(cell, deadline) for cell in cells])

    async def stop(self, cell: ActorCell, deadline: float | None = None) -> None:
        """Stops a child permanently, even if it is restarting."""
        cell.stop_dispatching(ActorState.STOPPING)
        recovery = self._recoveries.pop(self._restart_group_key(cell), None)
        if recovery is not None:
            recovery.cancel()
            await wait_for_task(recovery)
            # With the REST_FOR_ONE strategy, the cancelled task may have been restarting other children too,
            # so reschedule their restarts.
            for other in self.cells.values():
                if other.state is ActorState.RESTARTING:
                    self.schedule_child_restart(other)
        await self._stop_and_remove_child(cell, deadline)

    async def close(self, deadline: float | None) -> None:
        """Stops all children in reverse start order. The tasks that restart failed children belong to the
        parent, and have already been cancelled.
        """
        for cell in reversed(list(self.cells.values())):
            await cell.stop(deadline)
        self.cells.clear()

    def schedule_child_restart(self, cell: ActorCell) -> None:
        """Starts a task to restart a failed child, unless a running recovery task already covers it."""
        scope, tasks = self._restart_group_key(cell), self._owner.tasks
        if scope not in self._recoveries and not tasks.closed:
            self._recoveries[scope] = tasks.start(
                self._restart_failed_children(scope), name=f"recover {cell.path}"
            )

    def _restart_group_key(self, cell: ActorCell) -> ActorCell | None:
        return cell if self._owner.actor.supervision.strategy is Strategy.ONE_FOR_ONE else None

    def _children_to_restart(self, scope: ActorCell | None) -> list[ActorCell]:
        """Returns the children to restart, in start order. This is the failed child and, under REST_FOR_ONE,
        every child started after it.
        """
        cells = [scope] if scope is not None else list(self.cells.values())
        first = next(
            (place for place, cell in enumerate(cells) if cell.state is ActorState.RESTARTING), len(cells)
        )
        return [cell for cell in cells[first:] if cell.state not in (ActorState.STOPPING, ActorState.STOPPED)]

    async def _restart_failed_children(self, scope: ActorCell | None) -> None:
        while cells := self._children_to_restart(scope):
            for cell in reversed(cells):
                await cell.shut_down_instance()
            first = cells[0]
            if first.failure is not None:
                if first.restart is Restart.NEVER:
                    await self._stop_and_remove_child(first)
                    continue
                if not await self._wait_before_restart(first, first.failure):
                    return
                if self._children_to_restart(scope) != cells:
                    continue  # the set of children to restart changed during the wait
            for cell in cells:
                if cell.state is ActorState.RESTARTING and not await self._restart(cell):
                    break
        self._recoveries.pop(scope, None)

    async def _restart(self, cell: ActorCell) -> bool:
        log = get_logger(__name__).bind(actor=cell.path)
        try:
            await cell.start(again=True)
        except UnrecoverableError:
            return False
        except Exception:
            log.exception("restart failed")
            return False
        log.info("restarted", restarts=cell.info.restarts)
        return True

    async def _wait_before_restart(self, cell: ActorCell, failure: BaseException) -> bool:
        """Sleeps for the back-off before a child actor restarts, and returns True. If the restart limit is
        reached or the error is unrecoverable, gives up and returns False.
        """
        plan, system = self._owner.actor.supervision, self._owner.system
        now = system.clock.monotonic()
        recent = [at for at in cell.restart_times if now - at < plan.period]
        if isinstance(failure, UnrecoverableError):
            await self._give_up(cell, failure)
        elif len(recent) >= plan.max_restarts:
            await self._give_up(
                cell, RestartIntensityError(cell.path, plan.max_restarts, plan.period, failure)
            )
        else:
            cell.restart_times = [*recent, now]
            await system.clock.sleep(plan.backoff.delay(len(recent), system.jitter))
            return True
        return False

    async def _give_up(self, cell: ActorCell, error: BaseException) -> None:  # noqa: ARG002  # for the subclass
        self._owner.fail(error)

    def _is_name_taken(self, name: str) -> bool:
        return name in self.cells

    async def _stop_and_remove_child(self, cell: ActorCell, deadline: float | None = None) -> None:
        await cell.stop(deadline)
        name = cell.path.rpartition("/")[2]
        if self.cells.get(name) is cell:
            del self.cells[name]


class ApplicationSupervisor(Supervisor):
    """Supervises the host program's actors in a cluster. One that fails too often is stopped alone."""

    def __init__(self, owner: ActorCell, component_names: Container[str]) -> None:
        super().__init__(owner)
        self._component_names = component_names

    async def _give_up(self, cell: ActorCell, error: BaseException) -> None:
        get_logger(USER).error(
            "actor is stopped, and will not be restarted", actor=cell.path, reason=str(error)
        )
        cell.mailbox.failure = error
        self._recoveries.pop(cell, None)
        await self._stop_and_remove_child(cell)

    def _is_name_taken(self, name: str) -> bool:
        return name in self.cells or name in self._component_names


async def _await_hook(waiting: Awaitable[None]) -> None:
    await call_async_host_function(lambda: waiting)

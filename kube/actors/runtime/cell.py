"""The supervision tree, which reports events to the core in `lifecycle` and carries out its instructions.

An `ActorCell` is one actor across its restarts, and a `Supervisor` holds the cells of one parent.
"""

from collections.abc import Callable, Container, Coroutine, Iterator
from contextvars import copy_context
from copy import copy
from functools import partial
from typing import Any, Final, Protocol

from kube.actors.runtime.ask import Reply
from kube.actors.runtime.behavior import Behavior, check_actor_settings, require_setting
from kube.actors.runtime.deadlocks import waiting_during_stop, waiting_for
from kube.actors.runtime.errors import ActorStoppedError, NameTakenError, UnrecoverableError
from kube.actors.runtime.instance import ActorInstance, InstanceServices
from kube.actors.runtime.introspection import ActorInfo
from kube.actors.runtime.lifecycle import Action, Child, Instruction, SupervisorCore
from kube.actors.runtime.mailbox import Mailbox, MailboxSpec, make_mailbox
from kube.actors.runtime.ref import Ref
from kube.actors.runtime.shutdown import Shutdown, Wait
from kube.actors.runtime.supervision import ActorState, Restart, Supervision
from kube.base.callbacks import call_host_function, is_host_code, require_plain_callback
from kube.base.chance import SeededRandom
from kube.base.concurrency.tasks import TaskOwner
from kube.base.concurrency.timers import Timer
from kube.base.errors import format_failure
from kube.base.logging import USER, Checked, Logger, get_logger
from kube.base.unpatched import asyncio

_MAX_CRASH_TIMES: Final = 100


class ActorSystemServices(InstanceServices, Protocol):
    """The part of `ActorSystem` that the tree uses."""

    jitter: SeededRandom
    hooks: TaskOwner

    def on_actor_stopped(self, cell: ActorCell) -> None: ...


class ActorCell:
    """One actor: its mailbox, `Ref` and statistics, and its current instance."""

    def __init__(
        self,
        supervisor: Supervisor,
        child: Child,
        factory: Callable[[], Behavior[Any]],
        mailbox: MailboxSpec | None,
    ) -> None:
        self.system = supervisor.system
        self.child = child
        self.path = child.path
        self._supervisor = supervisor
        self._core = supervisor.core
        self._factory = factory
        self._variables = copy_context()
        """The context variables at the actor's first start. Every stop and restart runs with a copy of them."""
        self._stopped: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._started: Reply[bool] = Reply()
        self.children: Supervisor | None = None
        self._drains_children = False
        self._shutdown: Shutdown | None = None
        self._backoff: Timer | None = None
        actor = self._create_actor()
        self.mailbox = make_mailbox(mailbox or require_setting(actor, "mailbox", MailboxSpec), self.path)
        self.info = ActorInfo(self.path, type(actor).__name__, self.mailbox.capacity)
        self.reported: tuple[int, float, int] | None = None
        """The handled messages, busy seconds and waiting work at the last report on the control plane."""
        self.crash_times: tuple[float, ...] = ()
        self.handled_at_crash = 0
        """The value of `info.handled` at the last crash."""
        self.ref: Ref[Any] = Ref(self.mailbox, self._stopped)
        self._attach_actor(actor)

    @property
    def actor(self) -> Behavior[Any]:
        return self.instance.actor

    @property
    def state(self) -> ActorState:
        return self.child.state

    @property
    def log(self) -> Logger:
        return get_logger(USER if is_host_code(self.actor) else __name__).bind(actor=self.path)

    def refresh_info(self) -> ActorInfo:
        """Updates the state and the mailbox's figures in `info`, and returns it."""
        info, mailbox = self.info, self.mailbox
        info.state = self.child.state.value
        info.depth = mailbox.depth
        info.dead_letters = mailbox.dead_letters
        info.coalesced = mailbox.coalesced
        info.high_water = max(info.high_water, info.depth)
        return info

    def describe(self) -> ActorInfo:
        """Returns an up-to-date copy of `info`."""
        info, instance = copy(self.refresh_info()), self.instance
        if instance.turns.handler is not None and self.mailbox.handling is not None:
            info.busy += self.system.stopwatch() - instance.turns.awaiting_since
        if instance.count_queued is not None:
            info.queued = instance.count_queued()
        if instance.count_requests is not None:
            info.requests = instance.count_requests()
        return info

    def get_or_create_children(self) -> Supervisor:
        if self.children is None:
            plan = require_setting(self.actor, "supervision", Supervision)
            self.children = Supervisor(self.system, plan, self._on_child_given_up, parent=self.child)
        return self.children

    def _on_child_given_up(self, _: ActorCell, error: BaseException) -> None:
        self.fail(error)
        if self._drains_children and self.children is not None:
            # No child is restarted any more, so one that is down would never finish its queue.
            self.children.abandon_drain()

    def start_task(self, work: Coroutine[Any, Any, None], name: str) -> asyncio.Task[None]:
        return self.system.hooks.start(work, name=f"{self.path[1:]}/{name}")

    def _create_actor(self) -> Behavior[Any]:
        actor: object = call_host_function(self._factory)
        if not isinstance(actor, Behavior):
            raise TypeError(f"the factory of {self.path} must return an Actor, not {type(actor).__name__}")
        check_actor_settings(actor)
        return actor

    def _attach_actor(self, actor: Behavior[Any]) -> None:
        self.instance = ActorInstance(self.system, self, actor)
        self.children = None
        actor._attach_to_cell(self)  # noqa: SLF001  # internal to the runtime

    # Events

    def start_nowait(self) -> None:
        self.instance.start(self._on_started)

    async def start(self) -> None:
        """Waits until the actor runs. If it stops before that, raises the reason."""
        started = self._started.future = asyncio.get_running_loop().create_future()
        with waiting_for(self.mailbox, self._started):
            self.start_nowait()
            if not await started:
                raise ActorStoppedError(self.path) if self.child.failure is None else self.child.failure

    def _on_started(self) -> None:
        self._supervisor.execute(self._core.on_started(self.child))
        if self.info.restarts and self.child.is_active:
            get_logger(__name__).info("restarted", actor=self.path, restarts=self.info.restarts)

    def stop(self, *, drain: bool = False) -> None:
        """Stops the actor permanently, as far as that needs no wait. No plain handler or hook may be running."""
        if not drain:
            self._drains_children = False
            if self.children is not None:
                self.children.abandon_drain()
        self._supervisor.execute(self._core.stop(self.child, drain=drain))
        if self._shutdown is not None:
            self._shutdown.begin()

    def on_drained(self) -> None:
        self._drains_children = True
        self._supervisor.execute(self._core.stop(self.child))

    def finish(self, *, drain: bool = False) -> None:
        """Implements `Context.stop`."""
        self._supervisor.execute(self._core.on_finished(self.child, drain=drain))

    def fail(self, error: BaseException, **where: str) -> None:
        """Reports a failure of the current instance to the supervisor."""
        if not self.child.is_active:
            if not isinstance(error, UnrecoverableError):
                self.log.warning(Checked("actor failed again while it stopped"), exc_info=error, **where)
            return
        self.info.last_failure = format_failure(error)
        self.info.failed_at = self.system.clock.monotonic()
        self.crash_times = (*self.crash_times[1 - _MAX_CRASH_TIMES :], self.info.failed_at)
        self.handled_at_crash = self.info.handled
        self._supervisor.execute(self._core.on_failed(self.child, error))
        if not self.child.is_awaited:
            self.log_failure(Checked("actor failed"), error, **where)

    def log_failure(self, event: str, error: BaseException, **where: str) -> None:
        is_during_cluster_stop = isinstance(error, ActorStoppedError) and not is_host_code(self.actor)
        if is_during_cluster_stop or isinstance(error, UnrecoverableError):
            self.log.info(event, reason=str(error), **where)
        else:
            self.log.error(event, exc_info=error, **where)

    # Instructions

    def execute(self, instruction: Instruction) -> None:
        match instruction.action:
            case Action.DISPATCH:
                self._started.answer(value=True)
                self.instance.turns.start()
            case Action.HALT:
                self.instance.turns.halt()
            case Action.SEAL_MAILBOX:
                self.instance.turns.drain()
            case Action.CLOSE_MAILBOX:
                self.mailbox.close(self.child.failure)
            case Action.SHUT_DOWN:
                steps = self.instance.shut_down(self.child.failure, self._stop_children())
                self._shutdown = Shutdown(steps, self._variables.copy(), self.start_task, self._on_shut_down)
            case Action.BACK_OFF:
                call_later = self.system.timers.call_later
                self._backoff = self._variables.copy().run(call_later, instruction.seconds, self._end_backoff)
            case Action.RESTART:
                self._restart()
            case Action.GIVE_UP:
                assert self.child.failure is not None
                self._supervisor.on_give_up(self, self.child.failure)
            case Action.REMOVE:
                self._remove()

    def _stop_children(self) -> Iterator[Wait]:
        if self.children is not None:
            if self._drains_children:
                yield partial(self.children.drain, self.mailbox)
            yield self.children.close

    def _on_shut_down(self, error: BaseException | None) -> None:
        self._shutdown = None
        self._supervisor.execute(self._core.on_shut_down(self.child))
        if error is not None:
            self.log.error("actor did not stop completely", exc_info=error)

    def _end_backoff(self) -> None:
        self._supervisor.execute(self._core.on_backoff_ended(self.child))

    def _restart(self) -> None:
        self.info.restarts += 1
        try:
            self._attach_actor(self._create_actor())
        except Exception as error:  # noqa: BLE001  # counts like a failure of the new instance
            self.fail(error)
        else:
            self.start_nowait()

    def _remove(self) -> None:
        if self._backoff is not None:
            self._backoff.cancel()
        del self._supervisor.cells[self.child.name]
        self._started.answer(value=False)
        self._stopped.set_result(None)
        for waiter in self.mailbox.stop_waiters:
            waiter.set_result(None)
        self.system.on_actor_stopped(self)


class Supervisor:
    """Holds the children of an actor instance, or top-level actors, in start order."""

    def __init__(
        self,
        system: ActorSystemServices,
        plan: Supervision,
        on_give_up: Callable[[ActorCell, BaseException], None],
        *,
        parent: Child | None = None,
        escalates: bool = True,
        reserved_names: Container[str] = (),
    ) -> None:
        self.system = system
        self.core = SupervisorCore(plan, system.clock.monotonic, system.jitter, escalates=escalates)
        self.on_give_up = on_give_up
        self.cells: dict[str, ActorCell] = {}
        self._parent = parent
        self._reserved_names = reserved_names
        self._draining: ActorCell | None = None
        self._is_drain_abandoned = False

    def execute(self, instructions: list[Instruction]) -> None:
        cells = [self.cells[each.child.name] for each in instructions]  # an instruction may remove its cell
        for cell, instruction in zip(cells, instructions, strict=True):
            cell.execute(instruction)

    def spawn[C](
        self,
        factory: Callable[[], Behavior[C]],
        *,
        name: str,
        restart: Restart = Restart.ON_FAILURE,
        mailbox: MailboxSpec | None = None,
    ) -> Ref[C]:
        """See `Context.spawn`."""
        cell = self._add_child(factory, name, restart, mailbox, is_awaited=False)
        cell.start_nowait()
        return cell.ref

    async def start[C](
        self,
        factory: Callable[[], Behavior[C]],
        *,
        name: str,
        restart: Restart = Restart.ON_FAILURE,
        mailbox: MailboxSpec | None = None,
    ) -> Ref[C]:
        """Starts a child actor and waits for its `on_start`. If that fails, removes the child and raises the error."""
        cell = self._add_child(factory, name, restart, mailbox, is_awaited=True)
        try:
            await cell.start()
        except asyncio.CancelledError:
            cell.stop()
            if cell.child.is_awaited and cell.child.failure is not None:
                cell.log_failure(Checked("actor failed"), cell.child.failure)
            # The caller may want to use the name again. A parent that ends waits for its children later.
            if self._parent is None or self._parent.is_active:
                await cell.ref.wait_stopped()
            raise
        return cell.ref

    def _add_child(
        self,
        factory: Callable[[], Behavior[Any]],
        name: object,
        restart: Restart,
        mailbox: MailboxSpec | None,
        *,
        is_awaited: bool,
    ) -> ActorCell:
        """Adds a child without starting it. Raises NameTakenError, and exceptions of the factory."""
        require_plain_callback("an actor's factory", factory)
        parent = "/" if self._parent is None else self._parent.path
        if self.core.is_closed:
            raise ActorStoppedError(parent)
        if not isinstance(mailbox, MailboxSpec | None):
            raise TypeError(f"mailbox is a MailboxSpec, not {type(mailbox).__name__}")
        if not isinstance(name, str) or not name or "/" in name:
            raise ValueError(f"invalid actor name: {name!r}; use a non-empty string without a slash")
        child = Child(name, f"{parent.rstrip('/')}/{name}", Restart(restart), is_awaited)
        if name in self.cells or name in self._reserved_names:
            raise NameTakenError(child.path)
        cell = self.cells[name] = ActorCell(self, child, factory, mailbox)
        self.core.add(child)
        return cell

    def find_descendant(self, path: str) -> ActorCell | None:
        """Returns the cell at a path such as ``/child/grandchild``."""
        name, slash, rest = path[1:].partition("/")
        cell = self.cells.get(name) if path.startswith("/") else None
        if cell is None or not slash:
            return cell
        return None if cell.children is None else cell.children.find_descendant(f"/{rest}")

    async def drain(self, parent: Mailbox) -> None:
        """Stops all children in reverse start order, each when it has handled its queued messages. Until then,
        a child that fails is restarted.
        """
        for cell in reversed(tuple(self.cells.values())):
            if self._is_drain_abandoned:
                return
            self._draining = cell
            with waiting_during_stop(parent, cell.mailbox) as is_cycle:
                # A child that waits for the end of this stop could never finish its queue.
                cell.stop(drain=not is_cycle)
                await cell.ref.wait_stopped()
            self._draining = None

    def abandon_drain(self) -> None:
        """Drops the messages that ``drain`` still waits for."""
        self._is_drain_abandoned = True
        if self._draining is not None:
            self._draining.stop()

    async def close(self) -> None:
        """Stops all children, one after the other."""
        self._announce_stop()
        for cell in [self.cells[child.name] for child in self.core.close()]:
            cell.stop()
            await cell.ref.wait_stopped()

    def _announce_stop(self) -> None:
        supervisors = [self]
        while supervisors:
            for cell in supervisors.pop().cells.values():
                cell.instance.expect_stop()
                if cell.children is not None:
                    supervisors.append(cell.children)

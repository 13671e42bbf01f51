"""The API that the runtime offers to an actor as `self.context`."""

import math
from collections.abc import Callable, Coroutine, Sequence
from functools import cached_property
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from kube.actors.runtime.ask import Reply
from kube.actors.runtime.behavior import Behavior
from kube.actors.runtime.cell import ActorCell
from kube.actors.runtime.mailbox import MailboxSpec
from kube.actors.runtime.ref import Ref
from kube.actors.runtime.supervision import Restart
from kube.actors.runtime.system import ActorSystem
from kube.base.cause import Cause
from kube.base.chance import SeededRandom
from kube.base.concurrency.tasks import TaskOwner
from kube.base.concurrency.timers import Timer
from kube.base.durations import Span, to_seconds
from kube.base.logging import Logger, get_logger

M = TypeVar("M")
C = TypeVar("C")
R = TypeVar("R")


class Context(Generic[M]):
    """The runtime API for one actor instance. Its tasks and timers end with the instance, and a restart
    creates a new context.
    """

    tasks: TaskOwner
    """Starts tasks that are cancelled when the actor stops. An exception in such a task fails the actor."""

    def __init__(self, cell: ActorCell) -> None:
        self._cell = cell
        assert isinstance(cell.system, ActorSystem)
        self.system: ActorSystem = cell.system
        """The actor system that this actor belongs to."""
        self.clock = self.system.clock
        """The actor system's clock."""
        self.metrics = self.system.metrics
        """The actor system's metrics registry."""
        self.path = cell.path
        """This actor's path in the actor tree, which `ActorSystem.lookup` accepts."""
        self.self_ref: Ref[M] = cell.ref
        """The reference through which others send messages to this actor."""
        self.tasks = cell.tasks
        self._timers = cell.timers
        self._prune_at = 0
        self._turns = cell.turns
        self._number = next(self.system.objects)

    @property
    def causes(self) -> Sequence[Cause | None]:
        """What triggered each message in the current `receive_batch` call. Logs and traces use the first entry."""
        return self._turns.causes

    @cached_property
    def rng(self) -> SeededRandom:
        """The actor's own random source. It is determined by the system's seed and the order in which actors start."""
        return self.system.rng.fork(f"{self.path}#{self._number}")

    if not TYPE_CHECKING:
        chance = property(lambda self: self.rng)  # the name in earlier releases

    @cached_property
    def log(self) -> Logger:
        """A logger that adds the actor's path and the current message's cause to each line."""
        return get_logger(type(self._cell.actor).__module__).bind(actor=self.path)

    def new_cause(self, name: str) -> Cause:
        """Return a `Cause` that links follow-up work to the current message in logs and traces. Run the work
        inside `with because(cause):`.
        """
        return self.system.causes.create_cause(name)

    def spawn(
        self,
        factory: Callable[[], Behavior[C]],
        *,
        name: str,
        restart: Restart = Restart.ON_FAILURE,
        mailbox: MailboxSpec | None = None,
    ) -> Ref[C]:
        """Start a child without waiting. The child handles messages once its `on_start` is done.

        Raises NameTakenError, and exceptions of the factory. If `on_start` fails, the child is restarted as
        after any failure.
        """
        return self._cell.children.spawn(factory, name=name, restart=restart, mailbox=mailbox)

    async def start(
        self,
        factory: Callable[[], Behavior[C]],
        *,
        name: str,
        restart: Restart = Restart.ON_FAILURE,
        mailbox: MailboxSpec | None = None,
    ) -> Ref[C]:
        """Like `spawn`, but waits until `on_start` is done. If that fails, removes the child and raises the error."""
        return await self._cell.children.start(factory, name=name, restart=restart, mailbox=mailbox)

    def stop(self) -> None:
        """Stop this actor after the current message. Queued messages are dropped."""
        self._cell.stop_after_current_message()

    def defer(self) -> Reply[Any]:
        """Defer the reply to the current ask. Return the `Reply` from `receive`, and call its `answer` method
        at any later time.

        If the actor fails or stops before it answers, the caller of `ask` gets an error.
        """
        return self._cell.turns.defer_reply()

    def answer_later(self, work: Coroutine[Any, Any, R], *, name: str) -> Reply[R]:
        """Run `work` in an owned task and answer the current ask with its result. Meanwhile the actor handles
        other messages.

        An exception in `work` has the same effect as an exception in a message handler.
        """
        reply: Reply[R] = self.defer()

        async def await_work_and_reply() -> None:
            try:
                reply.answer(await work)
            except self._cell.actor.refusals as error:
                reply.fail(error)

        try:
            task = self.tasks.start(await_work_and_reply(), name=name)
        except RuntimeError:
            work.close()
            raise
        # Avoids a "never awaited" warning if the task is cancelled early.
        task.add_done_callback(lambda _: work.close())
        return reply

    def after(self, seconds: Span, message: M) -> Timer:
        """Send `message` to this actor after `seconds` on the system's clock."""
        delay = to_seconds(seconds, "the delay")
        if math.isnan(delay):  # it would disorder the timers of all actors
            raise ValueError("the delay is a number of seconds, not nan")
        # Drop finished timers only when the list has doubled, to avoid quadratic time.
        if len(self._timers) >= self._prune_at:
            self._timers[:] = [each for each in self._timers if each.active]
            self._prune_at = 2 * len(self._timers)
        timer = self.system.timers.call_later(delay, self._cell.mailbox.force_put, message)
        self._timers.append(timer)
        return timer

    def track_work_queue(self, count: Callable[[], int]) -> None:
        """Sets the source of `ActorInfo.queued`, for an actor that moves its messages to a queue of its own."""
        self._cell.count_queued = count

    def track_requests(self, count: Callable[[], int]) -> None:
        """Sets the source of `ActorInfo.requests`, for an actor whose work bypasses its mailbox."""
        self._cell.count_requests = count

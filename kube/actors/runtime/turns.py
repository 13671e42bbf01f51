"""Actors handle their messages in turns.

A turn is a callback of the loop that handles what has arrived. The first message for an idle actor schedules
one. If a handler waits, it becomes a task, and the next turn begins when that is done; so an idle actor has
no task.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextvars import Context as Variables
from functools import partial
from typing import Any, Final, NamedTuple, Protocol

from kube.actors.runtime.ask import HANDLING, Reply
from kube.actors.runtime.behavior import Behavior
from kube.actors.runtime.errors import ActorFailedError
from kube.actors.runtime.introspection import ActorInfo
from kube.actors.runtime.mailbox import BREAK, Mailbox
from kube.base.cause import CURRENT, Cause
from kube.base.cost import SLICE
from kube.base.logging import get_logger

BATCH: Final = 256
"""Messages per turn."""

TURN: Final = SLICE / 1e6
"""Seconds per turn."""

_current_cause = CURRENT.get


class Waiting(NamedTuple):
    """A handler that waits: its result, its message, and the time when it began."""

    awaitable: Awaitable[Any]
    message: Any
    reply: Reply[Any] | None
    begin: float


class Owner(Protocol):
    """What turns need of their `Cell`."""

    def run_task(
        self, waiting: Awaitable[Any], name: str, done: "Callable[[asyncio.Task[Any]], None]"
    ) -> "asyncio.Task[Any]": ...

    def fail(self, error: BaseException, **where: str) -> None: ...

    def stop_soon(self) -> None: ...


class Turns:
    """The turns of one actor object, in its context variables."""

    def __init__(
        self,
        cell: Owner,
        actor: Behavior[Any],
        mailbox: Mailbox,
        info: ActorInfo,
        variables: Variables,
        *,
        stopwatch: Callable[[], float],
    ) -> None:
        self._cell = cell
        self._actor = actor
        self._receive = actor.receive
        self._receive_batch = actor.receive_batch
        self._mailbox = mailbox
        self._info = info
        self._stopwatch = stopwatch
        self.causes: Sequence[Cause | None] = ()
        self._resting: Reply[Any] | None = variables[HANDLING]
        """The value of `HANDLING` while no ask is handled."""
        self._unanswered: dict[Reply[Any], None] = {}
        """Asks that a waiting handler or a later answer owes."""
        self.running = False
        self.handler: asyncio.Task[Any] | None = None
        """Awaits handlers that wait."""
        self._waiting: Waiting | None = None
        self._next_turn = partial(asyncio.get_running_loop().call_soon, self.take, context=variables)

    def begin(self) -> None:
        """Handle messages from now on, until `running` is set to False."""
        self.running = True
        self._mailbox.wake = self._next_turn
        self._mailbox.awake = bool(self._mailbox.queue)
        if self._mailbox.awake:
            self._next_turn()

    def take(self, begin: float | None = None) -> float:
        """Take a turn: handle at most BATCH messages, for at most TURN seconds, up to a handler that waits.

        It begins and ends at readings of the stopwatch, so that turns that follow each other share one.
        """
        info, mailbox, stopwatch = self._info, self._mailbox, self._stopwatch
        queue, pop, receive, batch = mailbox.queue, mailbox.pop, self._receive, self._receive_batch
        last = stopwatch() if begin is None else begin
        end, left, current = last + TURN, BATCH, _current_cause()
        if len(queue) > info.high_water:  # noqa: PLR1730  # `max` costs a call for every turn
            info.high_water = len(queue)
        while queue and left and self.running:
            message, cause, reply = pop()
            left -= 1
            if cause is not current:
                CURRENT.set(cause)
                current = cause
            try:
                if reply is not None:
                    result = self._receive_ask(message, reply)
                elif batch is None:
                    result = receive(message)
                else:
                    messages, causes = [message], [cause]
                    while queue and left and queue[0][2] is None:  # up to the next ask
                        message, cause, _ = pop()
                        messages.append(message)
                        causes.append(cause)
                        left -= 1
                    self.causes = causes
                    result = batch(messages)
            except (Exception, asyncio.CancelledError) as error:  # noqa: BLE001  # a refusal, or it fails the actor
                self._raised(error, message, reply)
                result = None
            if result is not None and hasattr(result, "__await__"):
                self._waiting = Waiting(result, message, reply, last)
                if self.handler is None:
                    self._follow_soon()
                break
            now = stopwatch()
            if now - last > info.slowest:
                info.slowest, info.slowest_message = now - last, type(message).__name__
            last = now
            if now >= end:
                break
        info.handled += BATCH - left
        if mailbox.senders:
            mailbox.admit()
        if self._waiting is None and self.running:
            if queue:
                self._next_turn()
            else:
                mailbox.awake = False
        return last

    def _receive_ask(self, message: Any, reply: Reply[Any]) -> Any:
        """Handle an ask, or the break of a stream. Returns a result only if it has to be awaited."""
        if reply is BREAK:
            return self._actor.on_overflow(self._mailbox.reopen())
        if not reply.wanted:
            return None
        HANDLING.set(reply)
        result = self._receive(message)
        if result is not None and hasattr(result, "__await__"):
            self._unanswered[reply] = None
            return result
        self._answer(reply, result)
        return None

    def _follow_soon(self) -> None:
        self.handler = self._cell.run_task(self._follow(), "handler", self._followed)
        HANDLING.set(self._resting)

    async def _follow(self) -> None:
        """Await the waiting handler, then take a turn, until a turn ends without a waiting handler."""
        end = self._stopwatch() + TURN
        for _ in range(BATCH):
            assert self._waiting is not None
            (awaitable, message, reply, begin), self._waiting = self._waiting, None
            try:
                self._answer(reply, await awaitable)
            except (Exception, asyncio.CancelledError) as error:
                task = asyncio.current_task()
                if isinstance(error, asyncio.CancelledError) and task is not None and task.cancelling():
                    raise
                self._raised(error, message, reply)
            now = self._stopwatch()
            if now - begin > self._info.slowest:
                self._info.slowest, self._info.slowest_message = now - begin, type(message).__name__
            if self.take(now) >= end or self._waiting is None:
                return

    def _followed(self, task: "asyncio.Task[None]") -> None:
        self.handler = None
        if self._waiting is not None:  # the loop had a turn now
            self._follow_soon()
        elif task.cancelled() and self.running:
            get_logger(__name__).warning("handler was cancelled from outside", actor=self._mailbox.path)
            self._cell.stop_soon()

    def defer(self) -> Reply[Any]:
        """The reply to the message that is handled, for `Context.defer`."""
        reply = HANDLING.get() or Reply(self._mailbox)
        if reply.wanted and not reply.deferred:
            assert reply.future is not None
            reply.deferred = True
            self._unanswered[reply] = None
            reply.future.add_done_callback(lambda _: self._unanswered.pop(reply, None))
        return reply

    def fail_unanswered(self, reason: BaseException) -> None:
        for reply in list(self._unanswered):
            reply.fail(reason)
        self._unanswered.clear()

    def _answer(self, reply: Reply[Any] | None, result: Any) -> None:
        HANDLING.set(self._resting)
        if reply is not None and not reply.deferred:
            self._unanswered.pop(reply, None)
            reply.answer(result)

    def _raised(self, error: BaseException, message: Any, reply: Reply[Any] | None) -> None:
        """A handler has raised: a refusal answers an ask, anything else fails the actor."""
        HANDLING.set(self._resting)
        if reply is not None and reply is not BREAK:
            self._unanswered.pop(reply, None)
            if isinstance(error, self._actor.refusals):
                reply.fail(error)
                return
            reply.fail(ActorFailedError(self._mailbox.path, error))
        self._cell.fail(error, message=type(message).__name__)

"""Dispatches queued messages to actors in time-limited turns.

A turn is one event loop callback that handles an actor's queued messages. The first message for an idle actor
schedules a turn. An async handler runs as a task, and the next turn begins when it finishes, so an idle actor
has no task.
"""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from contextvars import Context as Variables
from functools import partial
from typing import Any, Final, NamedTuple, Protocol

from kube.actors.runtime.ask import HANDLING, Reply
from kube.actors.runtime.behavior import Behavior
from kube.actors.runtime.errors import ActorFailedError
from kube.actors.runtime.introspection import ActorInfo
from kube.actors.runtime.mailbox import OVERFLOW_MARKER, Mailbox
from kube.base.callbacks import to_exception
from kube.base.cause import CURRENT, Cause
from kube.base.concurrency.cost import SLICE
from kube.base.concurrency.host_tasks import is_task_ending
from kube.base.logging import get_logger

MAX_MESSAGES_PER_TURN: Final = 256
"""The maximum number of messages that an actor handles before yielding to the event loop."""

MAX_TURN_SECONDS: Final = SLICE / 1e6
"""The maximum number of seconds that an actor runs before yielding to the event loop."""

_current_cause = CURRENT.get


class InFlightMessageHandler(NamedTuple):
    """An async handler in progress: its awaitable, its message and reply, its start time and its cause."""

    awaitable: Awaitable[Any]
    message: Any
    reply: Reply[Any] | None
    begin: float
    cause: Cause | None


class MessageDispatcherOwner(Protocol):
    """The part of `ActorCell` that message dispatch depends on."""

    def start_task(
        self, work: Coroutine[Any, Any, Any], name: str, done: "Callable[[asyncio.Task[Any]], None]"
    ) -> "asyncio.Task[Any]": ...

    def fail(self, error: BaseException, **where: str) -> None: ...

    def stop_after_current_message(self) -> None: ...


class MessageDispatcher:
    """Dispatches messages to one actor instance, within the actor's contextvars context."""

    def __init__(
        self,
        cell: MessageDispatcherOwner,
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
        self._idle_reply: Reply[Any] | None = variables[HANDLING]
        """The value to restore in the `HANDLING` context variable after an `ask` has been handled."""
        self._unanswered: dict[Reply[Any], None] = {}
        """The replies that this actor still owes to ``ask`` callers, because the handler is async or has
        deferred its reply.
        """
        self.running = False
        self.handler: asyncio.Task[Any] | None = None
        """The task that awaits async handlers."""
        self.awaiting_since: float | None = None
        """When the running async handler began. Its time is added to `ActorInfo.busy` when it ends."""
        self._waiting: InFlightMessageHandler | None = None
        self._next_turn = partial(
            asyncio.get_running_loop().call_soon, self.process_message_batch, context=variables
        )

    def start_dispatching(self) -> None:
        """Handle messages from now on, until `running` is set to False."""
        self.running = True
        self._mailbox.wake = self._next_turn
        self._mailbox.awake = bool(self._mailbox.queue)
        if self._mailbox.awake:
            self._next_turn()

    def process_message_batch(self, begin: float | None = None) -> float:
        """Handles queued messages until a handler returns an awaitable, or a message or time limit is
        reached.

        Returns the stopwatch time at the end. Passing it as ``begin`` to the next call saves reading the
        stopwatch again.
        """
        info, mailbox, stopwatch = self._info, self._mailbox, self._stopwatch
        queue, pop, receive, batch = mailbox.queue, mailbox.pop, self._receive, self._receive_batch
        first = last = stopwatch() if begin is None else begin
        end, left, current = last + MAX_TURN_SECONDS, MAX_MESSAGES_PER_TURN, _current_cause()
        if len(queue) > info.high_water:  # noqa: PLR1730  # faster than calling `max`
            info.high_water = len(queue)
        while queue and left and self.running:
            message, cause, reply = pop()
            left -= 1
            if cause is not current:
                CURRENT.set(cause)
                current = cause
            try:
                if reply is not None:
                    result = self._dispatch_ask_message(message, reply)
                elif batch is None:
                    result = receive(message)
                else:
                    messages, causes = [message], [cause]
                    # Asks are not batched, so stop at the first one.
                    while queue and left and queue[0][2] is None:
                        message, cause, _ = pop()
                        messages.append(message)
                        causes.append(cause)
                        left -= 1
                    self.causes = causes
                    result = batch(messages)
            except BaseException as error:  # noqa: BLE001  # passed to the caller or the supervisor
                self._handle_exception(error, message, reply)
                result = None
            if result is not None and hasattr(result, "__await__"):
                self._waiting = InFlightMessageHandler(result, message, reply, last, current)
                if self.handler is None:
                    self._start_handler_task()
                break
            now = stopwatch()
            if now - last > info.slowest:
                info.slowest, info.slowest_message = now - last, type(message).__name__
            last = now
            if now >= end:
                break
        info.busy += last - first
        info.handled += MAX_MESSAGES_PER_TURN - left
        if mailbox.senders:
            mailbox.admit_blocked_senders()
        if self._waiting is None and self.running:
            if queue:
                self._next_turn()
            else:
                mailbox.awake = False
        return last

    def _dispatch_ask_message(self, message: Any, reply: Reply[Any]) -> Any:
        """Handles a message that expects a reply. If ``reply`` is the marker for dropped messages, calls the
        actor's `on_overflow` instead. Returns an awaitable if the handler is async, otherwise None.
        """
        if reply is OVERFLOW_MARKER:
            return self._actor.on_overflow(self._mailbox.reopen_after_overflow())
        if not reply.wanted:
            return None
        HANDLING.set(reply)
        result = self._receive(message)
        if result is not None and hasattr(result, "__await__"):
            self._unanswered[reply] = None
            return result
        self._send_reply(reply, result)
        return None

    def _start_handler_task(self) -> None:
        self.handler = self._cell.start_task(self._await_handlers(), "handler", self._on_handler_task_done)
        HANDLING.set(self._idle_reply)

    async def _await_handlers(self) -> None:
        """Awaits the current async handler, then handles more messages until the queue is empty or the time
        slice ends.
        """
        end = self._stopwatch() + MAX_TURN_SECONDS
        for _ in range(MAX_MESSAGES_PER_TURN):
            assert self._waiting is not None
            (awaitable, message, reply, begin, _cause), self._waiting = self._waiting, None
            self.awaiting_since = begin
            try:
                self._send_reply(reply, await awaitable)
            except BaseException as error:
                if is_task_ending(error):
                    raise
                self._handle_exception(error, message, reply)
            finally:
                now = self._stopwatch()
                self._info.busy += now - begin
                self.awaiting_since = None
            if now - begin > self._info.slowest:
                self._info.slowest, self._info.slowest_message = now - begin, type(message).__name__
            if self.process_message_batch(now) >= end or self._waiting is None:
                return

    def _on_handler_task_done(self, task: "asyncio.Task[None]") -> None:
        self.handler = None
        # The task ran out of time before awaiting the next async handler. Continue in a new task.
        if self._waiting is not None:
            # These variables were set in the context of the task that has ended.
            CURRENT.set(self._waiting.cause)
            if self._waiting.reply not in (None, OVERFLOW_MARKER):
                HANDLING.set(self._waiting.reply)
            self._start_handler_task()
        elif task.cancelled() and self.running:
            get_logger(__name__).warning("handler was cancelled from outside", actor=self._mailbox.path)
            self._cell.stop_after_current_message()

    def defer_reply(self) -> Reply[Any]:
        """Implements `Context.defer`: returns the reply to the current message."""
        reply = HANDLING.get() or Reply(self._mailbox)
        if reply.wanted and not reply.deferred:
            assert reply.future is not None
            reply.deferred = True
            self._unanswered[reply] = None
            reply.future.add_done_callback(lambda _: self._unanswered.pop(reply, None))
        return reply

    def fail_pending_asks(self, reason: BaseException) -> None:
        for reply in list(self._unanswered):
            reply.fail(reason)
        self._unanswered.clear()

    def _send_reply(self, reply: Reply[Any] | None, result: Any) -> None:
        HANDLING.set(self._idle_reply)
        if reply is not None and not reply.deferred:
            self._unanswered.pop(reply, None)
            reply.answer(result)

    def _handle_exception(self, error: BaseException, message: Any, reply: Reply[Any] | None) -> None:
        """Handles an exception from a message handler. If the actor's ``refusals`` attribute lists the
        exception's type, it is raised in the caller of ``ask``. Otherwise the actor fails.
        """
        if not isinstance(error, asyncio.CancelledError):
            error = to_exception(error)
        HANDLING.set(self._idle_reply)
        if reply is not None and reply is not OVERFLOW_MARKER:
            self._unanswered.pop(reply, None)
            if isinstance(error, self._actor.refusals):
                reply.fail(error)
                return
            reply.fail(ActorFailedError(self._mailbox.path, error))
        self._cell.fail(error, message=type(message).__name__)

"""Actor references, which other code uses to send messages to an actor."""

from collections.abc import Callable
from typing import Any, Final, overload

from kube.actors.runtime.ask import Reply, Request, Ticket
from kube.actors.runtime.deadlocks import HANDLING, add_wait, find_blocked_actor, remove_wait, waiting_for
from kube.actors.runtime.errors import ActorStoppedError, AskTimeoutError, MailboxFullError
from kube.actors.runtime.mailbox import Mailbox
from kube.actors.runtime.timeouts import check_seconds
from kube.base.concurrency.tasks import wait_for_task
from kube.base.durations import Span
from kube.base.unpatched import asyncio

LOOP_STALL_SECONDS: Final = 1.0
"""If a timer fires this many seconds late, the event loop is considered to have been blocked."""


class Ref[M]:
    """A handle for sending messages to one actor, which stays valid across restarts. It never refers to a
    later actor with the same name. It belongs to one event loop and is not thread-safe.
    """

    __slots__ = ("_mailbox", "_stopped", "path", "tell")

    def __init__(self, mailbox: Mailbox, stopped: asyncio.Future[None]) -> None:
        self._mailbox = mailbox
        self._stopped = stopped
        self.path = mailbox.path
        """The actor's path in the actor tree."""
        self.tell: Callable[[M], bool] = mailbox.put
        """`tell(message)` queues a message without waiting. It returns False and drops the message if the
        actor is stopped.

        If the mailbox is full, it raises MailboxFullError. With the policy Overflow.CLOSE, it drops the
        message and returns False instead.
        """

    async def tell_wait(self, message: M) -> bool:
        """Like `tell`, but waits if the mailbox is full. Blocked senders are served in order.

        Raises ActorStoppedError if the actor stops meanwhile. If the wait would be a deadlock, it raises
        MailboxFullError for the handler's own mailbox, and AskCycleError for another.
        """
        mailbox = self._mailbox
        try:
            return mailbox.put(message)
        except MailboxFullError:
            sender = find_blocked_actor()
            if sender is not None and sender.mailbox is mailbox:
                raise
        ticket = Ticket()
        ticket.future = asyncio.get_running_loop().create_future()
        with waiting_for(mailbox, Reply(ticket.future)):
            mailbox.put_in_line(message, ticket)
            if not await wait_for_room(mailbox, ticket):
                raise ActorStoppedError(self.path, mailbox.failure)
        return True

    @overload
    async def ask[R](self, message: Request[R], *, timeout: Span) -> R: ...  # noqa: ASYNC109  # the timeout is part of the ask pattern

    @overload
    async def ask(self, message: M, *, timeout: Span) -> Any: ...  # noqa: ASYNC109  # the timeout is part of the ask pattern

    async def ask(self, message: Any, *, timeout: Span) -> Any:  # noqa: ASYNC109  # the timeout is part of the ask pattern
        """Queue a message and wait for the reply for at most `timeout` seconds, including the time spent in
        the queue.

        Raises AskTimeoutError, ActorStoppedError, ActorFailedError, AskCycleError, and the actor's
        `refusals`. If the caller stops waiting before the message is dequeued, the message is dropped.
        """
        seconds = check_seconds(timeout, "timeout")
        mailbox, loop = self._mailbox, asyncio.get_running_loop()
        future = loop.create_future()
        reply = Reply(future)
        if HANDLING.get() is not None and not mailbox.closed:
            add_wait(mailbox, reply)
        reply.deadline = loop.call_later(seconds, _on_ask_timeout, reply, self.path, message, seconds)
        try:
            mailbox.put_in_line(message, reply)
            return await future
        finally:
            reply.deadline.cancel()
            if reply.is_queued:
                future.cancel()
                mailbox.withdraw(reply)
            if reply.asker is not None:
                remove_wait(reply)

    async def wait_stopped(self) -> None:
        """Wait until the actor has stopped permanently."""
        stopped = watch_stop(self)
        try:
            await wait_for_task(stopped)
        finally:
            self._mailbox.stop_waiters.pop(stopped, None)

    @property
    def depth(self) -> int:
        """The number of queued messages."""
        return self._mailbox.depth

    def __repr__(self) -> str:
        return f"<Ref {self.path}>"


def get_mailbox(ref: Ref[Any]) -> Mailbox:
    return ref._mailbox  # noqa: SLF001  # hidden only from users


def get_stopped_future(ref: object) -> asyncio.Future[None]:
    """Returns the future that is done once the actor has stopped. Raises TypeError for anything but a `Ref`."""
    if not isinstance(ref, Ref):
        raise TypeError(f"pass the Ref that spawn, start or lookup returns, not {type(ref).__name__}")
    return ref._stopped  # noqa: SLF001  # hidden only from users


def watch_stop(ref: Ref[Any]) -> asyncio.Future[None]:
    """Like `get_stopped_future`, but for one waiter, which must remove it from `Mailbox.stop_waiters` later.

    Removing a callback from the shared future would take time for each other waiter.
    """
    stopped = get_stopped_future(ref)
    if not stopped.done():
        stopped = stopped.get_loop().create_future()
        get_mailbox(ref).stop_waiters[stopped] = None
    return stopped


async def wait_for_room(mailbox: Mailbox, ticket: Ticket) -> bool:
    """Waits while a message is in `Mailbox.senders`, and withdraws it if the wait is cancelled. Returns False
    if it was dropped meanwhile.
    """
    if ticket not in mailbox.senders:
        return True
    if ticket.future is None:
        ticket.future = asyncio.get_running_loop().create_future()
    try:
        return await ticket.future
    except asyncio.CancelledError:
        if ticket in mailbox.senders:
            mailbox.withdraw(ticket)
        raise


def _on_ask_timeout(reply: Reply[Any], path: str, message: object, seconds: float) -> None:
    """Fails an ``ask`` call whose reply did not arrive in time. If the event loop was blocked at the
    deadline, the timeout is restarted instead, to give the actor a chance to reply.
    """
    loop = asyncio.get_running_loop()
    # For less than half a millisecond, uvloop returns a handle without a time.
    is_timer = seconds > 0 and hasattr(reply.deadline, "when")
    if is_timer and loop.time() - reply.deadline.when() > LOOP_STALL_SECONDS:
        reply.deadline = loop.call_later(seconds, _on_ask_timeout, reply, path, message, seconds)
    else:
        reply.fail(AskTimeoutError(path, message, seconds))

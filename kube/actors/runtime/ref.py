"""Actor references, which other code uses to send messages to an actor."""

import asyncio
from collections.abc import Callable
from typing import Any, Final, Generic, TypeVar, overload

from kube.actors.runtime.ask import Reply, Request, create_reply
from kube.actors.runtime.errors import ActorStoppedError, AskTimeoutError
from kube.actors.runtime.mailbox import Mailbox
from kube.base.durations import Span, to_seconds

M_contra = TypeVar("M_contra", contravariant=True)
R = TypeVar("R")

LOOP_STALL_SECONDS: Final = 1.0
"""If a timer fires this many seconds late, the event loop is considered to have been blocked."""


class Ref(Generic[M_contra]):
    """A handle for sending messages to one actor, which stays valid across restarts. It belongs to one event
    loop and is not thread-safe.
    """

    __slots__ = ("_mailbox", "_stopped", "path", "tell")

    def __init__(self, mailbox: Mailbox, stopped: "asyncio.Future[None]") -> None:
        self._mailbox = mailbox
        self._stopped = stopped
        self.path = mailbox.path
        """The actor's path in the actor tree."""
        self.tell: Callable[[M_contra], bool] = mailbox.put
        """`tell(message)` queues a message without waiting. It returns False and drops the message if the
        actor is stopped.

        If the mailbox is full, it raises MailboxFullError. With the policy Overflow.CLOSE, it drops the
        message and returns False instead.
        """

    async def tell_wait(self, message: M_contra) -> bool:
        """Like `tell`, but waits if the mailbox is full. Blocked senders are served in order.

        Raises ActorStoppedError if the actor stops meanwhile, and MailboxFullError if an actor would wait for
        room in its own mailbox.
        """
        return await self._mailbox.put_waiting_for_space(message)

    @overload
    async def ask(self, message: Request[R], *, timeout: Span) -> R: ...  # noqa: ASYNC109  # the timeout is part of the ask pattern

    @overload
    async def ask(self, message: M_contra, *, timeout: Span) -> Any: ...  # noqa: ASYNC109  # the timeout is part of the ask pattern

    async def ask(self, message: Any, *, timeout: Span) -> Any:  # noqa: ASYNC109  # the timeout is part of the ask pattern
        """Queue a message and wait for the reply for at most `timeout` seconds, including the time spent in
        the queue.

        Raises AskTimeoutError, ActorStoppedError, ActorFailedError, AskCycleError, and the actor's
        `refusals`. If the caller stops waiting before the message is dequeued, the message is skipped.
        """
        seconds = to_seconds(timeout, "timeout")
        mailbox = self._mailbox
        if mailbox.closed:
            raise ActorStoppedError(self.path, mailbox.failure)
        loop = asyncio.get_running_loop()
        reply = create_reply(mailbox, loop.create_future())
        try:
            reply.deadline = loop.call_later(seconds, _on_ask_timeout, reply, message, seconds)
        except TypeError:
            raise TypeError(f"timeout must be a number of seconds, not {timeout!r}") from None
        try:
            mailbox.force_put(message, reply)
            assert reply.future is not None
            return await reply.future
        finally:
            reply.deadline.cancel()

    async def wait_stopped(self) -> None:
        """Wait until the actor has stopped permanently."""
        await asyncio.shield(self._stopped)

    @property
    def depth(self) -> int:
        """The number of queued messages."""
        return len(self._mailbox.queue)

    def __repr__(self) -> str:
        return f"<Ref {self.path}>"


def _on_ask_timeout(reply: Reply[Any], message: object, seconds: float) -> None:
    """Fails an ``ask`` call whose reply did not arrive in time. If the event loop was blocked at the
    deadline, the timeout is restarted instead, to give the actor a chance to reply.
    """
    loop = asyncio.get_running_loop()
    assert reply.deadline is not None
    if loop.time() - reply.deadline.when() > LOOP_STALL_SECONDS:
        reply.deadline = loop.call_later(seconds, _on_ask_timeout, reply, message, seconds)
    else:
        reply.fail(AskTimeoutError(reply.mailbox.path, message, seconds))

"""The ask pattern, and the tickets by which senders keep track of their messages."""

from collections.abc import Hashable
from typing import Any

from kube.base.unpatched import asyncio


class Request[R]:
    """The base class for messages whose reply has type R. Type checkers use it to infer the result of
    `ref.ask(Get("a"), timeout=1)`.
    """

    __slots__ = ()


class Ticket:
    """Accompanies a message that expects no reply, but may wait for room or be withdrawn."""

    __slots__ = ("future", "is_own", "is_queued", "is_timer", "key", "may_coalesce")

    def __init__(self, *, is_own: bool = False, is_timer: bool = False, may_coalesce: bool = True) -> None:
        self.is_own = is_own
        """Whether the message belongs to the receiver's current instance, and is dropped when that ends."""
        self.is_timer = is_timer
        self.may_coalesce = may_coalesce
        self.key: Hashable = None
        self.is_queued = False
        """Whether the message is in the mailbox or waits for room."""
        self.future: asyncio.Future[bool] | None = None
        """What a blocked sender awaits. The result says whether the message was accepted."""

    def release_sender(self, *, is_accepted: bool = True) -> None:
        if self.future is not None and not self.future.done():
            self.future.set_result(is_accepted)
            self.future = None


class Reply[R]:
    """The pending reply to one message. A handler gets it from `context.defer()` to answer later. Only the
    first answer takes effect.

    Answering has no effect if the message was sent with `tell` rather than `ask`.
    """

    __slots__ = ("asker", "deadline", "deferred", "future", "is_queued")

    def __init__(self, future: asyncio.Future[R] | None = None) -> None:
        self.future = future
        """The future that the caller of `ask` awaits, or None if the message was sent with `tell`."""
        self.asker: Any = None
        """The `deadlocks.BlockedActor` that waits for this reply, if any."""
        self.deferred = False
        self.is_queued = False
        self.deadline: asyncio.TimerHandle

    @property
    def wanted(self) -> bool:
        """Whether the caller of `ask` is still waiting."""
        return self.future is not None and not self.future.done()

    def answer(self, value: R) -> None:
        """Return a value to the caller of ``ask``, if it still waits."""
        if self.future is not None and not self.future.done():
            self.future.set_result(value)

    def fail(self, error: BaseException) -> None:
        """Raise an error in the caller of ``ask``, if it still waits."""
        if self.future is not None and not self.future.done():
            self.future.set_exception(error)

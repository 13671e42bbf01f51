"""Asks: messages whose sender waits for an answer."""

import asyncio
from contextvars import ContextVar
from typing import Any, Final, Generic, Protocol, TypeVar

from kube.actors.runtime.errors import AskCycleError

R = TypeVar("R")


class Address(Protocol):
    """A mailbox, as far as asks are concerned."""

    path: str


class Request(Generic[R]):
    """Base of messages that are answered with an R: `ref.ask(Get("a"), timeout=1)` has the type that Get names."""

    __slots__ = ()


class Reply(Generic[R]):
    """The answer to one message. A handler gets it from `context.defer()` to answer later; the first answer
    counts.

    Answering a message that was told, not asked, has no effect.
    """

    __slots__ = ("asker", "deadline", "deferred", "future", "mailbox")

    def __init__(
        self, mailbox: Address, future: "asyncio.Future[R] | None" = None, asker: "Reply[Any] | None" = None
    ) -> None:
        self.mailbox = mailbox
        """The mailbox of the actor that answers. It identifies the actor, because it outlives restarts."""
        self.future = future
        """Set if the message was asked, not told."""
        self.asker = asker
        """The reply that the asking actor owed when it asked. None outside of actors."""
        self.deferred = False
        self.deadline: asyncio.TimerHandle | None = None

    @property
    def wanted(self) -> bool:
        """Whether the asker still waits."""
        return self.future is not None and not self.future.done()

    def answer(self, value: R) -> None:
        """Return a value to the caller of ``ask``, if it still waits."""
        if self.future is not None and not self.future.done():
            self.future.set_result(value)

    def fail(self, error: BaseException) -> None:
        """Raise an error in the caller of ``ask``, if it still waits."""
        if self.future is not None and not self.future.done():
            self.future.set_exception(error)


HANDLING: Final[ContextVar[Reply[Any] | None]] = ContextVar("kube_actor", default=None)
"""The reply to the message that is handled: in handlers, hooks and the tasks that they start. None outside of
actors.
"""


def expect(mailbox: Address, future: "asyncio.Future[Any]") -> Reply[Any]:
    """The reply to an ask that is made now.

    Raises AskCycleError if the receiver waits, directly or through others, for the actor that asks. An ask
    that has been answered ends this chain: a task that it started and that still runs blocks nobody.
    """
    asker = link = HANDLING.get()
    paths = [mailbox.path]
    while link is not None:
        paths.insert(0, link.mailbox.path)
        if link.mailbox is mailbox:
            raise AskCycleError(paths)
        link = link.asker if link.wanted else None
    return Reply(mailbox, future, asker)

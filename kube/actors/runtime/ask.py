"""The ask pattern: messages whose sender waits for a reply."""

import asyncio
from contextvars import ContextVar
from typing import Any, Final, Generic, Protocol, TypeVar

from kube.actors.runtime.errors import AskCycleError

R = TypeVar("R")


class MailboxAddress(Protocol):
    """The part of a mailbox's interface that the ask pattern needs."""

    path: str


class Request(Generic[R]):
    """The base class for messages whose reply has type R. Type checkers use it to infer the result of
    `ref.ask(Get("a"), timeout=1)`.
    """

    __slots__ = ()


class Reply(Generic[R]):
    """The pending reply to one message. A handler gets it from `context.defer()` to answer later. Only the
    first answer takes effect.

    Answering has no effect if the message was sent with `tell` rather than `ask`.
    """

    __slots__ = ("asker", "deadline", "deferred", "future", "mailbox")

    def __init__(
        self,
        mailbox: MailboxAddress,
        future: "asyncio.Future[R] | None" = None,
        asker: "Reply[Any] | None" = None,
    ) -> None:
        self.mailbox = mailbox
        """The mailbox of the answering actor. It identifies the actor, because an actor keeps its mailbox
        across restarts.
        """
        self.future = future
        """The future that the caller of `ask` awaits, or None if the message was sent with `tell`."""
        self.asker = asker
        """The ``Reply`` that the asking actor still owes to its own caller, if any. Deadlock detection
        follows these links.
        """
        self.deferred = False
        self.deadline: asyncio.TimerHandle | None = None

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


HANDLING: Final[ContextVar[Reply[Any] | None]] = ContextVar("kube_actor", default=None)
"""The reply to the message currently being handled. It is set in handlers, hooks and the tasks they start.
Code outside of actors sees None.
"""


def create_reply(mailbox: MailboxAddress, future: "asyncio.Future[Any]") -> Reply[Any]:
    """Creates the ``Reply`` for a new ask.

    Raises AskCycleError if the receiver is itself waiting for the asking actor, directly or through other
    actors. Only unanswered asks count as waiting.
    """
    asker = link = HANDLING.get()
    paths = [mailbox.path]
    while link is not None:
        paths.insert(0, link.mailbox.path)
        if link.mailbox is mailbox:
            raise AskCycleError(paths)
        link = link.asker if link.wanted else None
    return Reply(mailbox, future, asker)

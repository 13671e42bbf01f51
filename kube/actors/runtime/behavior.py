"""What the runtime reads from an actor and calls on it."""

from collections.abc import Awaitable
from typing import Any, ClassVar, Generic, TypeVar

from kube.actors.runtime.mailbox import MailboxSpec
from kube.actors.runtime.supervision import Supervision

M = TypeVar("M")


class Behavior(Generic[M]):
    """The settings, handlers and hooks of an `Actor`."""

    mailbox: ClassVar[MailboxSpec] = MailboxSpec()
    supervision: ClassVar[Supervision] = Supervision()
    """How this actor's children are supervised."""

    stop_timeout: ClassVar[float] = 1.0
    """Seconds for the running handler, and again for `on_stop`, before they are cancelled."""

    refusals: ClassVar[tuple[type[Exception], ...]] = ()
    """Exceptions that are answers: if an ask raises one, the asker gets it and the actor goes on."""

    def receive(self, message: M) -> Any:
        """Handle one message. The result answers an ask, unless it is the `Reply` of `context.defer()`."""
        raise TypeError(f"{type(self).__name__} has no receive for {type(message).__name__}")

    receive_batch: Any = None
    """`def receive_batch(self, messages: list[M])` handles messages that were told, in place of `receive`:
    all that have arrived, at most 256. Asks still come to `receive`, in their turn.
    """

    def on_start(self) -> Awaitable[None] | None:
        """Runs before the first message, and again in the new object after a restart."""
        return None

    def on_stop(self) -> Awaitable[None] | None:
        """Runs last, after handlers, owned tasks and children have ended."""
        return None

    def on_failure(self, error: BaseException) -> Awaitable[None] | None:  # noqa: ARG002  # for those who override it
        """Runs in place of `on_stop` in an object that has failed."""
        return self.on_stop()

    def on_overflow(self, lost: int) -> Awaitable[None] | None:  # noqa: ARG002  # for those who override it
        """Runs where `lost` messages are missing because the mailbox was full (Overflow.CLOSE); new ones
        arrive again.
        """
        return None

    def _attach(self, cell: Any) -> None:
        """Called by the cell that runs this object, before `on_start`."""

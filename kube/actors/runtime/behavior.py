"""The interface between the runtime and an actor: its settings, handlers and hooks."""

from collections.abc import Awaitable
from typing import Any, ClassVar, Generic, TypeVar

from kube.actors.runtime.mailbox import MailboxSpec
from kube.actors.runtime.supervision import Supervision
from kube.base.durations import Seconds

M = TypeVar("M")


class Behavior(Generic[M]):
    """The base class of `Actor`, which declares its settings, handlers and hooks."""

    mailbox: ClassVar[MailboxSpec] = MailboxSpec()
    """The capacity and overflow policy of the actor's mailbox, unless `spawn` is given another one."""
    supervision: ClassVar[Supervision] = Supervision()
    """How this actor's children are supervised."""

    stop_timeout: ClassVar[Seconds] = 1.0
    """The number of seconds that the running handler may take during a stop before it is cancelled. `on_stop`
    then gets the same time.
    """

    refusals: ClassVar[tuple[type[Exception], ...]] = ()
    """The exception types that don't crash the actor. If one is raised while handling a message sent with
    `ask`, the sender receives the exception.
    """

    def receive(self, message: M) -> Any:
        """Handle one message. If it was sent with `ask`, the return value is the answer. To answer later,
        return `context.defer()`.
        """
        raise TypeError(f"{type(self).__name__} has no receive for {type(message).__name__}")

    receive_batch: Any = None
    """If defined, `def receive_batch(self, messages: list[M])` replaces `receive` for messages sent with
    `tell`, and gets up to 256 at a time. Asks still go to `receive`, in order.
    """

    def on_start(self) -> Awaitable[None] | None:
        """Runs before the first message, and again on the new instance after a restart."""
        return None

    def on_stop(self) -> Awaitable[None] | None:
        """Runs last, after handlers, owned tasks and children have ended."""
        return None

    def on_failure(self, error: BaseException) -> Awaitable[None] | None:  # noqa: ARG002  # used by subclasses
        """Runs instead of `on_stop` if the actor has failed."""
        return self.on_stop()

    def on_overflow(self, lost: int) -> Awaitable[None] | None:  # noqa: ARG002  # used by subclasses
        """Called after `lost` messages were dropped from a full mailbox with Overflow.CLOSE. The messages
        that were already queued are handled first. From this call on, the mailbox accepts messages again.
        """
        return None

    def _attach_to_cell(self, cell: Any) -> None:
        """Called by the runtime before `on_start`, with the `ActorCell` that manages this actor's lifecycle."""

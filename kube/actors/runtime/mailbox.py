"""Bounded mailboxes and their overflow policies."""

import asyncio
from collections import deque
from collections.abc import Callable, Hashable
from enum import Enum
from typing import Any, Final

from msgspec import Struct

from kube.actors.runtime.ask import HANDLING, Reply
from kube.actors.runtime.errors import ActorStoppedError, MailboxFullError
from kube.base.callbacks import require_non_async_function
from kube.base.cause import CURRENT, Cause

Entry = tuple[Any, Cause | None, Reply[Any] | None]
"""A queue entry: the message, its cause, and its reply if it was sent with `ask`."""

_current_cause = CURRENT.get


class Overflow(Enum):
    """What happens when a message is sent to a full mailbox.

    Use WAIT or CLOSE if messages must not be lost unnoticed. COALESCE silently replaces queued messages.
    """

    WAIT = "wait"
    """`tell_wait` and `ask` wait in line; `tell` raises MailboxFullError."""

    COALESCE = "coalesce"
    """A new message replaces the queued message that has the same key. If no queued message has that key and
    the mailbox is full, the WAIT policy applies.
    """

    CLOSE = "close"
    """When the mailbox is full, it closes: `tell` drops each new message and returns False. After the actor
    has handled the queued messages, its `on_overflow` method runs and the mailbox reopens. That method should
    restart any watch that lost events.
    """


class MailboxSpec(Struct, frozen=True):
    """The settings of an actor's mailbox."""

    capacity: int = 1024
    """The maximum number of queued messages."""
    overflow: Overflow = Overflow.WAIT
    """What happens to a message when the mailbox is full."""
    key: Callable[[Any], Hashable] | None = None
    """Returns a message's key. Required with COALESCE, where messages with the same key replace each other."""

    def __post_init__(self) -> None:
        require_non_async_function("a mailbox's key", self.key)
        if self.capacity < 1:
            raise ValueError(f"a mailbox holds at least one message, not {self.capacity}")
        if (self.key is not None) != (self.overflow is Overflow.COALESCE):
            raise ValueError("a mailbox needs a key if and only if it is coalescing")


class Mailbox:
    """The message queue of one actor. It survives the actor's restarts.

    An idle actor sets `awake` to False. The next message then triggers the `wake` callback.
    """

    def __init__(self, spec: MailboxSpec, path: str) -> None:
        self.path = path
        self.capacity = self._limit = spec.capacity
        self.overflow = spec.overflow
        self.queue: deque[Entry] = deque()
        self.pop: Callable[[], Entry] = self.queue.popleft
        self.senders: list[tuple[Any, Cause | None, asyncio.Future[bool]]] = []
        """The `put_waiting_for_space` calls that are blocked because the mailbox is full."""
        self.awake = True
        self.wake: Callable[[], object]
        self.closed = False
        self.failure: BaseException | None = None
        """The error for which the actor was stopped."""
        self.dead_letters = 0
        self.lost = 0
        """The number of messages dropped since the mailbox overflowed."""

    def put(self, message: Any) -> bool:
        """Implements `Ref.tell`."""
        queue = self.queue
        # ``_limit`` is 0 in a closed or overflowed mailbox, so this one check covers those cases too.
        if len(queue) >= self._limit:
            return self._reject_undeliverable_message()
        queue.append((message, _current_cause(), None))
        if not self.awake:
            self.awake = True
            self.wake()
        return True

    async def put_waiting_for_space(self, message: Any) -> bool:
        """Implements `Ref.tell_wait`."""
        try:
            return self.put(message)
        except MailboxFullError:
            handling = HANDLING.get()
            if handling is not None and handling.mailbox is self:
                raise
        room: asyncio.Future[bool] = asyncio.get_running_loop().create_future()
        self.senders.append((message, _current_cause(), room))
        return await room

    def force_put(self, message: Any, reply: Reply[Any] | None = None) -> None:
        """Queue a message even if the mailbox is full.

        This is safe for `ask`, whose caller already waits for the reply. Timers use it too, because they
        can't wait for room.
        """
        self._enqueue_and_wake((message, _current_cause(), reply))

    def admit_blocked_senders(self) -> None:
        """Moves blocked senders' messages into the queue while there is room."""
        while self.senders and len(self.queue) < self._limit:
            message, cause, room = self.senders.pop(0)
            if not room.done():
                room.set_result(True)
                self._enqueue_and_wake((message, cause, None))

    def reopen_after_overflow(self) -> int:
        """Accepts messages again after an overflow. Returns the number of dropped messages."""
        lost, self.lost = self.lost, 0
        if not self.closed:
            self._limit = self.capacity
        return lost

    def close(self) -> None:
        """Closes the mailbox and drops queued messages. Pending asks and blocked senders get ActorStoppedError."""
        self.closed = True
        self._limit = 0
        while self.queue:
            reply = self.pop()[2]
            if reply is None:
                self.dead_letters += 1
            else:
                reply.fail(ActorStoppedError(self.path, self.failure))
        for _, _, room in self.senders:
            if not room.done():
                room.set_exception(ActorStoppedError(self.path))
        self.senders.clear()

    def _enqueue_and_wake(self, entry: Entry) -> None:
        self.queue.append(entry)
        if not self.awake:
            self.awake = True
            self.wake()

    def _reject_undeliverable_message(self) -> bool:
        """Handles a `tell` to a full or closed mailbox."""
        if self.closed:
            self.dead_letters += 1
            return False
        if self.overflow is not Overflow.CLOSE:
            raise MailboxFullError(self.path, self.capacity)
        if not self.lost:
            self._limit = 0
            self.queue.append((None, _current_cause(), OVERFLOW_MARKER))
        self.lost += 1
        return False


class CoalescingMailbox(Mailbox):
    """A mailbox that keeps only the newest message per key. The queue holds the keys and `_newest` the
    messages. Asks are never coalesced.
    """

    def __init__(self, spec: MailboxSpec, path: str) -> None:
        super().__init__(spec, path)
        assert spec.key is not None
        self._key = spec.key
        self._newest: dict[Hashable, Entry] = {}
        self.pop = self._pop

    def put(self, message: Any) -> bool:
        key, newest = self._key(message), self._newest
        if key in newest:
            newest[key] = message, _current_cause(), None
            return True
        if len(self.queue) >= self._limit:
            return self._reject_undeliverable_message()
        newest[key] = message, _current_cause(), None
        self.queue.append((key, None, None))
        if not self.awake:
            self.awake = True
            self.wake()
        return True

    def _enqueue_and_wake(self, entry: Entry) -> None:
        if entry[2] is None:
            key = self._key(entry[0])
            waits = key in self._newest
            self._newest[key] = entry
            if waits:
                return
            entry = (key, None, None)
        super()._enqueue_and_wake(entry)

    def _pop(self) -> Entry:
        entry: Entry = self.queue.popleft()
        return self._newest.pop(entry[0]) if entry[2] is None else entry


OVERFLOW_MARKER: Final[Reply[Any]] = Reply(Mailbox(MailboxSpec(), ""))
"""A sentinel that marks the position in the queue at which messages were dropped."""


def make_mailbox(spec: MailboxSpec, path: str) -> Mailbox:
    return (Mailbox if spec.key is None else CoalescingMailbox)(spec, path)

"""Bounded mailboxes, and what each does when it is full."""

import asyncio
from collections import deque
from collections.abc import Callable, Hashable
from enum import Enum
from typing import Any, Final

from msgspec import Struct

from kube.actors.runtime.ask import HANDLING, Reply
from kube.actors.runtime.errors import ActorStoppedError, MailboxFullError
from kube.base.callbacks import require_sync
from kube.base.cause import CURRENT, Cause

Entry = tuple[Any, Cause | None, Reply[Any] | None]
"""A message, its cause, and the reply if it was asked."""

_current_cause = CURRENT.get


class Overflow(Enum):
    """The behaviour of a full mailbox.

    Messages that must not be lost need WAIT or CLOSE, because COALESCE drops messages.
    """

    WAIT = "wait"
    """`tell_wait` and `ask` wait in line; `tell` raises MailboxFullError."""

    COALESCE = "coalesce"
    """A message replaces the waiting one with the same key, full or not, and keeps its place in the queue. If
    too many keys wait, a new one is treated as under WAIT.
    """

    CLOSE = "close"
    """The stream breaks: `tell` drops this message and all that follow, and returns False. The actor handles
    what arrived before, then its `on_overflow`, in which it resumes the stream from its last version.
    """


class MailboxSpec(Struct, frozen=True):
    """`capacity` counts waiting messages. With COALESCE, messages with the same `key` replace each other."""

    capacity: int = 1024
    overflow: Overflow = Overflow.WAIT
    key: Callable[[Any], Hashable] | None = None

    def __post_init__(self) -> None:
        require_sync("a mailbox's key", self.key)
        if self.capacity < 1:
            raise ValueError(f"a mailbox holds at least one message, not {self.capacity}")
        if (self.key is not None) != (self.overflow is Overflow.COALESCE):
            raise ValueError("only a coalescing mailbox takes a key")


class Mailbox:
    """The messages that wait for one actor. It outlives the actor's restarts.

    `wake` is called when a message arrives while `awake` is False. The actor sets `awake` to False when the
    queue is empty.
    """

    def __init__(self, spec: MailboxSpec, path: str) -> None:
        self.path = path
        self.capacity = self._limit = spec.capacity
        """`_limit` is 0 while the mailbox takes no messages, so that `put` needs only one comparison."""
        self.overflow = spec.overflow
        self.queue: deque[Entry] = deque()
        self.pop: Callable[[], Entry] = self.queue.popleft
        self.senders: list[tuple[Any, Cause | None, asyncio.Future[bool]]] = []
        """The messages of `put_wait` that wait for room."""
        self.awake = True
        self.wake: Callable[[], object]
        self.closed = False
        self.dead_letters = 0
        self.lost = 0
        """Messages dropped since the stream broke."""

    def put(self, message: Any) -> bool:
        """`Ref.tell`."""
        queue = self.queue
        if len(queue) >= self._limit:
            return self._refuse()
        queue.append((message, _current_cause(), None))
        if not self.awake:
            self.awake = True
            self.wake()
        return True

    async def put_wait(self, message: Any) -> bool:
        """`Ref.tell_wait`."""
        try:
            return self.put(message)
        except MailboxFullError:
            handling = HANDLING.get()
            if handling is not None and handling.mailbox is self:
                raise
        room: asyncio.Future[bool] = asyncio.get_running_loop().create_future()
        self.senders.append((message, _current_cause(), room))
        return await room

    def add(self, message: Any, reply: Reply[Any] | None = None) -> None:
        """Queue a message even if the mailbox is full.

        This is for asks, whose senders wait anyway, and for an actor's own timers.
        """
        self._enter((message, _current_cause(), reply))

    def admit(self) -> None:
        """Let waiting senders in, as far as there is room."""
        while self.senders and len(self.queue) < self._limit:
            message, cause, room = self.senders.pop(0)
            if not room.done():
                room.set_result(True)
                self._enter((message, cause, None))

    def reopen(self) -> int:
        """Take messages again after the stream broke; the number of those that were dropped."""
        lost, self.lost = self.lost, 0
        if not self.closed:
            self._limit = self.capacity
        return lost

    def close(self) -> None:
        """Take no more messages. Those that wait are dropped; their askers and waiting senders get
        ActorStoppedError.
        """
        self.closed = True
        self._limit = 0
        while self.queue:
            reply = self.pop()[2]
            if reply is None:
                self.dead_letters += 1
            else:
                reply.fail(ActorStoppedError(self.path))
        for _, _, room in self.senders:
            if not room.done():
                room.set_exception(ActorStoppedError(self.path))
        self.senders.clear()

    def _enter(self, entry: Entry) -> None:
        self.queue.append(entry)
        if not self.awake:
            self.awake = True
            self.wake()

    def _refuse(self) -> bool:
        """Handle a message that was told to a full or closed mailbox."""
        if self.closed:
            self.dead_letters += 1
            return False
        if self.overflow is not Overflow.CLOSE:
            raise MailboxFullError(self.path, self.capacity)
        if not self.lost:
            self._limit = 0
            self.queue.append((None, _current_cause(), BREAK))
        self.lost += 1
        return False


class CoalescingMailbox(Mailbox):
    """Has the newest message of each key in `_newest`, and in the queue its key. Asks are never replaced."""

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
            return self._refuse()
        newest[key] = message, _current_cause(), None
        self.queue.append((key, None, None))
        if not self.awake:
            self.awake = True
            self.wake()
        return True

    def _enter(self, entry: Entry) -> None:
        if entry[2] is None:
            key = self._key(entry[0])
            waits = key in self._newest
            self._newest[key] = entry
            if waits:
                return
            entry = (key, None, None)
        super()._enter(entry)

    def _pop(self) -> Entry:
        entry: Entry = self.queue.popleft()
        return self._newest.pop(entry[0]) if entry[2] is None else entry


BREAK: Final[Reply[Any]] = Reply(Mailbox(MailboxSpec(), ""))
"""Marks the place in the queue at which a stream broke."""


def make_mailbox(spec: MailboxSpec, path: str) -> Mailbox:
    return (Mailbox if spec.key is None else CoalescingMailbox)(spec, path)

"""Detects deadlocks between actors with a wait-for graph. An actor is identified by its mailbox.

An actor is blocked by what its running handler or hook awaits. That includes the tasks of `asyncio.gather` and
`asyncio.wait_for`, which inherit the handler's context variables, but not those of `context.tasks`.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, Final, NamedTuple

from kube.actors.runtime.ask import Reply
from kube.actors.runtime.errors import AskCycleError
from kube.actors.runtime.mailbox import Entry, Mailbox
from kube.base.unpatched import asyncio

ACTOR: Final[ContextVar[Mailbox | None]] = ContextVar("kube_actor", default=None)
"""The current actor's mailbox. Tasks inherit it from a handler or hook, except those of `context.tasks`."""
HANDLING: Final[ContextVar[Entry | None]] = ContextVar("kube_actor_message", default=None)
"""The message or hook that this code runs for. A plain handler of a `tell` can't wait, and may see None."""


class BlockedActor(NamedTuple):
    """An actor that can't finish handling ``entry`` while the calling code waits."""

    mailbox: Mailbox
    entry: Entry | None
    """None for an actor that has no handler, but waits for its children while it stops."""
    through: tuple[Reply[Any], ...] = ()
    """The deferred replies through which the actor waits for the calling code."""

    @property
    def is_blocked(self) -> bool:
        return self.mailbox.handling is self.entry and all(reply.wanted for reply in self.through)


def find_blocked_actor() -> BlockedActor | None:
    """Returns the actor that waits for the calling code, if any."""
    entry, mailbox = HANDLING.get(), ACTOR.get()
    if entry is None:
        return None
    if mailbox is not None and mailbox.handling is entry:
        return BlockedActor(mailbox, entry)
    reply = entry[2]
    if isinstance(reply, Reply) and reply.deferred and reply.asker is not None:
        asker: BlockedActor = reply.asker._replace(through=(*reply.asker.through, reply))
        return asker if asker.is_blocked else None
    return None


def add_wait(receiver: Mailbox, reply: Reply[Any], *, check: bool = True) -> None:
    """Records that the calling code waits for ``receiver`` until ``reply`` is answered or deferred.

    With ``check``, raises AskCycleError if the receiver waits for the calling code, directly or through others.
    """
    asker = find_blocked_actor()
    if asker is not None:
        if check and (chain := _find_chain(receiver, asker.mailbox)):
            raise AskCycleError([*chain, receiver.path])
        reply.asker = asker
        asker.mailbox.waits_for[reply] = receiver


def remove_wait(reply: Reply[Any]) -> None:
    if reply.asker is not None:
        del reply.asker.mailbox.waits_for[reply]
        reply.asker = None


@contextmanager
def waiting_for(receiver: Mailbox, reply: Reply[Any], *, check: bool = True) -> Iterator[None]:
    add_wait(receiver, reply, check=check)
    try:
        yield
    finally:
        remove_wait(reply)


@contextmanager
def waiting_during_stop(parent: Mailbox, child: Mailbox) -> Iterator[bool]:
    """Records that the stop of ``parent`` waits for ``child``. Yields whether the child waits for the parent too."""
    reply: Reply[None] = Reply(asyncio.get_running_loop().create_future())
    reply.asker = BlockedActor(parent, parent.handling)
    is_cycle = bool(_find_chain(child, parent))
    parent.waits_for[reply] = child
    try:
        yield is_cycle
    finally:
        remove_wait(reply)


def _find_chain(first: Mailbox, last: Mailbox) -> list[str]:
    """Returns the paths of the actors through which ``first`` waits for ``last``, including both."""
    seen = {first}
    stack = [(first, [first.path])]
    while stack:
        mailbox, chain = stack.pop()
        if mailbox is last:
            return chain
        for reply, receiver in mailbox.waits_for.items():
            if receiver not in seen and reply.wanted and not reply.deferred and reply.asker.is_blocked:
                seen.add(receiver)
                stack.append((receiver, [*chain, receiver.path]))
    return []

"""Subscribes an actor to the objects of one kind."""

from typing import Any

from msgspec import Struct

from kube.actors.runtime.ask import Ticket
from kube.actors.runtime.context import Context
from kube.actors.runtime.ref import get_mailbox, wait_for_room
from kube.apimachinery.errors import ApiError, ignoring_errors
from kube.base.cause import because
from kube.client.cache.informer import Informer
from kube.client.keys import HasMetadata
from kube.client.kinds import Kind
from kube.client.typed import Selector, TypedClient


class Added[T: HasMetadata = Any](Struct, frozen=True):
    """An object existed when the subscription began, was created, or has begun to match the selectors."""

    object: T
    """The object."""


class Modified[T: HasMetadata = Any](Struct, frozen=True):
    """An object has changed."""

    object: T
    """The object after the change."""
    old: T
    """The object before the change."""


class Deleted[T: HasMetadata = Any](Struct, frozen=True):
    """An object was deleted, or no longer matches the selectors."""

    object: T
    """The object's last known state."""


class Synced(Struct, frozen=True):
    """The subscription has sent all objects that existed when it began."""

    kind: Kind[Any]
    """The kind, as it was passed to `subscribe`."""


def subscribe(
    context: Context[Any],
    client: TypedClient,
    kind: Kind[Any],
    *,
    namespace: str = "",
    label_selector: Selector = "",
    field_selector: Selector = "",
) -> None:
    """Send an actor `Added` for each existing object of a kind, then `Synced`, and then `Added`, `Modified` or
    `Deleted` for each change. By default, it covers all namespaces. The stream waits while the mailbox is full.

    Call it in `on_start`. A restart then drops the subscription's queued messages, and the new instance begins
    with the existing objects. Failed requests are logged and retried, but an unknown kind or an invalid selector fails the actor.
    """
    if not isinstance(context, Context):
        raise TypeError(f"pass the actor's self.context, not {type(context).__name__}")
    mailbox = get_mailbox(context.self_ref)
    informer = Informer(
        client,
        kind,
        namespace=namespace,
        label_selector=label_selector,
        field_selector=field_selector,
        clock=context.clock,
        rng=context.rng,
    )

    async def send(old: Any, new: Any) -> None:
        message = _describe_change(kind, old, new)
        ticket = Ticket(is_own=True, may_coalesce=not isinstance(message, Synced))
        mailbox.put_in_line(message, ticket)
        await wait_for_room(mailbox, ticket)

    async def run() -> None:
        if label_selector or field_selector:
            # Only the server knows the valid selectors, and the informer would retry an invalid one forever.
            with ignoring_errors(lambda error: isinstance(error, ApiError) and error.code != 400):
                await client.list(
                    kind,
                    namespace=namespace,
                    label_selector=label_selector,
                    field_selector=field_selector,
                    limit=1,
                )
        await informer.run()

    informer.listen(send)
    with because(None):  # later changes do not follow from the current message
        context.tasks.start(run(), name=f"subscription {getattr(kind, '__name__', kind)}")


def _describe_change(kind: Kind[Any], old: Any, new: Any) -> object:
    if new is None:
        return Synced(kind) if old is None else Deleted(old)
    return Added(new) if old is None else Modified(new, old)

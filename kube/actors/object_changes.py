"""Delivers object changes as messages to an actor that watches several kinds."""

from collections.abc import Sequence
from typing import Any

import msgspec

from kube.actors.informer import ActorInformer, ListWatchScope, Tell
from kube.actors.runtime.actor import Actor
from kube.client.typed import TypedClient


class ObjectChanged(msgspec.Struct, frozen=True):
    """An actor message that reports a change to an API object."""

    to: Actor[Any]
    """The actor instance that subscribed. After a restart, the new instance ignores the old one's messages.
    """
    kind: type[Any]
    old: Any
    new: Any
    """If ``old`` and ``new`` are both None, the initial list is complete."""


def start_informer_for_actor(
    actor: Actor[Any], client: TypedClient, kind: type[Any], **selectors: str
) -> None:
    """Starts an informer that sends the actor an ``ObjectChanged`` message for each change. ``selectors`` are
    passed to ``ListWatchScope``.
    """
    context = actor.context
    informer: ActorInformer[Any] = ActorInformer(
        context, client.transport, ListWatchScope(client.resource(kind), **selectors)
    )

    def on_change(old: Any, new: Any) -> Sequence[Tell]:
        return ((context.self_ref, ObjectChanged(actor, kind, old, new)),)

    informer.add_handler(context.path, on_change, on_synced=on_change(None, None))
    context.tasks.start(informer.run(), name=f"informer {kind.__name__}")

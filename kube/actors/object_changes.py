"""Delivers object changes as messages to an actor that watches several kinds."""

from collections.abc import Sequence
from typing import Any

import msgspec

from kube.actors.informer import Informer, Selection, Tell
from kube.actors.runtime.actor import Actor
from kube.client.typed import TypedClient


class Changed(msgspec.Struct, frozen=True):
    """A change to an object. If both ``old`` and ``new`` are None, it signals that the initial list is
    complete.

    ``to`` is the actor instance that subscribed. After a restart, messages for the previous instance may
    still arrive.
    """

    to: Actor[Any]
    kind: type[Any]
    old: Any
    new: Any


def follow(actor: Actor[Any], client: TypedClient, kind: type[Any], **selectors: str) -> None:
    """Starts an informer that sends the actor a ``Changed`` message for each change. ``selectors`` are passed
    to ``Selection``.
    """
    context = actor.context
    informer: Informer[Any] = Informer(
        context, client.transport, Selection(client.resource(kind), **selectors)
    )

    def changed(old: Any, new: Any) -> Sequence[Tell]:
        return ((context.self_ref, Changed(actor, kind, old, new)),)

    informer.add_handler(context.path, changed, on_synced=changed(None, None))
    context.tasks.start(informer.run(), name=f"informer {kind.__name__}")

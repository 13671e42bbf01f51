"""The base class of actors."""

from kube.actors.runtime.behavior import Behavior
from kube.actors.runtime.cell import ActorCell
from kube.actors.runtime.context import Context


class Actor[M](Behavior[M]):
    """An object that handles one message at a time. Subclass it, implement `receive` or `receive_batch`, and
    `spawn` it with a factory, which is called for each restart.

    Every hook and handler may be a plain function or a coroutine function. An actor handles nothing else
    while its handler waits, so work that takes time belongs in an owned task (`context.tasks`,
    `context.answer_later`).

    An exception in a handler fails the actor, and its supervisor restarts it.
    """

    context: Context[M]
    """The actor's access to the runtime. It is set before `on_start` runs."""

    def _attach_to_cell(self, cell: ActorCell) -> None:
        self.context = Context(cell)

"""The actor runtime, and informers and controllers that run on it.

This package also contains the actors that make up a cluster. An actor receives a message, calls the core
logic in another package and acts on the result. Decisions belong in the core logic, not here.
"""

from typing import TYPE_CHECKING

from kube.base.exports import lazy_exports

if TYPE_CHECKING:
    from kube.actors.controller_manager import ControllerManager
    from kube.actors.informer import InformerFactory, Tell
    from kube.actors.runtime.actor import Actor
    from kube.actors.runtime.ask import Reply, Request
    from kube.actors.runtime.behavior import Behavior
    from kube.actors.runtime.context import Context
    from kube.actors.runtime.errors import (
        ActorError,
        ActorFailedError,
        ActorStoppedError,
        AskCycleError,
        AskTimeoutError,
        MailboxFullError,
        NameTakenError,
        RestartIntensityError,
        StopTimeoutError,
    )
    from kube.actors.runtime.mailbox import MailboxSpec, Overflow
    from kube.actors.runtime.notifications import Terminated
    from kube.actors.runtime.ref import Ref
    from kube.actors.runtime.supervision import Restart, Strategy, Supervision
    from kube.actors.runtime.system import ActorSystem
    from kube.actors.scheduler.actor import Explain
    from kube.actors.subscription import Added, Deleted, Modified, Synced, subscribe
    from kube.base.backoff import Backoff
    from kube.base.cause import because
    from kube.client.workqueue import NotYetError, Result
    from kube.controllers.framework.interface import Environment, Watch, own_key
else:
    __getattr__, __dir__ = lazy_exports(__name__)

__all__ = [
    "Actor",
    "ActorError",
    "ActorFailedError",
    "ActorStoppedError",
    "ActorSystem",
    "Added",
    "AskCycleError",
    "AskTimeoutError",
    "Backoff",
    "Behavior",
    "Context",
    "ControllerManager",
    "Deleted",
    "Environment",
    "Explain",
    "InformerFactory",
    "MailboxFullError",
    "MailboxSpec",
    "Modified",
    "NameTakenError",
    "NotYetError",
    "Overflow",
    "Ref",
    "Reply",
    "Request",
    "Restart",
    "RestartIntensityError",
    "Result",
    "StopTimeoutError",
    "Strategy",
    "Supervision",
    "Synced",
    "Tell",
    "Terminated",
    "Watch",
    "because",
    "own_key",
    "subscribe",
]

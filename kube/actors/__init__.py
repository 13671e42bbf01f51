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
    _ORIGINS = {
        "Actor": "kube.actors.runtime.actor",
        "ActorError": "kube.actors.runtime.errors",
        "ActorFailedError": "kube.actors.runtime.errors",
        "ActorStoppedError": "kube.actors.runtime.errors",
        "ActorSystem": "kube.actors.runtime.system",
        "Added": "kube.actors.subscription",
        "AskCycleError": "kube.actors.runtime.errors",
        "AskTimeoutError": "kube.actors.runtime.errors",
        "Backoff": "kube.base.backoff",
        "Behavior": "kube.actors.runtime.behavior",
        "Context": "kube.actors.runtime.context",
        "ControllerManager": "kube.actors.controller_manager",
        "Deleted": "kube.actors.subscription",
        "Environment": "kube.controllers.framework.interface",
        "Explain": "kube.actors.scheduler.actor",
        "InformerFactory": "kube.actors.informer",
        "MailboxFullError": "kube.actors.runtime.errors",
        "MailboxSpec": "kube.actors.runtime.mailbox",
        "Modified": "kube.actors.subscription",
        "NameTakenError": "kube.actors.runtime.errors",
        "NotYetError": "kube.client.workqueue",
        "Overflow": "kube.actors.runtime.mailbox",
        "Ref": "kube.actors.runtime.ref",
        "Reply": "kube.actors.runtime.ask",
        "Request": "kube.actors.runtime.ask",
        "Restart": "kube.actors.runtime.supervision",
        "RestartIntensityError": "kube.actors.runtime.errors",
        "Result": "kube.client.workqueue",
        "StopTimeoutError": "kube.actors.runtime.errors",
        "Strategy": "kube.actors.runtime.supervision",
        "Supervision": "kube.actors.runtime.supervision",
        "Synced": "kube.actors.subscription",
        "Tell": "kube.actors.informer",
        "Terminated": "kube.actors.runtime.notifications",
        "Watch": "kube.controllers.framework.interface",
        "because": "kube.base.cause",
        "own_key": "kube.controllers.framework.interface",
        "subscribe": "kube.actors.subscription",
    }
    __getattr__, __dir__ = lazy_exports(__name__, _ORIGINS)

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

"""The actor runtime, and informers and controllers that run on it.

This package also contains the actors that make up a cluster. An actor receives a message, calls the core
logic in another package and acts on the result. Decisions belong in the core logic, not here.
"""

lazy from kube.actors.controller_manager import ControllerManager
lazy from kube.actors.informer import InformerFactory, Tell
lazy from kube.actors.runtime.actor import Actor
lazy from kube.actors.runtime.ask import Reply, Request
lazy from kube.actors.runtime.behavior import Behavior
lazy from kube.actors.runtime.context import Context
lazy from kube.actors.runtime.errors import (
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
lazy from kube.actors.runtime.mailbox import MailboxSpec, Overflow
lazy from kube.actors.runtime.notifications import Terminated
lazy from kube.actors.runtime.ref import Ref
lazy from kube.actors.runtime.supervision import Restart, Strategy, Supervision
lazy from kube.actors.runtime.system import ActorSystem
lazy from kube.actors.scheduler.actor import Explain
lazy from kube.actors.subscription import Added, Deleted, Modified, Synced, subscribe
lazy from kube.base.backoff import Backoff
lazy from kube.base.cause import because
lazy from kube.client.workqueue import NotYetError, Result
lazy from kube.controllers.framework.interface import Environment, Watch, own_key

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

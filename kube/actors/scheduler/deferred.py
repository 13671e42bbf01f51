"""Postpones the import of the scheduler and NumPy until a pod or a request needs them."""

from collections.abc import Awaitable, Callable
from typing import Any, Final

from kube.actors.informer import InformerFactory, Tell
from kube.actors.object_changes import ObjectChanged
from kube.actors.runtime.actor import Actor
from kube.actors.runtime.mailbox import MailboxSpec
from kube.actors.scheduler.metrics import CacheSize, SchedulerMetrics
from kube.api.resources import ResourceTable
from kube.api.types.apps_v1 import ReplicaSet, StatefulSet
from kube.api.types.core_v1 import Node, Pod, ReplicationController, Service
from kube.api.types.policy_v1 import PodDisruptionBudget
from kube.base.concurrency.backpressure import POD_CREATIONS, Backlog, get_backpressure
from kube.base.concurrency.offload import import_in_thread
from kube.client.cache.mutation_detector import MutationDetector
from kube.client.interface import Transport
from kube.scheduler.framework.metrics import register_preemption_attempts

SCHEDULER_MODULE: Final = "kube.actors.scheduler.actor"
SCHEDULER_MAILBOX: Final = MailboxSpec(capacity=8192)
_RETRY_SECONDS: Final = 1.0
_MAX_WAITING_PODS: Final = 64
_KINDS: Final = (Service, ReplicationController, ReplicaSet, StatefulSet, PodDisruptionBudget, Node, Pod)
"""What the default profile watches from its start, so that the API server gets the same requests either way."""


class SchedulerActor(Actor[Any]):
    """Fills the scheduler's caches, and later passes them and all messages to ``actor.SchedulerActor``. It has
    that class's name, which lists of actors show.
    """

    mailbox = SCHEDULER_MAILBOX
    refusals = (Exception,)

    def __init__(
        self,
        transport: Transport,
        resources: ResourceTable,
        detector: MutationDetector | None,
        create: Callable[[InformerFactory], Actor[Any]],
    ) -> None:
        self._transport = transport
        self._resources = resources
        self._detector = detector
        self._create = create
        self._scheduler: Any = None

    def on_start(self) -> None:
        context = self.context
        self._backlog = Backlog(("pods", POD_CREATIONS), get_backpressure(), stage="scheduler")
        self._informers = InformerFactory(context, self._transport, self._resources, detector=self._detector)
        for kind in _KINDS:
            self._informers.informer(kind)
        # The scheduler replaces this handler with its own, and ignores messages that are not addressed to it.
        self._informers.informer(Pod).add_handler(context.path, self._on_pod_change)
        # These report an idle scheduler, until the real one replaces them.
        nodes = self._informers.lister(Node)
        register_preemption_attempts(context.metrics)
        SchedulerMetrics(context.metrics, None, lambda: CacheSize(0, len(nodes), 0))

    def _on_pod_change(self, old: Pod | None, new: Pod | None) -> tuple[Tell]:
        # Unthrottled, a burst of pods keeps the GIL from the importing thread, and none is scheduled until it ends.
        self._backlog.report(len(self._informers.lister(Pod)) > _MAX_WAITING_PODS)
        return ((self.context.self_ref, ObjectChanged(self, Pod, old, new)),)

    async def on_stop(self) -> None:
        self._backlog.report(False)
        if self._scheduler is not None:
            await self._scheduler.on_stop()

    def receive(self, message: Any) -> Any:
        # The sender has imported the module, because it defines the requests.
        return self._load().receive(message)

    def receive_batch(self, messages: list[Any]) -> Awaitable[None] | None:
        if self._scheduler is None:
            return self._load_and_receive(messages)
        self._scheduler.receive_batch(messages)
        return None

    async def _load_and_receive(self, messages: list[Any]) -> None:
        while True:
            try:
                await import_in_thread(SCHEDULER_MODULE)
                break
            except OSError as error:  # a shortage of file descriptors must not stop the cluster
                self.context.log.warning("the scheduler could not be loaded", error=str(error))
                await self.context.clock.sleep(_RETRY_SECONDS)
        self._load().receive_batch(messages)

    def _load(self) -> Any:
        if self._scheduler is None:
            scheduler = self._create(self._informers)
            scheduler.context = self.context
            scheduler.on_start()
            self._scheduler = scheduler
            self._backlog.report(False)
        return self._scheduler

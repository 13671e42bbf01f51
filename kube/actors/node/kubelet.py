"""The kubelet: registers its node, sends heartbeats, and has a worker for each pod that is bound to the node.

An idle kubelet has one task, which sends the heartbeats. Pods arrive as messages. The kubelet works in process
and over HTTP, and with any container runtime (``kube.cri.interface``).
"""

from collections.abc import Callable, Coroutine, Iterable
from typing import Any, Final, cast

from kube.actors.informer import InformerFeed, ListWatchResultMessage, ListWatchScope
from kube.actors.runtime.actor import Actor
from kube.actors.runtime.ask import Reply, Request
from kube.actors.runtime.mailbox import MailboxSpec, Overflow
from kube.api.helpers.pods import is_mirror_pod
from kube.api.types.core_v1 import Node, Pod
from kube.apimachinery import errors
from kube.apimachinery.errors import ApiError
from kube.base.backoff import Backoff
from kube.base.chance import SeededRandom
from kube.base.concurrency.timers import Timer, TimerScheduler
from kube.base.logging import Logger, Routine
from kube.base.running_test import POD_LISTENERS
from kube.base.unpatched import asyncio
from kube.client.cache.reflector import Reflector
from kube.client.cache.store import Indexer
from kube.client.typed import TypedClient
from kube.cri.interface import ContainerEvent, RuntimeServiceError
from kube.kubelet import events
from kube.kubelet.container import all_containers
from kube.kubelet.node.admission import uses_node_resources
from kube.kubelet.node.heartbeat import NodeHeartbeat
from kube.kubelet.node.runtime_helper import RuntimeHelper
from kube.kubelet.node.state import NodeState
from kube.kubelet.objects.manager import PodDependencyWatcher, ReferencedObjectReader
from kube.kubelet.pods import comparer
from kube.kubelet.pods.status_manager import StatusManager
from kube.kubelet.pods.table import PodWorkerTable
from kube.kubelet.pods.worker import PodWorker, PodWorkerLifecycleStage
lazy from kube.actors.node import traced_pods
lazy from kube.kubelet.pods.static_pods import StaticPodManager

_POD_CIDR_WAIT_SECONDS: Final = 1.0
"""How long the control plane gets to allocate a pod CIDR to a node that can do without."""
_BUSY_POLL_SECONDS: Final = 0.05
RETRY: Final = Backoff(1.0, 10.0)


class CompareState(Request[list[str]]):
    """Asks the kubelet to recompute its state from scratch and to list any differences.

    Safe to send at any time: the check skips pods that are being changed.
    """

    def __init__(self, pods: Iterable[Pod] | None = None) -> None:
        self.pods = pods
        """The expected pods, or None for the kubelet's cached pods."""


class WaitRegistered(Request[None]):
    """A request that is answered once the kubelet has registered its Node and written its status."""


class Kubelet(Actor[ListWatchResultMessage | CompareState | WaitRegistered]):
    """The kubelet actor. Startup completes once the Node is registered. Stopping it leaves the Node, its pods
    and their containers untouched.

    The runtime survives a restart of the actor, so containers keep running.
    """

    mailbox = MailboxSpec(capacity=256, overflow=Overflow.CLOSE)

    def __init__(
        self,
        state: NodeState,
        client: TypedClient,
        manager: StatusManager,
        rng: SeededRandom,
        reader: ReferencedObjectReader | None = None,
        *,
        workers: PodWorkerTable | None = None,
    ) -> None:
        """Several kubelets may share ``client``, ``manager``, ``rng`` and ``reader``. ``workers`` is the
        table of pod workers, which the node's kubelet API server also reads.
        """
        self._state = state
        self._client = client
        self._manager = manager
        self._rng = rng
        self._reader = reader if reader is not None else ReferencedObjectReader(client, state.clock)
        self._workers = workers if workers is not None else PodWorkerTable()
        self._stream: InformerFeed[Pod] | None = None
        self._heartbeat: NodeHeartbeat | None = None
        self._cleaned = False
        self._helper: RuntimeHelper | None = None
        self._static: StaticPodManager | None = None

    async def on_start(self) -> None:
        state, rng = self._state, self._rng
        self._workers.clear()  # drop the workers left over from before a restart
        state.on_kubelet_start(
            PodDependencyWatcher(self._client, self._reader, self, rng, self._on_pod_dependency_changed)
        )
        self._heartbeat = NodeHeartbeat(state, self._client, self, rng, self._on_node_changed)
        await self._heartbeat.register()
        self._heartbeat.start()
        if state.fallback_pod_cidr:
            self.call_later(_POD_CIDR_WAIT_SECONDS, lambda: self._set_pod_cidr(state.fallback_pod_cidr))
        for runtime in state.runtimes:
            runtime.listen(self._on_container_event)
        self._start_helper()
        state.on_rules_changed = self._on_rules_changed
        if state.config.static_pod_path:
            self._ensure_static_pod_manager().start()
        self._stream = InformerFeed(
            self.context,
            self._client.transport,
            ListWatchScope(
                self._client.resource(Pod), field_selector=f"spec.nodeName={state.config.node_name}"
            ),
            Reflector[Pod](Indexer(), rng),
        )
        self._stream.start()

    def _start_helper(self) -> None:
        """A simulated node gets another helper with the cluster's first program."""
        if self._helper is not self._state.helper:
            self._helper = self._state.helper
            self._helper.start(self)

    def on_stop(self) -> None:
        for runtime in self._state.runtimes:
            runtime.listen(None)
        self._state.objects.close()
        self._state.pre_stop_hooks.on_kubelet_stop()
        if self._heartbeat is not None:
            self._heartbeat.stop()
        for worker in self._workers.values():
            worker.stop_timers()
        if self._stream is not None:
            self._stream.stop()

    def on_overflow(self, lost: int) -> None:
        self.context.log.warning(Routine("kubelet fell behind and resumes the watch of its pods"), lost=lost)
        assert self._stream is not None
        self._stream.stop()
        self._stream.start()

    # Pods

    def receive(
        self, message: ListWatchResultMessage | CompareState | WaitRegistered
    ) -> Reply[list[str]] | None:
        if isinstance(message, WaitRegistered):
            return None
        stream = self._stream
        assert stream is not None
        if isinstance(message, CompareState):
            return self.context.answer_later(self._find_inconsistencies(message.pods), name="compare")
        for old, new in stream.receive(message):
            pod = new if new is not None else old
            assert pod is not None
            self._dispatch_pod_change(pod, gone=new is None)
        if not self._cleaned and stream.reflector.synced:
            self._cleaned = True
            self.start(self._remove_orphaned_sandboxes(), "clean up")
        return None

    def _dispatch_pod_change(self, pod: Pod, *, gone: bool) -> None:
        """Pass a change to the pod's worker. A failure affects no other pod."""
        for listener in POD_LISTENERS:
            listener(pod)
        if is_mirror_pod(pod):
            self._ensure_static_pod_manager().on_mirror_pod_event(pod, gone=gone)
            return
        worker = self._workers.get(pod.metadata.uid)
        if worker is None:
            if not gone:
                self._add_pod(pod)
            return
        try:
            if gone:
                worker.on_pod_deleted(pod)
            else:
                worker.update(pod)
        except Exception as error:  # noqa: BLE001  # `_report_failure` reports it
            self._report_failure(pod, error)
            worker.request_sync()

    def _add_pod(self, pod: Pod, attempts: int = 0) -> None:
        uid = pod.metadata.uid
        try:
            worker = self._new_worker(pod, self._manager)
            if uses_node_resources(pod):
                # The pod was admitted before this kubelet started, so count its resources before admitting
                # new pods.
                self._state.usage.add(worker.with_allocated_resources(pod))
        except Exception as error:  # noqa: BLE001  # reported and retried
            self._state.usage.remove(uid)
            if not attempts:
                self._report_failure(pod, error)
            self.call_later(RETRY.delay(attempts), lambda: self._retry_add_pod(pod, attempts + 1))
            return
        self._workers[uid] = worker
        worker.request_sync()

    def _retry_add_pod(self, pod: Pod, attempts: int) -> None:
        """Tries again to add the newest version of the pod, if the pod still exists and has no worker."""
        metadata = pod.metadata
        assert self._stream is not None
        current = self._stream.lister.get(metadata.namespace, metadata.name)
        if current is not None and current.metadata.uid == metadata.uid and metadata.uid not in self._workers:
            self._add_pod(current, attempts)

    def _report_failure(self, pod: Pod, error: Exception) -> None:
        self.log.error("pod could not be admitted", pod=pod.metadata.name, exc_info=error)
        reference = events.pod_reference(pod)
        self._state.record_warning(reference, events.FAILED_SYNC, f"error syncing pod: {error!r}")

    async def _remove_orphaned_sandboxes(self) -> None:
        """Remove the containers of pods that were deleted while the kubelet did not run."""
        try:
            for runtime in self._state.runtimes:
                for uid, sandbox_id in (await runtime.list_pod_sandboxes()).items():
                    if uid not in self._workers:
                        await runtime.stop_pod_sandbox(sandbox_id)
                        await runtime.remove_pod_sandbox(sandbox_id)
        except RuntimeServiceError as error:
            self.log.warning("deleted pods could not be cleaned up", error=str(error))
            self.call_later(RETRY.cap, lambda: self.start(self._remove_orphaned_sandboxes(), "clean up"))

    def _on_pod_dependency_changed(self, uid: str) -> None:
        worker = self._workers.get(uid)
        if worker is not None:
            worker.on_dependency_changed()

    def _on_rules_changed(self, is_affected: Callable[[str], bool]) -> None:
        """Containers that wait for a program, or that the previous one has crashed, start at once."""
        if self.is_stopping:
            return
        self._start_helper()
        for uid, worker in self._workers.items():
            if any(is_affected(each.image) for each in all_containers(worker.pod.spec)):
                self._state.reset_backoffs(uid)
                worker.on_dependency_changed()
                if self._state.guest is not None:
                    self.start(self._move_to_real_runtime(worker), f"move {worker.pod.metadata.name}")

    async def _move_to_real_runtime(self, worker: PodWorker) -> None:
        """A pod that was admitted without a program is simulated. It can still change if nothing of it has run."""
        guest, uid = self._state.guest, worker.pod.metadata.uid
        assert guest is not None
        while worker.is_busy and worker.stage is not PodWorkerLifecycleStage.TERMINATING:
            await self._state.clock.sleep(_BUSY_POLL_SECONDS)
        status = await guest.runtime.pod_status(uid)
        is_waiting = worker.stage is PodWorkerLifecycleStage.SYNC and not status.containers
        if (
            is_waiting
            and worker.is_guest
            and not guest.accepts(worker.pod)
            and self._workers.get(uid) is worker
        ):
            worker.stop_timers()
            if status.sandbox is not None:
                await guest.runtime.remove_pod_sandbox(status.sandbox.id)
            self._add_pod(worker.pod)

    def _on_container_event(self, event: ContainerEvent) -> None:
        self.request_sync(event.pod_uid)

    async def _find_inconsistencies(self, pods: Iterable[Pod] | None) -> list[str]:
        """Lists the differences between the kubelet's state and ``pods``, which defaults to its cached pods."""
        assert self._stream is not None
        sandboxes = {uid for each in self._state.runtimes for uid in await each.list_pod_sandboxes()}
        known = self._stream.lister.list() if pods is None else pods
        static = () if self._static is None else self._static.uids
        return list(
            comparer.describe_pod_state_mismatches(self._state, self._workers, sandboxes, known, static)
        )

    # Static pods

    def _ensure_static_pod_manager(self) -> StaticPodManager:
        if self._static is None:
            self._static = StaticPodManager(self._state, self._client, self)
        return self._static

    def _new_worker(self, pod: Pod, manager: StatusManager) -> PodWorker:
        guest = self._state.guest
        state = cast("NodeState", guest) if guest is not None and guest.accepts(pod) else self._state
        if (tracer := self.context.system.causes.tracer) is None:
            return PodWorker(pod, state, manager, self)
        return traced_pods.TracedPodWorker(tracer, pod, state, manager, self)

    def run_static_pod(self, pod: Pod, manager: StatusManager) -> None:
        worker = self._workers[pod.metadata.uid] = self._new_worker(pod, manager)
        worker.request_sync()

    def stop_static_pod(self, uid: str) -> None:
        self._workers[uid].on_pod_deleted(self._workers[uid].pod)

    # The node

    def _on_node_changed(self) -> None:
        self._set_pod_cidr(",".join(self._state.node.spec.pod_cidrs))

    def _set_pod_cidr(self, pod_cidr: str) -> None:
        """Wakes the pod workers once the node has a pod CIDR."""
        if self._state.set_pod_cidr(pod_cidr):
            assert self._heartbeat is not None
            self._heartbeat.trigger_heartbeat()
            for worker in self._workers.values():
                worker.request_sync()

    async def refetch_node(self) -> None:
        """Refreshes the Node from the API server. If it was deleted, the last known version is kept."""
        try:
            self._state.cache_node_if_newer(await self._client.get(Node, self._state.config.node_name))
        except ApiError as error:
            if not errors.is_not_found(error):
                raise

    # The WorkerHost interface, which pod workers, the heartbeat and watches use

    @property
    def log(self) -> Logger:
        return self.context.log

    @property
    def is_stopping(self) -> bool:
        return self.context.tasks.closed

    def start(self, work: Coroutine[Any, Any, None], name: str) -> asyncio.Task[None]:
        return self.context.tasks.start(work, name=name)

    def call_later(self, seconds: float, call: Callable[[], object]) -> Timer:
        return self.context.system.timers.call_later(seconds, self._call_unless_stopping, call)

    @property
    def timers(self) -> TimerScheduler:
        return self.context.system.timers

    def _call_unless_stopping(self, call: Callable[[], object]) -> None:
        if not self.is_stopping:
            call()

    def request_sync(self, uid: str) -> None:
        worker = self._workers.get(uid)
        if worker is not None:
            worker.request_sync()

    def pods(self) -> list[Pod]:
        return self._workers.pods()

    def evict(self, pod: Pod, reason: str, message: str, disruption: str) -> None:
        worker = self._workers.get(pod.metadata.uid)
        if worker is not None:
            worker.evict(reason, message, disruption)

    def remove_worker(self, uid: str) -> None:
        self._workers.pop(uid, None)
        if self._static is not None:
            self._static.on_pod_removed(uid)

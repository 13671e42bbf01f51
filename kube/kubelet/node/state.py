"""The state shared by a node's pods: the runtime, the clock, the event recorder and resource accounting."""

from collections.abc import Awaitable, Callable, Mapping
from typing import Final, Protocol

from msgspec import Struct

from kube.api.helpers.qos import GUARANTEED, get_pod_qos_class
from kube.api.types.core_v1 import Node, ObjectReference, Pod
from kube.base.clock import Clock, SteadyWallClock
from kube.base.unpatched import asyncio
from kube.client.event_broadcaster import SourceEventRecorder
from kube.client.events import NORMAL, WARNING
from kube.client.skipped_renewals import SkippedRenewals
from kube.client.typed import TypedClient
from kube.cri.interface import ImageService, PodStatus, RuntimeService, RuntimeServiceError
from kube.kubelet.backoff import RESTART_BACKOFF_RESET, PerKeyBackoff
from kube.kubelet.config import KubeletConfig
from kube.kubelet.containers.prober import ProbeRunner
from kube.kubelet.node.admission import NodeResourceUsage, PodAdmissionRejection, check_admission
from kube.kubelet.node.eviction import check_node_pressure
from kube.kubelet.node.pre_stop import PreStopHooks
from kube.kubelet.node.runtime_helper import RuntimeHelper
from kube.kubelet.node.sysctls import check_sysctls
from kube.kubelet.objects.manager import PodDependencyWatcher
lazy from kube.cri.streaming import StreamingService

NO_NODE: Final = Node()
NO_POD_CIDR: Final = "the node has no pod CIDR"
UsageProvider = Callable[[Pod, Node, str], Mapping[str, float]]
"""Returns a container's usage of each resource, in cores or bytes."""


class SimulatedUsageSource(Struct):
    """Holds an optional function that overrides the resource usage of simulated containers. All simulated
    nodes share one instance.
    """

    of: UsageProvider | None = None


class VolumeAttacher(Protocol):
    async def attach_pod_volumes(self, pod: Pod, wake: Callable[[str], None]) -> list[str]:
        """Attaches the pod's disks to its node. Returns a message for each disk that another node holds, and
        calls ``wake`` with the pod's uid when that disk is detached. Raises ApiError.
        """


class SimulationAnnotationProvider(Protocol):
    def script(self, pod: Pod) -> Mapping[str, str]:
        """The annotations that control the pod's simulated containers."""


class GuestPods(Protocol):
    """The ``NodeState`` of the simulated pods on a real node."""

    runtime: RuntimeService

    @property
    def streams(self) -> StreamingService: ...

    def accepts(self, pod: Pod) -> bool: ...


class NodeState:
    """The node's state, which survives a kubelet restart."""

    objects: PodDependencyWatcher
    """Watches the objects that pods are waiting for. It owns tasks, so it is recreated each time the kubelet starts."""

    def __init__(
        self,
        config: KubeletConfig,
        runtime: RuntimeService,
        images: ImageService,
        probes: ProbeRunner,
        *,
        recorder: SourceEventRecorder,
        clock: Clock,
        helper: Callable[[NodeState], RuntimeHelper] | None = None,
        registrar: TypedClient | None = None,
        simulation: SimulationAnnotationProvider | None = None,
        declared: SimulatedUsageSource | None = None,
        attacher: VolumeAttacher | None = None,
        explain_missing_program: Callable[[str], Awaitable[str]] | None = None,
        first_range: str = "",
        fallback_pod_cidr: str = "",
        host_network_ip: str = "",
        renewals: SkippedRenewals | None = None,
    ) -> None:
        self.config = config
        self.runtime = runtime
        self.images = images
        self.probes = probes
        self.recorder = recorder
        self.clock = clock
        self.steady = SteadyWallClock(clock)
        """The clock of probes, back-offs and retries. Timestamps come from ``clock``."""
        self.registrar = registrar
        """The client that registers the Node. Unlike the kubelet's client, it may set restricted labels."""
        self.declared = declared
        self.explain_missing_program = explain_missing_program
        """Returns why this node must not start an image, or an empty string."""
        self.on_rules_changed: Callable[[Callable[[str], bool]], None] = lambda _: None
        """Tells the running kubelet that the programs of some images have changed. Its argument selects them."""
        self.attacher = attacher
        """Without an attacher, pods start without waiting for their volumes to be attached."""
        self.first_range = first_range
        """The pod CIDR for the Node's first registration, or "". It is used only once, because another node
        may take the CIDR later.
        """
        self.fallback_pod_cidr = fallback_pod_cidr
        """The range of a simulated node whose control plane allocates none. It is not written to the Node."""
        self.host_network_ip = host_network_ip or config.node_ip
        """The address in the status of a hostNetwork pod."""
        self.simulation = simulation
        """Provides the annotations that control simulated pods."""
        self._last_script: tuple[Pod, Mapping[str, str]] | None = None
        """Caches the last argument and result of the ``script`` method, which is called several times per pod sync."""
        self.runtime_version = f"{runtime.name}://{runtime.version}"
        self.node = NO_NODE
        """The newest known version of the Node."""
        self.usage = NodeResourceUsage()
        self.deferred: dict[str, tuple[int, bool]] = {}
        """Maps the UID of each pod that is waiting for free node resources (to start or to resize) to a key
        that sorts the pods by priority.
        """
        self.pressures: frozenset[str] = frozenset()
        """The node's active pressure conditions, such as MemoryPressure and DiskPressure."""
        self.runtime_error = ""
        """The reason that the runtime can't run containers, or an empty string."""
        self.network_error = NO_POD_CIDR
        """The reason that pods can't get an IP address yet, or an empty string."""
        self.pre_stop_hooks = PreStopHooks(clock)
        self.renewals = renewals
        self.has_injected_fault = False
        self._change: asyncio.Event | None = None
        self._container_backoffs: dict[str, PerKeyBackoff] = {}
        self._image_backoffs: dict[str, PerKeyBackoff] = {}
        self.guest: GuestPods | None = None
        """Set if this node has real containers, but simulates the pods that have no program."""
        # The caller must pass ``helper`` if containers need files on disk.
        self.helper = (
            RuntimeHelper(runtime, images, self.script, clock, self.record_warning)
            if helper is None
            else helper(self)
        )

    @property
    def runtimes(self) -> tuple[RuntimeService, ...]:
        return (self.runtime,) if self.guest is None else (self.runtime, self.guest.runtime)

    def on_kubelet_start(self, objects: PodDependencyWatcher) -> None:
        """Resets the resource accounting when a kubelet starts."""
        self.objects = objects
        self.usage = NodeResourceUsage()

    def record_event(self, about: ObjectReference, reason: str, message: str) -> None:
        self.recorder.event(about, NORMAL, reason, message)

    def record_warning(self, about: ObjectReference, reason: str, message: str) -> None:
        self.recorder.event(about, WARNING, reason, message)

    def cache_node_if_newer(self, node: Node) -> bool:
        """Caches the Node if it is newer than the cached version, and returns whether it was newer.

        Versions can arrive out of order, because they come both from write responses and from the watch.
        """
        if (
            _resource_version(node) <= _resource_version(self.node)
            and node.metadata.uid == self.node.metadata.uid
        ):
            return False
        self.node = node
        self.notify_node_changed()
        return True

    def notify_node_changed(self) -> None:
        """Report that the Node or the images of the node have changed."""
        if self._change is not None:
            self._change.set()
        self.resume_renewals()

    def resume_renewals(self) -> None:
        """Makes sure that the next heartbeat is not skipped."""
        if self.renewals is not None:
            self.renewals.end_pause(self.config.node_name)

    async def wait_for_change(self) -> None:
        self._change = asyncio.Event()
        await self._change.wait()

    def admit(self, pod: Pod, *, is_room_made: bool = False) -> PodAdmissionRejection | None:
        """Returns None if the pod may run on this node, and otherwise the reason to reject it. The caller
        must add an admitted pod to ``self.usage``.
        """
        refusal, context = None, pod.spec.security_context
        if self.pressures:
            refusal = check_node_pressure(pod, self.pressures)
        if refusal is None and context is not None and context.sysctls:
            refusal = check_sysctls(pod, self.config.allowed_unsafe_sysctls)
        return refusal or check_admission(pod, self.node, self.usage, is_room_made=is_room_made)

    def script(self, pod: Pod) -> Mapping[str, str]:
        """The annotations that control the pod's simulated containers."""
        if self.simulation is None:
            return pod.metadata.annotations
        if self._last_script is None or self._last_script[0] is not pod:
            self._last_script = pod, self.simulation.script(pod)
        return self._last_script[1]

    def pod_ip(self, status: PodStatus) -> str:
        """Returns the pod's first IP address, or the node's address if the pod has no address of its own."""
        sandbox = status.sandbox
        return sandbox.ips[0] if sandbox is not None and sandbox.ips else self.config.node_ip

    def set_pod_cidr(self, pod_cidr: str) -> bool:
        """Passes the pod CIDR to the runtime, and returns whether the network became ready as a result."""
        if not pod_cidr or not self.network_error:
            return False
        try:
            for runtime in self.runtimes:
                runtime.set_pod_cidr(pod_cidr)
        except RuntimeServiceError as error:
            self.network_error = str(error)
            return False
        self.network_error = ""
        return True

    def container_backoff(self, uid: str) -> PerKeyBackoff:
        """Returns the restart back-off for a pod's containers, keyed by container name and image."""
        backoff = self._container_backoffs.get(uid)
        if backoff is None:
            backoff = self._container_backoffs[uid] = PerKeyBackoff(
                self.config.container_backoff_initial,
                self.config.container_backoff_max,
                forgotten=RESTART_BACKOFF_RESET,
            )
        return backoff

    def image_backoff(self, uid: str) -> PerKeyBackoff:
        """Returns the back-off for a pod's image pulls, keyed by image."""
        return self._image_backoffs.setdefault(uid, PerKeyBackoff())

    def pods_with_backoff(self) -> set[str]:
        """Returns the UIDs of the pods that have back-off state."""
        return {*self._container_backoffs, *self._image_backoffs}

    def defer_pod_until_resources_free(self, pod: Pod) -> None:
        """Queues the pod until the node has enough free resources. A pod that is already queued keeps its position."""
        rank = -(pod.spec.priority or 0), get_pod_qos_class(pod) != GUARANTEED
        self.deferred[pod.metadata.uid] = rank

    def deferred_pod_uids(self) -> list[str]:
        """Returns the UIDs of the pods that are waiting for free resources, highest priority first."""
        return sorted(self.deferred, key=self.deferred.__getitem__)

    def release_pod_resources(self, uid: str) -> None:
        """Frees the resources of a terminated pod and cancels its object watches."""
        self.usage.remove(uid)
        self.deferred.pop(uid, None)
        self.objects.forget_pod(uid)
        self.pre_stop_hooks.forget_pod(uid)

    def forget_pod(self, uid: str) -> None:
        """Drops all state of a deleted pod."""
        self.release_pod_resources(uid)
        self.reset_backoffs(uid)

    def reset_backoffs(self, uid: str) -> None:
        self._container_backoffs.pop(uid, None)
        self._image_backoffs.pop(uid, None)


def _resource_version(node: Node) -> int:
    return int(node.metadata.resource_version or 0)

"""What the pods of one node share: the runtime, the clock, the event recorder and the free resources."""

import asyncio
from collections.abc import Callable, Mapping
from typing import Final, Protocol

from msgspec import Struct

from kube.api.helpers.qos import GUARANTEED, pod_qos
from kube.api.types.core_v1 import Node, ObjectReference, Pod
from kube.base.clock import Clock
from kube.client.events import NORMAL, WARNING, EventRecorder
from kube.client.typed import TypedClient
from kube.cri.interface import ImageService, PodStatus, RuntimeService, RuntimeServiceError
from kube.kubelet.backoff import RESTARTS_FORGOTTEN, Backoff
from kube.kubelet.config import KubeletConfig
from kube.kubelet.containers.prober import ProbeRunner
from kube.kubelet.node.admission import Rejection, Usage, admit
from kube.kubelet.node.eviction import refuse_under_pressure
from kube.kubelet.node.runtime_helper import RuntimeHelper
from kube.kubelet.node.sysctls import refuse_sysctls
from kube.kubelet.objects.manager import ObjectManager

NO_NODE: Final = Node()
NO_POD_CIDR: Final = "the node has no pod CIDR"
Declare = Callable[[Pod, Node, str], Mapping[str, float]]
"""Returns the use of a container by resource, in processors and bytes."""


class DeclaredUsage(Struct):
    """The resource usage that API objects declare for simulated containers. All simulated nodes share one."""

    of: Declare | None = None


class Scripts(Protocol):
    def script(self, pod: Pod) -> Mapping[str, str]:
        """The annotations that control the pod's simulated containers."""


class NodeState:
    """Survives a restart of the kubelet, as a machine does."""

    objects: ObjectManager
    """Watches the objects that pods wait for. It has tasks, so each start of a kubelet makes a new one."""

    def __init__(
        self,
        config: KubeletConfig,
        runtime: RuntimeService,
        images: ImageService,
        probes: ProbeRunner,
        *,
        recorder: EventRecorder,
        clock: Clock,
        helper: "Callable[[NodeState], RuntimeHelper] | None" = None,
        registrar: TypedClient | None = None,
        simulation: Scripts | None = None,
        declared: DeclaredUsage | None = None,
        first_range: str = "",
    ) -> None:
        """``helper`` is needed if containers have files. ``registrar`` writes the Node in place of the kubelet, which
        may not set every label. ``simulation`` adds scripts to simulated pods.
        """
        self.config = config
        self.runtime = runtime
        self.images = images
        self.probes = probes
        self.recorder = recorder
        self.clock = clock
        self.registrar = registrar
        self.declared = declared
        self.first_range = first_range
        """The pod CIDR for a new Node, if it is known before the controller assigns one. It is used only once, because
        another node can get it after this one was deleted.
        """
        self._scripts = simulation
        self._last_script: tuple[Pod, Mapping[str, str]] | None = None
        """A pod and its script. Each pass of a pod's worker needs the script several times."""
        self.runtime_version = f"{runtime.name}://{runtime.version}"
        self.node = NO_NODE
        """The newest known version of the Node."""
        self.usage = Usage()
        self.deferred: dict[str, tuple[int, bool]] = {}
        """By uid, the pods that get resources, or more of them, when the node has room, and their rank."""
        self.pressures: frozenset[str] = frozenset()
        """The conditions that are true because memory or disk space runs out."""
        self.runtime_error = ""
        """Why the runtime can't run containers now, or ""."""
        self.network_error = NO_POD_CIDR
        """Why pods can't get an address yet, or ""."""
        self._change: asyncio.Event | None = None
        self._container_backoffs: dict[str, Backoff] = {}
        self._image_backoffs: dict[str, Backoff] = {}
        self.helper = RuntimeHelper(runtime, images, self.script) if helper is None else helper(self)

    def begin(self, objects: ObjectManager) -> None:
        """A kubelet starts. It counts the resources of the pods again."""
        self.objects = objects
        self.usage = Usage()

    def note(self, about: ObjectReference, reason: str, message: str) -> None:
        self.recorder.event(about, NORMAL, reason, message)

    def warn(self, about: ObjectReference, reason: str, message: str) -> None:
        self.recorder.event(about, WARNING, reason, message)

    def see(self, node: Node) -> bool:
        """Store a version of the Node if it is newer than the known one; returns whether it is.

        Versions can arrive out of order, because a write returns one and the watch delivers the same one.
        """
        if _revision(node) <= _revision(self.node) and node.metadata.uid == self.node.metadata.uid:
            return False
        self.node = node
        self.changed()
        return True

    def changed(self) -> None:
        """Report that the Node or the images of the node have changed."""
        if self._change is not None:
            self._change.set()

    async def next_change(self) -> None:
        self._change = asyncio.Event()
        await self._change.wait()

    def admit(self, pod: Pod, *, is_room_made: bool = False) -> Rejection | None:
        """None if the pod may run here; then the caller adds it to the usage."""
        refusal, context = None, pod.spec.security_context
        if self.pressures:
            refusal = refuse_under_pressure(pod, self.pressures)
        if refusal is None and context is not None and context.sysctls:
            refusal = refuse_sysctls(pod, self.config.allowed_unsafe_sysctls)
        return refusal or admit(pod, self.node, self.usage, is_room_made=is_room_made)

    def script(self, pod: Pod) -> Mapping[str, str]:
        """The annotations that control the pod's simulated containers."""
        if self._scripts is None:
            return pod.metadata.annotations
        if self._last_script is None or self._last_script[0] is not pod:
            self._last_script = pod, self._scripts.script(pod)
        return self._last_script[1]

    def pod_ip(self, status: PodStatus) -> str:
        """The first address of a pod. Without one of its own, it has the node's."""
        sandbox = status.sandbox
        return sandbox.ips[0] if sandbox is not None and sandbox.ips else self.config.node_ip

    def connect(self, pod_cidr: str) -> bool:
        """Give the runtime the range of the pods' addresses. Returns whether this makes the network ready."""
        if not pod_cidr or not self.network_error:
            return False
        try:
            self.runtime.set_pod_cidr(pod_cidr)
        except RuntimeServiceError as error:
            self.network_error = str(error)
            return False
        self.network_error = ""
        return True

    def container_backoff(self, uid: str) -> Backoff:
        """The back-off of a pod's containers. Its keys consist of name and image."""
        backoff = self._container_backoffs.get(uid)
        if backoff is None:
            backoff = self._container_backoffs[uid] = Backoff(
                self.config.container_backoff_initial,
                self.config.container_backoff_max,
                forgotten=RESTARTS_FORGOTTEN,
            )
        return backoff

    def image_backoff(self, uid: str) -> Backoff:
        """The back-off of a pod's image pulls, by image."""
        return self._image_backoffs.setdefault(uid, Backoff())

    def held(self) -> set[str]:
        """The uids of the pods that have a back-off."""
        return {*self._container_backoffs, *self._image_backoffs}

    def defer(self, pod: Pod) -> None:
        """Queue the pod until the node has room. If it is queued already, it keeps its place."""
        rank = -(pod.spec.priority or 0), pod_qos(pod) != GUARANTEED
        self.deferred[pod.metadata.uid] = rank

    def next_for_room(self) -> list[str]:
        """The uids of the pods that wait for room, in the order in which they may have it."""
        return sorted(self.deferred, key=self.deferred.__getitem__)

    def release(self, uid: str) -> None:
        """A pod has ended: free its resources, and stop waiting for objects on its behalf."""
        self.usage.remove(uid)
        self.deferred.pop(uid, None)
        self.objects.forget(uid)

    def forget(self, uid: str) -> None:
        """A pod has been deleted: forget everything about it."""
        self.release(uid)
        self._container_backoffs.pop(uid, None)
        self._image_backoffs.pop(uid, None)


def _revision(node: Node) -> int:
    return int(node.metadata.resource_version or 0)

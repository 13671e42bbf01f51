"""The pod properties that plugins use, parsed once and shared by equivalent pods.

Pods that share a ``PodSchedulingProperties`` object get the same filter and score results on every node
(KEP-5598). Units are millicores, bytes and counts, as in pkg/scheduler/framework/types.go.
"""

from collections.abc import Iterable, Mapping
from typing import Any, Final

import msgspec

from kube.api.helpers.pods import host_ports
from kube.api.helpers.resource_names import CPU, MEMORY
from kube.api.helpers.resources import pod_requests
from kube.api.helpers.volumes import uses_pvc_or_attachable_volume
from kube.api.types.core_v1 import Container, NodeSelector, Pod, PodSpec, PreferredSchedulingTerm, Toleration
from kube.apimachinery.quantity import NANO
from kube.base.cache import LruCache

DEFAULT_MILLI_CPU: Final = 100
DEFAULT_MEMORY: Final = 200 * 1024 * 1024
"""The requests that scoring assumes for a container that specifies no requests."""

MAX_AMOUNT: Final = 2**52
"""Amounts are capped at this value (4 PiB), so that they are exact as floats and their sums fit in 64 bits."""

_MILLI: Final = NANO // 1000
_DEFAULT_SCORING_REQUESTS: Final = {CPU: DEFAULT_MILLI_CPU * _MILLI, MEMORY: DEFAULT_MEMORY * NANO}
_CACHE_SIZE: Final = 1024
ANY_IP: Final = "0.0.0.0"

HostPort = tuple[str, str, int]
"""A host port as (IP, protocol, port)."""


def to_scheduler_units(name: str, nano: int) -> int:
    """Converts nano-units to the scheduler's unit for the resource, rounding up and clamping to the range 0
    to MAX_AMOUNT.
    """
    amount = -(-nano // (_MILLI if name == CPU else NANO))
    return max(min(amount, MAX_AMOUNT), 0)


def normalized_image_name(name: str) -> str:
    """Add the default tag to a name without tag and digest."""
    return f"{name}:latest" if name.rfind(":") <= name.rfind("/") else name


class PodSchedulingProperties:
    """The scheduling-relevant properties of a pod. Instances are immutable and compared by identity."""

    def __init__(self, pod: Pod, *, use_status: bool = False) -> None:
        spec = pod.spec
        requests = pod_requests(pod, use_status=use_status)
        self.requests: Mapping[str, int] = {
            name: amount for name, nano in requests.items() if (amount := to_scheduler_units(name, nano))
        }
        filled = requests
        if use_status or not all(map(_requests_cpu_and_memory, (*spec.init_containers, *spec.containers))):
            filled = pod_requests(pod, use_status=use_status, non_missing=_DEFAULT_SCORING_REQUESTS)
        self.non_zero_milli_cpu = to_scheduler_units(CPU, filled.get(CPU, 0))
        self.non_zero_memory = to_scheduler_units(MEMORY, filled.get(MEMORY, 0))
        self.host_ports: tuple[HostPort, ...] = tuple(
            dict.fromkeys(
                (port.host_ip or ANY_IP, port.protocol or "TCP", port.host_port) for port in host_ports(spec)
            )
        )
        self.tolerations: tuple[Toleration, ...] = spec.tolerations
        self.node_selector: Mapping[str, str] = spec.node_selector
        affinity = spec.affinity.node_affinity if spec.affinity is not None else None
        self.affinity: NodeSelector | None = None
        self.preferred: tuple[PreferredSchedulingTerm, ...] = ()
        if affinity is not None:
            self.affinity = affinity.required_during_scheduling_ignored_during_execution
            self.preferred = affinity.preferred_during_scheduling_ignored_during_execution
        self.images = tuple(normalized_image_name(image) for image in _pod_images(spec))
        self.uses_storage = uses_pvc_or_attachable_volume(pod)

    def has_same_requests_and_host_ports(self, other: PodSchedulingProperties) -> bool:
        """Returns whether both pods use the same node resources and host ports."""
        return (
            self.requests == other.requests
            and self.non_zero_milli_cpu == other.non_zero_milli_cpu
            and self.non_zero_memory == other.non_zero_memory
            and self.host_ports == other.host_ports
        )


def _requests_cpu_and_memory(container: Container) -> bool:
    return CPU in container.resources.requests and MEMORY in container.resources.requests


def _pod_images(spec: PodSpec) -> Iterable[str]:
    for container in spec.init_containers:
        yield container.image
    for container in spec.containers:
        yield container.image
    for volume in spec.volumes:
        if volume.image is not None and volume.image.reference:
            yield volume.image.reference


class PodSchedulingPropertiesCache:
    """An LRU cache that lets pods with equal scheduling requirements share one ``PodSchedulingProperties`` object."""

    def __init__(self) -> None:
        self._known: LruCache[Any, PodSchedulingProperties] = LruCache(_CACHE_SIZE, 8 << 20)
        self._last: tuple[PodSpec, PodSchedulingProperties] | None = None
        """Caches the last result, because pods from the same template share their spec and often arrive
        consecutively.
        """

    def get_scheduling_properties(self, pod: Pod) -> PodSchedulingProperties:
        """Returns the pod's ``PodSchedulingProperties``. For a pod that is being resized, they also account
        for the resources in the pod's status (KEP-1287).
        """
        if status_resources_differ_from_spec(pod):
            return PodSchedulingProperties(pod, use_status=True)
        claims = pod.status.node_allocatable_resource_claim_statuses
        if self._last is not None and self._last[0] is pod.spec and not claims:
            return self._last[1]
        key = pod_signature(pod)
        facts = self._known.get(key)
        if facts is None:
            facts = self._known[key] = PodSchedulingProperties(pod)
        else:
            self._known.move_to_end(key)
        if not claims:
            self._last = pod.spec, facts
        return facts


def status_resources_differ_from_spec(pod: Pod) -> bool:
    """Returns whether the resources in the pod's status differ from its spec, because a resize is in progress."""
    status = pod.status
    if not status.container_statuses:
        return False
    requested = {c.name: c.resources.requests for c in (*pod.spec.containers, *pod.spec.init_containers)}
    for each in (*status.container_statuses, *status.init_container_statuses):
        wanted = requested.get(each.name)
        if each.allocated_resources and each.allocated_resources != wanted:
            return True
        if each.resources is not None and each.resources.requests and each.resources.requests != wanted:
            return True
    return False


def pod_signature(pod: Pod) -> Any:
    """Returns a hashable key. Pods with equal keys can share one ``PodSchedulingProperties`` object."""
    spec = pod.spec
    rest: Any = None
    if spec.affinity is not None or spec.tolerations or spec.volumes or spec.resources is not None:
        rest = msgspec.msgpack.encode(
            (
                spec.affinity.node_affinity if spec.affinity is not None else None,
                spec.tolerations,
                [volume.image.reference for volume in spec.volumes if volume.image is not None],
                uses_pvc_or_attachable_volume(pod),
                spec.resources,
            )
        )
    claims: Any = pod.status.node_allocatable_resource_claim_statuses
    return (
        tuple(_container_signature(container) for container in spec.containers),
        tuple((_container_signature(c), c.restart_policy) for c in spec.init_containers)
        if spec.init_containers
        else (),
        tuple(spec.node_selector.items()),
        tuple(spec.overhead.items()),
        rest,
        msgspec.msgpack.encode(claims) if claims else b"",
    )


def _container_signature(container: Container) -> Any:
    ports = container.ports
    return (
        container.image,
        tuple(container.resources.requests.items()),
        tuple((p.host_ip, p.protocol, p.host_port) for p in ports if p.host_port) if ports else (),
    )


class PodInfo(msgspec.Struct, eq=False, gc=False):
    """A pod as it is passed to scheduler plugins."""

    pod: Pod
    """The Pod object."""
    facts: PodSchedulingProperties

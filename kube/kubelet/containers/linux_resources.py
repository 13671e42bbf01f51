"""Converts container and pod resources to cgroup settings. Does no I/O.

Follows pkg/kubelet/cm/helpers_linux.go, pkg/kubelet/qos/policy.go, and ``generateLinuxContainerResources`` in
pkg/kubelet/kuberuntime.
"""

from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from kube.api.helpers.pods import is_mirror_pod, is_static_pod
from kube.api.helpers.qos import get_pod_qos_class
from kube.api.helpers.resources import (
    all_containers_have_limit,
    is_pod_level_requests_set,
    pod_limits,
    pod_requests,
    sum_container_requests,
)
from kube.api.types.core_v1 import Container, Pod, PodStatus
from kube.apimachinery.quantity import Quantity, parse_quantity
from kube.cri.linux import LinuxContainerResources
from kube.kubelet.container import is_sidecar

MIN_SHARES: Final = 2
MAX_SHARES: Final = 262_144
QUOTA_PERIOD: Final = 100_000
"""The CFS quota period in microseconds."""
MIN_QUOTA: Final = 1000
GUARANTEED_OOM_SCORE: Final = -997
BEST_EFFORT_OOM_SCORE: Final = 1000
_CRITICAL_PRIORITY: Final = 2_000_000_000
_NODE_CRITICAL: Final = "system-node-critical"
_NANOS_PER_MILLI: Final = 10**6
_NANOS_PER_UNIT: Final = 10**9
_NO_STATUS: Final = PodStatus()


def milli_cpu_to_shares(milli: int) -> int:
    return min(max(milli * 1024 // 1000, MIN_SHARES), MAX_SHARES)


def milli_cpu_to_quota(milli: int) -> int:
    """Converts millicores to a CFS quota. Returns 0 if there is no limit."""
    return max(milli * QUOTA_PERIOD // 1000, MIN_QUOTA) if milli else 0


def build_linux_container_resources(
    pod: Pod, container: Container, memory_capacity: int
) -> LinuxContainerResources:
    """Returns a container's cgroup settings. Pod-level limits apply if the container has no limit.
    ``memory_capacity`` is the node's memory in bytes.
    """
    requests, limits = container.resources.requests, container.resources.limits
    of_pod: Mapping[str, Quantity] = {} if pod.spec.resources is None else pod.spec.resources.limits
    cpu = _get_quantity_in_units(limits, "cpu", _NANOS_PER_MILLI) or _get_quantity_in_units(
        of_pod, "cpu", _NANOS_PER_MILLI
    )
    return LinuxContainerResources(
        cpu_shares=milli_cpu_to_shares(
            _get_quantity_in_units(requests, "cpu", _NANOS_PER_MILLI) if "cpu" in requests else cpu
        ),
        cpu_quota=milli_cpu_to_quota(cpu),
        cpu_period=QUOTA_PERIOD,
        memory_limit_in_bytes=_get_quantity_in_units(limits, "memory")
        or _get_quantity_in_units(of_pod, "memory"),
        oom_score_adj=compute_oom_score_adjustment(pod, container, memory_capacity),
    )


def build_pod_cgroup_resources(pod: Pod) -> LinuxContainerResources:
    """Returns the settings for a pod's cgroup. The cgroup gets a CPU or memory limit only if the pod sets
    one, or if all of its containers do.
    """
    qos = get_pod_qos_class(pod)
    if qos == "BestEffort":
        return LinuxContainerResources(cpu_shares=MIN_SHARES)
    limits = pod_limits(replace(pod, status=_NO_STATUS))  # use only the limits in the spec
    cpu, memory = limits.get("cpu", 0) // _NANOS_PER_MILLI, limits.get("memory", 0) // _NANOS_PER_UNIT
    spec = pod.spec
    own = () if spec.resources is None else spec.resources.limits
    is_cpu_limited = "cpu" in own or all_containers_have_limit(spec, "cpu")
    is_memory_limited = "memory" in own or all_containers_have_limit(spec, "memory")
    return LinuxContainerResources(
        cpu_shares=milli_cpu_to_shares(pod_requests(pod).get("cpu", 0) // _NANOS_PER_MILLI),
        cpu_quota=milli_cpu_to_quota(cpu) if is_cpu_limited else 0,
        cpu_period=QUOTA_PERIOD if is_cpu_limited else 0,
        memory_limit_in_bytes=memory if is_memory_limited else 0,
    )


def cgroup_parent(root: str, pod: Pod) -> str:
    """Returns the path of a pod's cgroup under its QoS class, or an empty string if ``root`` is empty."""
    qos = get_pod_qos_class(pod)
    folder = "" if qos == "Guaranteed" else f"/{qos.lower()}"
    return f"{root}/kubepods{folder}/pod{pod.metadata.uid}" if root else ""


def compute_oom_score_adjustment(pod: Pod, container: Container, memory_capacity: int) -> int:
    """Returns the container's oom_score_adj. The OOM killer kills processes with higher scores first."""
    if is_node_critical(pod):
        return GUARANTEED_OOM_SCORE
    qos = get_pod_qos_class(pod)
    if qos != "Burstable":
        return GUARANTEED_OOM_SCORE if qos == "Guaranteed" else BEST_EFFORT_OOM_SCORE
    rest = _leftover_memory_per_container(pod)
    capacity = max(memory_capacity, 1)
    score = 1000 - 1000 * (_get_quantity_in_units(container.resources.requests, "memory") + rest) // capacity
    if is_sidecar(container) and any(each.name == container.name for each in pod.spec.init_containers):
        least = min(_get_quantity_in_units(each.resources.requests, "memory") for each in pod.spec.containers)
        score = min(score, 1000 - 1000 * (least + rest) // capacity)
    return min(max(score, 1000 + GUARANTEED_OOM_SCORE), BEST_EFFORT_OOM_SCORE - 1)


def is_node_critical(pod: Pod) -> bool:
    return is_critical_pod(pod) and pod.spec.priority_class_name == _NODE_CRITICAL


def is_critical_pod(pod: Pod) -> bool:
    """Returns whether a pod is critical: a static pod, a mirror pod, or a pod with system-critical priority."""
    return is_mirror_pod(pod) or is_static_pod(pod) or (pod.spec.priority or 0) >= _CRITICAL_PRIORITY


def _leftover_memory_per_container(pod: Pod) -> int:
    """Subtracts the containers' memory requests from the pod-level memory request, and divides the rest by
    the number of containers.
    """
    spec = pod.spec
    if spec.resources is None or not is_pod_level_requests_set(spec):
        return 0
    whole = _get_quantity_in_units(spec.resources.requests, "memory")
    if not whole:
        return 0
    assigned = sum_container_requests(spec).get("memory", 0) // _NANOS_PER_UNIT
    return (whole - assigned) // (len(spec.containers) + len(spec.init_containers))


def _get_quantity_in_units(quantities: Mapping[str, Quantity], name: str, unit: int = _NANOS_PER_UNIT) -> int:
    """Returns the named quantity divided by ``unit`` and rounded up, or 0 if it is missing. ``unit`` is in
    nano-units: 10**9 gives bytes or cores, and 10**6 gives millicores.
    """
    found = quantities.get(name)
    return 0 if found is None else -(-parse_quantity(found) // unit)

"""Finds the node resources that are running out, and ranks pods for eviction. Does no I/O.

Semantics: pkg/kubelet/eviction with its default thresholds, which are all hard thresholds.
"""

from collections.abc import Collection, Iterable, Mapping
from typing import Final

import msgspec

from kube.api.helpers.nodes import DISK_PRESSURE, MEMORY_PRESSURE, PID_PRESSURE
from kube.api.helpers.pods import DISRUPTION_TARGET, with_condition
from kube.api.helpers.qos import get_pod_qos_class
from kube.api.helpers.resources import pod_requests
from kube.api.helpers.taints import MEMORY_PRESSURE as MEMORY_PRESSURE_TAINT
from kube.api.helpers.taints import NO_SCHEDULE, tolerates_taint
from kube.api.types.core_v1 import Pod, PodCondition, PodStatus, Taint
from kube.apimachinery.quantity import Quantity, QuantityFormat, format_quantity, parse_quantity
from kube.apimachinery.time import time_from_unix_seconds
from kube.kubelet.containers.linux_resources import is_critical_pod
from kube.kubelet.node.admission import PodAdmissionRejection
from kube.kubelet.thresholds import DEFAULT_EVICTION_HARD, resolve_threshold

SHUTDOWN_MESSAGE: Final = "Pod was terminated in response to imminent node shutdown."
MEMORY: Final = "memory"
STORAGE: Final = "ephemeral-storage"
INODES: Final = "inodes"
PIDS: Final = "pids"
_SIGNALS: Final = frozendict(
    {
        "memory.available": (MEMORY, MEMORY_PRESSURE),
        "nodefs.available": (STORAGE, DISK_PRESSURE),
        "nodefs.inodesFree": (INODES, DISK_PRESSURE),
        "imagefs.available": (STORAGE, DISK_PRESSURE),
        "imagefs.inodesFree": (INODES, DISK_PRESSURE),
        "pid.available": (PIDS, PID_PRESSURE),
    }
)
"""Maps each eviction signal to the resource that it measures and the node condition that it sets. The entries
are in priority order.
"""
_MAX_DEFAULT_DISK_THRESHOLD: Final = 2**30
"""Caps the default thresholds for disk space. A node shares its disk with the host, where 15 % can be many
gigabytes that a developer doesn't have free.
"""


class SignalObservation(msgspec.Struct, frozen=True):
    """The observed value of an eviction signal, in bytes, inodes or processes."""

    available: int
    capacity: int


class StarvedResource(msgspec.Struct, frozen=True):
    """A resource whose available amount is below its eviction threshold."""

    resource: str
    condition: str
    threshold: int
    available: int


def check_node_pressure(pod: Pod, pressures: Collection[str]) -> PodAdmissionRejection | None:
    """Returns a rejection if the node's pressure conditions forbid starting the pod. If memory pressure is
    the only condition, only BestEffort pods are rejected.
    """
    if is_critical_pod(pod):
        return None
    if set(pressures) == {MEMORY_PRESSURE}:
        taint = Taint(key=MEMORY_PRESSURE_TAINT, effect=NO_SCHEDULE)
        if get_pod_qos_class(pod) != "BestEffort" or tolerates_taint(pod.spec.tolerations, taint):
            return None
    return PodAdmissionRejection("Evicted", f"The node had condition: [{' '.join(sorted(pressures))}]. ")


def find_starved_resources(
    observed: Mapping[str, SignalObservation], overrides: Mapping[str, str]
) -> list[StarvedResource]:
    """Compares each signal with its valid threshold in ``overrides``, or else with its default threshold."""
    found = []
    for signal, (resource, condition) in _SIGNALS.items():
        if (seen := observed.get(signal)) is None:
            continue
        limit = resolve_threshold(overrides[signal], seen.capacity) if signal in overrides else None
        if limit is None:
            limit = resolve_threshold(DEFAULT_EVICTION_HARD[signal], seen.capacity) or 0
            if resource == STORAGE:
                limit = min(limit, _MAX_DEFAULT_DISK_THRESHOLD)
        if limit > 0 and seen.available < limit:
            found.append(StarvedResource(resource, condition, limit, seen.available))
    return found


def rank_for_eviction(pods: Iterable[Pod], usage: Mapping[str, int], resource: str) -> list[Pod]:
    """Sorts pods into eviction order. Pods that use more than they request come first. Ties go to the lowest
    priority, and then to the largest excess. ``usage`` maps each pod UID to its usage of the resource.
    """

    def eviction_sort_key(pod: Pod) -> tuple[bool, int, int]:
        above = usage.get(pod.metadata.uid, 0) - pod_requests(pod).get(resource, 0) // 10**9
        return above <= 0, pod.spec.priority or 0, -above

    return sorted(pods, key=eviction_sort_key)


def eviction_message(found: StarvedResource, pod: Pod, usage: Mapping[str, int]) -> str:
    """Builds the eviction message. ``usage`` maps each container name to the bytes that it uses."""
    style = QuantityFormat.BINARY_SI if found.resource in (MEMORY, STORAGE) else QuantityFormat.DECIMAL_SI
    text = (
        f"The node was low on resource: {found.resource}. Threshold quantity: {_format_amount(found.threshold, style)}, "
        f"available: {_format_amount(found.available, style)}. "
    )
    for container in (*pod.spec.containers, *pod.spec.init_containers):
        request = container.resources.requests.get(found.resource, Quantity("0"))
        used = usage.get(container.name, 0)
        if used * 10**9 > parse_quantity(request):
            text += (
                f"Container {container.name} was using {_format_amount(used, style)}, request is {request}, "
                f"has larger consumption of {found.resource}. "
            )
    return text


def add_disruption_condition(status: PodStatus, message: str, generation: int, now: float) -> PodStatus:
    """Adds the DisruptionTarget condition to the status of a pod that is evicted for node pressure,
    preempted by a critical pod, or ended with its node.
    """
    condition = PodCondition(
        type=DISRUPTION_TARGET,
        observed_generation=generation,
        status="True",
        reason="TerminationByKubelet",
        message=message,
    )
    return with_condition(status, condition, time_from_unix_seconds(now))


def _format_amount(amount: int, style: QuantityFormat) -> str:
    """Formats an amount as ``1234Ki`` for bytes, or as ``1234`` for counts."""
    if style is QuantityFormat.BINARY_SI:
        amount = amount // 1024 * 1024
    return format_quantity(amount * 10**9, style)

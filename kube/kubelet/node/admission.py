"""Decides whether a node admits a pod that was bound to it. Does no I/O.

Semantics: pkg/kubelet/lifecycle/predicate.go. The kubelet repeats the scheduler's checks of resources, node
affinity, ports and NoExecute taints against the pods that are actually on the node. It reports the first
check that fails.
"""

from collections.abc import Container, Iterator
from typing import Final

import msgspec

from kube.api.helpers.node_affinity import matches_node_selector_and_affinity
from kube.api.helpers.pods import host_ports, is_phase_terminal
from kube.api.helpers.resource_names import may_be_dra_resource
from kube.api.helpers.resources import Amounts, add_amounts, pod_requests, to_amounts
from kube.api.helpers.taints import find_untolerated_taint
from kube.api.types.core_v1 import Node, Pod, PodSpec

PodPort = tuple[str, str, int]
"""A host port as (protocol, host IP, port number)."""

ANY_ADDRESS: Final = "0.0.0.0"


class PodAdmissionRejection(msgspec.Struct, frozen=True):
    reason: str
    message: str


class NodeResourceUsage:
    """The resources and host ports that the admitted pods of a node use."""

    def __init__(self) -> None:
        self.pods: dict[str, tuple[Amounts, tuple[PodPort, ...]]] = {}
        self.amounts: Amounts = {}
        self.ports: dict[PodPort, str] = {}
        self._cached_requests: tuple[Pod, Amounts] | None = None
        self._allocatable: tuple[Node, Amounts] | None = None

    def get_allocatable(self, node: Node) -> Amounts:
        """The node's allocatable resources, cached until the Node changes."""
        if self._allocatable is None or self._allocatable[0] is not node:
            self._allocatable = node, to_amounts(node.status.allocatable)
        return self._allocatable[1]

    def get_pod_requests(self, pod: Pod) -> Amounts:
        """Returns the pod's resource requests. The last result is cached, because each pod is looked up twice
        in a row.
        """
        if self._cached_requests is None or self._cached_requests[0] is not pod:
            self._cached_requests = pod, pod_requests(pod)
        return self._cached_requests[1]

    def add(self, pod: Pod) -> None:
        if pod.metadata.uid in self.pods:
            self.remove(pod.metadata.uid)
        requests, ports = self.get_pod_requests(pod), list_pod_host_ports(pod.spec)
        self._cached_requests = None
        self.pods[pod.metadata.uid] = requests, ports
        for name, amount in requests.items():
            self.amounts[name] = self.amounts.get(name, 0) + amount
        for port in ports:
            self.ports[port] = pod.metadata.uid

    def describe_usage_mismatches(
        self, wanted: NodeResourceUsage, passed_over: Container[str]
    ) -> Iterator[str]:
        """Describes each difference between the recorded usage and ``wanted``. Pods whose UIDs are in
        ``passed_over`` are ignored.
        """
        for uid in sorted({*self.pods, *wanted.pods}):
            if uid not in passed_over and self.pods.get(uid) != wanted.pods.get(uid):
                yield f"pod {uid} is counted with {self.pods.get(uid)}, not with {wanted.pods.get(uid)}"
        sums: Amounts = {}
        for requests, _ in self.pods.values():
            add_amounts(sums, requests)
        for name in sorted({*sums, *self.amounts}):
            if sums.get(name, 0) != self.amounts.get(name, 0):
                yield f"{name} is summed up to {self.amounts.get(name, 0)}, not to {sums.get(name, 0)}"
        ports = {port for _, taken in self.pods.values() for port in taken}
        for port in sorted(ports ^ self.ports.keys()):
            yield f"host port {port} is {'free' if port in ports else 'taken'}, and should not be"

    def remove(self, uid: str) -> None:
        """Forget a pod. Unknown uids are ignored."""
        taken = self.pods.pop(uid, None)
        if taken is None:
            return
        requests, ports = taken
        for name, amount in requests.items():
            self.amounts[name] -= amount
        for port in ports:
            if self.ports.get(port) == uid:
                del self.ports[port]


def uses_node_resources(pod: Pod) -> bool:
    """Returns whether the pod's API status shows that it was admitted and has not terminated."""
    return pod.status.start_time is not None and not is_phase_terminal(pod.status.phase)


def list_pod_host_ports(spec: PodSpec) -> tuple[PodPort, ...]:
    return tuple((port.protocol, port.host_ip or ANY_ADDRESS, port.host_port) for port in host_ports(spec))


def check_admission(
    pod: Pod, node: Node, usage: NodeResourceUsage, *, is_room_made: bool = False
) -> PodAdmissionRejection | None:
    """Returns a rejection, or None if the pod may run. The caller must add an admitted pod to ``usage``. If
    ``is_room_made`` is true, the check for free resources is skipped.
    """
    os = pod.spec.os
    if os is not None and os.name != node.status.node_info.operating_system:
        return PodAdmissionRejection(
            "PodOSNotSupported", "Failed to admit pod as the OS field doesn't match node OS"
        )
    refusal = None if is_room_made else _check_free_resources(pod, node, usage)
    return (
        refusal
        or _check_node_affinity(pod, node)
        or _check_host_ports(pod, usage)
        or _check_taints(pod, node)
    )


def _out_of_resource_rejection(name: str, requested: int, used: int, capacity: int) -> PodAdmissionRejection:
    return PodAdmissionRejection(
        f"OutOf{name}",
        f"Node didn't have enough resource: {name}, requested: {requested}, used: {used}, capacity: {capacity}",
    )


def resource_shortfall(pod: Pod, node: Node, usage: NodeResourceUsage) -> Amounts:
    """Returns the additional amount of each resource that the node would need to fit the pod."""
    allocatable = usage.get_allocatable(node)
    lacking = {
        name: requested + usage.amounts.get(name, 0) - allocatable.get(name, 0)
        for name, requested in usage.get_pod_requests(pod).items()
        if requested > allocatable.get(name, 0) - usage.amounts.get(name, 0)
        and requested
        and (name in allocatable or not may_be_dra_resource(name))
    }
    count = (len(usage.pods) + 1) * 10**9 - allocatable.get("pods", 0)
    return {"pods": count, **lacking} if count > 0 else lacking


def find_capacity_shortfall(pod: Pod, node: Node, usage: NodeResourceUsage) -> str:
    """Returns why a resized pod would not fit even if it were alone on the node, or an empty string.

    Since Kubernetes 1.36, the API server rejects such a resize.
    """
    requests, allocatable = usage.get_pod_requests(pod), usage.get_allocatable(node)
    for name in ("memory", "cpu"):
        requested, capacity = requests.get(name, 0), allocatable.get(name, 0)
        if requested > capacity:
            unit = nanounits_per_display_unit(name)
            return (
                f"Node didn't have enough capacity: {name}, "
                f"requested: {-(-requested // unit)}, capacity: {capacity // unit}"
            )
    return ""


def _check_free_resources(pod: Pod, node: Node, usage: NodeResourceUsage) -> PodAdmissionRejection | None:
    lacking = resource_shortfall(pod, node, usage)
    if not lacking:
        return None
    allocatable = usage.get_allocatable(node)
    if "pods" in lacking:
        return _out_of_resource_rejection("pods", 1, len(usage.pods), allocatable.get("pods", 0) // 10**9)
    name = min(lacking, key=lambda each: _RESOURCE_CHECK_ORDER.get(each, len(_RESOURCE_CHECK_ORDER)))
    requested, used = usage.get_pod_requests(pod)[name], usage.amounts.get(name, 0)
    unit = nanounits_per_display_unit(name)
    return _out_of_resource_rejection(
        name, -(-requested // unit), -(-used // unit), allocatable.get(name, 0) // unit
    )


def nanounits_per_display_unit(name: str) -> int:
    """Returns the number of nano-units in the unit that messages use for this resource: a millicore for CPU,
    and 1 for other resources.
    """
    return 10**6 if name == "cpu" else 10**9


_RESOURCE_CHECK_ORDER: Final = {"cpu": 0, "memory": 1, "ephemeral-storage": 2}


def _build_predicate_rejection(name: str, why: str) -> PodAdmissionRejection:
    return PodAdmissionRejection(name, f"Predicate {name} failed: {why}")


def _check_node_affinity(pod: Pod, node: Node) -> PodAdmissionRejection | None:
    if matches_node_selector_and_affinity(pod.spec, node):
        return None
    return _build_predicate_rejection("NodeAffinity", "node(s) didn't match Pod's node affinity/selector")


def _check_host_ports(pod: Pod, usage: NodeResourceUsage) -> PodAdmissionRejection | None:
    if usage.ports:
        for protocol, address, number in list_pod_host_ports(pod.spec):
            for other_protocol, other_address, other_number in usage.ports:
                overlap = address == other_address or ANY_ADDRESS in (address, other_address)
                if number == other_number and protocol == other_protocol and overlap:
                    return _build_predicate_rejection(
                        "NodePorts", "node(s) didn't have free ports for the requested pod ports"
                    )
    return None


def _check_taints(pod: Pod, node: Node) -> PodAdmissionRejection | None:
    taints = node.spec.taints
    if taints and find_untolerated_taint(taints, pod.spec.tolerations, ("NoExecute",)) is not None:
        return _build_predicate_rejection(
            "TaintToleration", "node(s) had taints that the pod didn't tolerate"
        )
    return None

"""Tracks which nodes are unneeded and for how long.

The behavior follows cluster-autoscaler's core/scaledown/planner and simulator/drainability.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final

from kube.api.helpers.nodes import is_control_plane_node
from kube.api.helpers.pods import AUTOSCALER_DAEMONSET_POD, is_mirror_pod
from kube.api.helpers.resource_names import CPU, MEMORY
from kube.api.types.core_v1 import Node, Pod
from kube.api.types.policy_v1 import PodDisruptionBudget
from kube.apimachinery.labels import matches_if_selector_is_valid
from kube.apimachinery.meta.accessor import controller_of
from kube.apimachinery.time import to_seconds
from kube.autoscaler.scale_up import get_resource_amount, pod_age
from kube.autoscaler.snapshot import PlacementSnapshot
from kube.client.cache.lister import Lister

_PREFIX: Final = "cluster-autoscaler.kubernetes.io"
SAFE_TO_EVICT: Final = f"{_PREFIX}/safe-to-evict"
SCALE_DOWN_DISABLED: Final = f"{_PREFIX}/scale-down-disabled"
_SAFE_VOLUMES_ANNOTATION: Final = f"{_PREFIX}/safe-to-evict-local-volumes"
_REPLICATING_OWNER_KINDS: Final = frozenset({"ReplicationController", "Job", "ReplicaSet", "StatefulSet"})
_LONG_TERMINATING_SECONDS: Final = 30

RECHECK_TIMEOUT: Final = 300.0
"""The seconds before an unremovable node is checked again (--unremovable-node-recheck-timeout)."""
SYSTEM_POD_TIMEOUT: Final = 3600.0
"""A kube-system pod without a PodDisruptionBudget blocks the removal of its node until the pod is this old."""
_MAX_NEW_UNNEEDED_PER_SCAN: Final = 20
"""The maximum number of nodes that can become unneeded in one scan."""


def is_daemon_or_mirror_pod(pod: Pod) -> bool:
    """Returns whether the pod is a mirror or DaemonSet pod, which is deleted with its node instead of being moved."""
    owner = controller_of(pod.metadata)
    is_daemon = owner is not None and owner.kind == "DaemonSet"
    return is_daemon or is_mirror_pod(pod) or pod.metadata.annotations.get(AUTOSCALER_DAEMONSET_POD) == "true"


def is_long_terminating(pod: Pod, now: float) -> bool:
    """Returns whether the pod is so far past its grace period that its kubelet will probably never remove it."""
    deleted, grace = pod.metadata.deletion_timestamp, pod.spec.termination_grace_period_seconds
    return deleted is not None and (
        to_seconds(deleted) + (30 if grace is None else grace) + _LONG_TERMINATING_SECONDS < now
    )


def pods_to_move(pods: Iterable[Pod]) -> list[Pod]:
    """Returns the pods that need room on other nodes. A terminating pod needs none for itself."""
    return [pod for pod in pods if not is_daemon_or_mirror_pod(pod) and not pod.metadata.deletion_timestamp]


def compute_node_utilization(snapshot: PlacementSnapshot, node: Node, now: float) -> float:
    """Returns the requested fraction of the node's GPUs or, without GPUs, the larger of the CPU and memory
    fractions.
    """
    allocatable = node.status.allocatable
    gpus = [name for name in allocatable if name.endswith("/gpu") and get_resource_amount(allocatable, name)]
    pods = snapshot.pods_on(node.metadata.name)
    requests = [snapshot.pod_requests(pod) for pod in pods if not is_long_terminating(pod, now)]
    return max(
        sum(each.get(resource, 0) for each in requests) / (get_resource_amount(allocatable, resource) or 1)
        for resource in gpus or (CPU, MEMORY)
    )


def find_eviction_blocker(pod: Pod, budgets: Mapping[str, int], now: float) -> str:
    """Returns why the pod must not be evicted, or "". ``budgets`` maps the pod's PodDisruptionBudgets to
    their allowed disruptions.
    """
    annotations, owner = pod.metadata.annotations, controller_of(pod.metadata)
    if annotations.get(SAFE_TO_EVICT) == "true":
        return ""
    if owner is None or owner.kind not in _REPLICATING_OWNER_KINDS:
        return "is not replicated"
    if pod.metadata.namespace == "kube-system" and not budgets:
        # An old system pod is movable whatever the rules below would say.
        return (
            ""
            if pod_age(pod, now) > SYSTEM_POD_TIMEOUT
            else "is in kube-system and has no PodDisruptionBudget"
        )
    if annotations.get(SAFE_TO_EVICT) == "false":
        return f"has the annotation {SAFE_TO_EVICT}=false"
    safe = annotations.get(_SAFE_VOLUMES_ANNOTATION, "").split(",")
    for volume in pod.spec.volumes:
        is_on_disk = volume.empty_dir is not None and volume.empty_dir.medium != "Memory"
        if (is_on_disk or volume.host_path is not None) and volume.name not in safe:
            return f"has the local volume {volume.name}"
    exhausted = (name for name, allowed in budgets.items() if allowed < 1)
    return next((f"is protected by PodDisruptionBudget {name}" for name in exhausted), "")


class ScaleDownPlanner:
    def __init__(
        self, snapshot: PlacementSnapshot, budgets: Lister[PodDisruptionBudget], threshold: float
    ) -> None:
        self._snapshot = snapshot
        self._budgets = budgets
        self._threshold = threshold
        self.unneeded: dict[str, float] = {}
        """Maps each unneeded node to the time when it became unneeded. All these nodes can be removed
        together, because their pods fit on the remaining nodes.
        """
        self.unremovable: dict[str, tuple[str, float]] = {}
        """Maps each underutilized node that cannot be removed to the reason and the time of the next check."""

    async def update(self, candidates: Iterable[Node], leaving: Collection[str], now: float) -> None:
        """Recomputes which nodes are unneeded. ``leaving`` names the nodes already being drained, whose pods
        also need room.
        """
        snapshot, before = self._snapshot, self.unneeded
        underused = [
            node.metadata.name
            for node in candidates
            if node.metadata.annotations.get(SCALE_DOWN_DISABLED) != "true"
            and not is_control_plane_node(node.metadata.labels)
            and compute_node_utilization(snapshot, node, now) <= self._threshold
        ]
        # Nodes that were unneeded in the previous scan go first, so that the choice is stable from scan to
        # scan.
        rank = {name: index for index, name in enumerate(before)}
        underused.sort(
            key=lambda name: (bool(pods_to_move(snapshot.pods_on(name))), rank.get(name, len(rank)))
        )
        unneeded: dict[str, float] = {}
        known, self.unremovable = self.unremovable, {}
        disrupted: Counter[str] = Counter()
        destinations = {node.metadata.name for node in snapshot.nodes()} - set(leaving)
        with snapshot.temporary_changes():
            for name in leaving:
                pods = pods_to_move(snapshot.pods_on(name))
                snapshot.remove_node(name)
                await snapshot.schedule_until_first_failure(pods, destinations)
            for name in underused:
                # Neither wait may grow by a step of the wall clock backwards.
                if name in known and now < known[name][1] <= now + RECHECK_TIMEOUT:
                    self.unremovable[name] = known[name]
                elif len(unneeded) < len(before) + _MAX_NEW_UNNEEDED_PER_SCAN:
                    if reason := await self._simulate_removal(name, destinations, disrupted, now):
                        self.unremovable[name] = reason, now + RECHECK_TIMEOUT
                    else:
                        unneeded[name] = min(before.get(name, now), now)
        self.unneeded = unneeded

    async def _simulate_removal(
        self, name: str, destinations: set[str], disrupted: Counter[str], now: float
    ) -> str:
        """Simulates moving the node's pods to other nodes. Returns why that fails, or "" on success.
        ``disrupted`` counts the simulated evictions per PodDisruptionBudget.
        """
        snapshot = self._snapshot
        pods = pods_to_move(snapshot.pods_on(name))
        uids: list[str] = []
        for pod in snapshot.pods_on(name):
            if is_daemon_or_mirror_pod(pod) or is_long_terminating(pod, now):
                continue
            budgets = self._find_matching_pdbs(pod)
            left = {
                each.metadata.name: each.status.disruptions_allowed - disrupted[each.metadata.uid]
                for each in budgets
            }
            if reason := find_eviction_blocker(pod, left, now):
                return f"pod {pod.metadata.namespace}/{pod.metadata.name} {reason}"
            uids += (each.metadata.uid for each in budgets if not pod.metadata.deletion_timestamp)
        mark = snapshot.savepoint()
        snapshot.remove_node(name)
        if (stuck := await snapshot.schedule_until_first_failure(pods, destinations)) is not None:
            snapshot.revert_to_savepoint(mark)
            return f"pod {stuck.metadata.namespace}/{stuck.metadata.name} fits on no other node"
        disrupted.update(uids)
        return ""

    def _find_matching_pdbs(self, pod: Pod) -> Sequence[PodDisruptionBudget]:
        return [
            budget
            for budget in self._budgets.objects_in_namespace(pod.metadata.namespace).values()
            if matches_if_selector_is_valid(budget.spec.selector, pod.metadata.labels)
        ]

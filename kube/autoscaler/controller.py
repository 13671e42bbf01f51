"""The autoscaler's scan: scale up for unschedulable pods, then scale down.

The behavior follows RunOnce in cluster-autoscaler 1.34, with its default flags.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from math import inf
from typing import Any, Final

from kube.api.helpers.nodes import ZONE_LABEL, is_node_ready
from kube.api.helpers.taints import NO_SCHEDULE, NOT_READY, has_taint
from kube.api.types import apps_v1, core_v1, resource_v1, storage_v1
from kube.api.types.core_v1 import Node, Pod
from kube.api.types.policy_v1 import PodDisruptionBudget
from kube.autoscaler import scale_up
from kube.autoscaler.actuator import DELETION_CANDIDATE, NodeDeletionActuator
from kube.autoscaler.provider import CloudProvider
from kube.autoscaler.scale_down import ScaleDownPlanner, is_long_terminating, pods_to_move
from kube.autoscaler.snapshot import PlacementSnapshot
from kube.base.logging import get_logger
from kube.client.events import NORMAL
from kube.controllers.framework.interface import Environment, Result, Watch
from kube.controllers.nodelifecycle.pods import INDEX
from kube.kubelet.simulated.node_groups import (
    MAX_NODE_PROVISION_SECONDS,
    AutoscalerOptions,
    NodeGroup,
    find_node_group,
)
from kube.kubelet.simulated.node_templates import model_groups_on_adopted_nodes

SCAN_QUEUE_KEY: Final = "/scan"
"""The work queue key that triggers a scan. All other keys are names of nodes that are being deleted."""
SCAN_INTERVAL: Final = 10.0
_NEW_POD_GRACE_SECONDS: Final = 2.0
"""Scale-up waits for the next scan if all unschedulable pods are younger than this, because more pods are
likely to follow.
"""
_SCALE_DOWN_UNREADY_SECONDS: Final = 1200.0
_DELAY_AFTER_FAILURE: Final = 180.0
_MAX_DELETIONS: Final = 10
_MAX_TAINT_UPDATES_PER_SCAN: Final = 10
_OK_UNREADY_COUNT: Final = 3
_MAX_UNREADY_SHARE: Final = 0.45

_KINDS_USED_IN_SIMULATION: Final = (
    *(apps_v1.DaemonSet, PodDisruptionBudget, core_v1.Namespace),
    *(core_v1.PersistentVolume, core_v1.PersistentVolumeClaim, storage_v1.StorageClass),
    *(storage_v1.CSIDriver, storage_v1.CSINode, storage_v1.CSIStorageCapacity, storage_v1.VolumeAttachment),
    *(resource_v1.DeviceClass, resource_v1.ResourceClaim, resource_v1.ResourceSlice),
)

_LOG: Final = get_logger(__name__)

Members = Mapping[str, Sequence[Node]]
"""Maps each node group to its nodes, including starting nodes and excluding nodes that are being deleted."""


class ClusterAutoscaler:
    name = "cluster-autoscaler"
    workers = 1

    def __init__(
        self,
        environment: Environment,
        provider: CloudProvider,
        groups: Sequence[NodeGroup],
        options: AutoscalerOptions | None,
        **profiles: Any,
    ) -> None:
        """``profiles`` holds keyword arguments for the simulated ``Scheduler``."""
        self._environment = environment
        self._provider = provider
        self._all_groups = groups
        self._options = options = options or AutoscalerOptions()
        listers = environment.listers
        self._snapshot = PlacementSnapshot(listers.lister, environment.rest, **profiles)
        self._planner = ScaleDownPlanner(
            self._snapshot, listers.lister(PodDisruptionBudget), options.scale_down_utilization_threshold
        )
        self._actuator = NodeDeletionActuator(environment, provider)
        self._last_scale_up = -inf
        self._unhelped: set[str] = set()
        """The UIDs of the pods that already received a NotTriggerScaleUp event."""
        self._has_changed = self._is_scanning = False
        self._is_healthy = True

    @property
    def _groups(self) -> list[NodeGroup]:
        return [group for group in self._all_groups if group.max is not None]

    def watches(self) -> Sequence[Watch[Any]]:
        others = (Watch[Any](kind, self._schedule_scan) for kind in _KINDS_USED_IN_SIMULATION)
        return (Watch(Node, self._on_node_changed), Watch(Pod, self._schedule_scan, INDEX), *others)

    def _on_node_changed(self, old: Node | None, new: Node | None) -> Iterable[str]:
        if new is None or (is_node_ready(new) and not has_taint(new.spec.taints, NOT_READY, NO_SCHEDULE)):
            node = new or old
            assert node is not None
            self._provider.upcoming.pop(node.metadata.name, None)
        return self._schedule_scan(old, new)

    def _schedule_scan(self, _old: object, _new: object) -> Iterable[str]:
        self._has_changed = True
        if not self._is_scanning:
            self._is_scanning = True
            self._environment.enqueue_after(SCAN_QUEUE_KEY, SCAN_INTERVAL)
        return ()

    async def reconcile(self, key: str) -> Result:
        if key != SCAN_QUEUE_KEY:
            return await self._actuator.continue_deletion(key)
        self._has_changed = False
        is_waiting = await self._run_autoscaling_pass()
        # Stop scanning when there is nothing to do, so that an idle cluster uses no CPU.
        self._is_scanning = bool(
            is_waiting
            or self._has_changed
            or self._provider.upcoming
            or self._actuator.deletions
            or self._planner.unneeded
            or self._planner.unremovable
        )
        return Result(SCAN_INTERVAL if self._is_scanning else None)

    async def _run_autoscaling_pass(self) -> bool:
        """Scales the node groups up and down once. Returns whether time alone may change the outcome, because
        pods are waiting for a node or are about to count as long terminating.
        """
        snapshot, upcoming = self._snapshot, self._provider.upcoming
        for name, each in tuple(upcoming.items()):
            if self._environment.monotonic() - each.since > MAX_NODE_PROVISION_SECONDS:
                await self._actuator.delete_node(name)
        starting = {name: each.node for name, each in upcoming.items()}
        await snapshot.update()
        self._all_groups = model_groups_on_adopted_nodes(self._all_groups, snapshot.nodes())
        members = self._nodes_by_group(starting)
        if not self._check_enough_nodes_ready(starting):
            self._planner.unneeded = {}
            return False
        pods = list(filter(scale_up.is_unschedulable, snapshot.pods()))
        with snapshot.temporary_changes():
            for name, node in starting.items():
                snapshot.remove_node(name)
                snapshot.add_node(node)
            if not await self._scale_up(members, await scale_up.filter_out_schedulable(snapshot, pods)):
                self._restore_minimum_group_sizes(members)
            await self._scale_down(members, starting)
        now = self._environment.now()
        return bool(pods) or any(
            pod.metadata.deletion_timestamp and not is_long_terminating(pod, now) for pod in snapshot.pods()
        )

    def _nodes_by_group(self, starting: Mapping[str, Node]) -> Members:
        members: dict[str, list[Node]] = {group.name: [] for group in self._groups}
        for name, node in (
            {each.metadata.name: each for each in self._snapshot.nodes()} | {**starting}
        ).items():
            group = find_node_group(self._all_groups, name, node.metadata.labels)
            if group is not None and group.name in members and name not in self._actuator.deletions:
                members[group.name].append(node)
        return members

    def _check_enough_nodes_ready(self, starting: Mapping[str, Node]) -> bool:
        nodes = self._snapshot.nodes()
        unready = sum(not is_node_ready(node) and node.metadata.name not in starting for node in nodes)
        is_healthy = unready <= max(_OK_UNREADY_COUNT, _MAX_UNREADY_SHARE * len(nodes))
        if self._is_healthy and not is_healthy:
            _LOG.warning("the autoscaler pauses, because too many nodes are not Ready", unready=unready)
        self._is_healthy = is_healthy
        return is_healthy

    async def _scale_up(self, members: Members, pods: Sequence[Pod]) -> bool:
        """Scales up at most one node group, and returns whether it did."""
        now, recorder = self._environment.now(), self._environment.recorder
        pods = [pod for pod in pods if not scale_up.is_scale_up_delayed(pod, now)]
        if all(scale_up.pod_age(pod, now) < _NEW_POD_GRACE_SECONDS for pod in pods):
            return False
        full = [group for group in self._groups if len(members[group.name]) >= (group.max or 0)]
        options = [
            await scale_up.estimate_scale_up(
                self._snapshot, group, _count_nodes_by_zone(members[group.name]), pods
            )
            for group in self._groups
            if group not in full
        ]
        if not (options := [option for option in options if option.pods]):
            counts = {
                "max node group size reached": len(full),
                "node group(s) didn't fit": len(self._groups) - len(full),
            }
            reasons = ", ".join(f"{count} {reason}" for reason, count in counts.items() if count)
            for pod in pods:
                if pod.metadata.uid not in self._unhelped:
                    recorder.event(
                        pod, NORMAL, "NotTriggerScaleUp", f"pod didn't trigger scale-up: {reasons}"
                    )
            self._unhelped = {pod.metadata.uid for pod in pods}
            return False
        best = scale_up.choose_best_option(options, self._options.expanders, self._environment.rng)
        group, size = best.group, len(members[best.group.name])
        self._provider.create(group, best.zones)
        self._last_scale_up = self._environment.monotonic()
        change = f"[{{{group.name} {size}->{size + len(best.zones)} (max: {group.max})}}]"
        for pod in best.pods:
            recorder.event(pod, NORMAL, "TriggeredScaleUp", f"pod triggered scale-up: {change}")
        return True

    def _restore_minimum_group_sizes(self, members: Members) -> None:
        """Adds nodes to groups that fell below their minimum size, as a cloud's autoscaling group does."""
        for group in self._groups:
            zones = _count_nodes_by_zone(members[group.name])
            while zones.total() < group.min:
                zone = group.zones_by_fewest_nodes(zones)[0]
                zones[zone] += 1
                self._provider.create(group, (zone,))

    async def _scale_down(self, members: Members, starting: Mapping[str, Node]) -> None:
        planner, actuator, now = self._planner, self._actuator, self._environment.now()
        spare = {group.name: len(members[group.name]) - group.min for group in self._groups}
        nodes = {
            node.metadata.name: (node, group)
            for group, each in members.items()
            for node in each
            if node.metadata.name not in starting
        }
        await planner.update(
            (node for node, group in nodes.values() if spare[group] > 0), actuator.deletions, now
        )
        cool_down_end = max(
            self._last_scale_up + self._options.delay_after_add, actuator.last_failure + _DELAY_AFTER_FAILURE
        )
        if self._environment.monotonic() >= cool_down_end:
            for name, since in planner.unneeded.items():
                node, group = nodes[name]
                is_due = now - since >= (
                    self._options.unneeded_time if is_node_ready(node) else _SCALE_DOWN_UNREADY_SECONDS
                )
                is_drain = bool(pods_to_move(self._snapshot.pods_on(name)))
                is_busy = len(actuator.deletions) >= _MAX_DELETIONS or (
                    is_drain and any(each.is_drain for each in actuator.deletions.values())
                )
                if is_due and not is_busy and spare[group] > 0:
                    spare[group] -= 1
                    await actuator.start_node_deletion(node, is_drain=is_drain)
        writes = 0
        for name, (node, _) in nodes.items():
            if name not in actuator.deletions and writes < _MAX_TAINT_UPDATES_PER_SCAN:
                taint = DELETION_CANDIDATE if name in planner.unneeded else ""
                writes += await actuator.set_taint(node, taint, planner.unremovable.get(name, ("",))[0])


def _count_nodes_by_zone(nodes: Iterable[Node]) -> Counter[str]:
    return Counter(node.metadata.labels.get(ZONE_LABEL, "") for node in nodes)

"""NodeVolumeLimits: rejects a node if the pod's volumes would exceed a driver's limit in the node's CSINode.
Also rejects a node that lacks a needed driver, if that driver sets ``preventPodSchedulingIfMissing``
(KEP-5030).

Semantics: pkg/scheduler/framework/plugins/nodevolumelimits.
"""

from typing import Any, Final

import numpy as np

from kube.api.helpers.csi_migration import find_csi_migrated_plugin
from kube.api.helpers.volumes import iter_pod_pvcs, uses_pvc_or_attachable_volume
from kube.api.types.core_v1 import PersistentVolumeClaim, Pod
from kube.api.types.storage_v1 import CSIDriver, CSINode, VolumeAttachment
from kube.client.cache.lister import Lister
from kube.scheduler.cache.columns import Bools, Ints, NodeColumns, RowView
from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.framework.cycle_state import CycleState
from kube.scheduler.framework.events import ActionType, ClusterEvent, ClusterEventWithHint, EventResource
from kube.scheduler.framework.handle import FrameworkHandle
from kube.scheduler.framework.interface import VectorPlugin
from kube.scheduler.framework.status import SKIP, SUCCESS, Status, unresolvable, unschedulable
from kube.scheduler.plugins.volumes.attached import AttachedVolumeTracker, Volumes
from kube.scheduler.plugins.volumes.hints import pvc_event_with_hint

_NO_LIMIT: Final = 1 << 31
_VOLUME_LIMIT_EXCEEDED_CODE: Final = 1
_FIRST_MISSING_DRIVER_CODE: Final = 2
"""Rejection code 2 means that a node lacks the pod's first CSI driver, 3 its second driver, and so on."""


class NodeVolumeLimits(VectorPlugin):
    name = "NodeVolumeLimits"
    reads_pods = True
    rejection = unschedulable("node(s) exceed max volume count")

    def __init__(self, handle: FrameworkHandle) -> None:
        self._attached = AttachedVolumeTracker(handle)
        self._limits: dict[str, dict[str, int]] = {}
        """The volume limits, by node name and driver."""
        self._columns: dict[str, Ints] = {}
        """Caches each driver's per-node limits until a node or a limit changes."""
        self._structure = -1
        self._claims: Lister[PersistentVolumeClaim] = handle.lister(PersistentVolumeClaim)
        self._drivers: Lister[CSIDriver] = handle.lister(CSIDriver)
        self._nodes: Lister[CSINode] = handle.lister(CSINode)
        for node in self._nodes:
            self.object_changed(None, node)

    def object_changed(self, old: Any, new: Any) -> None:
        obj = old if new is None else new
        if not isinstance(obj, CSINode):
            self._attached.object_changed(old, new)
            return
        self._columns.clear()
        self._limits.pop(obj.metadata.name, None)
        if new is not None and (limits := _volume_limits(new)):
            self._limits[obj.metadata.name] = limits

    def sign_pod(self, pod: PodInfo) -> tuple[()] | None:
        return None if self._applies_to_pod(pod) else ()

    def _applies_to_pod(self, pod: PodInfo) -> bool:
        return pod.facts.uses_storage and (
            bool(self._limits)
            or any(driver.spec.prevent_pod_scheduling_if_missing for driver in self._drivers)
        )

    def pre_filter(self, state: CycleState, pod: PodInfo) -> tuple[None, Status]:
        if not self._applies_to_pod(pod):
            return None, SKIP
        namespace = pod.pod.metadata.namespace
        for name, is_ephemeral in iter_pod_pvcs(pod.pod):
            # A missing ephemeral PVC is left to VolumeBinding, which runs later and says who creates it.
            if not is_ephemeral and self._claims.get(namespace, name) is None:
                missing = f'persistentvolumeclaim "{name}" not found'
                return None, unresolvable(f"looking up PVC {namespace}/{name}: {missing}")
        state.write(self.name, self._attached.get_pod_volumes(pod.pod))
        return None, SUCCESS

    def filter_all(self, state: CycleState, pod: PodInfo, view: RowView) -> Ints:  # noqa: ARG002  # required by the interface
        wanted: Volumes = state.read(self.name)
        codes = np.where(self._nodes_over_limit(wanted, view), _VOLUME_LIMIT_EXCEEDED_CODE, 0)
        for code, driver in enumerate(self._required_drivers(wanted), _FIRST_MISSING_DRIVER_CODE):
            codes[self._nodes_without_driver(driver, view.columns)] = code
        return codes[view.rows]

    codes_of = filter_all

    def status_of(self, state: CycleState, pod: PodInfo, code: int) -> Status:  # noqa: ARG002  # required by the interface
        if code == _VOLUME_LIMIT_EXCEEDED_CODE:
            return self.rejection
        driver = self._required_drivers(state.read(self.name))[code - _FIRST_MISSING_DRIVER_CODE]
        return unschedulable(f"{driver} CSI driver is not installed on the node")

    def _required_drivers(self, wanted: Volumes) -> list[str]:
        """Returns the drivers of these volumes that must be installed on the node."""
        found = (self._drivers.get("", name) for name in sorted(set(wanted.values())))
        return [each.metadata.name for each in found if each and each.spec.prevent_pod_scheduling_if_missing]

    def _nodes_without_driver(self, driver: str, columns: NodeColumns) -> Bools:
        lacking = np.ones(columns.size, np.bool_)
        for node in self._nodes:
            row = columns.row_of.get(node.metadata.name)
            if row is not None and any(each.name == driver for each in node.spec.drivers):
                lacking[row] = False
        return lacking

    def _nodes_over_limit(self, wanted: Volumes, view: RowView) -> Bools:
        rejected: Bools = np.zeros(view.columns.size, np.bool_)
        for driver in set(wanted.values()):
            present, limits = (
                self._attached.volume_counts_for_driver(driver),
                self._limits_for_driver(driver, view.columns),
            )
            if present is None:
                present = np.zeros_like(limits)
            volumes = [volume for volume, of in wanted.items() if of == driver]
            over = present[: view.columns.size] + len(volumes) > limits
            for row in np.flatnonzero(over & ~rejected).tolist():
                there = self._attached.pod_volumes_on_node(row)
                more = sum(volume not in there for volume in volumes)
                rejected[row] = more and present.item(row) + more > limits.item(row)
        return rejected

    def _limits_for_driver(self, driver: str, columns: NodeColumns) -> Ints:
        if self._structure != columns.structure:
            self._structure = columns.structure
            self._columns.clear()
        found = self._columns.get(driver)
        if found is None:
            found = self._columns[driver] = np.full(columns.size, _NO_LIMIT, np.int64)
            for node, limits in self._limits.items():
                if driver in limits and node in columns.row_of:
                    found[columns.row_of[node]] = limits[driver]
        return found

    def events_to_register(self) -> tuple[ClusterEventWithHint, ...]:
        return (
            ClusterEventWithHint(ClusterEvent(EventResource.CSI_NODE, ActionType.ADD)),
            ClusterEventWithHint(
                ClusterEvent(EventResource.CSI_NODE, ActionType.UPDATE_OTHER), _allows_more_volumes
            ),
            ClusterEventWithHint(
                ClusterEvent(EventResource.CSI_DRIVER, ActionType.UPDATE_OTHER | ActionType.DELETE)
            ),
            ClusterEventWithHint(
                ClusterEvent(EventResource.ASSIGNED_POD, ActionType.DELETE), _deleted_pod_used_storage
            ),
            pvc_event_with_hint(ActionType.ADD),
            ClusterEventWithHint(
                ClusterEvent(EventResource.VOLUME_ATTACHMENT, ActionType.DELETE), _may_use_same_driver
            ),
        )


def _volume_limits(node: CSINode) -> dict[str, int]:
    found = ((driver.name, driver.allocatable) for driver in node.spec.drivers)
    return {name: limit.count for name, limit in found if limit is not None and limit.count is not None}


def _allows_more_volumes(_: Pod, old: CSINode, node: CSINode) -> bool:
    if {each.name for each in node.spec.drivers} - {each.name for each in old.spec.drivers}:
        return True
    before = _volume_limits(old)
    return any(limit > before.get(driver, 0) for driver, limit in _volume_limits(node).items())


def _deleted_pod_used_storage(_: Pod, deleted: Pod, __: Any) -> bool:
    return uses_pvc_or_attachable_volume(deleted)


def _may_use_same_driver(pod: Pod, deleted: VolumeAttachment, _: Any) -> bool:
    """Returns whether the pod has a PVC, or an in-tree volume that is migrated to the attachment's driver."""
    plugins = filter(None, map(find_csi_migrated_plugin, pod.spec.volumes))
    return any(iter_pod_pvcs(pod)) or any(each.driver == deleted.spec.attacher for each in plugins)

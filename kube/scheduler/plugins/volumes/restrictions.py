"""VolumeRestrictions: a ReadWriteOncePod PVC can be used by only one pod, and some disks can't be shared by
pods on a node.

Semantics: pkg/scheduler/framework/plugins/volumerestrictions.
"""

from collections.abc import Iterable
from typing import Any, Final

import numpy as np
from msgspec import Struct

from kube.api.types.core_v1 import PersistentVolumeClaim, Pod, Volume
from kube.client.cache.lister import Lister
from kube.scheduler.cache.columns import Ints, RowView
from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.framework.cycle_state import CycleState
from kube.scheduler.framework.events import ActionType, ClusterEvent, ClusterEventWithHint, EventResource
from kube.scheduler.framework.handle import FrameworkHandle
from kube.scheduler.framework.interface import VectorPlugin
from kube.scheduler.framework.status import SKIP, SUCCESS, Status, unresolvable, unschedulable
from kube.scheduler.plugins.volumes.hints import pvc_event_with_hint

READ_WRITE_ONCE_POD: Final = "ReadWriteOncePod"

_STATUSES: Final = {
    1: unschedulable("node(s) had no available disk"),
    2: unschedulable(
        "node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode already in-use by another pod"
    ),
}
_DISK, _CLAIM = _STATUSES


class _ReadWriteOncePodPvcState(Struct):
    names: frozenset[str]
    """The names of the pod's ReadWriteOncePod PVCs."""
    users: int
    """How many times other pods use these PVCs."""


class VolumeRestrictions(VectorPlugin):
    name = "VolumeRestrictions"
    reads_pods = True

    def __init__(self, handle: FrameworkHandle) -> None:
        self._columns = handle.columns
        self._claims: Lister[PersistentVolumeClaim] = handle.lister(PersistentVolumeClaim)

    def sign_pod(self, pod: PodInfo) -> tuple[()] | None:
        if not pod.facts.uses_storage:
            return ()
        own = self._exclusive_pvc_names(pod.pod)
        return (
            None
            if own or isinstance(own, str) or any(map(_disk_ids_with_shareable_flag, pod.pod.spec.volumes))
            else ()
        )

    def _exclusive_pvc_names(self, pod: Pod) -> frozenset[str] | str:
        """Returns the names of the pod's ReadWriteOncePod PVCs, or an error message if a PVC is missing."""
        own = []
        for name in _pvc_names(pod):
            claim = self._claims.get(pod.metadata.namespace, name)
            if claim is None:
                return f'persistentvolumeclaim "{name}" not found'
            if READ_WRITE_ONCE_POD in claim.spec.access_modes:
                own.append(name)
        return frozenset(own)

    def pre_filter(self, state: CycleState, pod: PodInfo) -> tuple[None, Status]:
        own = self._exclusive_pvc_names(pod.pod)
        if isinstance(own, str):
            return None, unresolvable(own)
        namespace, volumes = pod.pod.metadata.namespace, self._columns.volumes
        users = sum(any(True for _ in volumes.nodes_using_pvc(f"{namespace}/{name}")) for name in own)
        if not users and not any(map(_disk_ids_with_shareable_flag, pod.pod.spec.volumes)):
            return None, SKIP
        state.write(self.name, _ReadWriteOncePodPvcState(own, users))
        return None, SUCCESS

    def add_pod(self, state: CycleState, pod: PodInfo, added: Pod, row: int) -> bool:  # noqa: ARG002  # required by the interface
        return self._update_exclusive_pvc_user_count(state, pod, added, 1)

    def remove_pod(self, state: CycleState, pod: PodInfo, removed: Pod, row: int) -> bool:  # noqa: ARG002  # required by the interface
        return self._update_exclusive_pvc_user_count(state, pod, removed, -1)

    def _update_exclusive_pvc_user_count(
        self, state: CycleState, pod: PodInfo, other: Pod, sign: int
    ) -> bool:
        claims: _ReadWriteOncePodPvcState = state.read(self.name)
        if not claims.names or other.metadata.namespace != pod.pod.metadata.namespace:
            return False
        shared = sum(name in claims.names for name in _pvc_names(other))
        claims.users += sign * shared
        return shared > 0

    def filter_all(self, state: CycleState, pod: PodInfo, view: RowView) -> Ints:
        claims: _ReadWriteOncePodPvcState = state.read(self.name)
        codes = np.full(view.size, _CLAIM if claims.users > 0 else 0, np.int64)
        if any(map(_disk_ids_with_shareable_flag, pod.pod.spec.volumes)):
            pods = self._columns.volumes.pods
            for index, row in enumerate(view.row_numbers()):
                if any(_have_disk_conflict(pod.pod, other) for other in pods.get(row, {}).values()):
                    codes[index] = _DISK
        return codes

    codes_of = filter_all

    def status_of(self, state: CycleState, pod: PodInfo, code: int) -> Status:  # noqa: ARG002  # required by the interface
        return _STATUSES[code]

    def events_to_register(self) -> tuple[ClusterEventWithHint, ...]:
        return (
            ClusterEventWithHint(
                ClusterEvent(EventResource.ASSIGNED_POD, ActionType.DELETE), _pod_deletion_frees_volume
            ),
            ClusterEventWithHint(ClusterEvent(EventResource.NODE, ActionType.ADD)),
            pvc_event_with_hint(ActionType.ADD),
        )


def _pvc_names(pod: Pod) -> Iterable[str]:
    """Returns the pod's PVC names. Generic ephemeral volumes are skipped, because no other pod can use them."""
    sources = (volume.persistent_volume_claim for volume in pod.spec.volumes)
    return [source.claim_name for source in sources if source is not None]


def _disk_ids_with_shareable_flag(volume: Volume) -> list[tuple[Any, bool]]:
    """Returns (disk ID, whether pods on one node can share the disk) pairs for a volume."""
    if (gce := volume.gce_persistent_disk) is not None:
        return [(("gce", gce.pd_name), gce.read_only)]
    if (aws := volume.aws_elastic_block_store) is not None:
        # An EBS disk can't be shared, even read-only.
        return [(("aws", aws.volume_id), False)]
    if (iscsi := volume.iscsi) is not None:
        return [(("iscsi", iscsi.iqn), iscsi.read_only)]
    if (rbd := volume.rbd) is not None:
        # One common Ceph monitor is enough for a conflict, so each monitor gets an ID.
        return [(("rbd", monitor, rbd.pool, rbd.image), rbd.read_only) for monitor in rbd.monitors]
    return []


def _have_disk_conflict(pod: Pod, other: Pod) -> bool:
    """Returns whether both pods use the same disk and at least one of them writes to it."""
    taken = [disk for volume in other.spec.volumes for disk in _disk_ids_with_shareable_flag(volume)]
    return any(
        identity == theirs and not (shared and also_shared)
        for volume in pod.spec.volumes
        for identity, shared in _disk_ids_with_shareable_flag(volume)
        for theirs, also_shared in taken
    )


def _pod_deletion_frees_volume(pod: Pod, deleted: Pod, _: Any) -> bool:
    """Returns whether the deleted pod used a PVC or a disk that the pending ``pod`` needs."""
    return pod.metadata.namespace == deleted.metadata.namespace and (
        _have_disk_conflict(pod, deleted) or not set(_pvc_names(pod)).isdisjoint(_pvc_names(deleted))
    )

"""VolumeZone: restricts a pod to nodes in the zone and region given by its volumes' labels.

Semantics: pkg/scheduler/framework/plugins/volumezone.
"""

from collections.abc import Iterator
from typing import Any, Final

import numpy as np

from kube.api.helpers.nodes import REGION_LABEL, ZONE_LABEL
from kube.api.helpers.volumes import WAIT_FOR_FIRST_CONSUMER, get_pvc_storage_class_name
from kube.api.types.core_v1 import PersistentVolume, PersistentVolumeClaim, Pod
from kube.api.types.storage_v1 import StorageClass
from kube.client.cache.lister import Lister
from kube.scheduler.cache.columns import Bools, NodeColumns, RowView
from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.framework.cycle_state import CycleState
from kube.scheduler.framework.events import ActionType, ClusterEvent, ClusterEventWithHint, EventResource
from kube.scheduler.framework.handle import FrameworkHandle
from kube.scheduler.framework.interface import VectorPlugin
from kube.scheduler.framework.status import SKIP, SUCCESS, Status, unresolvable
from kube.scheduler.plugins.volumes.hints import pvc_event_with_hint

VOLUME_TOPOLOGY_LABELS: Final = frozendict(
    {
        "failure-domain.beta.kubernetes.io/zone": ZONE_LABEL,
        "failure-domain.beta.kubernetes.io/region": REGION_LABEL,
        ZONE_LABEL: ZONE_LABEL,
        REGION_LABEL: REGION_LABEL,
    }
)
"""Maps each volume topology label to its current name. If a node lacks a deprecated beta label, the current
name is checked instead.
"""

Zones = tuple[str, frozenset[str]]
"""A topology label and the values that a node may have for it."""


class VolumeZone(VectorPlugin):
    name = "VolumeZone"
    rejection = unresolvable("node(s) had no available volume zone")

    def __init__(self, handle: FrameworkHandle) -> None:
        self._claims: Lister[PersistentVolumeClaim] = handle.lister(PersistentVolumeClaim)
        self._volumes: Lister[PersistentVolume] = handle.lister(PersistentVolume)
        self._classes: Lister[StorageClass] = handle.lister(StorageClass)

    def sign_pod(self, pod: PodInfo) -> tuple[()] | None:
        """Returns the cache key for the pod's results, or None to disable caching."""
        # All pods whose volumes have no zone labels get the same results.
        return () if not pod.facts.uses_storage or self._pod_volume_zones(pod.pod) == [] else None

    def pre_filter(self, state: CycleState, pod: PodInfo) -> tuple[None, Status]:
        zones = self._pod_volume_zones(pod.pod)
        if isinstance(zones, str):
            return None, unresolvable(zones)
        state.write(self.name, zones)
        return None, SUCCESS if zones else SKIP

    def _pod_volume_zones(self, pod: Pod) -> list[Zones] | str:
        """Returns the zones of the pod's volumes, or the reason that the pod is unschedulable."""
        zones: list[Zones] = []
        for source in (volume.persistent_volume_claim for volume in pod.spec.volumes):
            if source is None:
                continue
            claim = self._claims.get(pod.metadata.namespace, source.claim_name)
            if claim is None:
                return f'persistentvolumeclaim "{source.claim_name}" not found'
            if name := claim.spec.volume_name:
                volume = self._volumes.get("", name)
                if volume is None:
                    return f'persistentvolume "{name}" not found'
                zones += iter_volume_topology_labels(volume)
            elif fault := self._unbound_pvc_failure_reason(claim):
                return fault
        return zones

    def _unbound_pvc_failure_reason(self, claim: PersistentVolumeClaim) -> str:
        """Returns why an unbound PVC prevents scheduling the pod, or an empty string if its StorageClass uses
        WaitForFirstConsumer.
        """
        name = get_pvc_storage_class_name(claim)
        if not name:
            return "PersistentVolumeClaim had no pv name and storageClass name"
        found = self._classes.get("", name)
        if found is None:
            return f'storageclass.storage.k8s.io "{name}" not found'
        return "" if found.volume_binding_mode == WAIT_FOR_FIRST_CONSUMER else "PersistentVolume had no name"

    def filter_all(self, state: CycleState, pod: PodInfo, view: RowView) -> Bools:  # noqa: ARG002  # required by the interface
        columns = view.columns
        has_zone = np.zeros(columns.size, np.bool_)
        for label in VOLUME_TOPOLOGY_LABELS:
            has_zone |= columns.labels.column(label).codes[: columns.size] != 0
        fits = np.ones(columns.size, np.bool_)
        for label, values in state.read(self.name):
            fits &= _match_zone_label(label, values, columns)
        rejected: Bools = (has_zone & ~fits)[view.rows]
        return rejected

    def events_to_register(self) -> tuple[ClusterEventWithHint, ...]:
        changed = ActionType.ADD | ActionType.UPDATE_OTHER
        return (
            ClusterEventWithHint(
                ClusterEvent(EventResource.STORAGE_CLASS, ActionType.ADD), _class_has_delayed_binding
            ),
            ClusterEventWithHint(
                ClusterEvent(EventResource.NODE, ActionType.ADD | ActionType.UPDATE_NODE_LABEL)
            ),
            pvc_event_with_hint(changed),
            ClusterEventWithHint(
                ClusterEvent(EventResource.PERSISTENT_VOLUME, changed), _volume_zones_changed
            ),
        )


def iter_volume_topology_labels(volume: PersistentVolume) -> Iterator[Zones]:
    """Yields the volume's topology labels. Multiple values are separated by ``__``, and a label with an empty
    value is ignored.
    """
    for label in VOLUME_TOPOLOGY_LABELS:
        text = volume.metadata.labels.get(label)
        values = frozenset(() if text is None else map(str.strip, text.split("__")))
        if values and "" not in values:
            yield label, values


def _match_zone_label(label: str, values: frozenset[str], columns: NodeColumns) -> Bools:
    """Returns a mask of the nodes that have one of the label values."""

    def match_label(label: str) -> tuple[Bools, Bools]:
        column = columns.labels.column(label)
        codes = column.codes[: columns.size]
        return codes != 0, np.array([value in values for value in column.values])[codes]

    (has_label, fits), (_, fits_instead) = match_label(label), match_label(VOLUME_TOPOLOGY_LABELS[label])
    return np.where(has_label, fits, fits_instead)


def _class_has_delayed_binding(_: Pod, __: Any, added: StorageClass) -> bool:
    return added.volume_binding_mode == WAIT_FOR_FIRST_CONSUMER


def _volume_zones_changed(_: Pod, old: PersistentVolume | None, volume: PersistentVolume) -> bool:
    return old is None or list(iter_volume_topology_labels(old)) != list(iter_volume_topology_labels(volume))

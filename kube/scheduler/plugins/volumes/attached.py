"""Counts the volumes of CSI drivers on each node, for the plugin NodeVolumeLimits."""

from collections import Counter
from collections.abc import Mapping
from itertools import zip_longest
from typing import Any, Final

import numpy as np

from kube.api.helpers.csi_migration import DRIVERS, find_csi_migrated_plugin
from kube.api.helpers.csi_translation import translate_inline_to_csi, translate_pv_to_csi
from kube.api.helpers.volumes import get_pvc_storage_class_name
from kube.api.types.core_v1 import PersistentVolume, PersistentVolumeClaim, Pod, Volume
from kube.api.types.storage_v1 import StorageClass, VolumeAttachment
from kube.client.cache.lister import Lister
from kube.client.keys import meta_namespace_key, object_key
from kube.scheduler.cache.columns import Ints, NodeColumns
from kube.scheduler.framework.handle import FrameworkHandle

_UNCOUNTED_IN_TREE_PLUGINS: Final = ("kubernetes.io/azure-file", "kubernetes.io/vsphere-volume")
"""The in-tree volume plugins, migrated to CSI, whose volumes upstream doesn't count towards a node's volume limit."""

Volumes = Mapping[str, str]
"""Maps each ``DRIVER/VOLUME_HANDLE`` to its driver."""


class AttachedVolumeTracker:
    """Counts the attached CSI volumes per node. After a node changes, its counts are recomputed the next time
    they are read.
    """

    def __init__(self, handle: FrameworkHandle) -> None:
        self._columns: NodeColumns = handle.columns
        self._claims: Lister[PersistentVolumeClaim] = handle.lister(PersistentVolumeClaim)
        self._volumes: Lister[PersistentVolume] = handle.lister(PersistentVolume)
        self._classes: Lister[StorageClass] = handle.lister(StorageClass)
        self._attachments: dict[str, dict[str, VolumeAttachment]] = {}
        """The VolumeAttachments, by node name and attachment name."""
        self._pods = handle.columns.volumes
        self._stale = self._pods.subscribe_to_changed_nodes()
        self._names: list[str] = []
        """The name of the node at each index, as of the last count."""
        self._by_pods: dict[int, Volumes] = {}
        """Maps each node index to the volumes that the node's pods use."""
        self._counted: dict[int, dict[str, int]] = {}
        self._totals: dict[str, Ints] = {}
        for attachment in handle.lister(VolumeAttachment):
            self.object_changed(None, attachment)

    def object_changed(self, old: Any, new: Any) -> None:
        """Marks the nodes affected by a changed PVC, PersistentVolume or VolumeAttachment for recounting."""
        obj = old if new is None else new
        if isinstance(obj, VolumeAttachment):
            attachments = self._attachments.setdefault(obj.spec.node_name, {})
            attachments.pop(obj.metadata.name, None)
            if new is not None:
                attachments[obj.metadata.name] = new
            row = self._columns.row_of.get(obj.spec.node_name)
            self._stale.update(() if row is None else (row,))
        elif isinstance(obj, PersistentVolumeClaim):
            self._stale.update(self._pods.nodes_using_pvc(meta_namespace_key(obj)))
        elif isinstance(obj, PersistentVolume) and (reference := obj.spec.claim_ref) is not None:
            self._stale.update(self._pods.nodes_using_pvc(object_key(reference.namespace, reference.name)))

    def volume_counts_for_driver(self, driver: str) -> Ints | None:
        """Returns the number of the driver's volumes on each node, or None if no node has such a volume."""
        self._mark_changed_nodes_stale()
        return self._get_volume_counts_by_node(driver) if driver in self._totals else None

    def _get_volume_counts_by_node(self, driver: str) -> Ints:
        """Returns an array with the driver's volume count for each node. Grows the array if nodes have been added."""
        total = self._totals.get(driver)
        if total is None or len(total) < self._columns.capacity:
            longer: Ints = np.zeros(self._columns.capacity, np.int64)
            if total is not None:
                longer[: len(total)] = total
            total = self._totals[driver] = longer
        return total

    def pod_volumes_on_node(self, row: int) -> Volumes:
        return self._by_pods.get(row, {})

    def _mark_changed_nodes_stale(self) -> None:
        columns = self._columns
        if self._pods is not columns.volumes:  # the scheduler cache was rebuilt
            self._pods = columns.volumes
            self._stale = self._pods.subscribe_to_changed_nodes()
            self._names = []
        if self._names != columns.names:
            pairs = enumerate(zip_longest(self._names, columns.names))
            self._stale.update(row for row, (before, name) in pairs if before != name)
            self._names = list(columns.names)
        for row in self._stale:
            self._recount_node(row)
        self._stale.clear()

    def _recount_node(self, row: int) -> None:
        found: dict[str, str] = {}
        for pod in self._pods.pods.get(row, {}).values():
            found.update(self.get_pod_volumes(pod))
        attached = self._attachments.get(self._columns.names[row], {})
        others = {
            volume: driver
            for volume, driver in map(self._attachment_volume_key_and_driver, attached.values())
            if driver
        }
        counts = Counter({**others, **found}.values())
        for driver in self._counted.pop(row, {}) | counts:
            self._get_volume_counts_by_node(driver)[row] = counts.get(driver, 0)
        self._by_pods.pop(row, None)
        if counts:
            self._by_pods[row], self._counted[row] = found, counts

    def _attachment_volume_key_and_driver(self, attachment: VolumeAttachment) -> tuple[str, str]:
        """Returns an attachment's volume key and driver, or two empty strings if the volume doesn't count."""
        driver, name = attachment.spec.attacher, attachment.spec.source.persistent_volume_name
        volume = self._volumes.get("", name or "")
        if not driver or volume is None or volume.spec.csi is None:
            return "", ""
        return f"{driver}/{volume.spec.csi.volume_handle}", driver

    def get_pod_volumes(self, pod: Pod) -> Volumes:
        """Returns the pod's CSI volumes. PVCs that do not exist yet are skipped."""
        found: dict[str, str] = {}
        for volume in pod.spec.volumes:
            name = ""
            if volume.persistent_volume_claim is not None:
                name = volume.persistent_volume_claim.claim_name
            elif volume.ephemeral is not None:
                name = f"{pod.metadata.name}-{volume.name}"
            claim = self._claims.get(pod.metadata.namespace, name) if name else None
            driver, identity = (
                self._pvc_driver_and_handle(claim)
                if name
                else _inline_driver_and_handle(volume, pod.metadata.namespace)
            )
            if driver:
                found[f"{driver}/{identity}"] = driver
        return found

    def _pvc_driver_and_handle(self, claim: PersistentVolumeClaim | None) -> tuple[str, str]:
        if claim is None:
            return "", ""
        volume = self._volumes.get("", claim.spec.volume_name) if claim.spec.volume_name else None
        if volume is None:
            found = self._classes.get("", get_pvc_storage_class_name(claim))
            if found is None or found.provisioner in _UNCOUNTED_IN_TREE_PLUGINS:
                return "", ""
            return DRIVERS.get(found.provisioner, found.provisioner), f"claim {meta_namespace_key(claim)}"
        return _pv_driver_and_handle(
            volume if volume.spec.csi is not None else translate_pv_to_csi(volume), volume.spec
        )


def _inline_driver_and_handle(volume: Volume, namespace: str) -> tuple[str, str]:
    """Returns the CSI driver and volume handle of an inline in-tree volume."""
    return _pv_driver_and_handle(translate_inline_to_csi(volume, namespace), volume)


def _pv_driver_and_handle(volume: PersistentVolume | None, source: Any) -> tuple[str, str]:
    """Returns the volume's CSI driver and handle, or two empty strings if it doesn't count toward volume
    limits. ``source`` is the volume source before its translation to CSI.
    """
    plugin = find_csi_migrated_plugin(source)
    if (
        volume is None
        or volume.spec.csi is None
        or (plugin is not None and plugin.name in _UNCOUNTED_IN_TREE_PLUGINS)
    ):
        return "", ""
    return volume.spec.csi.driver, volume.spec.csi.volume_handle

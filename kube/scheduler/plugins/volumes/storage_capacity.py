"""Finds the nodes where CSI drivers report enough capacity for a new volume (KEP-1472)."""

import numpy as np

from kube.api.helpers.volumes import requested_storage
from kube.api.types.core_v1 import NodeSelectorRequirement, NodeSelectorTerm, PersistentVolumeClaim, Pod
from kube.api.types.storage_v1 import CSIDriver, CSIStorageCapacity, StorageClass
from kube.apimachinery.meta.v1 import LabelSelector
from kube.apimachinery.quantity import parse_quantity, value
from kube.client.cache.lister import Lister
from kube.scheduler.cache.columns import Bools, NodeColumns
from kube.scheduler.cache.node_selectors import match_node_selector_term
from kube.scheduler.framework.handle import FrameworkHandle
from kube.scheduler.plugins.volumes.scores import Sizes


class StorageCapacities:
    def __init__(self, handle: FrameworkHandle) -> None:
        self._drivers: Lister[CSIDriver] = handle.lister(CSIDriver)
        self._capacities: Lister[CSIStorageCapacity] = handle.lister(CSIStorageCapacity)

    def is_capacity_reported(self, storage_class: StorageClass) -> bool:
        """Returns whether the class's CSI driver reports storage capacity."""
        driver = self._drivers.get("", storage_class.provisioner)
        return driver is not None and bool(driver.spec.storage_capacity)

    def nodes_with_capacity(
        self, claim: PersistentVolumeClaim, storage_class: StorageClass, columns: NodeColumns
    ) -> Bools:
        """Returns a mask of the nodes with access to enough capacity for the PVC."""
        found = np.zeros(columns.size, np.bool_)
        for capacity in self._storage_capacities_fitting_pvc(claim, storage_class):
            found |= _match_topology(capacity.node_topology, columns)
        return found

    def largest_capacity_by_node(
        self, claim: PersistentVolumeClaim, storage_class: StorageClass, columns: NodeColumns
    ) -> Sizes:
        """Returns, for each node, the size in bytes of the largest accessible storage that can hold the PVC."""
        found = np.zeros(columns.size)
        for each in self._storage_capacities_fitting_pvc(claim, storage_class):
            if each.capacity is not None:
                np.maximum(
                    found, value(each.capacity), out=found, where=_match_topology(each.node_topology, columns)
                )
        return found

    def _storage_capacities_fitting_pvc(
        self, claim: PersistentVolumeClaim, storage_class: StorageClass
    ) -> list[CSIStorageCapacity]:
        name, size = storage_class.metadata.name, requested_storage(claim)
        return [
            each
            for each in self._capacities
            if each.storage_class_name == name and max_volume_size(each) >= size
        ]


def max_volume_size(capacity: CSIStorageCapacity) -> int:
    """The size of the largest volume that fits, or -1 if nothing is reported."""
    size = capacity.capacity if capacity.maximum_volume_size is None else capacity.maximum_volume_size
    return -1 if size is None else parse_quantity(size)


def _match_topology(selector: LabelSelector | None, columns: NodeColumns) -> Bools:
    """Returns a mask of the nodes that match the selector. A missing selector matches no node, and an empty
    selector matches every node.
    """
    if selector is None:
        return np.zeros(columns.size, np.bool_)
    labels = (
        NodeSelectorRequirement(key=key, operator="In", values=(value,))
        for key, value in selector.match_labels.items()
    )
    expressions = (
        NodeSelectorRequirement(key=each.key, operator=each.operator, values=each.values)
        for each in selector.match_expressions
    )
    term = NodeSelectorTerm(match_expressions=(*labels, *expressions))
    return (
        match_node_selector_term(term, columns) if term.match_expressions else np.ones(columns.size, np.bool_)
    )


def has_capacity_grown(_: Pod, old: CSIStorageCapacity | None, new: CSIStorageCapacity) -> bool:
    return old is None or max_volume_size(new) > max_volume_size(old)

"""Finds the nodes where CSI drivers report enough capacity for a new volume (KEP-1472)."""

import numpy as np

from kube.api.helpers.volumes import request
from kube.api.types.core_v1 import NodeSelectorRequirement, NodeSelectorTerm, PersistentVolumeClaim, Pod
from kube.api.types.storage_v1 import CSIDriver, CSIStorageCapacity, StorageClass
from kube.apimachinery.meta.v1 import LabelSelector
from kube.apimachinery.quantity import parse_quantity, value
from kube.client.cache.lister import Lister
from kube.scheduler.cache.columns import Bools, Columns
from kube.scheduler.cache.node_selectors import match_term
from kube.scheduler.framework.handle import Handle
from kube.scheduler.plugins.volumes.scores import Sizes


class StorageCapacities:
    def __init__(self, handle: Handle) -> None:
        self._drivers: Lister[CSIDriver] = handle.lister(CSIDriver)
        self._capacities: Lister[CSIStorageCapacity] = handle.lister(CSIStorageCapacity)

    def are_reported(self, storage_class: StorageClass) -> bool:
        """Returns whether the class's CSI driver reports storage capacity."""
        driver = self._drivers.get("", storage_class.provisioner)
        return driver is not None and bool(driver.spec.storage_capacity)

    def suffice(self, claim: PersistentVolumeClaim, storage_class: StorageClass, columns: Columns) -> Bools:
        """Returns a mask of the rows with access to enough capacity for the PVC."""
        found = np.zeros(columns.size, np.bool_)
        for capacity in self._sufficient(claim, storage_class):
            found |= _match(capacity.node_topology, columns)
        return found

    def room(self, claim: PersistentVolumeClaim, storage_class: StorageClass, columns: Columns) -> Sizes:
        """Returns, for each row, the size in bytes of the largest accessible storage that can hold the PVC."""
        found = np.zeros(columns.size)
        for each in self._sufficient(claim, storage_class):
            if each.capacity is not None:
                np.maximum(found, value(each.capacity), out=found, where=_match(each.node_topology, columns))
        return found

    def _sufficient(
        self, claim: PersistentVolumeClaim, storage_class: StorageClass
    ) -> list[CSIStorageCapacity]:
        name, size = storage_class.metadata.name, request(claim)
        return [each for each in self._capacities if each.storage_class_name == name and limit(each) >= size]


def limit(capacity: CSIStorageCapacity) -> int:
    """The size of the largest volume that fits, or -1 if nothing is reported."""
    size = capacity.capacity if capacity.maximum_volume_size is None else capacity.maximum_volume_size
    return -1 if size is None else parse_quantity(size)


def _match(selector: LabelSelector | None, columns: Columns) -> Bools:
    """Returns a mask of the rows that match. A missing selector matches no node, and an empty selector
    matches every node.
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
    return match_term(term, columns) if term.match_expressions else np.ones(columns.size, np.bool_)


def has_grown(_: Pod, old: CSIStorageCapacity | None, new: CSIStorageCapacity) -> bool:
    return old is None or limit(new) > limit(old)

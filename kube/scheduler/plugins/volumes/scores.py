"""Scores nodes by the free storage that would remain after placing the pod's PVCs.

Semantics: Score of pkg/scheduler/framework/plugins/volumebinding with its default shape; KEP-4049.
"""

import numpy as np
from numpy.typing import NDArray

from kube.scheduler.cache.columns import Bools, Ints
from kube.scheduler.framework.status import MAX_NODE_SCORE

Sizes = NDArray[np.float64]
"""A size in bytes per node. Sizes are floats, because scoring multiplies them by 100, which could overflow a
64-bit integer.
"""


class StorageUtilization:
    """The requested storage and the available capacity for a pod's PVCs, per node and StorageClass."""

    def __init__(self, rows: int) -> None:
        self._rows = rows
        self._classes: dict[str, tuple[Bools, Sizes, Sizes]] = {}

    def add(
        self, storage_class: str, rows: Bools, requested: int, size: int | Sizes, *, is_shared: bool
    ) -> None:
        """Adds a PVC's request. Capacity that several PVCs share is counted only once."""
        if storage_class not in self._classes:
            count = self._rows
            self._classes[storage_class] = np.zeros(count, np.bool_), np.zeros(count), np.zeros(count)
        used, requests, sizes = self._classes[storage_class]
        used |= rows
        requests[rows] += requested
        np.copyto(sizes, size if is_shared else sizes + size, where=rows)

    def compute_free_storage_scores(self) -> tuple[Ints, Bools]:
        """Returns each node's percentage of free storage, averaged over the StorageClasses. Also returns a
        mask of the nodes on which at least one PVC was counted.
        """
        total, count = np.zeros(self._rows, np.int64), np.zeros(self._rows, np.int64)
        for used, requests, sizes in self._classes.values():
            fits = used & (sizes > 0) & (requests <= sizes)
            total[fits] += MAX_NODE_SCORE - (requests[fits] * MAX_NODE_SCORE // sizes[fits]).astype(np.int64)
            count += used
        return (2 * total + count) // np.maximum(2 * count, 1), count > 0

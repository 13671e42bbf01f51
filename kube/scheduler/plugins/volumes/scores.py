"""Scores nodes by how much free space a pod's PVCs leave in their volumes, or in the storage for new volumes.

Semantics: Score of pkg/scheduler/framework/plugins/volumebinding with its default shape; KEP-4049.
"""

import numpy as np
from numpy.typing import NDArray

from kube.scheduler.cache.columns import Bools, Ints
from kube.scheduler.framework.status import MAX_NODE_SCORE

Sizes = NDArray[np.float64]
"""A size in bytes per row, as floats because a size times 100 may not fit in 64 bits."""


class Utilization:
    """The storage that PVCs request and the capacity that they get on each row, by StorageClass."""

    def __init__(self, rows: int) -> None:
        self._rows = rows
        self._classes: dict[str, tuple[Bools, Sizes, Sizes]] = {}

    def add(
        self, storage_class: str, rows: Bools, requested: int, size: int | Sizes, *, is_shared: bool
    ) -> None:
        """Adds a PVC's request. Shared capacity counts only once, however many PVCs use it."""
        if storage_class not in self._classes:
            count = self._rows
            self._classes[storage_class] = np.zeros(count, np.bool_), np.zeros(count), np.zeros(count)
        used, requests, sizes = self._classes[storage_class]
        used |= rows
        requests[rows] += requested
        np.copyto(sizes, size if is_shared else sizes + size, where=rows)

    def scores(self) -> tuple[Ints, Bools]:
        """Returns the free percentage averaged over the classes, and a mask of the rows that have any class."""
        total, count = np.zeros(self._rows, np.int64), np.zeros(self._rows, np.int64)
        for used, requests, sizes in self._classes.values():
            fits = used & (sizes > 0) & (requests <= sizes)
            total[fits] += MAX_NODE_SCORE - (requests[fits] * MAX_NODE_SCORE // sizes[fits]).astype(np.int64)
            count += used
        return (2 * total + count) // np.maximum(2 * count, 1), count > 0

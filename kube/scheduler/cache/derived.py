"""Caches the nodes' resource usage as floats, so that scoring does not have to convert it repeatedly."""

from typing import Final

import numpy as np
import numpy.typing as npt

from kube.scheduler.cache.columns import NodeColumns

Floats = npt.NDArray[np.float64]

_MAX_INCREMENTAL_ROWS: Final = 16


class FloatResourceColumns:
    """The nodes' allocatable and used resource amounts, as float arrays.

    The ``whole`` attribute holds the allocatable amounts, with 0 replaced by 1 to avoid division by zero. The
    ``lacking`` flag says whether any node has such a 0.
    """

    def __init__(self) -> None:
        self._position = self._structure = -1
        self.whole: list[Floats] = []
        self.used: list[Floats] = []
        self.lacking = False

    def refresh_from_integer_arrays(
        self, columns: NodeColumns, sources: list[tuple[npt.NDArray[np.int64], npt.NDArray[np.int64]]]
    ) -> list[int] | None:
        """Updates the float arrays from ``sources``, which has an (allocatable, used) pair of integer arrays
        for each resource. Returns the indexes of the changed nodes, or None if all nodes were recomputed.
        """
        changes = (
            columns.changes_since_log_position(self._position)
            if self._structure == columns.structure
            else None
        )
        self._position, self._structure = columns.change_log_position, columns.structure
        if changes is None or len(changes) > _MAX_INCREMENTAL_ROWS:
            size = columns.size
            valid = columns.valid[:size]
            self.whole = [np.maximum(allocatable[:size], 1).astype(np.float64) for allocatable, _ in sources]
            self.used = [used[:size].astype(np.float64) for _, used in sources]
            self.lacking = any(bool((valid & (whole[:size] == 0)).any()) for whole, _ in sources)
            return None
        rows = [row for row, _, _ in changes]
        for row in rows:
            for i, (allocatable, used) in enumerate(sources):
                amount = allocatable.item(row)
                self.whole[i][row] = amount or 1
                self.used[i][row] = used.item(row)
                self.lacking = self.lacking or not amount
        return rows

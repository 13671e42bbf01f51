"""Node taints. There are few distinct sets of taints, so each set is stored once and nodes refer to it by index."""

import numpy as np
import numpy.typing as npt

from kube.api.types.core_v1 import Taint


class NodeTaintSetTable:
    """Stores each node's taints, keeping identical sets of taints only once. The node at index ``i`` has the
    taints ``sets[column[i]]``. ``sets[0]`` is the empty set.
    """

    def __init__(self, capacity: int) -> None:
        self.column: npt.NDArray[np.int64] = np.zeros(capacity, np.int64)
        self.sets: list[tuple[Taint, ...]] = [()]
        self._codes: dict[tuple[tuple[str, str, str], ...], int] = {(): 0}
        self._users = 0

    @property
    def is_empty(self) -> bool:
        return self._users == 0

    def update_node(self, row: int, taints: tuple[Taint, ...]) -> None:
        key = tuple((taint.key, taint.value, taint.effect) for taint in taints)
        code = self._codes.get(key)
        if code is None:
            code = self._codes[key] = len(self.sets)
            self.sets.append(taints)
        self._users += (code != 0) - (self.column.item(row) != 0)
        self.column[row] = code

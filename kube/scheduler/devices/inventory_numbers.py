"""Tracks which nodes can access the same devices, so that the allocator runs once for all of those nodes."""

import numpy as np
from numpy.typing import NDArray

from kube.scheduler.cache.columns import Ints, NodeColumns
from kube.scheduler.devices.pools import DevicePools


class NodeInventoryIdCache:
    """Caches the ID of each node's device inventory. After a change, only the IDs of the affected nodes are
    recomputed.
    """

    def __init__(self, columns: NodeColumns, pools: DevicePools) -> None:
        self._columns = columns
        self._pools = pools
        self._numbers: Ints = np.zeros(0, np.int64)
        self._position = 0

    def inventory_ids_by_node(self) -> Ints:
        """Returns an inventory ID for each node. Nodes that share a device inventory have the same ID. The ID
        is 0 if the node's inventory can't be shared.
        """
        columns, log = self._columns, self._pools.node_change_log
        changed = (
            set(log.keys_changed_since(self._position)) if log.has_all_changes_since(self._position) else {""}
        )
        self._position = log.position
        self._numbers = pad_array_with_zeros(self._numbers, columns.size)
        node_names = columns.row_of if "" in changed else changed
        for name in node_names:
            row = columns.row_of.get(name)
            node = None if row is None else columns.nodes[row]
            if node is not None:
                self._numbers[row] = self._pools.get_inventory(node).number
        return self._numbers


def pad_array_with_zeros[S: np.generic](column: NDArray[S], size: int) -> NDArray[S]:
    """Returns the array, padded with zeros to at least ``size`` elements."""
    missing = size - len(column)
    return np.concatenate([column, np.zeros(missing, column.dtype)]) if missing > 0 else column

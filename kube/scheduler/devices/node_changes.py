"""Detects added, removed and relabelled nodes. Such a change can affect which devices a node can access."""

from collections.abc import Mapping
from itertools import zip_longest

from kube.scheduler.cache.columns import NodeColumns
from kube.scheduler.devices.pools import DevicePools

_UNUSED_NODE_SLOT: tuple[str, None] = "", None
"""The placeholder for an unused node index."""


class NodeChangeTracker:
    def __init__(self, columns: NodeColumns, pools: DevicePools) -> None:
        self._columns = columns
        self._pools = pools
        self._structure = -1
        self._seen: list[tuple[str, Mapping[str, str] | None]] = []
        """The name and labels of the node at each index, as of the last ``record_changed_nodes``."""

    def record_changed_nodes(self) -> None:
        """Records the changed nodes in the pools' change log."""
        columns, pools = self._columns, self._pools
        if self._structure == columns.structure:
            return
        self._structure = columns.structure
        before, self._seen = (
            self._seen,
            [
                _UNUSED_NODE_SLOT if node is None else (node.metadata.name, node.metadata.labels)
                for node in columns.nodes
            ],
        )
        for old, new in zip_longest(before, self._seen, fillvalue=_UNUSED_NODE_SLOT):
            if old != new:
                if new[0]:
                    pools.node_change_log.record_changed_key(new[0])
                if old[0] not in columns.row_of:
                    pools.forget_node(old[0])

"""Stores node state in NumPy arrays ("columns"), one for each resource, label key and port.

A node has the same index ("row") in every array. Indexes of deleted nodes are reused. An event updates only
one row, so its cost is independent of the cluster size.
"""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any, Final

import numpy as np
import numpy.typing as npt

from kube.api.helpers.nodes import topology_labels
from kube.api.helpers.resource_names import PODS
from kube.api.helpers.volumes import uses_pvc_or_attachable_volume
from kube.api.types.core_v1 import Node, Pod
from kube.apimachinery.quantity import parse_quantity
from kube.scheduler.cache import pod_volumes
from kube.scheduler.cache.affinity_terms import AffinityTermIndex
from kube.scheduler.cache.images import NodeImageIndex
from kube.scheduler.cache.labels import LabelColumns
from kube.scheduler.cache.pod_facts import PodSchedulingProperties, to_scheduler_units
from kube.scheduler.cache.pod_groups import PodCountsByLabels, has_same_labels_and_deletion_time
from kube.scheduler.cache.ports import PortColumns
from kube.scheduler.cache.resource_columns import AmountsByNode, ResourceColumns, to_memoryview
from kube.scheduler.cache.taints import NodeTaintSetTable

Ints = npt.NDArray[np.int64]
Bools = npt.NDArray[np.bool_]
AnyArray = npt.NDArray[Any]

Change = tuple[int, Pod | None, int]
"""A change log entry: (node index, pod, 1 if added or -1 if removed). A change of allocatable resources is
(node index, None, 0).
"""

_INITIAL_NODE_CAPACITY: Final = 64
_MAX_CHANGE_LOG_LENGTH: Final = 256
"""The maximum length of the change log. A reader that falls further behind recomputes all nodes, which is
cheaper than applying that many changes one by one.
"""
FLOAT_EXACT_AMOUNT_LIMIT: Final = 1 << 45
"""If all resource amounts are below this limit, scores can be computed with floats and still match integer
arithmetic exactly.
"""


def array_min(numbers: Ints) -> int:
    """Returns the minimum of a non-empty array. For short arrays, this is five times as fast as ``min()``."""
    return numbers.item(numbers.argmin())


def array_max(numbers: Ints) -> int:
    return numbers.item(numbers.argmax())


class NodeColumns:
    """The state of all nodes as NumPy arrays, with one entry per node."""

    def __init__(self, affinity: AffinityTermIndex) -> None:
        capacity = _INITIAL_NODE_CAPACITY
        self.capacity = capacity
        self.size = 0
        """The number of rows, including those of deleted nodes."""
        self.count = 0
        """The number of nodes."""
        self.row_of: dict[str, int] = {}
        self.nodes: list[Node | None] = []
        self.names: list[str] = []
        self.topology: list[Mapping[str, str]] = []
        """The topology labels that pods receive when they are bound to each node."""
        self.pods: list[dict[str, Pod]] = []
        self.versions: list[int] = []
        """A counter for each node, incremented when the node's pods or allocatable resources change."""
        self._free: list[int] = []
        self.resources = ResourceColumns(capacity)
        self.non_zero_cpu: Ints = np.zeros(capacity, np.int64)
        self.non_zero_memory: Ints = np.zeros(capacity, np.int64)
        self.pod_count: Ints = np.zeros(capacity, np.int64)
        self.allowed_pods: Ints = np.zeros(capacity, np.int64)
        self.valid: Bools = np.zeros(capacity, np.bool_)
        self.unschedulable: Bools = np.zeros(capacity, np.bool_)
        self.unschedulable_count = 0
        self.taints = NodeTaintSetTable(capacity)
        self.labels = LabelColumns()
        self.ports = PortColumns()
        self.images = NodeImageIndex()
        self.affinity = affinity
        self._groups: PodCountsByLabels | None = None
        self._volumes: pod_volumes.PodVolumeUsageIndex | None = None
        self.exact = True
        self.structure = 0
        """Counts the changes that ``log`` does not record. When it changes, recompute all cached results."""
        self.log: list[Change] = []
        """The latest changes to pods and allocatable resources. Read them with ``changes_since_log_position``
        to update cached results.
        """
        self._log_base = 0

    def clear(self) -> None:
        """Removes all nodes and pods, and invalidates cached results."""
        structure = self.structure
        vars(self).update(vars(NodeColumns(self.affinity)))
        self.structure = structure + 1
        self.affinity.clear()

    # Change log, used to update cached results incrementally

    @property
    def change_log_position(self) -> int:
        return self._log_base + len(self.log)

    def changes_since_log_position(self, position: int) -> list[Change] | None:
        """Returns the changes after ``position``, or None if the log no longer goes back that far."""
        start = position - self._log_base
        return None if start < 0 else self.log[start:]

    def clear_change_log(self) -> None:
        """Clears the change log, so that the pods in it can be garbage collected. Caches that had not
        processed the whole log will be recomputed from scratch.
        """
        self._log_base, self.log = self.change_log_position, []

    @contextmanager
    def suppress_change_log(self) -> Iterator[None]:
        """Turns off the change log during a ``with`` block, which must undo its own changes.

        Don't read cached results, such as scores, inside the block: they are not updated.
        """
        log, base, versions = self.log, self._log_base, self.versions
        self.log, self.versions = [], versions.copy()
        try:
            yield
        finally:
            self.log, self._log_base, self.versions = log, base, versions

    def replace_pod(self, row: int, old: Pod, new: Pod) -> None:
        """Replaces a pod whose status or labels changed but whose resource requests did not."""
        self.pods[row][new.metadata.uid] = new
        self.versions[row] += 1
        if not has_same_labels_and_deletion_time(old, new):
            for pod, sign in ((old, -1), (new, 1)):
                if self._groups is not None:
                    self._groups.add_or_remove_pod(row, pod, sign)
                self._append_to_change_log(row, pod, sign)

    def _append_to_change_log(self, row: int, pod: Pod | None = None, sign: int = 0) -> None:
        self.versions[row] += 1
        self.log.append((row, pod, sign))
        if len(self.log) > _MAX_CHANGE_LOG_LENGTH:
            dropped = _MAX_CHANGE_LOG_LENGTH // 2
            del self.log[:dropped]
            self._log_base += dropped

    # Nodes

    def put_node(self, node: Node) -> int:
        """Adds or updates a node and returns its index."""
        name = node.metadata.name
        row = self.row_of.get(name)
        old: Node | None = None
        if row is None:
            row = self._allocate_node_index(name)
            self.structure += 1
        else:
            old = self.nodes[row]
        if old is None or old.status.allocatable != node.status.allocatable:
            self._set_allocatable(row, () if old is None else old.status.allocatable, node.status.allocatable)
            self._append_to_change_log(row)
        if (
            old is None
            or old.spec.taints != node.spec.taints
            or old.spec.unschedulable != node.spec.unschedulable
        ):
            self._set_unschedulable(row, node.spec.unschedulable)
            self.taints.update_node(row, node.spec.taints)
            self.structure += 1
        if old is None or old.metadata.labels != node.metadata.labels:
            self.labels.update_node(row, old.metadata.labels if old is not None else {}, node.metadata.labels)
            self.topology[row] = topology_labels(node)
            self.structure += 1
        if old is None or old.status.images != node.status.images:
            self.images.update_node(row, old.status.images if old is not None else (), node.status.images)
            self.structure += 1
        self.nodes[row] = node
        return row

    def remove_node(self, name: str) -> int | None:
        """Removes a node and returns the index that it had. The caller must remove the node's pods first."""
        row = self.row_of.pop(name, None)
        if row is None:
            return None
        node = self.nodes[row]
        assert node is not None
        self.labels.update_node(row, node.metadata.labels, {})
        self.images.update_node(row, node.status.images, ())
        self._set_unschedulable(row, False)
        self.taints.update_node(row, ())
        self._set_allocatable(row, node.status.allocatable, {})
        self.resources.drop_unused_resources(node.status.allocatable)
        self.nodes[row] = None
        self.names[row] = ""
        self.valid[row] = False
        self.count -= 1
        self._free.append(row)
        self.structure += 1
        return row

    def _allocate_node_index(self, name: str) -> int:
        if self._free:
            row = self._free.pop()
        else:
            row = self.size
            self.size += 1
            if self.size > self.capacity:
                self._grow_capacity()
            self.nodes.append(None)
            self.names.append("")
            self.topology.append({})
            self.pods.append({})
            self.versions.append(0)
        self.row_of[name] = row
        self.names[row] = name
        self.valid[row] = True
        self.count += 1
        return row

    def _grow_capacity(self) -> None:
        self.capacity *= 2
        grow = self.capacity // 2

        def extend_column(column: Any) -> Any:
            return np.concatenate([column, np.zeros(grow, column.dtype)])

        self.resources.grow(self.capacity)
        self.non_zero_cpu = extend_column(self.non_zero_cpu)
        self.non_zero_memory = extend_column(self.non_zero_memory)
        self.pod_count = extend_column(self.pod_count)
        self.allowed_pods = extend_column(self.allowed_pods)
        self.valid = extend_column(self.valid)
        self.unschedulable = extend_column(self.unschedulable)
        self.taints.column = extend_column(self.taints.column)
        self.labels.grow(self.capacity)
        self.ports.grow(self.capacity)

    def _set_unschedulable(self, row: int, value: bool) -> None:
        self.unschedulable_count += value - self.unschedulable.item(row)
        self.unschedulable[row] = value

    def _set_allocatable(self, row: int, before: Iterable[str], allocatable: Mapping[str, Any]) -> None:
        amounts = {
            name: to_scheduler_units(name, parse_quantity(quantity)) for name, quantity in allocatable.items()
        }
        if max(amounts.values(), default=0) >= FLOAT_EXACT_AMOUNT_LIMIT:
            self.exact = False
        self.allowed_pods[row] = amounts.pop(PODS, 0)
        for name in self.resources.set_allocatable(row, before, amounts):
            self.resource(name)

    def resource(self, name: str) -> tuple[Ints, Ints]:
        """The columns with the allocatable and the requested amounts of a resource."""
        if self.resources.ensure_dense_columns(name):
            self.structure += 1
        return self.resources.common[name]

    def amounts(self, requested: Iterable[str]) -> list[AmountsByNode]:
        """Returns per-node views of the allocatable and used amounts. They are valid until ``structure``
        changes.

        The views cover the common resources and those in ``requested``.
        """
        found: list[AmountsByNode] = []
        for name in {*self.resources.common, *requested}:
            found += self.resources.allocatable_and_requested_views(name)
        others = self.non_zero_cpu, self.non_zero_memory, self.pod_count, self.allowed_pods
        return found + [to_memoryview(column) for column in others]

    # Pods

    @property
    def groups(self) -> PodCountsByLabels:
        """The pods grouped by labels. The index is built on first access and then kept up to date."""
        if self._groups is None:
            self._groups = PodCountsByLabels()
            for row, pods in enumerate(self.pods):
                for pod in pods.values():
                    self._groups.add_or_remove_pod(row, pod, 1)
        return self._groups

    @property
    def volumes(self) -> pod_volumes.PodVolumeUsageIndex:
        """The pods that use storage. The index is built on first access and then kept up to date."""
        if self._volumes is None:
            self._volumes = pod_volumes.PodVolumeUsageIndex()
            for row, pods in enumerate(self.pods):
                for pod in filter(uses_pvc_or_attachable_volume, pods.values()):
                    self._volumes.add_or_remove_pod(row, pod, 1)
        return self._volumes

    def add_pod(self, row: int, pod: Pod, facts: PodSchedulingProperties) -> None:
        self._update_pod_counts(row, pod, facts, 1)
        self.pods[row][pod.metadata.uid] = pod

    def remove_pod(self, row: int, pod: Pod, facts: PodSchedulingProperties) -> None:
        self._update_pod_counts(row, pod, facts, -1)
        del self.pods[row][pod.metadata.uid]

    def _update_pod_counts(self, row: int, pod: Pod, facts: PodSchedulingProperties, sign: int) -> None:
        for name, amount in facts.requests.items():
            self.resources.add_requested(name, row, sign * amount)
        self.non_zero_cpu[row] += sign * facts.non_zero_milli_cpu
        self.non_zero_memory[row] += sign * facts.non_zero_memory
        self.pod_count[row] += sign
        if facts.host_ports:
            self.ports.update_port_counts(row, facts.host_ports, sign, self.capacity)
        if self._groups is not None:
            self._groups.add_or_remove_pod(row, pod, sign)
        if pod.spec.affinity is not None:
            self.affinity.update_pod_count(row, pod, sign)
        if self._volumes is not None and facts.uses_storage:
            self._volumes.add_or_remove_pod(row, pod, sign)
        self._append_to_change_log(row, pod, sign)


class RowView:
    """A subset of the nodes, for a plugin that evaluates many nodes at once.

    ``rows`` selects the nodes from the per-node arrays in ``columns``. It is an array of node indexes, or a
    slice for all nodes, which avoids copying.
    """

    __slots__ = ("columns", "rows", "size")

    def __init__(self, columns: NodeColumns, rows: slice | Ints) -> None:
        self.columns = columns
        """The state of all nodes, with one row per node."""
        self.rows = rows
        self.size = columns.size if isinstance(rows, slice) else len(rows)
        """The number of rows to evaluate, which is the length of the array that a plugin returns."""

    @classmethod
    def for_all_nodes(cls, columns: NodeColumns) -> RowView:
        return cls(columns, slice(0, columns.size))

    def row_numbers(self) -> list[int]:
        """Returns the indexes of the nodes in this view, in order."""
        if isinstance(self.rows, slice):
            return list(range(self.size))
        rows: list[int] = self.rows.tolist()
        return rows

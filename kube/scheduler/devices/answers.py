"""Caches which nodes can satisfy a set of ResourceClaims, because most pods of a workload request the same
devices.

When one node's devices change, only that node is re-evaluated, so the cost per pod barely grows with the
cluster size.
"""

from collections.abc import Iterable, Sequence
from typing import Final

import msgspec
import numpy as np
from msgspec import Struct, field
from numpy.typing import NDArray

from kube.api.types.core_v1 import Node
from kube.api.types.resource_v1 import ResourceClaim
from kube.base.cache import LruCache
from kube.scheduler.cache.columns import Bools, NodeColumns, RowView
from kube.scheduler.devices.allocator import DeviceAllocator
from kube.scheduler.devices.choice import ChosenDevice
from kube.scheduler.devices.inventory import CandidateDevices, DeviceId, NodeDeviceInventory
from kube.scheduler.devices.inventory_numbers import NodeInventoryIdCache, pad_array_with_zeros
from kube.scheduler.devices.node_changes import NodeChangeTracker
from kube.scheduler.devices.requests import DeviceClassLookup, ResolvedRequest, resolve_requests

_UNKNOWN, _HAS, _LACKS, HAS_INVALID = range(4)
"""The outcomes of checking a node for the requested devices. ``HAS_INVALID`` means that the node lacks the
devices and has an invalid device pool.
"""

MAX_ALTERNATIVES: Final = 8
"""The maximum number of alternatives in a device request's ``firstAvailable`` list."""

# An entry takes 1 byte per node, or about 1 KB per node with ``firstAvailable`` requests.
_CACHE_SIZE: Final = 256
"""The maximum number of cached ``NodeAllocationResults``."""


class SharedDeviceAllocationResult(Struct, eq=False):
    """The result of allocating devices for a pod's claims. Nodes that can access the same devices share one result."""

    inventory: NodeDeviceInventory
    candidates: dict[int, CandidateDevices] = field(default_factory=dict)
    """The candidate devices, keyed by the ``id()`` of each request."""
    devices: list[list[ChosenDevice]] | None = None
    is_known: bool = False

    def invalidate_for_changed_devices(self, changed: Iterable[DeviceId]) -> None:
        """Marks the cached allocation result as outdated, because the devices in ``changed`` were allocated
        or released.
        """
        self.is_known = False
        for device in changed:
            positions = self.inventory.find_affected_device_indexes(device)
            for each in self.candidates.values():
                each.mark_devices_unchecked(positions)


class NodeAllocationResults(Struct, eq=False):
    """Caches which nodes can provide a set of requested devices. Pods whose claims request the same devices
    share one instance.
    """

    requests: list[list[tuple[ResolvedRequest, ...]]]
    """The device requests of each ResourceClaim. Each request is a tuple of its ``firstAvailable``
    alternatives, or of just itself.
    """
    states: NDArray[np.int8]
    """For each node, whether it has the requested devices, lacks them, or has not been checked."""
    devices: dict[int, list[list[ChosenDevice]]] = field(default_factory=dict)
    """Maps each node index to the devices that each claim would get on that node. It is filled only if the
    choice of devices affects the node's score.
    """
    common: dict[int, SharedDeviceAllocationResult] = field(default_factory=dict)
    """Allocation results, shared by nodes that can access the same devices. The key is the ID of that set of
    devices (``NodeDeviceInventory.number``).
    """
    positions: tuple[int, int] = (0, 0)
    """The positions in (node change log, device change log) at the last update of these results."""

    @property
    def has_first_available_requests(self) -> bool:
        return any(options[0].parent for of_claim in self.requests for options in of_claim)

    def score_node_by_subrequest_order(self, row: int) -> int:
        """Returns a node's score. A node scores higher if it can satisfy the preferred (earlier) alternatives
        of the claims' ``firstAvailable`` device requests.
        """
        score, devices = 0, self.devices.get(row)
        for requests, chosen in zip(self.requests, devices or (), strict=bool(devices)):
            names = {each.request.name for each in chosen}
            for options in requests:
                if options[0].parent:
                    # The first alternative scores 8, the second 7, and so on.
                    score += sum(
                        MAX_ALTERNATIVES - i for i, option in enumerate(options) if option.name in names
                    )
        return score


class AllocationCache:
    def __init__(self, columns: NodeColumns, allocator: DeviceAllocator) -> None:
        self._columns = columns
        self._allocator = allocator
        self._known: LruCache[tuple[bytes, ...], NodeAllocationResults] = LruCache(_CACHE_SIZE)
        self._nodes = NodeChangeTracker(columns, allocator.pools)
        self._numbers = NodeInventoryIdCache(columns, allocator.pools)

    def clear(self) -> None:
        """Clears the cache after a change that may affect every node, such as a DeviceClass update."""
        self._known.clear()

    def get_or_create_node_results(
        self, claims: Sequence[ResourceClaim], class_of: DeviceClassLookup
    ) -> NodeAllocationResults:
        """Returns the cache entry for these claims, creating it if necessary. Raises AllocationError."""
        self._nodes.record_changed_nodes()
        key = tuple(msgspec.json.encode(claim.spec) for claim in claims)
        known = self._known.get(key)
        if known is None:
            requests = [resolve_requests(claim, class_of) for claim in claims]
            known = NodeAllocationResults(requests, np.zeros(self._columns.size, np.int8))
            known.positions = self._get_log_positions()
        self.invalidate_changed_nodes(known)
        self._known[key] = known
        return known

    def _get_log_positions(self) -> tuple[int, int]:
        return self._allocator.pools.node_change_log.position, self._allocator.allocated.changes.position

    def invalidate_changed_nodes(self, known: NodeAllocationResults) -> None:
        """Invalidates the results for nodes whose devices have changed."""
        pools, allocated = self._allocator.pools, self._allocator.allocated
        nodes, devices = known.positions
        known.positions = self._get_log_positions()
        if known.positions == (nodes, devices):
            return
        known.states = pad_array_with_zeros(known.states, self._columns.size)
        changed, shared = {""}, list[DeviceId]()
        if pools.node_change_log.has_all_changes_since(nodes) and allocated.changes.has_all_changes_since(
            devices
        ):
            changed = set(pools.node_change_log.keys_changed_since(nodes))
            for device in allocated.changes.keys_changed_since(devices):
                home = pools.only_node_with_access(device[:2])
                if home:
                    changed.add(home)
                else:
                    shared.append(device)
        if "" in changed:
            known.common.clear()
        if shared:
            for each in known.common.values():
                each.invalidate_for_changed_devices(shared)
        if "" in changed or shared:
            known.devices.clear()
            known.states[:] = _UNKNOWN
            return
        for row in map(self._columns.row_of.get, changed):
            if row is not None:
                known.devices.pop(row, None)
                known.states[row] = _UNKNOWN

    def allocate_on_node(
        self, row: int, claims: Sequence[ResourceClaim], answers: NodeAllocationResults
    ) -> list[list[ChosenDevice]] | None:
        """Returns the devices for each claim on the node at index ``row``, or None if the node can't satisfy
        the claims. Raises AllocationError or SelectorError.
        """
        if answers.states[row] >= _LACKS:
            return None
        if row in answers.devices:
            return answers.devices[row]
        node = self._columns.nodes[row]
        found = None if node is None else self._run_allocator(node, claims, answers)
        answers.states[row] = _HAS
        if found is None:
            is_invalid = node is not None and self._allocator.pools.get_inventory(node).has_invalid
            answers.states[row] = HAS_INVALID if is_invalid else _LACKS
        elif answers.has_first_available_requests:
            answers.devices[row] = found
        return found

    def _run_allocator(
        self, node: Node, claims: Sequence[ResourceClaim], answers: NodeAllocationResults
    ) -> list[list[ChosenDevice]] | None:
        inventory = self._allocator.pools.get_inventory(node)
        if not inventory.number:
            return self._allocator.allocate(node, claims, answers.requests)
        known = answers.common.get(inventory.number)
        if known is None:
            known = answers.common[inventory.number] = SharedDeviceAllocationResult(inventory)
        if not known.is_known:
            known.devices = self._allocator.allocate(node, claims, answers.requests, known.candidates)
            known.is_known = True
        return known.devices

    def nodes_lacking_devices(
        self, claims: Sequence[ResourceClaim], answers: NodeAllocationResults, view: RowView, asked: Bools
    ) -> Bools:
        """Returns a mask of the nodes that can't satisfy the claims. Only the nodes in ``asked`` are checked.
        Raises AllocationError or SelectorError.
        """
        rows = np.arange(view.size) if isinstance(view.rows, slice) else view.rows
        is_free = ~self._columns.valid[rows]
        unknown = rows[asked & ~is_free & (answers.states[rows] == _UNKNOWN)]
        if len(unknown):
            numbers = self._numbers.inventory_ids_by_node()[unknown]
            for row in unknown[numbers == 0].tolist():
                self.allocate_on_node(row, claims, answers)
            for number in np.flatnonzero(np.bincount(numbers)[1:]) + 1:
                alike = unknown[numbers == number]
                devices = self.allocate_on_node(int(alike[0]), claims, answers)
                answers.states[alike] = answers.states[alike[0]]
                if alike[0] in answers.devices:
                    answers.devices.update(dict.fromkeys(alike.tolist(), devices))
        found: Bools = asked & (is_free | (answers.states[rows] >= _LACKS))
        return found

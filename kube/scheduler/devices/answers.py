"""Caches which nodes can satisfy a set of ResourceClaims, because most pods of a workload request the same
devices.

When one node's devices change, only that node is re-evaluated, so the cost depends little on the number of
nodes.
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
from kube.scheduler.cache.columns import Bools, Columns, View
from kube.scheduler.devices.allocator import Allocator
from kube.scheduler.devices.choice import Chosen
from kube.scheduler.devices.inventory import Candidates, DeviceId, Inventory
from kube.scheduler.devices.inventory_numbers import InventoryNumbers, lengthened
from kube.scheduler.devices.node_changes import NodeChanges
from kube.scheduler.devices.requests import ClassOf, Request, requests_of

_UNKNOWN, _HAS, _LACKS, HAS_INVALID = range(4)
"""``HAS_INVALID`` means that the node lacks the devices and some of its pools are inconsistent."""

MOST_ALTERNATIVES: Final = 8
"""The maximum length of a ``firstAvailable`` list, which is also the score of its first entry."""

_CACHE_SIZE: Final = 256
"""An entry needs a byte for each node, and about 1 KB if there are alternatives."""


class CommonAnswer(Struct, eq=False):
    """The allocation result shared by all nodes with the same inventory."""

    inventory: Inventory
    candidates: dict[int, Candidates] = field(default_factory=dict)
    """The candidate devices, keyed by the ``id()`` of each request."""
    devices: list[list[Chosen]] | None = None
    is_known: bool = False

    def ask_again(self, changed: Iterable[DeviceId]) -> None:
        """Invalidates the result because these devices were allocated or released."""
        self.is_known = False
        for device in changed:
            positions = self.inventory.beside(device)
            for each in self.candidates.values():
                each.ask_again(positions)


class Answers(Struct, eq=False):
    """The cached per-node results for all pods whose claims request the same devices."""

    requests: list[list[tuple[Request, ...]]]
    """The requests of each claim, with their alternatives."""
    states: NDArray[np.int8]
    """For each row, whether its node is known to have the devices or to lack them."""
    devices: dict[int, list[list[Chosen]]] = field(default_factory=dict)
    """Maps each row to the devices that each claim would get on that node. Stored only if the score depends on them."""
    common: dict[int, CommonAnswer] = field(default_factory=dict)
    """The shared results, keyed by inventory number."""
    positions: tuple[int, int] = (0, 0)
    """The change log positions up to which the results are valid."""

    @property
    def have_alternatives(self) -> bool:
        return any(options[0].parent for of_claim in self.requests for options in of_claim)

    def score(self, row: int) -> int:
        """Returns a node's score, which is higher when requests get their earlier alternatives."""
        score, devices = 0, self.devices.get(row)
        for requests, chosen in zip(self.requests, devices or (), strict=bool(devices)):
            names = {each.request.name for each in chosen}
            for options in requests:
                if options[0].parent:
                    score += sum(
                        MOST_ALTERNATIVES - i for i, option in enumerate(options) if option.name in names
                    )
        return score


class DeviceAnswers:
    def __init__(self, columns: Columns, allocator: Allocator) -> None:
        self._columns = columns
        self._allocator = allocator
        self._known: LruCache[tuple[bytes, ...], Answers] = LruCache(_CACHE_SIZE)
        self._nodes = NodeChanges(columns, allocator.pools)
        self._numbers = InventoryNumbers(columns, allocator.pools)

    def clear(self) -> None:
        """Clears the cache after a change that may affect every node, such as a DeviceClass update."""
        self._known.clear()

    def of(self, claims: Sequence[ResourceClaim], class_of: ClassOf) -> Answers:
        """Returns the cache entry for these claims, creating it if necessary. Raises AllocationError."""
        self._nodes.refresh()
        key = tuple(msgspec.json.encode(claim.spec) for claim in claims)
        known = self._known.get(key)
        if known is None:
            requests = [requests_of(claim, class_of) for claim in claims]
            known = Answers(requests, np.zeros(0, np.int8))
        self.forget_changes(known)
        self._known[key] = known
        return known

    def forget_changes(self, known: Answers) -> None:
        """Invalidates the results for nodes whose devices have changed."""
        pools, allocated = self._allocator.pools, self._allocator.allocated
        nodes, devices = known.positions
        known.positions = pools.changes.position, allocated.changes.position
        if known.positions == (nodes, devices):
            return
        known.states = lengthened(known.states, self._columns.size)
        changed, shared = {""}, list[DeviceId]()
        if pools.changes.reaches(nodes) and allocated.changes.reaches(devices):
            changed = set(pools.changes.since(nodes))
            for device in allocated.changes.since(devices):
                home = pools.node_of(device[:2])
                if home:
                    changed.add(home)
                else:
                    shared.append(device)
        if "" in changed:
            known.common.clear()
        for each in known.common.values() if shared else ():
            each.ask_again(shared)
        if "" in changed or shared:
            known.devices.clear()
            known.states[:] = _UNKNOWN
            return
        for row in map(self._columns.row_of.get, changed):
            if row is not None:
                known.devices.pop(row, None)
                known.states[row] = _UNKNOWN

    def on(self, row: int, claims: Sequence[ResourceClaim], answers: Answers) -> list[list[Chosen]] | None:
        """Returns the devices for each claim on the row's node, or None if they don't fit. Raises
        AllocationError or SelectorError.
        """
        if answers.states[row] >= _LACKS:
            return None
        if row in answers.devices:
            return answers.devices[row]
        node = self._columns.nodes[row]
        found = None if node is None else self._search(node, claims, answers)
        answers.states[row] = _HAS
        if found is None:
            is_invalid = node is not None and self._allocator.pools.of(node).has_invalid
            answers.states[row] = HAS_INVALID if is_invalid else _LACKS
        elif answers.have_alternatives:
            answers.devices[row] = found
        return found

    def _search(
        self, node: Node, claims: Sequence[ResourceClaim], answers: Answers
    ) -> list[list[Chosen]] | None:
        inventory = self._allocator.pools.of(node)
        if not inventory.number:
            return self._allocator.allocate(node, claims, answers.requests)
        known = answers.common.get(inventory.number)
        if known is None:
            known = answers.common[inventory.number] = CommonAnswer(inventory)
        if not known.is_known:
            known.devices = self._allocator.allocate(node, claims, answers.requests, known.candidates)
            known.is_known = True
        return known.devices

    def lacking(self, claims: Sequence[ResourceClaim], answers: Answers, view: View, asked: Bools) -> Bools:
        """Returns a mask of the ``asked`` rows whose nodes can't satisfy the claims. Raises AllocationError
        or SelectorError.
        """
        rows = np.arange(view.size) if isinstance(view.rows, slice) else view.rows
        is_free = ~self._columns.valid[rows]
        unknown = rows[asked & ~is_free & (answers.states[rows] == _UNKNOWN)]
        if len(unknown):
            numbers = self._numbers.of_rows()[unknown]
            for row in unknown[numbers == 0].tolist():
                self.on(row, claims, answers)
            for number in np.flatnonzero(np.bincount(numbers)[1:]) + 1:
                alike = unknown[numbers == number]
                devices = self.on(int(alike[0]), claims, answers)
                answers.states[alike] = answers.states[alike[0]]
                if alike[0] in answers.devices:
                    answers.devices.update(dict.fromkeys(alike.tolist(), devices))
        found: Bools = asked & (is_free | (answers.states[rows] >= _LACKS))
        return found

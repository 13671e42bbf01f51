"""Tracks the device pools that drivers publish as ResourceSlices, and which of them each node can access.

The cost per node is proportional to the slices that it can access. Nodes that access the same pools share one
inventory.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import Any

from kube.api.helpers.node_affinity import matches_selector
from kube.api.types.core_v1 import Node, NodeSelector
from kube.api.types.resource_v1 import Counter as Amount
from kube.api.types.resource_v1 import Device, ResourceSlice
from kube.apimachinery.quantity import parse_quantity
from kube.scheduler.devices.change_log import DeviceChangeLog
from kube.scheduler.devices.inventory import (
    INCOMPLETE,
    INVALID,
    Counters,
    NodeDeviceInventory,
    Pool,
    PooledDevice,
    PoolId,
)

_Slices = dict[str, ResourceSlice]
"""ResourceSlices by name."""
_Place = NodeSelector | str | None
"""Identifies the nodes that can access a ResourceSlice. It is a node selector, or None for all nodes. If each
device of the slice selects its own nodes, it is the slice's name.
"""


class DevicePools:
    """Indexes all ResourceSlices. Each node's device inventory is computed on demand and cached."""

    def __init__(self, slices: Iterable[ResourceSlice]) -> None:
        self._slices: _Slices = {}
        self._by_pool: dict[PoolId, _Slices] = {}
        self._counters: dict[PoolId, _Slices] = {}
        """The ResourceSlices that define each pool's shared counters. These slices have no devices, and apply
        to every node that uses the pool.
        """
        self._by_node: dict[str, _Slices] = {}
        """The node-local slices, by node name."""
        self._shared: dict[_Place, _Slices] = {}
        """The slices that several nodes can access."""
        self._slice_counts_by_node: dict[PoolId, Counter[str]] = {}
        """The number of slices in each pool, by node name. Slices that are not tied to one node are counted
        under "".
        """
        self._known: dict[str, tuple[Mapping[str, str], NodeDeviceInventory]] = {}
        """Caches each node's inventory, with the node labels that it was computed for."""
        self._common: dict[tuple[_Place, ...], NodeDeviceInventory] = {}
        """The device inventories shared by nodes that have no local devices, keyed by the ResourceSlices they
        can access.
        """
        self._built: dict[PoolId, dict[tuple[int, ...], Pool | None]] = {}
        """Caches ``Pool`` objects, as ``{pool ID: {id() of each ResourceSlice: pool}}``."""
        self._faulty: dict[PoolId, Pool] = {}
        """The device pools whose shared counters are incomplete or invalid."""
        self._unchecked: set[PoolId] = set()
        """The pools whose validity must be checked again."""
        self._changes: DeviceChangeLog[str] = DeviceChangeLog()
        for each in slices:
            self.on_slice_changed(None, each)

    # Changes

    def on_slice_changed(self, old: ResourceSlice | None, new: ResourceSlice | None) -> None:
        obj = old if new is None else new
        before = None if obj is None else self._slices.pop(obj.metadata.name, None)
        if before is not None:
            self._invalidate_pool(before)
            self._adjust_slice_count_for_node(before, -1)
            for index, key in self._iter_index_keys_for_slice(before):
                del index[key][before.metadata.name]
                if not index[key]:
                    del index[key]
        if new is not None:
            self._slices[new.metadata.name] = new
            for index, key in self._iter_index_keys_for_slice(new):
                index.setdefault(key, {})[new.metadata.name] = new
            self._adjust_slice_count_for_node(new, 1)
            self._invalidate_pool(new)

    def _iter_index_keys_for_slice(self, obj: ResourceSlice) -> Iterable[tuple[dict[Any, _Slices], Any]]:
        """Yields (index, key) for each lookup index that contains the ResourceSlice."""
        spec = obj.spec
        yield self._by_pool, _pool_id(obj)
        if spec.shared_counters:
            yield self._counters, _pool_id(obj)
        elif spec.node_name:
            yield self._by_node, spec.node_name
        elif spec.per_device_node_selection:
            yield self._shared, obj.metadata.name
        else:
            yield self._shared, None if spec.all_nodes else spec.node_selector or NodeSelector()

    def _adjust_slice_count_for_node(self, obj: ResourceSlice, sign: int) -> None:
        home, homes = (
            obj.spec.node_name or "",
            self._slice_counts_by_node.setdefault(_pool_id(obj), Counter()),
        )
        homes[home] += sign
        if not homes[home]:
            del homes[home]
        if not homes:
            del self._slice_counts_by_node[_pool_id(obj)]

    def _invalidate_pool(self, obj: ResourceSlice) -> None:
        key = _pool_id(obj)
        self._built.pop(key, None)
        name = self.only_node_with_access(key)
        if name:
            self._known.pop(name, None)
        else:
            self._clear_cached_inventories()
        self._changes.record_changed_key(name)
        if key in self._counters:
            self._unchecked.add(key)

    def _clear_cached_inventories(self) -> None:
        self._known.clear()
        self._common.clear()

    def _check_pool_validity(self) -> None:
        while self._unchecked:
            key = self._unchecked.pop()
            slices = _latest_generation_slices(self._counters.get(key, {}).values())
            before = self._faulty.pop(key, None)
            now = (
                self._resolve_pool(key, slices, lambda _: False) if slices else None
            )  # the lambda selects no devices, because only the pool's validity matters here
            if now is not None and now.fault:
                self._faulty[key] = now
            if before is not None or key in self._faulty:
                self._clear_cached_inventories()
                self._changes.record_changed_key("")

    @property
    def node_change_log(self) -> DeviceChangeLog[str]:
        """The log of node names whose pools changed. An empty string means all nodes."""
        self._check_pool_validity()
        return self._changes

    def forget_node(self, node_name: str) -> None:
        """Drops the cached inventory of a deleted node."""
        self._known.pop(node_name, None)

    # Queries

    def only_node_with_access(self, pool: PoolId) -> str:
        """Returns the only node that can access the pool, or an empty string if there may be several."""
        homes = self._slice_counts_by_node.get(pool, ())
        return next(iter(homes)) if len(homes) == 1 else ""

    def get_inventory(self, node: Node) -> NodeDeviceInventory:
        self._check_pool_validity()
        name, labels = node.metadata.name, node.metadata.labels
        known = self._known.get(name)
        if known is None or known[0] != labels:
            places = tuple(place for place in self._shared if self._is_reachable_from_node(place, node))
            if name in self._by_node or any(isinstance(place, str) for place in places):
                inventory = NodeDeviceInventory(self._pools_accessible_from_node(places, node))
            elif places in self._common:
                inventory = self._common[places]
            else:
                inventory = NodeDeviceInventory(
                    self._pools_accessible_from_node(places, node), len(self._common) + 1
                )
                self._common[places] = inventory
            known = self._known[name] = labels, inventory
        return known[1]

    def _is_reachable_from_node(self, place: _Place, node: Node) -> bool:
        if isinstance(place, str):
            return any(can_access_device(node, device) for device in self._slices[place].spec.devices)
        return place is None or matches_selector(place, node)

    def _pools_accessible_from_node(self, places: Iterable[_Place], node: Node) -> Iterable[Pool]:
        pools: dict[PoolId, list[ResourceSlice]] = {}
        own = self._by_node.get(node.metadata.name, {})
        for index in (own, *(self._shared[place] for place in places)):
            for each in index.values():
                pools.setdefault(_pool_id(each), []).append(each)
        for key, reached in pools.items():
            # Nodes may see different slices of one pool, so cache each view separately.
            built, view = self._built.setdefault(key, {}), tuple(map(id, reached))
            if view not in built or any(each.spec.per_device_node_selection for each in reached):
                slices = _latest_generation_slices((*reached, *self._counters.get(key, {}).values()))
                built[view] = self._resolve_pool(key, slices, partial(can_access_device, node))
            pool = built[view]
            if pool is not None:
                yield pool
        # List a faulty pool even for a node that can't access it.
        yield from (pool for key, pool in self._faulty.items() if key not in pools)

    def _resolve_pool(
        self, key: PoolId, slices: list[ResourceSlice], is_reached: Callable[[Device], bool]
    ) -> Pool | None:
        """Builds a pool from its ResourceSlices. Returns None if a newer generation of the pool has replaced
        these slices.
        """
        others: Sequence[ResourceSlice] = ()
        count, generation = slices[0].spec.pool.resource_slice_count, slices[0].spec.pool.generation
        if len(slices) != count:
            everything = _latest_generation_slices(self._by_pool[key].values())
            if everything[0].spec.pool.generation > generation:
                return None
            if len(everything) != count:
                return Pool(key, INCOMPLETE)
            names = {each.metadata.name for each in slices}
            others = [each for each in everything if each.metadata.name not in names]
        return _build_pool(key, sorted(slices, key=lambda each: each.metadata.name), others, is_reached)


def _pool_id(obj: ResourceSlice) -> PoolId:
    return obj.spec.driver, obj.spec.pool.name


def _latest_generation_slices(slices: Iterable[ResourceSlice]) -> list[ResourceSlice]:
    """Returns the slices with the highest pool generation."""
    found: list[ResourceSlice] = []
    for each in slices:
        if found and each.spec.pool.generation > found[0].spec.pool.generation:
            found.clear()
        if not found or each.spec.pool.generation == found[0].spec.pool.generation:
            found.append(each)
    return found


def _build_pool(
    key: PoolId,
    slices: Sequence[ResourceSlice],
    others: Sequence[ResourceSlice],
    is_reached: Callable[[Device], bool],
) -> Pool:
    pool = Pool(key)
    for each in slices:
        for counter_set in each.spec.shared_counters:
            if any(name == counter_set.name for name, _ in pool.counters):
                return Pool(key, INVALID)
            pool.counters |= parse_counters(counter_set.name, counter_set.counters)
    names = set()
    for i, each in enumerate((*slices, *others)):
        for device in each.spec.devices:
            counters = _consumed_counters(device)
            if any(amount not in pool.counters for amount in counters):
                return Pool(key, INVALID)
            if i >= len(slices):
                pool.others.append(((*key, device.name), counters))
                continue
            if device.name in names:
                return Pool(key, INVALID)
            names.add(device.name)
            pool.binds_late |= bool(device.binding_conditions)
            if each.spec.per_device_node_selection and not is_reached(device):
                pool.others.append(((*key, device.name), counters))
            else:
                pool.devices.append(PooledDevice((*key, device.name), device, each, pool, counters))
    return pool


def parse_counters(counter_set: str, counters: Mapping[str, Amount]) -> Counters:
    return {(counter_set, name): parse_quantity(counter.value) for name, counter in counters.items()}


def _consumed_counters(device: Device) -> Counters:
    found: Counters = {}
    for each in device.consumes_counters:
        found |= parse_counters(each.counter_set, each.counters)
    return found


def can_access_device(node: Node, device: Device) -> bool:
    """Returns whether the node can access a device in a slice with per-device node selection."""
    if device.node_name:
        return device.node_name == node.metadata.name
    if device.all_nodes:
        return True
    return device.node_selector is not None and matches_selector(device.node_selector, node)

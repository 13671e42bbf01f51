"""Remembered answers are those that a new search would give, whatever has changed meanwhile."""

import random
from itertools import product

import numpy as np
import pytest
from device_objects import DRIVER, device, device_claim, device_class, request, resource_slice
from msgspec.structs import replace
from scheduler_objects import node

from kube.api.types.core_v1 import NodeSelector, NodeSelectorRequirement, NodeSelectorTerm
from kube.api.types.resource_v1 import (
    AllocationResult,
    Counter,
    CounterSet,
    DeviceAllocationResult,
    DeviceConstraint,
    DeviceCounterConsumption,
    DeviceRequestAllocationResult,
    ResourceClaimStatus,
)
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.scheduler.cache.cache import SchedulerCache
from kube.scheduler.cache.columns import RowView
from kube.scheduler.devices import change_log
from kube.scheduler.devices.allocated import AllocatedDevices
from kube.scheduler.devices.allocator import DeviceAllocator
from kube.scheduler.devices.answers import AllocationCache
from kube.scheduler.devices.pools import DevicePools
from kube.scheduler.devices.requests import DeviceAllocationError
from kube.scheduler.devices.selectors import SelectorEvaluator

CLASS = device_class()
SAME = DeviceConstraint(match_attribute=f"{DRIVER}/size")
WANTED = [
    device_claim("one", request()),
    device_claim("two", request(count=2)),
    device_claim("same", request(count=2), constraints=(SAME,)),
    device_claim("large", request("one", "device.attributes['gpu.example.com'].size > 1")),
]


IN_ZONE = NodeSelector(
    node_selector_terms=(
        NodeSelectorTerm(
            match_expressions=(NodeSelectorRequirement(key="zone", operator="In", values=("a",)),)
        ),
    )
)


def cards(number, pool="cards"):
    """Each card can be used as a whole or as two halves."""
    sets = [CounterSet(name=f"card-{i}", counters={"parts": Counter(value="2")}) for i in range(number)]
    yield resource_slice(
        f"counters-{pool}", pool=pool, count=2, shared_counters=tuple(sets), node_selector=IN_ZONE
    )
    parts = []
    for i, name in product(range(number), ("whole", "left", "right")):
        counters = {"parts": Counter(value="2" if name == "whole" else "1")}
        used = DeviceCounterConsumption(counter_set=f"card-{i}", counters=counters)
        parts.append(device(f"{name}-{i}", size=i % 2 + 1, consumes_counters=(used,)))
    yield resource_slice(pool, *parts, pool=pool, count=2, node_selector=IN_ZONE)


class Devices:
    def __init__(self, seed):
        self.chance = random.Random(seed)
        self.cache, self.slices, self.claims = SchedulerCache(), {}, {}
        self.pools, self.allocated = DevicePools(()), AllocatedDevices()
        self.answers = AllocationCache(
            self.cache.columns, DeviceAllocator(self.pools, self.allocated, SelectorEvaluator())
        )
        for number in range(6):
            self.cache.put_node(node(f"n{number}", labels={"zone": "aab"[number % 3]}))
        for each in cards(2) if seed % 2 else ():
            self.slices[each.metadata.name] = each
            self.pools.on_slice_changed(None, each)

    def change_a_slice(self):
        """Most have devices of one node, some of all. Two of one pool may be on different nodes."""
        name = f"s{self.chance.randrange(6)}"
        old = self.slices.pop(name, None)
        new = None
        if old is None or self.chance.random() < 0.6:
            places = {"all_nodes": True}, {"node_selector": IN_ZONE}
            place = {"node_name": f"n{self.chance.randrange(4)}"}
            if self.chance.random() < 0.2:
                place = self.chance.choice(places)
            devices = [device(f"{name}-{i}", size=self.chance.randint(1, 2)) for i in range(3)]
            pool, count = self.chance.choice([(name, 1), ("both", 2)])
            new = resource_slice(name, *devices, pool=pool, count=count, **place)
            metadata = replace(new.metadata, resource_version=str(self.chance.random()))
            new = self.slices[name] = replace(new, metadata=metadata)
        self.pools.on_slice_changed(old, new)

    def change_a_claim(self):
        uid = f"c{self.chance.randrange(5)}"
        old, new = self.claims.pop(uid, None), None
        if old is None and any(each.spec.devices for each in self.slices.values()):
            chosen = self.chance.choice([each for each in self.slices.values() if each.spec.devices])
            result = DeviceRequestAllocationResult(
                request="one",
                driver=chosen.spec.driver,
                pool=chosen.spec.pool.name,
                device=self.chance.choice(chosen.spec.devices).name,
            )
            allocation = AllocationResult(devices=DeviceAllocationResult(results=(result,)))
            new = replace(device_claim(uid, request()), status=ResourceClaimStatus(allocation=allocation))
            self.claims[uid] = new
        if old or new:
            self.allocated.on_claim_changed(old, new)

    def change_a_node(self):
        name = f"n{self.chance.randrange(8)}"
        if name in self.cache.columns.row_of and self.chance.random() < 0.4:
            self.cache.remove_node(name)
        else:
            self.cache.put_node(node(name, labels={"zone": self.chance.choice("ab")}))

    def lacking(self, claim):
        view = RowView.for_all_nodes(self.cache.columns)
        found = self.answers.get_or_create_node_results([claim], lambda _: CLASS)
        return self.answers.nodes_lacking_devices([claim], found, view, np.ones(view.size, np.bool_)).tolist()

    def memoize(self, claim):
        found = self.answers.get_or_create_node_results([claim], lambda _: CLASS)
        return [
            None
            if lacks
            else [each.device.id for each in self.answers.allocate_on_node(row, [claim], found)[0]]
            for row, lacks in enumerate(self.lacking(claim))
        ]

    def fresh(self, claim):
        allocated = AllocatedDevices()
        for each in self.claims.values():
            allocated.on_claim_changed(None, each)
        allocator = DeviceAllocator(DevicePools(self.slices.values()), allocated, SelectorEvaluator())
        requests = self.answers.get_or_create_node_results([claim], lambda _: CLASS).requests
        found = [each and allocator.allocate(each, [claim], requests) for each in self.cache.columns.nodes]
        return [None if each is None else [chosen.device.id for chosen in each[0]] for each in found]


@pytest.mark.parametrize("seed", range(8))
def test_cached_device_results_follow_every_change(seed):
    devices = Devices(seed)
    answered = 0
    for _ in range(60):
        changes = devices.change_a_slice, devices.change_a_claim, devices.change_a_node
        devices.chance.choice(changes)()
        claim = devices.chance.choice(WANTED)
        expected = devices.fresh(claim)
        assert devices.memoize(claim) == expected
        answered += sum(each is not None for each in expected)
    assert answered > 20


def test_only_the_changed_node_is_evaluated_again():
    devices = Devices(2)
    for number in range(4):
        devices.pools.on_slice_changed(None, resource_slice(f"n{number}", device("gpu-0")))
    devices.lacking(WANTED[0])
    asked = []
    allocator = devices.answers._allocator
    devices.answers._allocator = type(
        "Asked",
        (),
        {
            "pools": allocator.pools,
            "allocated": allocator.allocated,
            "allocate": lambda _, where, *rest: (
                asked.append(where.metadata.name) or allocator.allocate(where, *rest)
            ),
        },
    )()
    devices.pools.on_slice_changed(None, resource_slice("more", device("gpu-1"), node_name="n2"))
    devices.lacking(WANTED[0])
    assert asked == ["n2"]
    asked.clear()
    devices.cache.put_node(node("n1", labels={"zone": "a"}, images={"app": 1}))
    devices.lacking(WANTED[0])
    assert not asked, "images don't matter"
    devices.cache.put_node(node("n3", labels={"zone": "b"}))
    devices.cache.put_node(node("n9"))
    devices.lacking(WANTED[0])
    assert asked == ["n3"], "n9 has no devices, like others"


def test_devices_allocated_to_others_are_not_scanned_for_each_pod():
    """Of the devices that all nodes reach, those that others have are not looked at for each pod."""
    devices = Devices(2)
    for number in range(40):
        for each in cards(1, f"card-{number:02}"):
            devices.pools.on_slice_changed(None, each)
    asked = []
    allocated = devices.answers._allocator.allocated
    has_owner = allocated.is_device_allocated
    allocated.is_device_allocated = lambda device: asked.append(device) or has_owner(device)
    for number in range(30):
        asked.clear()
        found = devices.answers.get_or_create_node_results([WANTED[0]], lambda _: CLASS)
        (chosen,) = devices.answers.allocate_on_node(0, [WANTED[0]], found)[0]
        assert chosen.device.id[1:] == (f"card-{number:02}", "whole-0")
        assert len(asked) <= 4
        result = DeviceRequestAllocationResult(
            request="one", driver=DRIVER, pool=chosen.device.id[1], device="whole-0"
        )
        allocated.add_in_flight_allocation(
            str(number), AllocationResult(devices=DeviceAllocationResult(results=(result,)))
        )


def test_all_nodes_report_a_faulty_pool_with_counters():
    devices = Devices(2)
    everything = device_claim("all", request(count=0, allocation_mode="All"))
    counters, parts = cards(1)
    devices.pools.on_slice_changed(None, counters)
    with pytest.raises(DeviceAllocationError, match="is currently being updated"):
        devices.lacking(everything)
    devices.pools.on_slice_changed(None, parts)
    assert devices.lacking(everything) == [True] * 6
    devices.pools.on_slice_changed(counters, None)
    with pytest.raises(DeviceAllocationError):
        devices.lacking(everything)


def test_nothing_is_kept_of_nodes_that_are_gone():
    devices = Devices(2)
    offer = resource_slice("n0", device("gpu-0"))
    devices.pools.on_slice_changed(None, offer)
    devices.memoize(WANTED[0])
    assert {*devices.pools._by_node, *devices.pools._known} == {f"n{number}" for number in range(6)}
    devices.pools.on_slice_changed(offer, None)
    devices.cache.remove_node("n0")
    devices.memoize(WANTED[0])
    assert {*devices.pools._by_node, *devices.pools._known} == {f"n{number}" for number in range(1, 6)}


def test_a_slice_that_is_reported_twice_counts_once():
    """The cache with which a plugin begins may have a slice whose arrival is reported later."""
    offer = resource_slice("n0", device("gpu-0"))
    pools = DevicePools([offer])
    pools.on_slice_changed(None, offer)
    assert pools.only_node_with_access((DRIVER, "n0")) == "n0"
    pools.on_slice_changed(offer, None)
    assert pools.only_node_with_access((DRIVER, "n0")) == ""


def test_the_cached_result_of_a_deleted_node_is_not_used_for_the_next_one():
    """Nodes without labels share one empty mapping."""
    devices = Devices(2)
    old, new = (replace(node(name), metadata=ObjectMeta(name=name)) for name in ("old", "new"))
    devices.cache.put_node(old)
    devices.pools.on_slice_changed(None, resource_slice("new", device("gpu-0")))
    assert devices.lacking(WANTED[0])[-1]
    devices.cache.remove_node("old")
    devices.cache.put_node(new)
    assert not devices.lacking(WANTED[0])[-1]


def test_a_log_that_is_full_says_what_it_has_forgotten(monkeypatch):
    monkeypatch.setattr(change_log, "MAX_ENTRIES", 2)
    log = change_log.DeviceChangeLog()
    for name in ("a", "b", "a", "c", "d"):
        log.record_changed_key(name)
    assert [log.has_all_changes_since(position) for position in range(5)] == [False, False, False, True, True]
    assert list(log.keys_changed_since(3)) == ["d", "c"]

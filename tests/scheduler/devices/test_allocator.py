"""The allocator finds devices whenever a search through all combinations does, and only such that are allowed."""

import random
from itertools import combinations, product

import pytest
from device_objects import DRIVER, device, device_claim, device_class, request, resource_slice
from msgspec.structs import replace
from scheduler_objects import node

from kube.api.types.resource_v1 import (
    CapacityRequestPolicy,
    CapacityRequirements,
    Counter,
    CounterSet,
    DeviceCapacity,
    DeviceClaimConfiguration,
    DeviceConstraint,
    DeviceCounterConsumption,
    DeviceRequest,
    DeviceSubRequest,
    DeviceTaint,
    DeviceTaintRule,
    DeviceTaintRuleSpec,
    DeviceTaintSelector,
    DeviceToleration,
)
from kube.scheduler.devices.allocated import AllocatedDevices
from kube.scheduler.devices.allocator import DeviceAllocator
from kube.scheduler.devices.pools import DevicePools
from kube.scheduler.devices.requests import DeviceAllocationError, resolve_requests
from kube.scheduler.devices.result import build_allocation_result
from kube.scheduler.devices.selectors import DeviceSelectorError, SelectorEvaluator

CLASSES = {
    each.metadata.name: each
    for each in (device_class(), device_class("big", "device.attributes['gpu.example.com'].size > 1"))
}


class Machine:
    """One node, on which claims get devices one after the other."""

    def __init__(self, *slices, rules=()):
        self.allocator = DeviceAllocator(DevicePools(slices), AllocatedDevices(), SelectorEvaluator(), rules)

    def give(self, *claims):
        """The names of the devices of each claim, with their requests; None if some are lacking."""
        requests = [resolve_requests(claim, CLASSES.get) for claim in claims]
        found = self.allocator.allocate(node("n", labels={"zone": "a"}), claims, requests)
        if found is None:
            return None
        results = []
        for claim, of_claim, devices in zip(claims, requests, found, strict=True):
            result = build_allocation_result(claim, of_claim, devices, "n", random.Random(1))
            self.allocator.allocated.add_in_flight_allocation(claim.metadata.uid, result)
            results.append([(each.request, each.device) for each in result.devices.results])
        return results


def test_devices_are_found_if_a_search_through_all_combinations_finds_them():
    chance = random.Random(3)
    found = 0
    for _ in range(300):
        devices = [
            device(f"d{i}", size=chance.randint(1, 3), colour=chance.choice("rgb"))
            for i in range(chance.randint(1, 5))
        ]
        wanted = [(f"r{i}", chance.randint(1, 3), chance.randint(1, 2)) for i in range(chance.randint(1, 3))]
        same = chance.choice((None, "colour"))
        constraints = (DeviceConstraint(match_attribute=f"{DRIVER}/colour"),) if same else ()
        claim = device_claim(
            "c",
            *(
                request(name, f"device.attributes['{DRIVER}'].size >= {size}", count=count)
                for name, size, count in wanted
            ),
            constraints=constraints,
        )
        got = Machine(resource_slice("n", *devices)).give(claim)
        possible = any(allowed(choice, wanted, same) for choice in choices(devices, wanted))
        assert (got is not None) == possible
        if got:
            by_name = {each.name: each for each in devices}
            (names,) = got
            chosen = [[by_name[d] for r, d in names if r == name] for name, _, _ in wanted]
            assert allowed(chosen, wanted, same)
            found += 1
    assert 50 < found < 250


def choices(devices, wanted):
    return product(*(combinations(devices, count) for _, _, count in wanted))


def allowed(chosen, wanted, same):
    everything = [each for of_request in chosen for each in of_request]
    return (
        len({each.name for each in everything}) == sum(count for _, _, count in wanted)
        and all(
            each.attributes["size"].int >= size
            for of_request, (_, size, _) in zip(chosen, wanted, strict=True)
            for each in of_request
        )
        and (not same or len({each.attributes["colour"].string for each in everything}) == 1)
    )


def test_claims_take_devices_in_order_until_all_are_allocated():
    machine = Machine(resource_slice("n", device("a"), device("b"), device("c")))
    assert machine.give(device_claim("1", request())) == [[("one", "a")]]
    assert machine.give(device_claim("2", request(count=2))) == [[("one", "b"), ("one", "c")]]
    assert machine.give(device_claim("3", request())) is None
    machine.allocator.allocated.release_in_flight_allocation("uid-1")
    assert machine.give(device_claim("3", request())) == [[("one", "a")]]


def test_an_administrator_sees_devices_that_others_have():
    machine = Machine(resource_slice("n", device("a")))
    machine.give(device_claim("1", request()))
    assert machine.give(device_claim("2", request(admin_access=True))) == [[("one", "a")]]
    assert machine.give(device_claim("3", request())) is None


def test_a_request_for_all_devices_needs_all_that_match():
    machine = Machine(resource_slice("n", device("a", size=1), device("b", size=2), device("c", size=3)))
    everything = request(of="big", count=0, allocation_mode="All")
    assert machine.give(device_claim("1", everything)) == [[("one", "b"), ("one", "c")]]
    assert machine.give(device_claim("2", everything)) is None


def test_the_first_alternative_that_can_be_had_is_taken():
    def first(*names):
        options = (DeviceSubRequest(name=name, device_class_name=name, count=1) for name in names)
        return DeviceRequest(name="one", first_available=tuple(options))

    machine = Machine(resource_slice("n", device("a", size=1), device("b", size=2)))
    assert machine.give(device_claim("1", first("big", "gpu"))) == [[("one/big", "b")]]
    assert machine.give(device_claim("2", first("big", "gpu"))) == [[("one/gpu", "a")]]


def test_tainted_devices_need_a_toleration():
    taint = DeviceTaint(key="broken", effect="NoSchedule")
    machine = Machine(resource_slice("n", device("a", taints=(taint,))))
    assert machine.give(device_claim("1", request())) is None
    tolerations = (DeviceToleration(key="broken", operator="Exists"),)
    assert machine.give(device_claim("1", request(tolerations=tolerations))) == [[("one", "a")]]


def test_rules_taint_devices():
    selector = DeviceTaintSelector(driver=DRIVER, device="a")
    taint = DeviceTaint(key="broken", effect="NoSchedule")
    rule = DeviceTaintRule(spec=DeviceTaintRuleSpec(device_selector=selector, taint=taint))
    machine = Machine(resource_slice("n", device("a"), device("b")), rules=(rule,))
    assert machine.give(device_claim("1", request())) == [[("one", "b")]]


def test_partitions_share_the_counters_of_their_device():
    def part(name, memory):
        counters = {"memory": Counter(value=memory)}
        return device(
            name, consumes_counters=(DeviceCounterConsumption(counter_set="card", counters=counters),)
        )

    card = CounterSet(name="card", counters={"memory": Counter(value="40Gi")})
    machine = Machine(
        resource_slice("counters", pool="p", count=2, shared_counters=(card,)),
        resource_slice("n", part("whole", "40Gi"), part("a", "20Gi"), part("b", "20Gi"), pool="p", count=2),
    )
    assert machine.give(device_claim("1", request())) == [[("one", "whole")]]
    assert machine.give(device_claim("2", request())) is None
    machine.allocator.allocated.release_in_flight_allocation("uid-1")
    assert machine.give(device_claim("2", request(count=2))) == [[("one", "a"), ("one", "b")]]
    assert machine.give(device_claim("3", request())) is None


def test_claims_share_the_capacity_of_a_device_that_allows_it():
    policy = CapacityRequestPolicy(default="1Gi", valid_values=("1Gi", "4Gi"))
    capacity = {"memory": DeviceCapacity(value="8Gi", request_policy=policy)}
    machine = Machine(resource_slice("n", device("a", capacity=capacity, allow_multiple_allocations=True)))

    def wanting(name, amount):
        wanted = CapacityRequirements(requests={"memory": amount} if amount else {})
        return device_claim(name, request(capacity=wanted))

    assert machine.give(wanting("1", "2Gi"))  # rounded up to 4Gi
    assert machine.give(wanting("2", "4Gi")) is not None
    assert machine.give(wanting("3", "")) is None
    assert machine.allocator.allocated.consumed_capacity((DRIVER, "n", "a")) == {"memory": 8 * 2**30 * 10**9}
    machine.allocator.allocated.release_in_flight_allocation("uid-2")
    assert machine.give(wanting("3", ""), wanting("4", ""), wanting("5", ""), wanting("6", ""))
    assert machine.give(wanting("7", "")) is None


def test_a_pool_counts_when_all_its_slices_are_there():
    part = resource_slice("n", device("a"), pool="p", count=2)
    machine = Machine(part)
    assert machine.give(device_claim("1", request())) is None
    everything = request(count=0, allocation_mode="All")
    with pytest.raises(DeviceAllocationError, match="currently being updated"):
        machine.give(device_claim("1", everything))
    machine.allocator.pools.on_slice_changed(
        None, resource_slice("m", device("b"), pool="p", count=2, all_nodes=True)
    )
    assert machine.give(device_claim("1", everything)) == [[("one", "b"), ("one", "a")]]
    newer = replace(part, metadata=replace(part.metadata, name="z"))
    newer = replace(
        newer, spec=replace(newer.spec, pool=replace(newer.spec.pool, generation=2, resource_slice_count=1))
    )
    machine.allocator.pools.on_slice_changed(None, newer)
    assert machine.give(device_claim("2", request())) is None  # the pool has one device now, which is taken


def test_a_broken_selector_names_its_owner():
    machine = Machine(resource_slice("n", device("a")))
    claim = device_claim("1", request("one", "device.attributes['gpu.example.com'].size > 1"))
    where = "claim default/1: selector #0 on device gpu.example.com/[^/]+/a"
    with pytest.raises(
        DeviceSelectorError, match=f"{where}: CEL runtime error: no such key: size. consider using"
    ):
        machine.give(claim)


@pytest.mark.parametrize("count", [31, 2**63 - 1])
def test_a_claim_for_too_many_devices_names_the_request(count):
    machine = Machine(resource_slice("n", device("a")))
    message = (
        f"request two: adding {count} devices exceeds the claim limit of 32, with 2 already accounted for"
    )
    with pytest.raises(DeviceAllocationError, match=f"claim default/1, {message}"):
        machine.give(device_claim("1", request("one", count=2), request("two", count=count)))


def sharing(name, amount, **fields):
    return device_claim(name, request(capacity=CapacityRequirements(requests={"memory": amount}), **fields))


def shared_devices(**sizes):
    devices = (
        device(name, capacity={"memory": DeviceCapacity(value=size)}, allow_multiple_allocations=True)
        for name, size in sizes.items()
    )
    return Machine(resource_slice("n", *devices))


def test_a_claim_for_all_devices_waits_until_each_has_enough_left():
    machine = shared_devices(a="4", b="4", small="1")
    assert machine.give(sharing("1", "3")) == [[("one", "a")]]
    everything = sharing("2", "2", count=0, allocation_mode="All")
    assert machine.give(everything) is None
    machine.allocator.allocated.release_in_flight_allocation("uid-1")
    assert machine.give(everything) == [[("one", "a"), ("one", "b")]]


def test_a_negative_share_is_never_given():
    assert shared_devices(a="4").give(sharing("1", "-1")) is None


@pytest.mark.parametrize(("named", "stored"), [(("x", "y"), ("x", "y")), (("x", "y", "z"), ())])
def test_a_configuration_is_stored_once_and_names_no_requests_if_it_is_for_all(named, stored):
    claim = device_claim("1", *map(request, "xyz"), config=(DeviceClaimConfiguration(requests=named),))
    requests = resolve_requests(claim, CLASSES.get)
    machine = Machine(resource_slice("n", *map(device, "abc")))
    (devices,) = machine.allocator.allocate(node("n"), [claim], [requests])
    config = build_allocation_result(claim, requests, devices, "n", random.Random(1)).devices.config
    assert [each.requests for each in config] == [stored]


def test_a_node_that_is_one_device_short_is_rejected_without_a_timeout():
    machine = Machine(resource_slice("n", *(device(f"d{i}") for i in range(31))))
    assert machine.give(device_claim("c", request(count=32))) is None


def test_a_group_that_is_one_device_short_is_passed_over_without_a_timeout():
    devices = (device(f"d{i}", colour="r" if i < 19 else "g") for i in range(39))
    same = (DeviceConstraint(match_attribute=f"{DRIVER}/colour"),)
    (found,) = Machine(resource_slice("n", *devices)).give(
        device_claim("c", request(count=20), constraints=same)
    )
    assert {name for _, name in found} == {f"d{i}" for i in range(19, 39)}

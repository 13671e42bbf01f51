"""Endpoints that a user writes appear as EndpointSlices."""

import pytest
from msgspec.structs import replace
from objects import meta
from services import service, terminating
from stepping import Stepper, in_shop

from kube.api.types.core_v1 import (
    EndpointAddress,
    EndpointPort,
    Endpoints,
    EndpointSubset,
    ObjectReference,
    Service,
    ServicePort,
    ServiceSpec,
)
from kube.api.types.discovery_v1 import EndpointSlice
from kube.controllers.endpointslicemirroring import LAST_APPLIED, MAX_ADDRESSES, SKIP_MIRROR, mirror_subsets
from tests.variants import vary


def subset(*ips, port=80, ill=()):
    return EndpointSubset(
        addresses=tuple(EndpointAddress(ip=ip) for ip in ips),
        not_ready_addresses=tuple(EndpointAddress(ip=ip) for ip in ill),
        ports=(EndpointPort(port=port, protocol="TCP"),),
    )


def test_addresses_are_sorted_by_type_and_ports():
    found = mirror_subsets(
        [subset("10.0.0.1", "fd00::1", "bad", ill=("10.0.0.2",)), subset("10.0.0.3", port=81)]
    )
    assert {(kind, ports[0].port): len(each) for (kind, ports), each in found.endpoints.items()} == {
        ("IPv4", 80): 2,
        ("IPv6", 80): 1,
        ("IPv4", 81): 1,
    }
    assert found.invalid == 1
    many = mirror_subsets(
        [subset(*(f"10.1.{number // 250}.{number % 250}" for number in range(MAX_ADDRESSES + 5)))]
    )
    assert many.skipped == 5


def test_subsets_with_the_same_addresses_share_a_slice():
    found = mirror_subsets([subset("10.0.0.1"), subset("10.0.0.1", port=90)])
    assert [[port.port for port in ports] for _, ports in found.endpoints] == [[80, 90]]


def test_an_address_that_is_also_listed_as_not_ready_is_not_ready_for_that_port_only():
    found = mirror_subsets([subset("10.0.0.1"), subset(ill=("10.0.0.1",)), subset("10.0.0.1", port=90)])
    ready = {
        ports[0].port: [each.conditions.ready for each in members.values()]
        for (_, ports), members in found.endpoints.items()
    }
    assert ready == {80: [False], 90: [True]}


async def test_endpoints_are_mirrored_as_long_as_the_service_has_no_selector(cluster):
    cluster.run("endpointslicemirroring")
    client = cluster.client
    ports = (ServicePort(port=80, protocol="TCP"),)
    await client.create(Service(metadata=meta(), spec=ServiceSpec(ports=ports)))
    endpoints = await client.create(Endpoints(metadata=meta(), subsets=(subset("10.1.2.3"),)))

    async def addresses():
        found = (await client.list(EndpointSlice, namespace="default")).items
        return sorted((each.ports[0].port, each.endpoints[0].addresses[0]) for each in found)

    async def become(*expected):
        async def check():
            return await addresses() == list(expected)

        await cluster.until(check, str(expected))

    await become((80, "10.1.2.3"))
    (first,) = (await client.list(EndpointSlice, namespace="default")).items
    endpoints = await client.update(replace(endpoints, subsets=(subset("10.2.3.4", port=81),)))
    await become((81, "10.2.3.4"))
    (second,) = (await client.list(EndpointSlice, namespace="default")).items
    assert second.metadata.uid == first.metadata.uid
    await client.patch(Service, "web", {"spec": {"selector": {"app": "web"}}}, namespace="default")
    await become()
    await client.patch(Service, "web", {"spec": {"selector": None}}, namespace="default")
    await become((81, "10.2.3.4"))
    await client.delete(Endpoints, "web", namespace="default")
    await become()
    removed = b"endpoint_slice_mirroring_controller_endpoints_removed_per_sync_sum 0.0"
    assert removed in cluster.system.metrics.render(), "endpoints with other ports are new ones"


MANUAL = service(selector={})
ENDPOINTS = Endpoints(metadata=meta(), subsets=(subset("10.0.0.1"),))
CREATE, UPDATE, DELETE = "create endpointslices", "update endpointslices/web-1", "delete endpointslices/web-1"


@pytest.mark.parametrize(
    ("changed", "actions"),
    [
        (vary(ENDPOINTS, metadata={"annotations": {LAST_APPLIED: "{}"}}), ""),
        (vary(ENDPOINTS, metadata={"labels": {SKIP_MIRROR: "true"}}), DELETE),
        (vary(ENDPOINTS, subsets=(subset("10.0.0.2"),)), UPDATE),
        (vary(ENDPOINTS, subsets=(subset("10.0.0.1", port=81),)), UPDATE),
        (vary(ENDPOINTS, subsets=(subset("10.0.0.1", "bad"),)), "InvalidIPAddress"),
        (vary(ENDPOINTS, subsets=(subset("fd00::1"),)), f"{CREATE}, {DELETE}"),
        (vary(terminating(ENDPOINTS), subsets=(subset("fd00::1"),)), DELETE),
    ],
)
async def test_a_change_of_the_endpoints_causes_only_the_necessary_writes(changed, actions):
    stepper = Stepper("endpointslicemirroring", MANUAL, ENDPOINTS)
    assert await stepper.reconcile("default/web") == CREATE
    stepper.put(stepper.written)
    stepper.put(changed)
    assert await stepper.reconcile("default/web") == actions


async def test_endpoints_without_a_service_are_not_mirrored():
    assert await Stepper("endpointslicemirroring", ENDPOINTS).reconcile("default/web") == ""


async def test_a_slice_has_the_details_of_its_endpoints():
    first = EndpointAddress(ip="fd00::1", hostname="a", node_name="n", target_ref=ObjectReference(uid="1"))
    addresses = (first, vary(first, ip="fd00:0::1", hostname="b"), vary(first, target_ref={"uid": "2"}))
    port = EndpointPort(name="dns", port=53, protocol="UDP", app_protocol="x")
    subsets = (EndpointSubset(addresses=addresses, ports=(port,)),)
    endpoints = vary(ENDPOINTS, metadata={"annotations": {"a": "b"}, "uid": "7"}, subsets=subsets)
    stepper = Stepper("endpointslicemirroring", *in_shop(MANUAL, endpoints))
    assert await stepper.reconcile("shop/web") == CREATE
    made = stepper.written
    assert (made.metadata.namespace, made.metadata.annotations) == ("shop", {"a": "b"})
    assert [each.uid for each in made.metadata.owner_references] == ["7"]
    assert [(each.name, each.protocol, each.app_protocol) for each in made.ports] == [("dns", "UDP", "x")]
    members = sorted((each.hostname, each.node_name, each.target_ref.uid) for each in made.endpoints)
    assert members == [("a", "n", "1"), ("a", "n", "2"), ("b", "n", "1")]
    stepper.put(made)
    stepper.put(*in_shop(vary(endpoints, subsets=(subset("fd00::1"),))))
    assert await stepper.reconcile("shop/web") == UPDATE
    assert stepper.written.metadata.generate_name == ""

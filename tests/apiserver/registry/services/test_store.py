"""Services through the whole server: the values that they get, keep and return."""

import asyncio
import re

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from kube.api.types.core_v1 import Endpoints, Service, ServicePort, ServiceSpec
from kube.api.types.networking_v1 import (
    IPAddress,
    IPAddressSpec,
    ParentReference,
    ServiceCIDR,
    ServiceCIDRSpec,
    ServiceCIDRStatus,
)
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import Condition, ObjectMeta
from kube.apiserver.registry.services.ip_allocator import cidr_to_range
from kube.apiserver.registry.services.number_allocator import AllocationError, NumberAllocator, NumberRange
from kube.apiserver.storage.factory import StorageFactory
from kube.base.chance import SeededRandom

NOW = "2026-01-02T03:04:05Z"


def service(name="s", *ports, **spec):
    ports = ports or (ServicePort(port=80),)
    return Service(metadata=ObjectMeta(name=name, namespace="default"), spec=ServiceSpec(ports=ports, **spec))


async def message_of(call, code=422):
    with pytest.raises(ApiError) as refused:
        await call
    assert refused.value.code == code
    return refused.value.message


async def test_a_service_gets_an_address(api):
    made = await api.create(service())
    spec = made.spec
    assert spec.cluster_ip.startswith("10.")
    assert spec.cluster_ips == (spec.cluster_ip,)
    assert (spec.type, spec.ip_families, spec.ip_family_policy) == ("ClusterIP", ("IPv4",), "SingleStack")
    assert spec.ports[0].node_port == 0


async def test_each_cluster_ip_is_allocated_to_one_service(api):
    made = await asyncio.gather(*(api.create(service(f"s{i}")) for i in range(50)))
    assert len({each.spec.cluster_ip for each in made}) == 50


async def test_a_requested_cluster_ip_is_allocated_only_once(api):
    await api.create(service("a", cluster_ip="10.96.0.10"))
    message = await message_of(api.create(service("b", cluster_ip="10.96.0.10")))
    assert message == (
        'Service "b" is invalid: spec.clusterIPs: Invalid value: ["10.96.0.10"]: '
        "failed to allocate IP 10.96.0.10: provided IP is already allocated"
    )
    await api.delete(Service, "a")
    await api.create(service("b", cluster_ip="10.96.0.10"))


@pytest.mark.parametrize(
    ("given", "shown", "asked"), [({}, "", ""), ({"cluster_ip": "10.96.0.12"}, "10.96.0.12", " 10.96.0.12")]
)
async def test_a_service_without_a_name_gets_no_address(api, given, shown, asked):
    message = await message_of(api.create(service("", **given)))
    assert re.fullmatch(
        rf'Service "" is invalid: spec.clusterIPs: Invalid value: \["{shown}"\]: failed to allocate IP{asked}: '
        r'IPAddress.networking.k8s.io "10[0-9.]+" is invalid: spec.parentRef.name: Required value',
        message,
    )


async def test_a_cluster_ip_outside_the_service_cidr_is_rejected(api):
    message = await message_of(api.create(service(cluster_ip="192.168.0.1")))
    assert message.endswith(
        "failed to allocate IP 192.168.0.1: the provided network does not match the current range"
    )


async def test_a_ready_service_cidr_provides_cluster_ips_too(api):
    made = await api.create(
        ServiceCIDR(metadata=ObjectMeta(name="more"), spec=ServiceCIDRSpec(cidrs=("203.0.113.0/24",)))
    )
    wanted = service(cluster_ip="203.0.113.10")
    failed = ServiceCIDRStatus(
        conditions=(Condition(type="Ready", status="False", last_transition_time=NOW),)
    )
    made = await api.update(replace(made, status=failed), subresource="status")
    assert "does not match the current range" in await message_of(api.create(wanted))
    ready = ServiceCIDRStatus(conditions=(Condition(type="Ready", status="True", last_transition_time=NOW),))
    await api.update(replace(made, status=ready), subresource="status")
    assert (await api.create(wanted)).spec.cluster_ip == "203.0.113.10"
    assert "already allocated" in await message_of(api.create(service("t", cluster_ip="203.0.113.10")))
    await api.delete(ServiceCIDR, "more")
    assert "does not match" in await message_of(api.create(service("u", cluster_ip="203.0.113.11")))


async def test_the_allocations_of_a_rejected_service_are_released(api):
    bad = service("a", ServicePort(port=0), cluster_ip="10.96.0.11")
    await message_of(api.create(bad))
    await api.create(service("b", cluster_ip="10.96.0.11"))


@pytest.mark.parametrize("turns", range(6))
async def test_a_cancelled_create_releases_only_what_was_not_written(api, clock, turns):
    """After a cancellation during the write, nobody knows whether the write has happened."""
    creating = asyncio.create_task(api.create(service("a", cluster_ip="10.96.0.13")))
    for _ in range(turns):
        await asyncio.sleep(0)
    creating.cancel()
    await asyncio.gather(creating, return_exceptions=True)
    for _ in range(20):
        await asyncio.sleep(0)
    clock.advance(120)
    written = [each.metadata.name for each in await api.call("list", Service)]
    if written:
        assert "already allocated" in await message_of(api.create(service("b", cluster_ip="10.96.0.13")))
        await api.delete(Service, "a")
    await api.create(service("b", cluster_ip="10.96.0.13"))


async def test_a_dry_run_allocates_nothing_and_returns_example_values(api):
    port = ServicePort(port=80, node_port=30005)
    await api.create(service("a", port, type="NodePort", cluster_ip="10.96.0.12"), dry_run=True)
    await api.create(service("b", port, type="NodePort", cluster_ip="10.96.0.12"))
    ports = (ServicePort(name="a", port=1), ServicePort(name="b", port=2))
    shown = (await api.create(service("c", *ports, type="NodePort"), dry_run=True)).spec
    assert (shown.cluster_ip, [each.node_port for each in shown.ports]) == ("10.96.0.0", [32769, 32770])
    assert "port is already allocated" in await message_of(
        api.create(service("c", port, type="NodePort"), dry_run=True)
    )
    assert (await message_of(api.create(service("c", cluster_ip="192.168.0.1"), dry_run=True))).endswith(
        "the provided IP (192.168.0.1) is not in the valid range. The range of valid IPs is 10.96.0.0/12"
    )


async def test_an_ip_address_is_created_and_deleted_with_its_service(api):
    async def parents():
        return {each.metadata.name: each.spec.parent_ref.name for each in await api.call("list", IPAddress)}

    made = await api.create(service("a", cluster_ip="10.96.0.12"))
    await api.create(service("headless", cluster_ip="None"))
    assert await parents() == {"10.96.0.12": "a"}
    other = replace(made.spec, type="ExternalName", external_name="a.example", cluster_ip="", cluster_ips=())
    made = await api.update(replace(made, spec=other))
    assert await parents() == {}
    made = await api.update(replace(made, spec=replace(made.spec, type="ClusterIP", external_name="")))
    assert await parents() == {made.spec.cluster_ip: "a"}
    await api.delete(Service, "a")
    assert await parents() == {}


async def test_an_ip_address_is_written_with_managed_fields(api):
    """They are not computed for each Service, but must be those that a write through the API has."""
    await api.create(service("a", cluster_ip="10.96.0.12"))
    held = await api.get(IPAddress, "10.96.0.12")
    meta = ObjectMeta(name="10.96.0.13", labels=held.metadata.labels)
    same = await api.create(IPAddress(metadata=meta, spec=held.spec), field_manager="kube-apiserver")
    assert same.metadata.managed_fields == held.metadata.managed_fields


async def test_endpoints_are_deleted_with_their_service(api):
    await api.create(service("a"))
    await api.create(Endpoints(metadata=ObjectMeta(name="a", namespace="default")))
    await api.delete(Service, "a")
    assert await api.call("list", Endpoints) == []


async def test_a_service_whose_last_finalizer_goes_with_its_status_leaves_nothing(api):
    """Controllers of load balancers remove their finalizer so."""
    made = service("a")
    made = await api.create(replace(made, metadata=replace(made.metadata, finalizers=("example.com/lb",))))
    await api.create(Endpoints(metadata=ObjectMeta(name="a", namespace="default")))
    held = ObjectMeta(name="b", namespace="default", finalizers=("example.com/held",))
    await api.create(service("b"))
    await api.create(Endpoints(metadata=held))
    await api.delete(Service, "b")
    marked = await api.delete(Service, "a")
    await api.update(replace(marked, metadata=replace(marked.metadata, finalizers=())), subresource="status")
    assert await api.call("list", Service) == await api.call("list", IPAddress) == []
    (left,) = await api.call("list", Endpoints)
    assert left.metadata.name == "b"
    assert left.metadata.deletion_timestamp


async def test_an_address_that_a_user_has_reserved_is_given_to_no_service(api):
    async def add(name, cidr, is_ready):
        made = await api.create(
            ServiceCIDR(metadata=ObjectMeta(name=name), spec=ServiceCIDRSpec(cidrs=(cidr,)))
        )
        ready = Condition(type="Ready", status=str(is_ready), last_transition_time=NOW)
        status = ServiceCIDRStatus(conditions=(ready,))
        await api.update(replace(made, status=status), subresource="status")

    await add("kubernetes", "10.96.0.0/12", is_ready=False)
    await add("small", "203.0.113.0/29", is_ready=True)
    gateway = ParentReference(group="example.com", resource="gateways", name="g")
    for last in (1, 2, 4, 5, 6):
        meta = ObjectMeta(name=f"203.0.113.{last}")
        await api.create(IPAddress(metadata=meta, spec=IPAddressSpec(parent_ref=gateway)))
    assert "already allocated" in await message_of(api.create(service("a", cluster_ip="203.0.113.5")))
    assert (await api.create(service("a"))).spec.cluster_ip == "203.0.113.3"
    assert 'failed to allocate a serviceIP for Service "b": range is full' in await message_of(
        api.create(service("b")), 500
    )


async def test_headless_services_have_no_address(api):
    made = await api.create(service(cluster_ip="None", selector={"a": "b"}))
    assert (made.spec.cluster_ips, made.spec.ip_families) == (("None",), ("IPv4",))
    bare = await api.create(service("t", cluster_ip="None"))
    assert (bare.spec.ip_families, bare.spec.ip_family_policy) == (("IPv4", "IPv6"), "RequireDualStack")


async def test_external_name_services_have_no_cluster_ip(api):
    made = await api.create(service(type="ExternalName", external_name="a.example"))
    assert (made.spec.cluster_ip, made.spec.cluster_ips, made.spec.ip_families) == ("", (), ())


@pytest.mark.parametrize(
    ("spec", "message"),
    [
        pytest.param(
            {"ip_family_policy": "RequireDualStack"},
            "this cluster is not configured for dual-stack services",
            id="dual stack",
        ),
        pytest.param({"ip_families": ("IPv6",)}, "not configured on this cluster", id="IPv6"),
        pytest.param({"cluster_ip": "fd00::1"}, "IPv6 is not configured on this cluster", id="IPv6 address"),
    ],
)
async def test_the_cluster_has_one_family(api, spec, message):
    assert message in await message_of(api.create(service(**spec)))


async def test_prefer_dual_stack_accepts_a_single_family(api):
    made = await api.create(service(ip_family_policy="PreferDualStack"))
    assert (made.spec.ip_families, made.spec.ip_family_policy) == (("IPv4",), "PreferDualStack")


# node ports


async def test_node_ports_are_allocated(api):
    made = await api.create(
        service("s", ServicePort(name="a", port=1), ServicePort(name="b", port=2), type="NodePort")
    )
    ports = {port.node_port for port in made.spec.ports}
    assert len(ports) == 2
    assert all(30000 <= port <= 32767 for port in ports)


async def test_ports_with_the_same_number_share_their_node_port(api):
    dns = (ServicePort(name="t", port=53), ServicePort(name="u", port=53, protocol="UDP"))
    made = await api.create(service("s", *dns, type="NodePort"))
    assert made.spec.ports[0].node_port == made.spec.ports[1].node_port != 0


async def test_a_requested_node_port_is_allocated_only_once(api):
    port = ServicePort(port=80, node_port=30080)
    await api.create(service("a", port, type="NodePort"))
    message = await message_of(api.create(service("b", port, type="NodePort")))
    assert message == (
        'Service "b" is invalid: spec.ports[0].nodePort: Invalid value: 30080: '
        "provided port is already allocated"
    )


async def test_a_node_port_out_of_range_is_rejected(api):
    message = await message_of(
        api.create(service("a", ServicePort(port=80, node_port=8080), type="NodePort"))
    )
    assert message.endswith(
        "provided port is not in the valid range. The range of valid ports is 30000-32767"
    )


async def test_a_load_balancer_gets_a_port_for_health_checks(api):
    made = await api.create(service(type="LoadBalancer", external_traffic_policy="Local"))
    assert made.spec.health_check_node_port
    assert made.spec.ports[0].node_port != made.spec.health_check_node_port


async def test_a_load_balancer_may_have_no_node_ports(api):
    made = await api.create(service(type="LoadBalancer", allocate_load_balancer_node_ports=False))
    assert made.spec.ports[0].node_port == 0


# updates


async def test_an_update_that_leaves_values_out_keeps_them(api):
    made = await api.create(service(type="NodePort"))
    bare = replace(service(type="NodePort", selector={"a": "b"}), metadata=made.metadata)
    held = await api.update(bare)
    assert held.spec.cluster_ip == made.spec.cluster_ip
    assert held.spec.ports[0].node_port == made.spec.ports[0].node_port
    assert held.spec.selector == {"a": "b"}


async def test_changing_the_type_allocates_and_releases(api):
    made = await api.create(service())
    ip = made.spec.cluster_ip
    wide = await api.update(replace(made, spec=replace(made.spec, type="NodePort")))
    port = wide.spec.ports[0].node_port
    assert port
    narrow = await api.update(replace(wide, spec=replace(wide.spec, type="ClusterIP")))
    assert (narrow.spec.ports[0].node_port, narrow.spec.cluster_ip) == (0, ip)
    assert narrow.spec.external_traffic_policy == ""
    await api.create(service("t", ServicePort(port=80, node_port=port), type="NodePort"))
    gone = await api.update(
        replace(narrow, spec=replace(narrow.spec, type="ExternalName", external_name="a.example"))
    )
    assert (gone.spec.cluster_ip, gone.spec.cluster_ips, gone.spec.ip_families) == ("", (), ())
    await api.create(service("u", cluster_ip=ip))
    back = await api.update(replace(gone, spec=replace(gone.spec, type="ClusterIP", external_name="")))
    assert back.spec.cluster_ip not in ("", ip)


@pytest.mark.parametrize(
    ("before", "change"),
    [
        ({}, {"external_ips": ()}),
        ({"type": "NodePort"}, {"type": "ExternalName", "external_name": "a.example"}),
    ],
    ids=["without external addresses", "another type"],
)
async def test_a_service_that_is_no_longer_reached_from_outside_loses_its_traffic_policy(api, before, change):
    made = await api.create(service(external_ips=("1.2.3.4",), external_traffic_policy="Cluster", **before))
    inside = await api.update(replace(made, spec=replace(made.spec, **change)))
    assert inside.spec.external_traffic_policy == ""


async def test_another_node_port_frees_the_old_one(api):
    made = await api.create(service("s", ServicePort(port=80, node_port=30001), type="NodePort"))
    ports = (replace(made.spec.ports[0], node_port=30002),)
    await api.update(replace(made, spec=replace(made.spec, ports=ports)))
    await api.create(service("t", ServicePort(port=80, node_port=30001), type="NodePort"))
    message = await message_of(
        api.create(service("u", ServicePort(port=80, node_port=30002), type="NodePort"))
    )
    assert "already allocated" in message


async def test_an_address_does_not_change(api):
    made = await api.create(service())
    other = replace(made.spec, cluster_ip="10.96.0.99", cluster_ips=("10.96.0.99",))
    message = await message_of(api.update(replace(made, spec=other)))
    assert "may not change once set" in message


async def test_put_creates_a_service(api):
    made = await api.update(service())
    assert made.spec.cluster_ip


@pytest.fixture
async def other(store, table, clock, api):
    """A second API server over the same store."""
    factory = StorageFactory(store, clock)
    server = type(api)(factory, table, clock)
    yield server
    await server.verbs.aclose()
    await factory.aclose()


@pytest.mark.no_decoys
async def test_servers_of_one_store_allocate_each_value_once(api, other):
    port = ServicePort(port=80, node_port=30003)
    made = await api.create(service("a", port, type="NodePort"))
    assert "already allocated" in await message_of(other.create(service("b", port, type="NodePort")))
    message = await message_of(other.create(service("b", cluster_ip=made.spec.cluster_ip)))
    assert "provided IP is already allocated" in message
    await api.delete(Service, "a")
    await other.create(service("b", port, type="NodePort", cluster_ip=made.spec.cluster_ip))
    assert "already allocated" in await message_of(api.create(service("a", port, type="NodePort")))


# the allocator alone


@given(st.integers(1, 60), st.integers(0, 60), st.integers(0, 2**32))
def test_values_are_allocated_once_and_the_static_band_last(size, static, seed):
    static = min(static, size)
    allocator = NumberAllocator(NumberRange(100, 100 + size - 1, static))
    chance = SeededRandom(seed)
    given_out = [allocator.reserve_next(chance, 0.0) for _ in range(size)]
    assert sorted(given_out) == list(range(100, 100 + size))
    assert all(number >= 100 + static for number in given_out[: size - static])
    with pytest.raises(AllocationError, match="range is full"):
        allocator.reserve_next(chance, 0.0)
    allocator.unreserve(given_out[0])
    assert allocator.reserve_next(chance, 0.0) == given_out[0]


async def test_the_lower_ports_are_not_allocated_automatically(api):
    made = [await api.create(service(f"s{at}", type="NodePort")) for at in range(100)]
    assert all(each.spec.ports[0].node_port >= 30086 for each in made)


@pytest.mark.parametrize(
    ("cidr", "static"), [("10.0.0.0/28", 0), ("10.0.0.0/24", 16), ("10.0.0.0/20", 255), ("10.0.0.0/12", 256)]
)
def test_the_lower_addresses_of_a_range_are_allocated_last(cidr, static):
    assert cidr_to_range(cidr).static == static

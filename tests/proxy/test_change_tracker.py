from copy import deepcopy

import pytest
from msgspec.structs import replace

from kube.api.types.core_v1 import (
    ClientIPConfig,
    LoadBalancerIngress,
    LoadBalancerStatus,
    ServiceStatus,
    SessionAffinityConfig,
)
from kube.proxy.change_tracker import ChangeTracker
from kube.proxy.server_index import VirtualServerIndex
from kube.proxy.service_port import ServicePort, ServicePortName, service_ports
from tests.proxy.objects import endpoint, endpoint_slice, service, terminating
from tests.work import count_calls

WEB = ServicePortName("default", "web", "", "TCP")


@pytest.fixture
def tracker():
    made = ChangeTracker("IPv4", "here")
    made.on_service_changed(None, service())
    made.pop_changes()
    return made


def addresses(changes, name=WEB):
    return [ip for ip, _ in changes[name].cluster]


def test_slices_add_up_and_an_address_in_two_belongs_to_the_pod_that_runs(tracker) -> None:
    first = endpoint_slice(endpoint("10.0.0.2"), terminating("10.0.0.1", serving=False))
    second = endpoint_slice(endpoint("10.0.0.1"), endpoint("10.0.0.3"), name="2")
    for pieces in ((first, second), (second, first)):
        for piece in pieces:
            tracker.endpoint_slice_changed(None, piece)
        assert addresses(tracker.pop_changes()) == ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
        for piece in pieces:
            tracker.endpoint_slice_changed(piece, None)
        assert addresses(tracker.pop_changes()) == []


def test_a_deleted_slice_leaves_the_endpoints_of_the_others(tracker) -> None:
    first, second = endpoint_slice(endpoint("10.0.0.1")), endpoint_slice(endpoint("10.0.0.2"), name="2")
    for change in ((None, first), (None, second), (first, None)):
        tracker.endpoint_slice_changed(*change)
    assert addresses(tracker.pop_changes()) == ["10.0.0.2"]


def test_a_new_zone_changes_the_endpoints(tracker) -> None:
    hinted = endpoint("10.0.0.1", zones=("east",)), endpoint("10.0.0.2", zones=("west",))
    tracker.endpoint_slice_changed(None, endpoint_slice(*hinted))
    tracker.pop_changes()
    for zone, ip in (("east", "10.0.0.1"), ("west", "10.0.0.2")):
        tracker.on_zone_changed(zone)
        assert addresses(tracker.pop_changes()) == [ip]


def test_only_relevant_updates_count_as_a_change(tracker) -> None:
    piece = endpoint_slice(endpoint("10.0.0.1"), endpoint("10.0.0.2", ready=False))
    tracker.endpoint_slice_changed(None, piece)
    assert list(tracker.pop_changes()) == [WEB]
    same = endpoint_slice(endpoint("10.0.0.1"))
    tracker.endpoint_slice_changed(piece, same)
    tracker.on_service_changed(service(), service(load_balancer_class="other"))
    assert tracker.pop_changes() == {}
    tracker.endpoint_slice_changed(same, endpoint_slice(endpoint("10.0.0.1"), of=""))
    assert addresses(tracker.pop_changes()) == [], "the slice has left the service"


def test_ports_are_added_and_removed_with_their_service(tracker) -> None:
    both = service(ports=(("", "TCP", 80, 0), ("dns", "UDP", 53, 0)))
    dns = ServicePortName("default", "web", "dns", "UDP")
    tracker.on_service_changed(service(), both)
    assert list(tracker.pop_changes()) == [dns]
    headless = service(ip="None")
    tracker.on_service_changed(both, headless)
    assert tracker.pop_changes() == {WEB: None, dns: None}
    tracker.on_service_changed(headless, None)
    assert tracker.pop_changes() == {}


def test_a_service_port_is_described_for_each_ip_family() -> None:
    made = service(
        ports=(("", "TCP", 80, 30080),),
        affinity=30,
        cluster_ips=("10.96.0.10", "fd00::10"),
        external_ips=("010.001.0.9", "FD00:0::9"),
        external_traffic_policy="Local",
        health_check_node_port=30081,
        load_balancer_source_ranges=(" 10.0.0.0/8", "fd00::/64", "fd00::/0"),
    )
    made = replace(made, status=status("1.2.3.4", "fd00::4"))
    shared = {
        "node_port": 30080,
        "affinity_seconds": 30,
        "external_local": True,
        "health_check_node_port": 30081,
    }
    assert service_ports(made, "IPv4")[WEB] == ServicePort(
        "TCP",
        "10.96.0.10",
        80,
        external_ips=("10.1.0.9",),
        load_balancer_ips=("1.2.3.4",),
        source_ranges=("10.0.0.0/8",),
        **shared,
    )
    assert service_ports(made, "IPv6")[WEB] == ServicePort(
        "TCP", "fd00::10", 80, external_ips=("fd00::9",), load_balancer_ips=("fd00::4",), **shared
    )


def status(*ips):
    """A load balancer that is a proxy of its own is not kube-proxy's matter."""
    ingress = (
        *(LoadBalancerIngress(ip=ip) for ip in ips),
        LoadBalancerIngress(ip="9.9.9.9", ip_mode="Proxy"),
    )
    return ServiceStatus(load_balancer=LoadBalancerStatus(ingress=ingress))


@pytest.mark.parametrize("kind", [{"type": "ExternalName"}, {"ip": "None"}, {"ip": ""}], ids=str)
def test_some_services_have_no_virtual_server(kind) -> None:
    assert service_ports(service(**kind), "IPv4") == {}


@pytest.mark.parametrize(
    ("affinity", "config"),
    [
        ("None", SessionAffinityConfig(client_ip=ClientIPConfig(timeout_seconds=10))),
        ("ClientIP", None),
        ("ClientIP", SessionAffinityConfig()),
    ],
)
def test_affinity_needs_its_type_and_a_timeout(affinity, config) -> None:
    made = service(session_affinity=affinity, session_affinity_config=config)
    assert service_ports(made, "IPv4")[WEB].affinity_seconds == 0


def test_the_index_keeps_an_address_that_another_service_has_taken_over(tracker) -> None:
    index = VirtualServerIndex()
    index.apply(tracker.all_virtual_servers())
    tracker.on_service_changed(None, service("new", ports=(("", "TCP", 80, 0), ("dns", "UDP", 53, 0))))
    tracker.on_service_changed(service(), None)
    index.apply(tracker.pop_changes())
    assert index.names == {("10.96.0.10", 80): WEB._replace(service="new")}


def test_deleted_services_and_irrelevant_changes_leave_no_state_and_no_work(tracker) -> None:
    before = deepcopy(vars(tracker))
    tracker.on_service_changed(None, service("gone"))
    tracker.on_service_changed(service("gone"), None)
    tracker.pop_changes()
    tracker.endpoint_slice_changed(endpoint_slice(of=""), endpoint_slice(of=""))
    tracker.on_zone_changed(tracker.zone)
    assert vars(tracker) == before


def test_the_endpoints_of_a_headless_service_are_not_read(tracker) -> None:
    endpoints = [endpoint(f"10.0.0.{each}") for each in range(200)]
    tracker.on_service_changed(service(), service(ip="None"))
    tracker.endpoint_slice_changed(None, endpoint_slice(*endpoints))
    assert count_calls(tracker.pop_changes) < len(endpoints)

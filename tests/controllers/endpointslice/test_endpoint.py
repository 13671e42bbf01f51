"""Endpoints made of pods, and which services a pod's change concerns."""

import pytest
from msgspec.structs import replace
from services import pod, service, terminating

from kube.api.types.core_v1 import Node, PodCondition, ServicePort
from kube.api.types.discovery_v1 import EndpointConditions, EndpointHints, EndpointPort, ForNode, ForZone
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.client.cache.store import Indexer
from kube.controllers.endpointslice.endpoint import (
    build_endpoint_ports,
    get_pod_addresses,
    get_service_ip_families,
    pod_to_endpoint,
)
from kube.controllers.endpointslice.membership import (
    TriggerTimeTracker,
    affected_service_keys,
    build_pod_watch,
    build_service_watch,
    compute_sync_delay,
    find_pods_for_service,
    pod_change_affects_endpoints,
    should_pod_be_in_endpoints,
)
from tests.variants import vary

NODE = Node(metadata=ObjectMeta(name="node", labels={"topology.kubernetes.io/zone": "z1"}))


@pytest.mark.parametrize(
    ("made_of", "publish", "conditions"),
    [
        pytest.param(pod("a"), False, (True, True, False), id="ready"),
        pytest.param(pod("a", ready=False), False, (False, False, False), id="not ready"),
        pytest.param(terminating(pod("a")), False, (False, True, True), id="serves until it ends"),
        pytest.param(terminating(pod("a", ready=False)), True, (True, False, True), id="published whatever"),
    ],
)
def test_endpoint_conditions_follow_the_pod(made_of, publish, conditions):
    endpoint = pod_to_endpoint(made_of, NODE, service(publish_not_ready_addresses=publish), ("10.244.0.1",))
    ready, serving, ends = conditions
    assert endpoint.conditions == EndpointConditions(ready=ready, serving=serving, terminating=ends)
    assert (endpoint.node_name, endpoint.zone) == ("node", "z1")
    assert (endpoint.target_ref.kind, endpoint.target_ref.name, endpoint.target_ref.uid) == (
        "Pod",
        "a",
        "uid-a",
    )


@pytest.mark.parametrize(
    ("spec", "hostname"),
    [
        ({"hostname": "db-0", "subdomain": "web"}, "db-0"),
        ({"hostname": "db-0", "subdomain": "x"}, None),
        ({}, None),
    ],
)
def test_hostname_below_the_services_own_subdomain(spec, hostname):
    assert pod_to_endpoint(pod("a", **spec), NODE, service(), ("10.244.0.1",)).hostname == hostname


@pytest.mark.parametrize(
    ("distribution", "hints"),
    [
        (None, None),
        ("PreferClose", EndpointHints(for_zones=(ForZone(name="z1"),))),
        (
            "PreferSameNode",
            EndpointHints(for_zones=(ForZone(name="z1"),), for_nodes=(ForNode(name="node"),)),
        ),
    ],
)
def test_endpoints_get_topology_hints(distribution, hints):
    web = service(traffic_distribution=distribution)
    assert pod_to_endpoint(pod("a"), NODE, web, ("10.244.0.1",)).hints == hints
    assert pod_to_endpoint(pod("a", ready=False), NODE, web, ("10.244.0.1",)).hints is None


def test_named_ports_are_resolved_per_pod():
    assert build_endpoint_ports(service(), pod("a", port=9090)) == (
        EndpointPort(name="http", port=9090, protocol="TCP"),
    )
    unknown = ServicePort(name="metrics", port=1, target_port="metrics", protocol="TCP")
    number = ServicePort(port=53, target_port=5353, protocol="UDP")
    assert build_endpoint_ports(service(ports=(unknown, number)), pod("a")) == (
        EndpointPort(name="", port=5353, protocol="UDP"),
    )


def test_endpoints_are_split_by_ip_family():
    dual = pod("a", ip="10.244.0.1,fd00::1")
    assert get_pod_addresses(dual, "IPv4") == ("10.244.0.1",)
    assert get_pod_addresses(dual, "IPv6") == ("fd00::1",)
    assert get_service_ip_families(service(ip_families=(), cluster_ip="fd00::9")) == ("IPv6",)
    assert get_service_ip_families(service(ip_families=(), cluster_ip="None")) == ("IPv4", "IPv6")


@pytest.mark.parametrize(
    ("candidate", "included"),
    [
        (pod("a"), True),
        (pod("a", ip=""), False),
        (pod("a", phase="Succeeded"), False),
        (terminating(pod("a")), True),
    ],
    ids=["running", "no address", "ended", "terminating"],
)
def test_only_eligible_pods_are_endpoints(candidate, included):
    assert should_pod_be_in_endpoints(candidate, include_terminating=True) is included


@pytest.mark.parametrize(
    ("new", "changed"),
    [
        pytest.param(replace(pod("a"), spec=pod("a").spec), False, id="nothing"),
        pytest.param(pod("a", since="2026-01-01T00:00:00Z"), False, id="times"),
        pytest.param(pod("a", ready=False), True, id="readiness"),
        pytest.param(pod("a", ip="10.244.0.2"), True, id="address"),
        pytest.param(pod("a", phase="Failed"), True, id="its end"),
        pytest.param(terminating(pod("a")), True, id="deletion"),
    ],
)
def test_only_relevant_pod_changes_count(new, changed):
    assert pod_change_affects_endpoints(pod("a"), new) is changed


def caches():
    services, pods = Indexer(), Indexer()
    for indexer, watch in (
        (services, build_service_watch(lambda _o, _n: ())),
        (pods, build_pod_watch(services)),
    ):
        for name, function in watch.indexes.items():
            indexer.add_index(name, function)
    return services, pods


def test_services_and_pods_are_matched_in_both_directions():
    services, pods = caches()
    both = service("both", selector={"app": "web", "tier": "front"})
    for each in (service(), both, service("none", selector={}), service("other", selector={"app": "db"})):
        services.put(each)
    front, back = pod("front", labels={"app": "web", "tier": "front"}), pod("back")
    for each in (front, back, pod("db", labels={"app": "db"})):
        pods.put(each)
    assert list(affected_service_keys(services, None, front)) == ["default/web", "default/both"]
    assert list(affected_service_keys(services, back, None)) == ["default/web"]
    assert [each.metadata.name for each in find_pods_for_service(pods, both)] == ["front"]
    assert [each.metadata.name for each in find_pods_for_service(pods, service())] == ["front", "back"]
    assert find_pods_for_service(pods, service(selector={})) == ()


def test_a_label_change_affects_the_old_and_the_new_services():
    services, _ = caches()
    services.put(service())
    services.put(service("db", selector={"app": "db"}))
    assert list(affected_service_keys(services, pod("a"), pod("a", labels={"app": "db"}))) == [
        "default/web",
        "default/db",
    ]
    assert list(affected_service_keys(services, pod("a"), pod("a"))) == []


def test_the_sync_delay_grows_with_the_size_of_the_service():
    assert [compute_sync_delay(count) for count in (0, 100, 1000, 100_000)] == [0.05, 0.1, 0.55, 1.0]


def test_trigger_times_are_computed():
    times = TriggerTimeTracker()
    web = replace(service(), metadata=replace(service().metadata, creation_timestamp="2026-01-01T00:00:00Z"))
    first = [pod("a", since="2026-01-01T00:00:05Z")]
    assert times.compute_trigger_time("k", web, first) == "2026-01-01T00:00:00Z"
    assert (
        times.compute_trigger_time("k", web, first) == "2026-01-01T00:00:00Z"
    )  # the first has not been written
    times.mark_trigger_time_written("k")
    assert times.compute_trigger_time("k", web, first) == ""
    times.mark_trigger_time_written("k")
    later = [pod("a", since="2026-01-01T00:00:09Z"), pod("b", since="2026-01-01T00:00:07Z")]
    assert times.compute_trigger_time("k", web, later) == "2026-01-01T00:00:07Z"
    times.forget("k")
    assert times.compute_trigger_time("k", web, later) == "2026-01-01T00:00:00Z"


def test_a_missing_ip_belongs_to_no_family():
    assert get_pod_addresses(pod("a", ""), "IPv4") == ()
    assert get_service_ip_families(service(cluster_ip="", ip_families=())) == ("IPv4", "IPv6")


def test_only_readiness_has_a_trigger_time():
    tracker = TriggerTimeTracker()
    tracker.compute_trigger_time("web", service(), [])
    tracker.mark_trigger_time_written("web")
    scheduled = PodCondition(type="PodScheduled", last_transition_time="2026-01-01T00:00:00Z")
    assert (
        tracker.compute_trigger_time("web", service(), [vary(pod("a"), status={"conditions": (scheduled,)})])
        == ""
    )

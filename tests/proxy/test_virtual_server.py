"""Which endpoints a node uses. The rows follow those of pkg/proxy/topology_test.go."""

import pytest

from kube.proxy.endpoints import endpoints_by_port
from kube.proxy.service_port import ServicePort
from kube.proxy.virtual_server import build_virtual_server
from tests.proxy.objects import endpoint, endpoint_slice, terminating

INTERNAL = {"internal_local": True}
EXTERNAL = {"external_local": True, "node_port": 30080}
BOTH = INTERNAL | EXTERNAL
HERE, THERE = endpoint("10.0.0.1", "here"), endpoint("10.0.0.2", "there")


def hinted(zone1, zone2, node1=(), node2=()):
    first = endpoint("10.0.0.1", "here", zones=zone1, nodes=node1)
    return first, endpoint("10.0.0.2", "there", zones=zone2, nodes=node2)


@pytest.mark.parametrize(
    ("policy", "endpoints", "cluster", "local", "has_endpoints"),
    [
        pytest.param({}, (), "", "", False, id="no endpoints"),
        pytest.param({}, (HERE, THERE), "12", "", True, id="all are used"),
        pytest.param(INTERNAL, (HERE, THERE), "", "1", True, id="internal traffic stays on the node"),
        pytest.param(INTERNAL, (THERE,), "", "", True, id="internal traffic has no endpoint on the node"),
        pytest.param(EXTERNAL, (HERE, THERE), "12", "1", True, id="external traffic stays on the node"),
        pytest.param({"external_local": True}, (HERE, THERE), "12", "", True, id="no external address"),
        pytest.param(BOTH, (HERE, THERE), "12", "1", True, id="both stay, but the node's clients may leave"),
        pytest.param({}, (terminating("10.0.0.1"), THERE), "2", "", True, id="terminating ones are avoided"),
        pytest.param({}, (terminating("10.0.0.1"),), "1", "", True, id="they serve if there is no other"),
        pytest.param({}, (terminating("10.0.0.1", serving=False),), "", "", False, id="they may not serve"),
        pytest.param(
            EXTERNAL, (terminating("10.0.0.1", "here"), THERE), "2", "1", True, id="here it is the last"
        ),
        pytest.param({}, hinted(("z1",), ("z2",)), "1", "", True, id="the endpoint of the zone"),
        pytest.param({}, hinted(("z3",), ("z2",)), "12", "", True, id="no hint for the zone"),
        pytest.param({}, hinted((), (), ("here",)), "12", "", True, id="a node's hint is missing"),
        pytest.param(
            {},
            (*hinted(("z1",), ("z2",)), terminating("10.0.0.3")),
            "1",
            "",
            True,
            id="only ready ones need hints",
        ),
        pytest.param({}, hinted(("z1",), ()), "12", "", True, id="a hint is missing"),
        pytest.param(
            {}, hinted(("z1",), ("z1",), ("there",), ("here",)), "2", "", True, id="nodes before zones"
        ),
        pytest.param({}, hinted(("z1",), ("z2",), ("x",), ("y",)), "1", "", True, id="zones if no node fits"),
        pytest.param(EXTERNAL, hinted(("z2",), ("z1",)), "2", "1", True, id="hints don't matter on the node"),
    ],
)
def test_a_node_selects_its_usable_endpoints(policy, endpoints, cluster, local, has_endpoints) -> None:
    port = ServicePort("TCP", "10.96.0.1", 80, **policy)
    found = endpoints_by_port((endpoint_slice(*endpoints),), "IPv4", "here").get(("", "TCP"), ())
    server = build_virtual_server(port, found, "here", "z1")
    assert [ip[-1] for ip, _ in server.cluster] == list(cluster)
    assert [ip[-1] for ip, _ in server.local] == list(local)
    assert server.has_endpoints is has_endpoints


def test_flows_and_health_checks_count_only_usable_endpoints() -> None:
    piece = endpoint_slice(HERE, THERE, terminating("10.0.0.3", "here", serving=False))
    port = ServicePort("UDP", "10.96.0.1", 80, health_check_node_port=32000)
    server = build_virtual_server(port, endpoints_by_port([piece], "IPv4", "here")["", "TCP"])
    assert [ip for ip, _ in server.serving] == ["10.0.0.1", "10.0.0.2"]
    assert server.local_ready == server.own_ips == ("10.0.0.1",)


@pytest.mark.parametrize(
    "piece",
    [
        endpoint_slice(HERE, family="FQDN"),
        endpoint_slice(HERE, ports=[(None, "TCP", 80), ("", "TCP", None), ("a", "TCP", 70000)]),
        endpoint_slice(endpoint("invalid")),
    ],
)
def test_endpoints_without_a_valid_address_or_port_are_left_out(piece) -> None:
    assert endpoints_by_port([piece], "IPv4", "here") == {}

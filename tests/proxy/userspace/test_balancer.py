from random import Random

import pytest

from kube.proxy.service_port import ServicePort
from kube.proxy.userspace.balancer import EndpointBalancer, Frontend, build_frontends
from kube.proxy.virtual_server import VirtualServer

ENDPOINTS = (("10.0.0.1", 80), ("10.0.0.2", 80), ("10.0.0.3", 80))


@pytest.fixture
def balancer():
    return EndpointBalancer(Random(1))


def test_every_endpoint_may_be_chosen(balancer) -> None:
    assert {balancer.choose_endpoint("client", ENDPOINTS, 0.0) for _ in range(100)} == set(ENDPOINTS)


def test_affinity_lasts_from_the_last_connection_and_ends_with_the_endpoint(balancer) -> None:
    balancer.affinity_seconds = 10
    first = balancer.choose_endpoint("client", ENDPOINTS, 0.0)
    assert {balancer.choose_endpoint("client", ENDPOINTS, 9.0 * i) for i in range(20)} == {first}
    rest = tuple(each for each in ENDPOINTS if each != first)
    second = balancer.choose_endpoint("client", rest, 180.0)
    assert balancer.choose_endpoint("client", ENDPOINTS, 181.0) == second != first
    assert len({balancer.choose_endpoint("client", ENDPOINTS, 200.0 + 11 * i) for i in range(50)}) == 3


def test_the_client_that_was_seen_longest_ago_is_forgotten_first() -> None:
    balancer = EndpointBalancer(Random(1), limit=2)
    balancer.affinity_seconds = 1000
    for client in ("first", "second", "first", "third"):
        balancer.choose_endpoint(client, ENDPOINTS, 0.0)
    assert list(balancer._clients) == ["first", "third"]


def test_only_addresses_with_endpoints_are_listened_on() -> None:
    port = ServicePort(
        "TCP", "10.96.0.1", 80, 30080, ("1.1.1.1",), ("2.2.2.2",), ("3.0.0.0/8",), 0, external_local=True
    )
    server = VirtualServer(port, cluster=ENDPOINTS)
    assert build_frontends(server, ["10.0.0.1"]) == {("TCP", "10.96.0.1", 80): Frontend(ENDPOINTS)}
    own = Frontend(ENDPOINTS[:1])
    assert build_frontends(VirtualServer(port, ENDPOINTS, ENDPOINTS[:1]), ["10.0.0.1"]) == {
        ("TCP", "10.96.0.1", 80): Frontend(ENDPOINTS),
        ("TCP", "1.1.1.1", 80): own,
        ("TCP", "2.2.2.2", 80): Frontend(ENDPOINTS[:1], ("3.0.0.0/8",)),
        ("TCP", "10.0.0.1", 30080): own,
    }
    assert [Frontend(ENDPOINTS, ("3.0.0.0/8",)).accepts(ip) for ip in ("3.1.1.1", "4.1.1.1")] == [True, False]

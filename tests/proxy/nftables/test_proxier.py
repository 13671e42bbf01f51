"""What only nftables can do, by real connections between namespaces."""

import asyncio
import sys
from io import BytesIO
from unittest.mock import Mock

import pytest

if sys.platform != "linux":
    pytest.skip("real nodes need Linux", allow_module_level=True)

import socket

from kube.proxy.change_tracker import ChangeTracker
from kube.proxy.conntrack import NETLINK_NETFILTER, delete_stale_udp_flows
from kube.proxy.nftables import session
from kube.proxy.nftables.proxier import NftablesProxier
from kube.proxy.proxier import ProxierError
from kube.proxy.settings import ProxierSettings
from tests.cri.gate import refuse
from tests.logs import list_problems
from tests.proxy.driver import IP, SETTINGS, Proxy, here
from tests.proxy.objects import endpoint, endpoint_slice, service
from tests.proxy.traffic import ask, connect

IPV6_SETTINGS = ProxierSettings("IPv6", "fd00:2::/64", ("fd00::/112",), ("fd00:3::1",))


@pytest.fixture
async def proxy(node):
    proxier = NftablesProxier(node, SETTINGS)
    try:
        await proxier.check_kernel_support()
    except ProxierError as error:
        await proxier.aclose()
        refuse(f"no nftables: {error}")
    yield Proxy(node, proxier)
    await proxier.clean_up()
    await proxier.aclose()
    assert node.run("nft", "list", "ruleset") == ""


async def test_external_addresses_lead_to_the_endpoints(proxy, pods, node) -> None:
    made = service(external_ips=("203.0.113.7",), ingress=("203.0.113.8",))
    await proxy.set(made, endpoint_slice(*map(here, pods)))
    for ip in ("203.0.113.7", "203.0.113.8"):
        assert {(await ask(node.outside, ip))[0] for _ in range(40)} == set(pods)


async def test_a_pod_keeps_its_address_unless_it_reaches_itself(proxy, pods, node) -> None:
    await proxy.set(service(), endpoint_slice(*map(here, pods)))
    seen = {await ask(node.pods[0], IP) for _ in range(40)}
    assert seen == {(pods[0], "10.244.0.1"), (pods[1], pods[0]), (pods[2], pods[0])}


async def test_local_policies_keep_traffic_on_the_node(proxy, pods, node) -> None:
    endpoints = endpoint_slice(here(pods[0]), endpoint(pods[1], "there"))
    local = {"external_traffic_policy": "Local", "internal_traffic_policy": "Local"}
    await proxy.set(service(ports=(("", "TCP", 80, 30080),), **local), endpoints)
    outside = {await ask(node.outside, "192.0.2.1", 30080) for _ in range(20)}
    assert outside == {(pods[0], "192.0.2.9")}, "the client's address is kept"
    assert {(await ask(node.pods[2], IP))[0] for _ in range(20)} == {pods[0]}
    assert {(await ask(node.pods[2], "10.244.0.1", 30080))[0] for _ in range(40)} == set(pods[:2])


async def test_load_balancer_addresses_take_only_clients_in_the_source_ranges(proxy, pods, node) -> None:
    ranges = {"load_balancer_source_ranges": ("192.0.2.0/24 ",)}
    await proxy.set(service(ingress=("203.0.113.8",), **ranges), endpoint_slice(here(pods[0])))
    assert (await ask(node.outside, "203.0.113.8"))[0] == pods[0]
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(0.2):
            await connect(node.pods[1], "203.0.113.8", 80)


async def test_rules_that_others_removed_come_back_with_the_next_change(proxy, pods, node) -> None:
    await proxy.set(service(), endpoint_slice(here(pods[0])))
    node.run("nft", "flush", "ruleset")
    await proxy.set(endpoint_slice(here(pods[1])))
    assert (await ask(node, IP))[0] == pods[1]


async def test_ipv6_and_sctp_have_rules_of_every_kind(proxy, node) -> None:
    """A chain that is no longer used goes with a later change."""
    tracker, proxier = ChangeTracker("IPv6", "here"), NftablesProxier(node, IPV6_SETTINGS)
    made = service(
        ip="fd00::10",
        ports=(("", "SCTP", 80, 30080), ("web", "TCP", 80, 30080)),
        affinity=10,
        ingress=("fd00:1::1",),
        external_traffic_policy="Local",
        load_balancer_source_ranges=("fd00::/16",),
    )
    ports = (("", "SCTP", 8080), ("web", "TCP", 8080))
    endpoints = (endpoint("fd00:2::1", "here"), endpoint("fd00:2::2", "there"))
    tracker.on_service_changed(None, made)
    tracker.endpoint_slice_changed(None, endpoint_slice(*endpoints, ports=ports, family="IPv6"))
    try:
        await proxier.sync(tracker.pop_changes(), IPV6_SETTINGS, 0.0)
        rules = node.run("nft", "list", "table", "ip6", "kube-proxy")
        for kind in ("service", "local", "external", "firewall"):
            assert f"chain {kind}-default/web/sctp/" in rules
        assert "meta l4proto sctp dnat to [fd00:2::2]:8080" in rules
        tracker.on_service_changed(made, None)
        for now in (1.0, 2.0):
            await proxier.sync(tracker.pop_changes(), IPV6_SETTINGS, now)
        assert "default/web" not in node.run("nft", "list", "table", "ip6", "kube-proxy")
    finally:
        await proxier.clean_up()
        await proxier.aclose()


async def test_a_change_touches_only_its_own_rules_and_deletes_only_stale_flows(proxy, node, caplog) -> None:
    ports = {"ports": (("", "UDP", 8080),)}
    await proxy.set(service(ports=(("", "UDP", 54, 0),)), endpoint_slice(here("10.244.0.2"), **ports))
    node.run("nft", "add", "chain", "ip", "kube-proxy", "foreign")
    with await node.open_socket(kind=socket.SOCK_DGRAM) as client:
        client.sendto(b"question", (IP, 54))
    await proxy.set(endpoint_slice(here("10.244.0.2"), here("10.244.0.3"), **ports))
    assert "chain foreign" in node.run("nft", "list", "ruleset")
    with await node.open_socket(socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_NETFILTER) as netlink:
        assert [delete_stale_udp_flows(netlink, 4, {(IP, port): ()}) for port in (55, 54, 54)] == [0, 1, 0]
    assert not list_problems(caplog.records)


async def test_tcp_services_need_one_helper_process_and_no_conntrack(proxy, node, monkeypatch) -> None:
    for name in ("spawn", "open_socket"):
        monkeypatch.setattr(node, name, None)
    await proxy.set(service(), endpoint_slice(here("10.244.0.2")))
    await proxy.set(service(ip="None"))
    await proxy.proxier.sync({}, SETTINGS, proxy.now)
    assert "default/web" in node.run("nft", "list", "ruleset")
    await proxy.set()  # deletes the unused chain
    await proxy.proxier.aclose()
    await proxy.set()
    await proxy.proxier.aclose()
    assert IP not in node.run("nft", "list", "ruleset")
    monkeypatch.undo()


async def test_flows_are_searched_on_one_socket_and_only_at_the_services_addresses(
    proxy, monkeypatch
) -> None:
    search = Mock(wraps=delete_stale_udp_flows)
    monkeypatch.setattr("kube.proxy.nftables.proxier.delete_stale_udp_flows", search)
    endpoints = endpoint_slice(here("10.244.0.2"), ports=(("", "UDP", 8080),))
    for node_port in (0, 30054):
        await proxy.set(service(ports=(("", "UDP", 54, node_port),)), endpoints)
    (first, _, internal), (second, _, external) = (each.args for each in search.call_args_list)
    assert first is second
    assert (list(internal), list(external)) == ([(IP, 54)], [(IP, 54), ("", 30054)])


def test_the_helper_exits_with_a_message_if_the_library_has_no_context(monkeypatch) -> None:
    monkeypatch.setattr("ctypes.CDLL", lambda _: Mock(nft_ctx_new=lambda _: None))
    with pytest.raises(SystemExit, match="can't reach the kernel"):
        session.main(BytesIO(), BytesIO())

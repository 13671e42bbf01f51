"""The listeners of the userspace mode, and those for health checks."""

import asyncio
import socket
from contextlib import aclosing, closing
from random import Random
from types import SimpleNamespace

import aiohttp
import pytest

from kube.proxy import modes
from kube.proxy.proxier import ProxierError
from kube.proxy.service_port import ServicePort, ServicePortName
from kube.proxy.settings import ProxierSettings
from kube.proxy.virtual_server import VirtualServer
from tests.clock import FakeClock
from tests.cri.programs.workloads import ask_name
from tests.logs import list_problems
from tests.platforms import needs
from tests.proxy.driver import IP, SETTINGS
from tests.proxy.loopback import LoopbackNode

A, B = (ServicePortName("default", "web", each, "TCP") for each in "ab")


@pytest.fixture
def network():
    return LoopbackNode()


@pytest.fixture
async def sync(network):
    factory = await modes.select_proxier_factory(network, FakeClock(), Random(1), "userspace")
    async with aclosing(factory.make("IPv4")) as proxier:
        yield lambda changes, settings=SETTINGS: proxier.sync(changes, settings, 0)


@pytest.fixture
async def endpoints():
    def greet(_, writer):
        with closing(writer):
            writer.write(b"web")

    with closing(await asyncio.start_server(greet, "127.0.0.1", 0)) as server:
        yield (server.sockets[0].getsockname(),)


async def test_without_nftables_only_the_automatic_mode_falls_back(network, monkeypatch):
    monkeypatch.setattr(modes, "sys", SimpleNamespace(platform="darwin"))
    assert (await modes.select_proxier_factory(network, FakeClock(), Random(1))).mode == "userspace"
    with pytest.raises(ProxierError, match="only Linux"):
        await modes.select_proxier_factory(network, FakeClock(), Random(1), "nftables")
    await modes.remove_proxy_rules(network)
    assert network.commands == []


async def test_a_change_keeps_the_listeners_and_applies_source_ranges(network, sync, endpoints, caplog):
    balancer = "203.0.113.1", 80
    port = ServicePort("TCP", IP, 80, load_balancer_ips=balancer[:1])
    await sync({A: VirtualServer(port, endpoints)})
    before = network.bound
    assert before.keys() == {(IP, 80), balancer}
    assert await ask_name(before[balancer]) == "web"
    port = ServicePort("TCP", IP, 80, 30080, (), balancer[:1], ("192.0.2.0/24",))
    await sync({A: VirtualServer(port, endpoints)})
    assert await ask_name(before[IP, 80]) == await ask_name(network.bound["0.0.0.0", 30080]) == "web"
    with pytest.raises(OSError):
        await ask_name(before[balancer])
    assert network.commands == [("ip", "-4", "route", "replace", "local", "10.96.0.0/12", "dev", "lo")]
    assert not list_problems(caplog.records)


async def test_node_ports_follow_their_ranges_once_the_addresses_are_known(network, sync, endpoints):
    network.ips, network.error = ["192.0.2.1", "192.0.2.2"], b"failed"
    first, second = (ProxierSettings("IPv4", node_port_cidrs=(each,)) for each in network.ips)
    await sync({A: VirtualServer(ServicePort("TCP", IP, 80, 30080), endpoints)}, first)
    network.error = b""
    for settings in (first, second):
        await sync({}, settings)
        assert network.bound.keys() == {(IP, 80), (*settings.node_port_cidrs, 30080)}


async def test_the_ports_of_a_service_share_a_health_check_until_the_last_is_gone(network, sync, caplog):
    def build(number, *ready):
        return VirtualServer(ServicePort("TCP", IP, 80, health_check_node_port=number), local_ready=ready)

    await sync({A: build(32000, "10.244.0.2"), B: build(32000, "10.244.0.3")})
    async with aiohttp.request("GET", "http://{}:{}/".format(*network.bound["0.0.0.0", 32000])) as response:
        assert (await response.json())["localEndpoints"] == 2
    await sync({A._replace(service="clashing"): build(32000)})
    assert caplog.text.count("failed to start healthcheck") == 1
    for changes, numbers in (({A: None}, [32000]), ({B: build(32001)}, [32001]), ({B: build(0)}, [])):
        await sync(changes)
        assert [number for _, number in network.bound] == numbers


@needs.namespaces
async def test_a_service_may_go_at_any_moment_after_a_client_has_connected(network, sync, endpoints, caplog):
    port = ServicePort("TCP", IP, 80, 0, (), ("203.0.113.1",), ("192.0.2.0/24",))
    for iterations in range(8):
        await sync({A: VirtualServer(port, endpoints)})
        with socket.create_connection(network.bound["203.0.113.1", 80]):
            for _ in range(iterations):
                await asyncio.sleep(0)
            await sync({A: None})
            for _ in range(20):
                await asyncio.sleep(0)
    assert not list_problems(caplog.records)


async def test_unchanged_ports_are_not_synced_again_while_the_node_has_no_address(sync, endpoints, caplog):
    settings = ProxierSettings("IPv4", node_port_cidrs=("192.0.2.0/24",))
    await sync({A: VirtualServer(ServicePort("SCTP", IP, 80), endpoints)}, settings)
    await sync({}, settings)
    assert caplog.text.count("does not support this protocol") == 1

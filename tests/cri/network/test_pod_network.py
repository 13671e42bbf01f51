"""Real pods of two nodes reach each other, the nodes and this process."""

import asyncio
import errno
import socket

import pytest

from kube.cri.interface import PortMapping, RuntimeServiceError
from kube.cri.network.packets import ECHO_REQUEST_TYPES, ICMP, ICMP6, build_echo_message

RECEIVE_ERRORS = {socket.AF_INET: (socket.IPPROTO_IP, 11), socket.AF_INET6: (socket.IPPROTO_IPV6, 25)}
"""Linux' option with which UDP and ICMP sockets report that a host can't be reached."""


async def names(machine, *command):
    return (await machine.run(*command)).decode().split()


async def test_pods_reach_each_other_on_all_nodes_with_their_own_addresses(hosts):
    (one, two), (first, second) = hosts.machines, hosts.networks
    assert await first.attach("a") == ("10.244.1.2", "fd00:1::2")
    assert await first.attach("b") == ("10.244.1.3", "fd00:1::3")
    assert await second.attach("c") == ("10.244.2.2", "fd00:2::2")
    places = (one, "a"), (one, "b"), (two, "c")
    for place in places:
        await hosts.serve(place, 80)
    for addresses in (("10.244.1.2", "10.244.1.3", "10.244.2.2"), ("fd00:1::2", "fd00:1::3", "fd00:2::2")):
        for client, own in zip(places, addresses, strict=True):
            for address in addresses:
                assert await hosts.ask(client, address, 80) == own


async def test_pods_and_nodes_reach_this_process_and_it_reaches_them(hosts):
    one, two = hosts.machines
    await hosts.networks[0].attach("a")
    await hosts.serve((hosts.router.router, ""), 6443)
    await hosts.serve((one, "a"), 80)
    for address in hosts.router.addresses:
        assert await hosts.ask((one, "a"), address, 6443) in {"10.244.1.2", "fd00:1::2"}
        assert await hosts.ask((two, ""), address, 6443) in hosts.ips[1]
    assert await hosts.ask((hosts.router.router, ""), "10.244.1.2", 80) == "172.30.0.1"
    assert await hosts.ask((one, ""), "fd00:1::2", 80) == "fd00:1::1"
    listening = await hosts.router.listen(8443)
    assert [each.getsockname()[:2] for each in listening] == [("172.30.0.1", 8443), ("fd30::1", 8443)]
    with pytest.raises(OSError, match="Address already in use"):
        await hosts.router.listen(8443)


async def test_host_ports_lead_to_the_pod_from_everywhere(hosts):
    (one, two), network = hosts.machines, hosts.networks[0]
    ports = (PortMapping(80, 8080), PortMapping(80, 8081, host_ip="127.0.0.1"), PortMapping(81, 0))
    await network.attach("a", ports)
    await hosts.serve((one, "a"), 80)
    assert await hosts.ask((two, ""), "172.30.0.2", 8080) == "172.30.0.3"
    assert await hosts.ask((one, ""), "127.0.0.1", 8080) == "10.244.1.1"
    assert await hosts.ask((one, ""), "127.0.0.1", 8081) == "10.244.1.1"
    assert await hosts.ask((one, "a"), "172.30.0.2", 8080) == "10.244.1.1"
    assert await hosts.ask((two, ""), "172.30.0.2", 8081) is None
    await network.attach("b", (PortMapping(80, 8080, "UDP"),))
    await network.detach("a")
    assert await hosts.ask((two, ""), "172.30.0.2", 8080) is None
    rules = await one.run("nft", "list", "table", "inet", "kube-host-ports")
    assert b"10.244.1.2" not in rules
    assert b"udp . 8080 : 10.244.1.3 . 80" in rules


async def test_a_new_process_goes_on_with_the_pods_of_the_last_one(hosts):
    from kube.cri.network.pod_network import PodNetwork

    machine, network = hosts.machines[0], hosts.networks[0]
    for name in ("a", "b", "c"):
        await network.attach(name, (PortMapping(80, 8080),) if name == "c" else ())
    await network.detach("a")
    await machine.run("ip", "netns", "add", "unfinished")
    again = PodNetwork(machine)
    again.set_pod_cidr("10.244.1.0/24,fd00:1::/64")
    assert await again.get_sandbox_ips("c") == ("10.244.1.4", "fd00:1::4")
    assert await again.get_sandbox_ips("a") == ()
    assert await again.attach("d") == ("10.244.1.5", "fd00:1::5")
    assert sorted(await names(machine, "ls", "/run/netns")) == ["b", "c", "d"]
    for name in ("b", "c", "c", "d"):
        await again.detach(name)
    assert await names(machine, "ls", "/run/netns") == []
    assert await names(machine, "sh", "-c", "ls /sys/class/net | grep veth || true") == []
    assert b"10.244.1" not in await machine.run("nft", "list", "table", "inet", "kube-host-ports")


async def test_a_failed_attachment_leaves_nothing(hosts):
    machine, network = hosts.machines[0], hosts.networks[0]
    await network.attach("a")
    await machine.run("ip", "netns", "add", "b")
    with pytest.raises(RuntimeServiceError, match="File exists"):
        await network.attach("b")
    with pytest.raises(RuntimeServiceError, match="unreasonably small"):
        await network.attach("c", annotations={"kubernetes.io/egress-bandwidth": "10"})
    assert await names(machine, "ls", "/run/netns") == ["a"]
    assert await network.attach("d") == ("10.244.1.4", "fd00:1::4")


async def test_bandwidth_limits_apply_to_both_directions(hosts):
    machine, network = hosts.machines[0], hosts.networks[0]
    limits = {"kubernetes.io/ingress-bandwidth": "10M", "kubernetes.io/egress-bandwidth": "1M"}
    await network.attach("a", annotations=limits)
    assert b"rate 10Mbit" in await machine.run("tc", "qdisc", "show", "dev", "vetha")
    assert b"rate 1Mbit" in await machine.run("tc", "-n", "a", "qdisc", "show", "dev", "eth0")


async def test_the_routes_to_a_node_vanish_with_it(hosts):
    router, (one, two) = hosts.router.router, hosts.machines
    await hosts.networks[0].attach("a")
    await hosts.networks[1].attach("c")
    assert await hosts.router.connect_node(two, 7) == hosts.ips[1] == ("172.30.0.3", "fd30::3")
    await one.close()
    async with asyncio.timeout(60):
        while b"10.244.1.0/24" in await router.run("ip", "route"):
            pass
    assert b"10.244.2.0/24" in await router.run("ip", "route")


def exchange(client, address, message):
    client.settimeout(60)
    client.connect(address)
    client.send(message)
    return client.recv(100)


async def test_unused_addresses_of_the_cluster_are_unreachable(hosts):
    """If this process got such a packet to pass it on, `tests.cri.leftovers` would drop it and fail the test."""
    machine, (service, pod, node) = hosts.machines[0], ("10.96.0.10", "10.244.9.2", "172.30.0.9")
    for sandbox, kind in (("tcp", socket.SOCK_STREAM), ("udp", socket.SOCK_DGRAM), ("ping", socket.SOCK_RAW)):
        await hosts.networks[0].attach(sandbox)
        for address in (service, pod, node, "fd00:9::2", "fd30::9"):
            family, ping = (socket.AF_INET6, ICMP6) if ":" in address else (socket.AF_INET, ICMP)
            protocol, port = (ping, 0) if kind == socket.SOCK_RAW else (0, 80)
            with await machine.open_socket(
                family, kind, protocol, namespace=f"/run/netns/{sandbox}"
            ) as client:
                client.setsockopt(*RECEIVE_ERRORS[family], 1)
                message = build_echo_message(ECHO_REQUEST_TYPES[ping], 7, b"\0\1hello")
                with pytest.raises(OSError) as refused:
                    await asyncio.to_thread(exchange, client, (address, port), message)
            assert refused.value.errno in {errno.EHOSTUNREACH, errno.ENETUNREACH}, (sandbox, address)

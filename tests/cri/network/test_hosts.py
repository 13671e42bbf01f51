"""Two hosts, each with a process, a node and a pod of its own. The hosts know each other only by their addresses."""

import asyncio
import socket
import sys

import pytest

HOST = """
import asyncio, sys
from pathlib import Path
from kube.cri.machine import NodeLinuxNamespaces
from kube.cri.network.node_network import NodeNetwork
from kube.cri.network.packets import ICMP, ICMP6, ECHO_REPLY_TYPES, ECHO_REQUEST_TYPES, build_echo_message
from kube.cri.network.pod_network import PodNetwork
from kube.cri.network.vxlan import TunnelEndpoint, VxlanTunnels

SIZE = 100_000

async def main(folder, number, own, other):
    def ranges(number):
        return f"172.31.0.{number + 2}", f"fd31::{number + 2}", f"10.244.{number}.0/24", f"fd00:{number}::/64"

    nodes, pods = ranges(number)[:2], ranges(number)[2:]
    network = NodeNetwork(folder / "router", ("172.31.0.0/24", "fd31::/64"))
    await network.start()
    node = NodeLinuxNamespaces("node", folder / "node", within=network.router)
    await node.start()
    ips = await network.connect_node(node, number)
    assert ips == nodes
    pod_network = PodNetwork(node, lambda cidrs: network.route_pod_cidrs(cidrs, ips))
    pod_network.set_pod_cidr(",".join(pods))
    await pod_network.attach("pod")
    tunnels = VxlanTunnels(network.router, TunnelEndpoint(own, number))
    await tunnels.set_routes(dict.fromkeys(ranges(3 - number), TunnelEndpoint(other, 3 - number)))

    async def answer(_, writer):
        writer.write(b"x" * SIZE)
        writer.close()

    listening = await node.open_socket(10, namespace="/run/netns/pod")
    listening.bind(("::", 80))
    await asyncio.start_server(answer, sock=listening)
    of_node = await node.open_socket()
    of_node.bind(("0.0.0.0", 81))
    await asyncio.start_server(answer, sock=of_node)
    print("ready", flush=True)
    await asyncio.to_thread(sys.stdin.readline)

    async def ask(family, address, size):
        client = await node.open_socket(family, namespace="/run/netns/pod")
        await asyncio.wait_for(asyncio.get_running_loop().sock_connect(client, (address, 80)), 60)
        reader, writer = await asyncio.open_connection(sock=client)
        answer = await asyncio.wait_for(reader.read() if size is None else reader.readexactly(size), 60)
        writer.close()
        return answer

    for family, address in ((2, f"10.244.{3 - number}.2"), (10, f"fd00:{3 - number}::2")):
        print(len(await ask(family, address, SIZE)), flush=True)
    with await network.dial(ranges(3 - number)[0], 81) as client:  # a port of the other process's node
        assert (await asyncio.get_running_loop().sock_recv(client, 5)) == b"xxxxx"
    assert await network.dial("192.0.2.1", 81) is await network.dial("localhost", 81) is None
    print(await ask(2, "172.30.0.1", None), await ask(10, "fd30::1", None), flush=True)

    async def exchange(family, address, message, kind=2, protocol=0):
        with await node.open_socket(family, kind, protocol, namespace="/run/netns/pod") as client:
            client.connect(address)
            client.send(message)
            return await asyncio.wait_for(asyncio.get_running_loop().sock_recv(client, 65535), 60)

    for family, address, size in ((2, "172.30.0.1", 5000), (10, "fd30::1", 1400)):
        print(len(await exchange(family, (address, 80), b"x" * size)), flush=True)
    ping = build_echo_message(ECHO_REQUEST_TYPES[ICMP], 7, b"\\0\\1hello")
    print((await exchange(2, ("172.30.0.1", 0), ping, 3, ICMP))[20:] == build_echo_message(ECHO_REPLY_TYPES[ICMP], 7, b"\\0\\1hello"), flush=True)
    ping = build_echo_message(ECHO_REQUEST_TYPES[ICMP6], 7, b"\\0\\1hello")
    print((await exchange(10, ("fd30::1", 0), ping, 3, ICMP6))[4:] == ping[4:], flush=True)
    await asyncio.to_thread(sys.stdin.readline)
    await tunnels.set_routes({})
    print((await network.router.run("ip", "route", "show", "dev", "hosts")).decode(), flush=True)
    await node.close()
    await network.close()

folder, number, own, other = sys.argv[1:]
asyncio.run(main(Path(folder), int(number), own, other))
"""


class Echo(asyncio.DatagramProtocol):
    """A server that sends back what it gets."""

    def connection_made(self, transport):
        self.transport = transport

    def datagram_received(self, data, client):
        self.transport.sendto(data, client)


async def test_pods_reach_those_of_other_hosts_and_servers_outside(hosts, tmp_path):
    if not hosts.machines[0].is_root:
        pytest.skip("only root can connect hosts")
    await hosts.serve((hosts.router.router, ""), 80)
    loop = asyncio.get_running_loop()
    opened = await hosts.router.listen(80, socket.SOCK_DGRAM)
    echoes = [(await loop.create_datagram_endpoint(Echo, sock=each))[0] for each in opened]
    processes = []
    for number, machine in enumerate(hosts.machines, 1):
        own, other = (hosts.ips[each - 1][0] for each in (number, 3 - number))
        arguments = (str(tmp_path / f"host-{number}"), str(number), own, other)
        processes.append(
            await machine.spawn(
                *(sys.executable, "-c", HOST, *arguments),
                stdin=asyncio.subprocess.PIPE,
                stdout=asyncio.subprocess.PIPE,
            )
        )
    for step in range(3):
        for process, (ipv4, ipv6) in zip(processes, hosts.ips, strict=True):
            # A server outside sees the host as its client.
            outside = f"b'{ipv4}' b'{ipv6}'\n".encode()
            expected = (b"ready\n", b"100000\n100000\n" + outside + b"5000\n1400\nTrue\nTrue\n", b"\n")[step]
            assert await process.stdout.readexactly(len(expected)) == expected
        for process in processes:
            process.stdin.write(b"go on\n")
    for process in processes:
        assert await process.wait() == 0
    for transport in echoes:
        transport.close()

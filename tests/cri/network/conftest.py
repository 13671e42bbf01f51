"""Two nodes with a pod network, and this process as server and client in their pods."""

import asyncio
import socket
from contextlib import AsyncExitStack

import pytest

from tests.cri.gate import refuse

SECONDS_TO_CONNECT = 2.5
"""The kernel repeats a lost first packet after a second."""


class Hosts:
    """The two nodes of a process. A place is a node's machine with a pod's sandbox id, or with "" for the node."""

    def __init__(self, router, machines, networks, ips, stack):
        self.router = router
        self.machines = machines
        self.networks = networks
        self.ips = ips
        self._stack = stack

    async def serve(self, place, port):
        """Answer each client with the address at which the pod sees it."""

        async def answer(_, writer):
            writer.write(writer.get_extra_info("peername")[0].removeprefix("::ffff:").encode())
            writer.close()

        listening = await self.open_socket(place, socket.AF_INET6)
        listening.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        listening.bind(("::", port))
        server = await asyncio.start_server(answer, sock=listening)
        self._stack.callback(server.close)

    async def ask(self, place, address, port):
        """The answer of a server, or None if it can't be reached."""
        client = await self.open_socket(place, socket.AF_INET6 if ":" in address else socket.AF_INET)
        try:
            async with asyncio.timeout(SECONDS_TO_CONNECT):
                await asyncio.get_running_loop().sock_connect(client, (address, port))
        except TimeoutError, OSError:
            client.close()
            return None
        reader, writer = await asyncio.open_connection(sock=client)
        try:
            return (await reader.read()).decode()
        finally:
            writer.close()
            await writer.wait_closed()

    async def open_socket(self, place, family):
        machine, sandbox = place
        return await machine.open_socket(family, namespace=sandbox and f"/run/netns/{sandbox}")


@pytest.fixture
async def hosts(real_node, tmp_path):
    from kube.cri.machine import NodeCommandError, NodeLinuxNamespaces
    from kube.cri.network.node_network import NodeNetwork
    from kube.cri.network.pod_network import PodNetwork

    async with AsyncExitStack() as stack:
        others = ("10.96.0.0/12", "10.244.0.0/16", "fd00::/16")
        between = NodeNetwork(tmp_path / "router", ("172.30.0.0/24", "fd30::/64"), others)
        stack.push_async_callback(between.close)
        machines, networks, ips = [], [], []
        try:
            await between.start()
            for number in (1, 2):
                machine = NodeLinuxNamespaces(
                    f"node-{number}", tmp_path / f"node-{number}", within=between.router
                )
                stack.push_async_callback(machine.close)
                await machine.start()
                node_ips = await between.connect_node(machine, number - 1)
                network = PodNetwork(
                    machine, lambda cidrs, node_ips=node_ips: between.route_pod_cidrs(cidrs, node_ips)
                )
                network.set_pod_cidr(f"10.244.{number}.0/24,fd00:{number}::/64")
                machines.append(machine)
                networks.append(network)
                ips.append(node_ips)
        except NodeCommandError as error:
            refuse(error)
        yield Hosts(between, machines, networks, ips, stack)

"""Pods reach the DNS server of the process that runs their node."""

import asyncio
import socket
from functools import partial

import dns.message

from kube import Cluster
from kube.actors.network.dns import ClusterDns, ClusterDnsSettings, WaitForDnsReady
from kube.actors.runtime.system import ActorSystem
from kube.api.types.discovery_v1 import EndpointSlice
from tests.cri.leftovers import machines
from tests.cri.network.conftest import hosts

__all__ = ["hosts", "machines"]


async def test_a_pod_resolves_the_name_of_a_service(hosts):
    await hosts.networks[0].attach("pod")
    async with Cluster(nodes=0) as cluster, ActorSystem() as system:
        settings, listen = ClusterDnsSettings(service_ip="10.96.0.10"), partial(hosts.router.listen, 53)
        server = await system.start(
            lambda: ClusterDns(cluster.client.transport, listen, settings), name="cluster-dns"
        )
        address = await server.ask(WaitForDnsReady(), timeout=10)
        found = await cluster.client.get(EndpointSlice, "kube-dns", namespace="kube-system")
        assert (*found.endpoints[0].addresses, found.ports[0].port) == address == ("172.30.0.1", 53)
        client = await hosts.machines[0].open_socket(
            socket.AF_INET, socket.SOCK_DGRAM, namespace="/run/netns/pod"
        )
        query, loop = (
            dns.message.make_query("kubernetes.default.svc.cluster.local", "A"),
            asyncio.get_running_loop(),
        )
        with client:
            await loop.sock_connect(client, address)
            await loop.sock_sendall(client, query.to_wire())
            answer = dns.message.from_wire(await asyncio.wait_for(loop.sock_recv(client, 512), 5))
    assert answer.answer[0][0].to_text() == "10.96.0.1"

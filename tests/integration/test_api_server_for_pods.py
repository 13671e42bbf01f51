"""Pods reach the API server of the process that runs their node."""

import asyncio
import ssl

from kube import Cluster
from kube.api.types.discovery_v1 import EndpointSlice
from kube.apiserver.http.address import NetworkListener
from tests.cri.leftovers import machines
from tests.cri.network.conftest import hosts

__all__ = ["hosts", "machines"]


async def version(hosts, address, port, authority):
    """Ask for the server's version from inside a pod."""
    client = await hosts.machines[0].open_socket(namespace="/run/netns/pod")
    await asyncio.wait_for(asyncio.get_running_loop().sock_connect(client, (address, port)), 5)
    trust = ssl.create_default_context(cadata=authority.decode())
    reader, writer = await asyncio.open_connection(
        sock=client, ssl=trust, server_hostname="kubernetes.default.svc"
    )
    writer.write(b"GET /version HTTP/1.1\r\nHost: kubernetes\r\nConnection: close\r\n\r\n")
    answer = await reader.read()
    writer.close()
    await writer.wait_closed()
    return answer


async def test_the_kubernetes_service_leads_pods_to_this_process(hosts):
    await hosts.networks[0].attach("pod")
    async with Cluster(nodes=0, listen=("127.0.0.1", 0)) as cluster:
        await cluster.loopback.serve_on_additional_network(
            NetworkListener(await hosts.router.listen(6443), hosts.router.addresses[0])
        )
        found = await cluster.client.get(EndpointSlice, "kubernetes", namespace="default")
        (endpoint,), (port,) = found.endpoints, found.ports
        assert (endpoint.addresses, port.port) == (("172.30.0.1",), 6443)
        authority = cluster.loopback.instance.authority.certificate
        answer = await version(hosts, endpoint.addresses[0], port.port, authority)
        assert answer.startswith(b"HTTP/1.1 200")

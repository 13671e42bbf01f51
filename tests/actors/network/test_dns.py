"""The actor with a real API server in the same process, asked by dnspython's client."""

import asyncio

import dns.asyncquery
import dns.message
import dns.rcode
import pytest

from kube import Cluster
from kube.actors.network import dns as dns_actor
from kube.actors.network.dns import (
    ClusterDns,
    ClusterDnsSettings,
    WaitForDnsReady,
    parse_upstream_dns_servers,
)
from kube.actors.runtime.system import ActorSystem
from kube.api.types.core_v1 import Service
from kube.api.types.discovery_v1 import EndpointSlice
from kube.dns.server import make_socket_binder
from kube.dns.service import dns_service_ip, publish_dns_service
from tests.dns.test_zone import endpoint_slice, service
from tests.dns.upstream import Upstream
from tests.store.waiting import until


@pytest.fixture
async def world():
    async with Upstream() as upstream, Cluster(nodes=0) as cluster, ActorSystem() as system:
        settings = ClusterDnsSettings(upstreams=(upstream.address,))
        make = lambda: ClusterDns(cluster.client.transport, make_socket_binder("127.0.0.1", 0), settings)  # noqa: E731  # passed on
        ref = await system.start(make, name="cluster-dns")
        yield cluster.client, await ref.ask(WaitForDnsReady(), timeout=10)


async def ask(address, name, kind="A", ask_by=dns.asyncquery.udp):
    answer = await ask_by(dns.message.make_query(name, kind), address[0], port=address[1], timeout=5)
    return answer.rcode(), [data.to_text() for rrset in answer.answer for data in rrset]


@pytest.mark.parametrize("ask_by", [dns.asyncquery.udp, dns.asyncquery.tcp])
async def test_the_api_server_has_a_name(world, ask_by):
    name = "kubernetes.default.svc.cluster.local"
    assert await ask(world[1], name, ask_by=ask_by) == (dns.rcode.NOERROR, ["10.96.0.1"])


async def test_names_follow_their_objects(world):
    client, address = world
    name = "db.default.svc.cluster.local"
    assert await ask(address, name) == (dns.rcode.NXDOMAIN, [])
    await client.create(service("db", "None", namespace="default"))
    await client.create(endpoint_slice("db", ("10.244.0.7", "db-0", True), namespace="default"))
    async with asyncio.timeout(10):
        while (await ask(address, name))[1] != ["10.244.0.7"]:
            pass
        await client.delete(Service, "db", namespace="default")
        while (await ask(address, name))[0] != dns.rcode.NXDOMAIN:
            pass


async def test_other_names_come_from_upstream(world):
    assert await ask(world[1], "www.example.com") == (dns.rcode.NOERROR, ["192.0.2.1"])


async def test_the_service_kube_dns_leads_to_the_server(world):
    client, address = world
    for port in (5300, 53):
        await publish_dns_service(client, dns_service_ip("10.96.0.0/12"), ("172.30.0.1", port))
    (found,) = (await client.list(EndpointSlice, namespace="kube-system")).items
    assert (found.endpoints[0].addresses, {port.port for port in found.ports}) == (("172.30.0.1",), {53})
    async with asyncio.timeout(10):
        while (await ask(address, "kube-dns.kube-system.svc.cluster.local"))[1] != ["10.96.0.10"]:
            pass
    selector = {"spec": {"selector": {"k8s-app": "kube-dns"}}}
    await client.patch(Service, "kube-dns", selector, namespace="kube-system")
    await publish_dns_service(client, "10.96.0.10", ("172.30.0.1", 1))
    unchanged = await client.get(EndpointSlice, "kube-dns", namespace="kube-system")
    assert unchanged.ports == found.ports


def test_given_upstream_servers_replace_those_of_the_host():
    assert parse_upstream_dns_servers(["192.0.2.53"]) == (("192.0.2.53", 53),)


async def test_without_an_ip_there_is_no_service_kube_dns(world):
    assert not (await world[0].list(Service, namespace="kube-system")).items


async def test_the_server_is_ready_after_its_lists_although_its_service_is_rejected(caplog, monkeypatch):
    monkeypatch.setattr(dns_actor, "_SERVICE_WRITE_WAIT_SECONDS", 0)
    settings, listen = ClusterDnsSettings(service_ip="10.96.0.10"), make_socket_binder("127.0.0.1", 0)
    async with Cluster(nodes=0) as cluster, ActorSystem() as system:
        writes = cluster.faults.fail(status=403, verb="write", resource="services")
        pods = cluster.faults.fail(status=403, resource="pods", optional=True)
        cluster.faults.delay(0.1, resource="namespaces")
        ref = await system.start(lambda: ClusterDns(cluster.client.transport, listen, settings), name="dns")
        address = await ref.ask(WaitForDnsReady(), timeout=60)
        assert await ask(address, "absent.default.svc.cluster.local") == (dns.rcode.NXDOMAIN, [])
        await until(lambda: writes.hits > 2, pause=0.01)
    assert caplog.text.count("failed to write the kube-dns Service") == 1
    assert not pods.hits

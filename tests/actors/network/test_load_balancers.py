"""Services of type LoadBalancer."""

import asyncio
import errno
import socket
from ipaddress import ip_address, ip_network
from itertools import count
from types import SimpleNamespace
from unittest.mock import Mock
from zlib import crc32

import pytest
from msgspec.structs import replace

from kube import Cluster
from kube.actors.network.load_balancers import LoadBalancers
from kube.actors.network.loopback_ports import RealNodeNetworkAccess
from kube.actors.runtime.system import ActorSystem
from kube.api.types.core_v1 import (
    Event,
    LoadBalancerIngress,
    LoadBalancerStatus,
    Service,
    ServicePort,
    ServiceSpec,
    ServiceStatus,
)
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.base.clock import LoopClock
from kube.simulation.loop import run
from kube.why.answer import why
from tests.actors.network.programs.world import is_bound
from tests.platforms import needs
from tests.store.waiting import until

RANGE = ip_network("198.18.0.0/16")
SAME_FIRST_ADDRESS = ("web-1623", "web-8000")


def service(name, **spec):
    spec = {"type": "LoadBalancer", "ports": (ServicePort(port=80),), **spec}
    return Service(metadata=ObjectMeta(name=name), spec=ServiceSpec(**spec))


def started(**settings):
    return Cluster(**{"nodes": 0, "clock": LoopClock(1_700_000_000), **settings})


async def addresses(client):
    """After all that is due has happened."""
    await asyncio.sleep(5)
    found = await client.list(Service, namespace="default")
    return {each.metadata.name: one.ip for each in found for one in each.status.load_balancer.ingress}


async def events(client):
    found = await client.list(Event, namespace="default", field_selector="involvedObject.kind=Service")
    return {each.involved_object.name: each for each in found}


async def first_finding(client, name):
    return (await why(client, f"service/{name}", namespace="default")).workload.findings[0]


def test_each_service_without_a_class_gets_an_address_and_loses_it_with_its_type():
    async def main():
        async with started(load_balancers=True) as cluster:
            client = cluster.client
            for name in SAME_FIRST_ADDRESS:
                await client.create(service(name))
            await client.create(service("asks", load_balancer_ip="203.0.113.7"))
            await client.create(service("foreign", load_balancer_class="example.com/own"))
            await client.create(service("inner", type="NodePort"))
            found = await addresses(client)
            reasons = {name: event.reason for name, event in (await events(client)).items()}
            assert reasons == dict.fromkeys((*SAME_FIRST_ADDRESS, "asks"), "EnsuredLoadBalancer")
            assert found.pop("asks") == "203.0.113.7"
            first, second = (ip_address(found.pop(name)) for name in SAME_FIRST_ADDRESS)
            assert first in RANGE
            assert abs(int(first) - int(second)) == 1
            assert found == {}
            assert "example.com/own" in (await first_finding(client, "foreign")).text
            assert (await first_finding(client, "asks")).reason == "NoSelector"

            asks = await client.get(Service, "asks")
            changed = await client.update(replace(asks, spec=replace(asks.spec, type="NodePort")))
            assert changed.status.load_balancer.ingress == ()

    run(main())


@pytest.mark.long
def test_a_copy_keeps_addresses_but_those_of_real_nodes_and_gives_further_ones():
    async def main():
        async with started(load_balancers=True) as cluster:
            snapshot = await cluster.snapshot()
        async with Cluster(snapshot=snapshot, clock=LoopClock(snapshot.time)) as copy:
            for name, ip in (("cloud", "203.0.113.7"), ("real", "127.30.0.1")):
                await copy.client.create(service(name))
                assert ip_address((await addresses(copy.client))[name]) in RANGE
                status = ServiceStatus(
                    load_balancer=LoadBalancerStatus(ingress=(LoadBalancerIngress(ip=ip),))
                )
                await copy.client.update_status(replace(await copy.client.get(Service, name), status=status))
            found = await addresses(copy.client)
            assert found["cloud"] == "203.0.113.7"
            assert ip_address(found["real"]) in RANGE

    run(main())


def test_without_the_flag_an_event_and_kube_why_name_it():
    async def main():
        async with started() as cluster:
            client = cluster.client
            await client.create(service("web"))
            await client.create(service("foreign", load_balancer_class="example.com/own"))
            assert await addresses(client) == {}
            [(name, event)] = (await events(client)).items()
            assert (name, event.type, event.reason, event.count) == ("web", "Warning", "NoLoadBalancer", 1)
            assert "--load-balancers" in event.message
            assert "--load-balancers" in (await first_finding(client, "web")).advice

    run(main())


@pytest.mark.kube_simulation(seeds=1, patch=False, nodes=0, load_balancers=True)
async def test_an_address_is_no_broadcast_address_and_changes_on_request(kube_cluster):
    client = kube_cluster.client
    name = next(f"web-{each}" for each in count() if crc32(f"default/web-{each}".encode()) % 256 == 255)
    await client.create(service(name))
    assert (await addresses(client))[name].endswith(".1")
    await client.patch(Service, name, {"spec": {"loadBalancerIP": "203.0.113.7"}})
    assert await addresses(client) == {name: "203.0.113.7"}
    assert (await events(client))[name].count == 2
    status = {"status": {"loadBalancer": {"ingress": [{"ip": "127.30.0.1"}]}}}
    await client.patch(Service, name, {"spec": {"loadBalancerIP": None}})
    await client.patch(Service, name, status, subresource="status")
    assert ip_address((await addresses(client))[name]) in RANGE


@pytest.mark.kube_simulation(seeds=1, patch=False, nodes=0, load_balancers=True)
async def test_the_address_of_a_deleted_service_is_free_again(kube_cluster):
    client, used = kube_cluster.client, set()
    for name in SAME_FIRST_ADDRESS:
        await client.create(service(name))
        used.add((await addresses(client))[name])
        await client.delete(Service, name)
        await asyncio.sleep(1)
    assert len(used) == 1


@needs.namespaces
async def test_with_real_nodes_a_service_gets_a_free_loopback_address_or_a_warning(ports, monkeypatch):
    port, messages = ports[0], []
    recorder = SimpleNamespace(event=lambda *event: messages.append(event[-1]))

    async def change(spec, expected):
        await client.patch(Service, "web", {"spec": spec})
        await until(lambda: any(expected in each for each in messages), pause=0.005)
        return [each.ip for each in (await client.get(Service, "web")).status.load_balancer.ingress]

    first = ip_network("127.30.0.0/16")[crc32(b"default/web") % 65536]
    async with Cluster(nodes=0) as cluster, ActorSystem() as system:
        client = cluster.client
        await system.start(
            lambda: LoadBalancers(client.transport, recorder, RealNodeNetworkAccess(list)), name="balancers"
        )
        with socket.create_server((str(first), port)):
            await client.create(service("web", ports=(ServicePort(port=port),)))
            assert await change({}, "Ensured") == [str(first + 1)]
        assert is_bound((str(first + 1), port))
        messages.clear()
        assert await change({"loadBalancerIP": "127.30.0.1"}, "Ensured") == ["127.30.0.1"]
        assert await change({"loadBalancerIP": "203.0.113.7"}, "is not in 127.0.0.0/8") == []
        assert await change({"ports": [{"port": port, "protocol": "SCTP"}]}, "only TCP and UDP") == []
        assert messages.count("Ensured load balancer") == 1

        monkeypatch.setattr(socket.socket, "bind", bind := Mock(side_effect=OSError(errno.EACCES, "denied")))
        assert (
            await change(
                {"ports": [{"port": port, "protocol": "TCP"}], "loadBalancerIP": None}, "only root may"
            )
            == []
        )
        assert {each.args[0] for each in bind.call_args_list} == {(str(first), port)}, (
            "no other address helps"
        )

"""IPAddresses of Services are repaired, whatever has happened to them."""

import asyncio

import pytest

from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import Event, Service, ServicePort, ServiceSpec
from kube.api.types.networking_v1 import IPAddress, ServiceCIDR, ServiceCIDRSpec
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.authentication.interface import MASTERS
from kube.client.interface import ApiRequest
from kube.client.typed import TypedClient
from tests.apiserver.test_instance import make

IP = "10.96.7.7"


def service(name, ip=""):
    spec = ServiceSpec(ports=(ServicePort(port=80),), cluster_ip=ip)
    return Service(metadata=ObjectMeta(name=name, namespace="default"), spec=spec)


class Seen(asyncio.Queue):
    """The types and names of a watch's events."""

    def deliver(self, events):
        for event in events:
            self.put_nowait((event.type, event.object.metadata.name))
        return True

    def closed(self, error):
        assert error is None


@pytest.fixture
async def instance(store, clock, tasks):
    instance = make(store, clock, tasks)
    await instance.start()
    yield instance
    await instance.stop()


def client_of(instance):
    return TypedClient(instance.transport(UserInfo(username="admin", groups=(MASTERS,))))


async def reports(client):
    return [(each.reason, each.message) for each in (await client.list(Event)).items]


async def watch(client, kind):
    seen = Seen()
    await client.transport.watch(ApiRequest(verb="watch", resource=client.resource(kind)), seen)
    return seen


async def test_an_address_that_a_user_deletes_is_written_again(instance):
    client = client_of(instance)
    await client.create(service("a", IP))
    seen, events = await watch(client, IPAddress), await watch(client, Event)
    assert [await seen.get() for _ in range(2)] == [("ADDED", "10.96.0.1"), ("ADDED", IP)]
    await client.delete(IPAddress, IP)
    assert [await seen.get() for _ in range(2)] == [("DELETED", IP), ("ADDED", IP)]
    assert (await client.get(IPAddress, IP)).spec.parent_ref.name == "a"
    await events.get()
    assert await reports(client) == [
        ("ClusterIPNotAllocated", f"Cluster IP [IPv4]: {IP} is not allocated; repairing")
    ]


async def test_services_of_earlier_releases_get_their_addresses_at_the_start(instance, store, clock, tasks):
    client = client_of(instance)
    await client.create(service("a", IP))
    await instance.stop()
    for ip in (IP, "10.96.0.1"):
        await store.delete_range(f"/registry/ipaddresses/{ip}".encode())
    later = make(store, clock, tasks)
    await later.start()
    client = client_of(later)
    held = (await client.list(IPAddress)).items
    assert {each.metadata.name: each.spec.parent_ref.name for each in held} == {
        "10.96.0.1": "kubernetes",
        IP: "a",
    }
    assert await reports(client) == []
    await later.stop()


async def test_the_ip_of_an_interrupted_create_is_released_after_a_minute(instance, clock):
    client, storage = client_of(instance), instance.stores["", "services"].storage
    is_written = asyncio.Event()

    async def never(*_, **__):
        is_written.set()
        await asyncio.Event().wait()

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(storage, "create", never)
        creating = asyncio.create_task(client.create(service("a", IP)))
        await is_written.wait()
        creating.cancel()
        await asyncio.gather(creating, return_exceptions=True)
    seen = await watch(client, IPAddress)
    assert [await seen.get() for _ in range(2)] == [("ADDED", "10.96.0.1"), ("ADDED", IP)]
    clock.advance(60)
    assert await seen.get() == ("DELETED", IP)
    await client.create(service("b", IP))


async def test_what_a_crash_during_the_first_start_has_left_does_not_delay_the_next_one(
    instance, store, clock, tasks
):
    """The IPAddress of the Service `kubernetes` was written, the Service was not."""
    await instance.stop()
    await store.delete_range(b"/registry/services/specs/default/kubernetes")
    later = make(store, clock, tasks)
    await later.start()
    assert (await client_of(later).get(IPAddress, "10.96.0.1")).spec.parent_ref.name == "kubernetes"
    await later.stop()


async def test_after_a_restart_services_of_all_ranges_are_in_order(instance, store, clock, tasks):
    client = client_of(instance)
    spec = ServiceCIDRSpec(cidrs=("10.1.0.0/24",))
    await client.create(ServiceCIDR(metadata=ObjectMeta(name="more"), spec=spec))
    await client.create(service("a", "10.1.0.7"))
    await instance.stop()
    later = make(store, clock, tasks)
    await later.start()
    assert await reports(client_of(later)) == []
    await later.stop()


async def test_repairs_go_on_after_the_watches_have_ended_during_one(instance, monkeypatch):
    client, services = client_of(instance), instance.stores["", "services"]
    await client.create(service("a", IP))
    write, is_writing, may_write = services.strategy.ips.try_reserve, asyncio.Event(), asyncio.Event()

    async def slowly(*given):
        is_writing.set()
        await may_write.wait()
        return await write(*given)

    monkeypatch.setattr(services.strategy.ips, "try_reserve", slowly)
    await client.delete(IPAddress, IP)
    await is_writing.wait()
    services.storage._watchers.close()
    may_write.set()
    seen = await watch(client, IPAddress)
    while await seen.get() != ("ADDED", IP):
        pass
    await asyncio.sleep(0)
    await client.delete(IPAddress, IP)
    assert [await seen.get() for _ in range(2)] == [("DELETED", IP), ("ADDED", IP)]


async def test_a_service_that_cannot_be_read_does_not_hinder_the_start(instance, store, clock, tasks):
    await instance.stop()
    await store.put(b"/registry/services/specs/default/bad", b"?")
    later = make(store, clock, tasks)
    await later.start()
    await later.wait_for_bootstrap()
    await later.stop()

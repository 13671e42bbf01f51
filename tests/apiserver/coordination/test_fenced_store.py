"""A leading component can write only as long as it leads."""

import asyncio

import pytest
from msgspec.structs import replace

from kube.api.types.coordination_v1 import Lease
from kube.api.types.core_v1 import ConfigMap
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.coordination.fenced_store import FencedStore
from kube.base.chance import SeededRandom
from kube.client.leaderelection.elector import LeaderElector, LeaderGatedTransport
from kube.client.typed import TypedClient


@pytest.fixture
def store(store):
    """The API server of this folder's tests, over such a store."""
    return FencedStore(store)


@pytest.fixture
async def leader(server, clock):
    """A client of a leading component."""
    server.install("configmaps")
    server.install("leases", "coordination.k8s.io")
    elector = LeaderElector(
        TypedClient(server.client), clock, SeededRandom(1), name="kube-x", identity="me", namespace="default"
    )
    leads = asyncio.Event()

    async def lead():
        leads.set()
        await asyncio.Event().wait()

    task = asyncio.create_task(elector.run(lead))
    await leads.wait()
    yield TypedClient(LeaderGatedTransport(server.client, elector))
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)


def config_map(name: str) -> ConfigMap:
    return ConfigMap(metadata=ObjectMeta(name=name, namespace="default"))


async def hold(server, holder: str) -> None:
    """Write the Lease, which the leader does not notice."""
    client = TypedClient(server.client)
    lease = await client.get(Lease, "kube-x", namespace="default")
    await client.update(replace(lease, spec=replace(lease.spec, holder_identity=holder)))


async def test_writes_go_on_while_the_lease_is_renewed(server, leader):
    made = await leader.create(config_map("x"))
    await hold(server, "me")
    made = await leader.update(replace(made, data={"a": "b"}))
    with pytest.raises(ApiError, match="already exists"):
        await leader.create(config_map("x"))
    with pytest.raises(ApiError, match="the object has been modified"):
        await leader.update(replace(made, metadata=replace(made.metadata, resource_version="1")))
    await leader.delete(ConfigMap, "x")


async def test_nothing_is_written_once_another_holds_the_lease(server, leader):
    """The leader does not know it yet. Writes of others still work."""
    made = await leader.create(config_map("x"))
    await hold(server, "another")
    writes = [
        asyncio.create_task(write)
        for write in (
            leader.create(config_map("y")),
            leader.update(replace(made, data={"a": "b"})),
            leader.delete(ConfigMap, "x"),
        )
    ]
    for _ in range(1000):
        await asyncio.sleep(0)
    assert not any(write.done() for write in writes)
    for write in writes:
        write.cancel()  # as for a component that no longer leads
    others = TypedClient(server.client)
    assert (await others.list(ConfigMap)).items == (made,)
    await others.create(config_map("y"))

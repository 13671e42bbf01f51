"""A cluster in this process whose store is an etcd, or a store that the program runs."""

import asyncio
from collections.abc import Iterator
from pathlib import Path

import pytest

from kube import Cluster
from kube.api.types.core_v1 import ConfigMap, Node, Pod
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.coordination.stored_ca import KEY
from kube.base.clock import SystemClock
from kube.cluster.member_routes import build_member_routes
from kube.etcd.client.config import Etcd3Config, EtcdURLError
from kube.etcd.client.errors import UnreachableError
from kube.etcd.client.store import Etcd3Store
from kube.store.errors import CorruptError
from kube.store.kv import Event, EventType
from tests.cluster.test_cluster import deployment
from tests.store.servers import DEBIAN, DISTRO, Server, etcd, free_port

one_loop = pytest.mark.asyncio(loop_scope="session")  # see tests.store.servers.share_a_loop


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    made = etcd(DISTRO, tmp_path_factory.mktemp("etcd"))
    made.start()
    yield made
    made.kill()


@pytest.fixture
def durable(tmp_path: Path) -> Iterator[Server]:
    """An etcd that keeps acknowledged writes when it is killed. 3.5.1 may acknowledge a write before its log
    has it (etcd issue 14370).
    """
    made = etcd(DEBIAN, tmp_path)
    made.start()
    yield made
    made.kill()


def config_map(name: str) -> ConfigMap:
    return ConfigMap(metadata=ObjectMeta(name=name, namespace="default"), data={"a": "b"})


async def running_pods(cluster: Cluster, count: int) -> list[Pod]:
    async with asyncio.timeout(30):
        while True:
            pods = (await cluster.client.list(Pod, namespace="default")).items
            if sum(pod.status.phase == "Running" for pod in pods) == count:
                return list(pods)
            await asyncio.sleep(0.02)


@pytest.mark.long
@one_loop
async def test_a_later_cluster_on_the_same_etcd_continues_the_first(server: Server) -> None:
    """The second cluster finds the objects of the first, and the nodes continue with their pods."""
    url = f"etcd://{server.endpoint}/sequence"
    before = asyncio.all_tasks()
    async with Cluster(store=url, nodes=2) as cluster:
        await cluster.client.create(deployment("web", 3), namespace="default")
        pods = await running_pods(cluster, 3)
        authority = cluster._api.authority
    async with Cluster(store=url, nodes=2) as cluster:
        assert {pod.metadata.uid for pod in await running_pods(cluster, 3)} == {
            pod.metadata.uid for pod in pods
        }
        assert len((await cluster.client.list(Node)).items) == 2
        assert authority is not None
        assert cluster._api.authority.certificate == authority.certificate
    assert asyncio.all_tasks() - before == set()  # tasks of earlier tests on this loop may have ended


@pytest.mark.long
@one_loop
async def test_side_by_side_over_one_etcd_they_are_one_cluster_with_two_api_servers(server: Server) -> None:
    """As with several kube-apiservers, each one immediately sees the writes of the other."""
    url = f"etcd://{server.endpoint}/both"
    async with (
        Cluster(store=url, nodes=1) as one,
        Cluster(store=url, nodes=0, scheduler=False, controllers=()) as other,
    ):
        for number in range(20):
            await one.client.create(config_map(f"one-{number}"))
            await other.client.create(config_map(f"other-{number}"))
            for cluster in (one, other):
                names = {
                    each.metadata.name
                    for each in (await cluster.client.list(ConfigMap, namespace="default")).items
                }
                assert {f"one-{number}", f"other-{number}"} <= names


@one_loop
async def test_a_store_of_the_program_stays_open(server: Server) -> None:
    store = Etcd3Store(Etcd3Config(endpoints=(server.endpoint,), prefix=b"/hosts"), SystemClock())
    events: list[Event] = []
    await store.watch(
        b"/registry/configmaps/", b"/registry/configmaps0", sink=lambda batch: events.extend(batch.events)
    )
    async with Cluster(store=store, nodes=0) as cluster:
        assert cluster.store is store
        await cluster.client.create(config_map("mine"))
    stored = await store.range(b"/registry/configmaps/default/mine")
    assert stored.count == 1
    [event] = [each for each in events if each.kv.key.endswith(b"/mine")]
    assert (event.type, event.kv) == (EventType.PUT, stored.kvs[0])
    await store.aclose()


@one_loop
async def test_an_unreachable_etcd_leaves_nothing_behind() -> None:
    before = asyncio.all_tasks()
    endpoint = f"127.0.0.1:{free_port()}"
    cluster = Cluster(store=Etcd3Config(endpoints=(endpoint,), request_timeout=1.0))
    with pytest.raises(UnreachableError, match=endpoint):
        await cluster.start()
    assert asyncio.all_tasks() - before == set()  # tasks of earlier tests on this loop may have ended


@one_loop
async def test_an_invalid_url_is_rejected() -> None:
    with pytest.raises(EtcdURLError, match="is not the URL of a store"):
        await Cluster(store="localhost:2379").start()


@one_loop
async def test_an_unreadable_ca_is_rejected(server: Server) -> None:
    store = Etcd3Store(Etcd3Config(endpoints=(server.endpoint,), prefix=b"/broken"), SystemClock())
    await store.put(KEY, b"{}")
    with pytest.raises(CorruptError, match="/kube-actors/pki/ca holds no valid certificate authority"):
        await Cluster(store=store).start()
    await store.aclose()


@pytest.mark.long
@one_loop
async def test_an_etcd_that_stops_is_reported_and_work_continues_when_it_returns(
    durable: Server,
) -> None:
    config = Etcd3Config(endpoints=(durable.endpoint,), prefix=b"/away", request_timeout=5.0)
    async with Cluster(store=config, nodes=1) as cluster:
        await cluster.client.create(deployment("web", 2), namespace="default")
        await running_pods(cluster, 2)
        durable.kill()
        with pytest.raises(ApiError) as refused:
            await cluster.client.create(config_map("lost"))
        assert durable.endpoint in refused.value.message
        durable.start()
        await cluster.client.create(config_map("found"))
        await cluster.client.create(deployment("more", 2), namespace="default")
        await running_pods(cluster, 4)


@pytest.mark.long
@one_loop
async def test_the_health_lists_no_other_members_if_the_url_names_all(server: Server) -> None:
    async with Cluster(store=f"etcd://{server.endpoint}/health", nodes=0) as cluster:
        names = [each.name for each in (await cluster.health()).checks if "store member" in each.name]
    assert len(names) == 1, names
    assert server.endpoint in names[0]


@pytest.mark.long
@one_loop
async def test_the_test_bench_refuses_to_stop_a_member_of_an_etcd(server: Server) -> None:
    async with Cluster(store=f"etcd://{server.endpoint}/members", nodes=0) as cluster:
        with pytest.raises(ApiError, match="the store runs elsewhere"):
            await build_member_routes(cluster.store)["POST", "stop-member"]({"member": "1"}, b"")

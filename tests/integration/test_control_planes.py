"""Several control planes with one store: one of them schedules, all of them serve, and each has its own
nodes.
"""

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import msgspec
import pytest
from msgspec.structs import replace

from kube import Client, Cluster
from kube.actors.runtime.system import ActorSystem
from kube.actors.store_member import start_store_member_actors
from kube.api.types.apps_v1 import Deployment
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.coordination_v1 import Lease
from kube.api.types.core_v1 import ConfigMap, Endpoints, Event, Node, Pod
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.base.chance import SeededRandom
from kube.base.clock import SystemClock
from kube.client.errors import ConnectionFailedError
from kube.client.http.transport import HTTPTransport
from kube.client.interface import ApiRequest, Transport
from kube.client.leaderelection.candidate import ElectionConfig
from kube.client.leaderelection.elector import LeaderElector
from kube.cluster.plan import ClusterExtensions
from kube.store.kv import Store
from kube.store.local import LocalStore, StoreConfig
from tests.cluster.test_cluster import deployment
from tests.store.waiting import slept

BOTH = {"scheduler", "controller-manager"}
QUICK = ElectionConfig(60, 40, 0.1)
"""Candidates look often, and no leader loses its Lease because the machine is busy."""


@pytest.fixture
async def store() -> AsyncIterator[Store]:
    clock = SystemClock()
    async with ActorSystem(clock=clock, rng=SeededRandom(7)) as system:
        store = LocalStore(StoreConfig(), clock, SeededRandom(8))
        await start_store_member_actors(system, store)
        yield store
        await store.aclose()


def leads(cluster: Cluster) -> set[str]:
    return {name for name in BOTH if cluster.system.lookup(f"/{name}") is not None}


async def test_one_control_plane_leads_and_the_next_takes_over_immediately(store: Store) -> None:
    async with Cluster(store=store, nodes=1) as first, Cluster(store=store, nodes=1) as second:
        assert (leads(first), leads(second)) == (BOTH, set())
        client = second.client
        made = set()
        async with client.watch(Pod, namespace="default") as events:
            await client.create(deployment("web", 20))
            await client.wait_for(Deployment, "web", lambda found: found.status.ready_replicas == 20)
            await first.stop()
            stopped = slept()
            found = await client.get(Deployment, "web")
            await client.update(replace(found, spec=replace(found.spec, replicas=21)))
            async for event in events:
                made.add(event.object.metadata.name)
                if len(made) == 21 and event.object.spec.node_name:
                    break
        assert slept() - stopped < 5  # its Leases would have run for 15 s
        assert len((await client.list(Pod, namespace="default")).items) == 21
        assert leads(second) == BOTH
        said = {event.message.partition(" ")[2] for event in (await client.list(Event)).items}
        assert {"became leader", "stopped leading"} <= said
        lease = await client.get(Lease, "kube-scheduler", namespace="kube-system")
        assert lease.spec.lease_transitions == 1


async def test_no_candidate_takes_over_through_an_api_server_that_stops(store: Store) -> None:
    """A candidate in another process would get the Lease, but could not reach the cluster until the Lease has
    expired.
    """
    first = Cluster(store=store, nodes=0, listen=("127.0.0.1", 0))
    await first.start()
    async with (
        Cluster(store=store, nodes=0, controllers=(), scheduler=False) as second,
        Client(HTTPTransport(first.kubeconfig().connection(), clock=SystemClock())) as client,
        asyncio.TaskGroup() as tasks,
    ):
        elector = LeaderElector(
            client, SystemClock(), SeededRandom(9), name="kube-scheduler", identity="candidate"
        )
        standing = tasks.create_task(elector.run(asyncio.Event().wait))
        while not elector.leader:  # noqa: ASYNC110  # the elector's state has no event to wait for
            await asyncio.sleep(0.01)
        await first.stop()
        lease = await second.client.get(Lease, "kube-scheduler", namespace="kube-system")
        assert lease.spec.holder_identity == ""
        standing.cancel()


async def test_a_leader_that_lost_its_lease_is_a_candidate_again(store: Store) -> None:
    """It stops its components and continues to serve the API."""
    async with Cluster(store=store, nodes=0, leader_election=ElectionConfig(2, 1, 0.1)) as cluster:
        lease = await cluster.client.get(Lease, "kube-scheduler", namespace="kube-system")
        theirs = replace(lease.spec, holder_identity="another", lease_duration_seconds=1)
        await cluster.client.patch(
            Lease, "kube-scheduler", {"spec": msgspec.to_builtins(theirs)}, namespace="kube-system"
        )
        async with asyncio.timeout(30):
            ref = cluster.system.lookup("/scheduler")
            assert ref is not None
            await ref.wait_stopped()
            await cluster.client.wait_for(
                Lease,
                "kube-scheduler",
                lambda found: found.spec.holder_identity != "another",
                namespace="kube-system",
            )
            while leads(cluster) != BOTH:  # noqa: ASYNC110  # an actor's start has no event to wait for
                await asyncio.sleep(0.01)


class Interrupted(Cluster):
    """A client that loses the first answer about the other Leases."""

    lost = 0

    def __init__(self, **settings: Any) -> None:
        super().__init__(**settings, extensions=ClusterExtensions(wrap_transport=self._wrap))

    def _wrap(self, _component: str, _user: UserInfo, transport: Transport) -> Transport:
        cluster = self

        class Once:
            watch = staticmethod(transport.watch)

            async def call(self, request: ApiRequest) -> Any:
                if request.verb == "list" and request.resource.plural == "leases" and not cluster.lost:
                    cluster.lost += 1
                    raise ConnectionFailedError("lost")
                return await transport.call(request)

        return Once()


async def test_a_lost_response_does_not_stop_the_leader(
    store: Store, caplog: pytest.LogCaptureFixture
) -> None:
    async with Interrupted(store=store, nodes=0, leader_election=QUICK) as cluster:
        assert (cluster.lost, leads(cluster)) == (1, BOTH)
    assert not [record for record in caplog.records if record.levelname == "ERROR"]


async def test_each_control_plane_has_its_own_nodes_and_gets_them_again(store: Store) -> None:
    async def names(cluster: Cluster) -> list[str]:
        listed = (await cluster.client.list(Node)).items
        addresses = {node.status.addresses[0].address for node in listed}
        assert len(addresses) == len(listed)
        return list(cluster.nodes)

    listens = ("127.0.0.1", 0)
    async with Cluster(store=store, nodes=2, listen=listens) as first:
        async with Cluster(store=store, nodes=2) as second:
            assert (await names(first), await names(second)) == (["node-0", "node-1"], ["node-2", "node-3"])
        async with Cluster(store=store, nodes=1, listen=listens) as third:
            assert await names(third) == ["node-4"]  # the names of an absent control plane stay reserved
            async with Cluster(store=store, nodes=3) as second:
                assert await names(second) == ["node-2", "node-3", "node-5"]


@pytest.mark.long
async def test_control_planes_that_start_at_the_same_moment_agree(store: Store) -> None:
    clusters = [Cluster(store=store, nodes=2, listen=("127.0.0.1", 0)) for _ in range(3)]
    try:
        await asyncio.gather(*(cluster.start() for cluster in clusters))
        nodes = [name for cluster in clusters for name in cluster.nodes]
        assert sorted(nodes) == [f"node-{number}" for number in range(6)]
        assert [leads(cluster) for cluster in clusters].count(BOTH) in (0, 1)
        assert sum(len(leads(cluster)) for cluster in clusters) == 2
        # The kubeconfig of one opens all of them.
        connection = clusters[0].kubeconfig().connection()
        for number, cluster in enumerate(clusters):
            transport = HTTPTransport(replace(connection, server=cluster.url), clock=SystemClock())
            async with Client(transport) as client:
                await client.create(ConfigMap(metadata=ObjectMeta(name=f"made-{number}")))
        found = await clusters[0].client.get(Endpoints, "kubernetes", namespace="default")
        ports = [subset.ports[0].port for subset in found.subsets]
        assert ports == sorted(int(cluster.url.rpartition(":")[2]) for cluster in clusters)
    finally:
        for cluster in clusters:
            await cluster.stop()


async def test_the_kubernetes_service_lists_only_live_control_planes(store: Store) -> None:
    async with Cluster(store=store, nodes=0, listen=("127.0.0.1", 0)) as one:
        other = Cluster(store=store, nodes=0, listen=("127.0.0.1", 0))
        await other.start()
        await one.client.wait_for(
            Endpoints, "kubernetes", lambda found: len(found.subsets) == 2, namespace="default"
        )
        await other.stop()
        await one.client.wait_for(
            Endpoints, "kubernetes", lambda found: len(found.subsets) == 1, namespace="default"
        )


async def test_a_single_cluster_has_no_election() -> None:
    async with Cluster(nodes=0) as cluster:
        assert leads(cluster) == BOTH
        assert (await cluster.client.list(Lease, namespace="kube-system")).items == ()


@pytest.mark.long
async def test_a_data_directory_gives_its_nodes_and_its_leases_back_at_once(tmp_path: Path) -> None:
    """This also holds if the last process was killed and its Leases have not been released."""
    never = ElectionConfig(release_on_cancel=False)
    settings = {"data_dir": tmp_path / "data", "listen": ("127.0.0.1", 0), "leader_election": never}
    async with Cluster(nodes=2, **settings) as cluster:
        assert list(cluster.nodes) == ["node-0", "node-1"]
    stopped = slept()
    async with Cluster(nodes=3, **settings) as cluster:
        assert slept() - stopped < 10  # the Leases would have run for 15 s
        assert list(cluster.nodes) == ["node-0", "node-1", "node-2"]
        assert leads(cluster) == BOTH


@pytest.mark.long
async def test_some_of_the_controllers_run_beside_others_and_never_beside_all(store: Store) -> None:
    """Each controller runs only once. A process with some of the controllers has its own Lease, and stops
    them when another one runs all.
    """

    def controllers(cluster: Cluster) -> set[str]:
        paths = [info.path for info in cluster.system.describe()]
        return {path.rpartition("/")[2] for path in paths if path.startswith("/controller-manager/")}

    settings = {"store": store, "nodes": 0, "leader_election": QUICK}
    async with (
        Cluster(controllers=("deployment",), **settings) as one,
        Cluster(controllers=("*", "-deployment"), **settings) as rest,
    ):
        assert controllers(one) == {"deployment"}
        assert "replicaset" in controllers(rest)
        async with Cluster(**settings) as whole:
            assert {"deployment", "replicaset"} <= controllers(whole)
            assert (controllers(one), controllers(rest)) == (set(), set())
        async with asyncio.timeout(30):
            while not (controllers(one) and controllers(rest)):  # noqa: ASYNC110  # an actor's start has no event to wait for
                await asyncio.sleep(0.01)


async def test_a_start_that_takes_too_long_names_the_missing_part(
    store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    def is_node_ready(_: Node) -> bool:
        """The time ends when the start has come this far."""
        monkeypatch.setattr("kube.cluster.start.STARTUP_TIMEOUT_SECONDS", 0)
        return False

    monkeypatch.setattr("kube.cluster.readiness.is_node_ready", is_node_ready)
    with pytest.raises(TimeoutError, match=r"the nodes were not ready, .* no progress .*--log-level debug"):
        await Cluster(store=store, nodes=1).start()

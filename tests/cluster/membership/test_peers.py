"""A control plane reacts to the others on its store."""

import asyncio
from functools import partial
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from kube import Cluster
from kube.base.clock import LoopClock
from kube.base.concurrency.tasks import TaskOwner
from kube.cluster.membership.peers import PeerMonitor
from kube.cluster.membership.restart import RestartCleanup
from kube.cluster.ownership.control_planes import (
    CONTROL_PLANES_KEY,
    IN_STORE_PROCESS,
    NODE_KEY_PREFIX,
    ControlPlaneRegistry,
)
from tests.cluster.harness import (
    EPOCH,
    build_node,
    create_api,
    list_writes,
    on_virtual_time,
    open_virtual_store,
)
from tests.cluster.ownership.test_control_planes import register

BARE = {"controllers": ["nodeipam"], "scheduler": False, "replicas": 1}


@on_virtual_time
async def test_a_peer_is_retired_once_when_it_has_stopped_and_the_last_one_leaves_quietly():
    api, client = create_api(build_node("node-0"), build_node("node-1"))
    async with open_virtual_store() as store, TaskOwner("test") as tasks:
        own, peer = await register(store, "own"), await register(store, "peer")
        monitor = PeerMonitor(
            own,
            SimpleNamespace(running_names=set()),
            partial(RestartCleanup, client, (), EPOCH, lambda: None),
        )
        tasks.start(monitor.run(LoopClock(EPOCH)), name="peers")
        await asyncio.sleep(30)  # its lease expires
        assert list_writes(api) == set()
        await peer.mark_stopped()
        await asyncio.sleep(5)
        assert list_writes(api) == {"update node-1/status"}
        await asyncio.sleep(5)
        await monitor.leave()
        assert api.requests == []


@on_virtual_time
async def test_a_node_that_is_taken_back_while_another_one_stops_keeps_running():
    running = {"node-0", "node-1"}
    async with open_virtual_store(leaves_leases=True) as store, TaskOwner("test") as tasks:
        own, peer = await register(store, "own", nodes=0), await register(store, "peer", nodes=2)
        await peer.mark_node_idle("node-1")

        async def remove_node(name):
            running.remove(name)
            await own.claim_nodes(["node-1"])

        monitor = PeerMonitor(own, SimpleNamespace(running_names=running, remove_node=remove_node), None)
        tasks.start(monitor.run(LoopClock(EPOCH)), name="peers")
        await asyncio.sleep(5)
    assert running == {"node-1"}


async def test_a_cluster_on_a_private_directory_records_nothing_for_peers(tmp_path):
    for _ in range(2):
        async with Cluster(**BARE, data_dir=tmp_path, manifests=build_node("other")) as cluster:
            registered = await cluster.store.get(CONTROL_PLANES_KEY)
            await cluster.kill_node("node-0")
            assert await cluster.store.get(CONTROL_PLANES_KEY) == registered


async def test_a_control_plane_whose_store_stops_with_it_does_not_announce_its_stop(monkeypatch):
    """The request would go to members that have stopped already."""
    monkeypatch.setattr(ControlPlaneRegistry, "mark_stopped", mark_stopped := AsyncMock())
    nodes = []
    async with Cluster(**BARE, etcd_listen=("127.0.0.1", 0)) as cluster:
        await register(cluster.store.unguarded, "peer")
        await cluster.store.watch(NODE_KEY_PREFIX, prefix=True, sink=lambda batch: nodes.extend(batch.events))
    mark_stopped.assert_not_called()
    assert not any(b"Unknown" in each.kv.value for each in nodes)


@pytest.mark.parametrize(("place", "evict"), [(IN_STORE_PROCESS, True), ("elsewhere", False)])
@on_virtual_time
async def test_only_the_pods_of_a_moved_store_are_evicted_and_only_until_their_peer_returns(place, evict):
    checks, retire = [], AsyncMock()

    def create_cleanup(may_write):
        checks.append(may_write)
        return SimpleNamespace(retire=retire)

    async with open_virtual_store(leaves_leases=True) as store:
        own, peer = await register(store, "own"), await register(store, "peer", place)
        await peer.mark_stopped()
        await PeerMonitor(own, SimpleNamespace(configs=["node-0"]), create_cleanup).retire_absent_peers()
        assert retire.await_args.kwargs == {"evict": evict}
        assert await checks[0]()
        await register(store, "returned", place)
        assert not await checks[0]()

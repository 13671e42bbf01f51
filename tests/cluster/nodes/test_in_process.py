"""Nodes that are added, killed, restored and taken over."""

import asyncio
from unittest.mock import Mock

import pytest

from kube import Cluster, ConfigurationError, KubeletConfig
from kube.api.types.apps_v1 import ReplicaSet
from kube.cluster.nodes.in_process import ClusterNodes
from kube.cluster.out_of_service import take_out_of_service
from kube.cluster.ownership.control_planes import NODE_KEY_PREFIX
from kube.cluster.ownership.node_owner import OWNER, SILENCE_SECONDS, describe_owner
from kube.simulation import NodeGroup
from tests.cluster.harness import (
    build_namespaced,
    build_node,
    build_running_pod,
    create_api,
    create_cluster,
    on_virtual_time,
    open_virtual_store,
    owned_by,
)
from tests.platforms import needs

JOINED = {"metadata": {"annotations": {OWNER: "1@elsewhere:"}}}


@on_virtual_time
async def test_only_a_killed_node_is_started_by_a_repair_and_an_added_one_only_until_it_is_deleted():
    async with create_cluster(nodes=2, kubernetes_version="1.34") as cluster:
        running = cluster.nodes["node-0"]
        await cluster.add_node("added")
        await cluster.kill_node("added")
        await cluster.repair_node("added")
        await cluster.client.delete("node/added")
        await cluster.kill_node("added")
        await cluster.kill_node("node-1", evict=True)
        await cluster.repair_node("node-0")
        with pytest.raises(KeyError, match="added"):
            await cluster.repair_node("added")
        assert cluster.nodes == {"node-0": running}
        await cluster.repair_node("node-1")
        assert set(cluster.nodes) == {"node-0", "node-1"}
        assert await cluster.store.get(b"/kube-actors/", prefix=True) == {}


@on_virtual_time
async def test_an_eviction_waits_only_for_workloads_with_replicas():
    owners = {
        "bare": None,
        "custom": owned_by("Website"),
        "a": owned_by("ReplicaSet"),
        "b": owned_by("ReplicaSet"),
    }
    pods = [build_running_pod(name, "n", owner) for name, owner in owners.items()]
    api, client = create_api(build_node("n"), build_namespaced(ReplicaSet, "w"), *pods)
    await take_out_of_service(client, "n")
    assert [each.name for each in api.requests if each.verb == "get"][:3] == ["w", "n", "w"]
    assert not (await client.list("pods")).items


@on_virtual_time
async def test_a_restored_node_may_be_added_once_more_and_never_fails_the_start(monkeypatch, caplog):
    create_node = ClusterNodes.create_node

    def fail_for_broken(machines, config, parts):
        if config.node_name == "broken":
            raise OSError("no runtime")
        return create_node(machines, config, parts)

    async with open_virtual_store() as store:
        async with create_cluster(store=store) as cluster:
            await cluster.add_node("added")
            await cluster.add_node("broken")
            await cluster.kill_node("broken")
            await cluster.client.patch("node/broken", {"status": {"conditions": None}}, subresource="status")
        monkeypatch.setattr(ClusterNodes, "create_node", fail_for_broken)
        with pytest.raises(OSError, match="no runtime"):
            await create_cluster(nodes=[KubeletConfig(node_name="broken")]).start()
        async with asyncio.timeout(10), create_cluster(store=store) as cluster:
            assert "the added node broken can't start" in caplog.text
            monkeypatch.undo()
            restored = cluster.nodes["added"]
            await cluster.add_node("broken")
            await cluster.add_node("added")
            assert cluster.nodes["added"] is restored
            with pytest.raises(ValueError, match="running already"):
                await cluster.add_node("added")


@on_virtual_time
async def test_on_a_shared_store_a_node_yields_to_a_joined_one_and_is_taken_back_only_by_name():
    async with open_virtual_store() as store:
        async with create_cluster(store=store, nodes=4) as cluster:
            for name in ("node-2", "node-3"):
                await cluster.client.patch("node", name, JOINED)
            await asyncio.sleep(1)
            assert set(cluster.nodes) == {"node-0", "node-1"}
        async with create_cluster(store=store, nodes=2) as cluster:
            await asyncio.sleep(3 * SILENCE_SECONDS)
            await cluster.add_node("node-2")
            nodes = await cluster.client.list("nodes")
            assert [each.metadata.name for each in nodes if each.metadata.annotations.get(OWNER)] == [
                "node-3"
            ]


@needs.proc
async def test_a_node_that_a_joined_process_runs_cannot_be_added():
    async with Cluster(
        nodes=0, controllers=["nodeipam"], scheduler=False, listen=("127.0.0.1", 0)
    ) as cluster:
        await cluster.client.create(build_node("n", {OWNER: describe_owner(None)}))
        with pytest.raises(ConfigurationError, match="runs in another process"):
            await cluster.add_node("n")


@on_virtual_time
async def test_a_copy_does_not_start_a_node_only_because_its_name_fits_a_group():
    groups = [NodeGroup(name="a", count=0, max=3)]
    async with create_cluster(manifests=build_node("a-7")) as cluster:
        snapshot = await cluster.snapshot()
    async with create_cluster(snapshot=snapshot, node_groups=groups, controllers=["*"]) as copy:
        await asyncio.sleep(1)
        assert set(copy.nodes) == {"node-0"}


@on_virtual_time
async def test_an_eviction_waits_for_the_new_status_although_the_process_was_held_up():
    workload, loop = build_namespaced(ReplicaSet, "w"), asyncio.get_running_loop()
    api, client = create_api(build_node("n"), workload, build_running_pod("a", "n", owned_by("ReplicaSet")))
    loop.call_at(0.1, loop.set_time, 60)
    loop.call_at(60.1, api.put, workload)
    await take_out_of_service(client, "n")
    assert loop.time() == pytest.approx(60.1, abs=0.02)


@on_virtual_time
async def test_all_killed_nodes_share_one_watch_of_the_store():
    async with create_cluster(nodes=2) as cluster:
        watch = cluster._run.store.watch = Mock(wraps=cluster._run.store.watch)
        for name in tuple(cluster.nodes):
            await cluster.kill_node(name)
            await cluster.client.delete("node", name)
        assert [each.args[0] for each in watch.mock_calls].count(NODE_KEY_PREFIX) == 1

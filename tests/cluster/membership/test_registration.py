"""What a control plane records in the store for its peers and for its next run."""

from socket import gethostname
from types import SimpleNamespace

import pytest

from kube.api.helpers.taints import OUT_OF_SERVICE
from kube.base.chance import SeededRandom
from kube.base.clock import LoopClock
from kube.base.process.pids import unique_process_id
from kube.client.leaderelection.candidate import ElectionConfig
from kube.cluster.config import ClusterConfig, default_node_config
from kube.cluster.membership.membership import Membership
from kube.cluster.membership.registration import register_control_plane_instance
from tests.cluster.harness import EPOCH, create_api, create_cluster, on_virtual_time, open_virtual_store
from tests.cluster.ownership.test_control_planes import open_records, put_nodes
from tests.variants import vary


@on_virtual_time
async def test_a_registration_names_its_process_and_inherits_the_leases_of_the_previous_run(tmp_path):
    election = ElectionConfig(lease_duration=99)
    config = ClusterConfig(data_dir=tmp_path, leader_election=election)
    _, reader = create_api()
    async with open_virtual_store() as store:

        async def register(seed):
            return await register_control_plane_instance(
                config, store, None, LoopClock(EPOCH), SeededRandom(seed), directory=None, reader=reader
            )

        first = await register(1)
        await first.registry.mark_stopped()
        second = await register(2)
    own = second.registry.own
    assert (own.process, own.location) == (unique_process_id(), f"{gethostname()}:{str(tmp_path)!r}")
    assert (second.candidacy.config, second.candidacy.predecessors) == (election, (first.identity,))


@on_virtual_time
async def test_an_added_node_keeps_its_amounts_and_gives_way_to_the_address_of_a_configured_one():
    configured = default_node_config(0)
    added = vary(configured, node_name="added", capacity={"cpu": 2}, reserved={"cpu": 1})
    async with open_virtual_store() as store:
        await put_nodes(store, "added")
        await open_records(store).record_added(added)
        [restored] = await open_records(store, owns_store=True, configs=[configured]).load_added()
    assert (restored.capacity, restored.reserved) == ({"cpu": "2"}, {"cpu": "1"})
    assert restored.node_ip == default_node_config(1).node_ip


@on_virtual_time
async def test_an_eviction_is_recorded_until_it_ends():
    config = SimpleNamespace(is_store_shared=False, has_lasting_store=True)
    async with open_virtual_store() as store:
        membership = Membership(config, None, store, reader=None, controllers=(), clock=None, steps=None)
        for name, is_evicted in (("a", True), ("b", True), ("a", False)):
            await membership.record_eviction(name, is_evicted=is_evicted)
        assert await open_records(store).list_evicted() == ["b"]


@pytest.mark.long
async def test_a_restart_keeps_the_taint_that_a_user_has_given_a_repaired_node(tmp_path):
    taint = {"key": OUT_OF_SERVICE, "value": "nodeshutdown", "effect": "NoExecute"}
    async with create_cluster(nodes=2, clock=None, data_dir=tmp_path) as cluster:
        for name in ("node-0", "node-1"):
            await cluster.kill_node(name, evict=True)
        await cluster.repair_node("node-0")
        await cluster.client.patch("node/node-0", {"spec": {"taints": [taint]}})
    async with create_cluster(nodes=2, clock=None, data_dir=tmp_path) as cluster:
        nodes = await cluster.client.list("nodes")
    assert [any(each.key == OUT_OF_SERVICE for each in node.spec.taints) for node in nodes] == [True, False]

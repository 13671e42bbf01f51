"""A cluster whose start has not finished."""

import asyncio

import pytest

from kube.cluster.start import STARTUP_TIMEOUT_SECONDS, StartupTaskRunner
from tests.cluster.harness import create_cluster, on_virtual_time, open_virtual_store


@on_virtual_time
async def test_only_a_minute_without_progress_ends_a_start():
    steps, loop = StartupTaskRunner(), asyncio.get_running_loop()

    async def start():
        async with steps.require_progress():
            for seconds in (50.5, 50, 3600):
                await asyncio.sleep(seconds)
                steps.report_progress()

    began = loop.time()
    with pytest.raises(TimeoutError, match="no progress for 60 s"):
        await start()
    assert loop.time() - began == pytest.approx(100 + STARTUP_TIMEOUT_SECONDS, abs=1)


@on_virtual_time
async def test_a_start_whose_nodes_register_slowly_takes_as_long_as_it_needs():
    cluster, loop = create_cluster(nodes=4), asyncio.get_running_loop()
    call = cluster.loopback.call

    async def delay_nodes(request, *arguments):
        if request.verb == "create" and request.resource.plural == "nodes":
            await asyncio.sleep(45 * int(request.body.metadata.name[-1]))
        return await call(request, *arguments)

    cluster.loopback.call = delay_nodes
    began = loop.time()
    async with cluster:
        assert loop.time() - began > 2 * STARTUP_TIMEOUT_SECONDS


@on_virtual_time
async def test_a_cluster_with_its_own_store_leads_until_a_rival_has_the_lease():
    async with create_cluster(leader_election=True, scheduler=True) as cluster:
        leaders = [cluster.system.lookup(each) for each in ("/scheduler", "/controller-manager")]
        call = cluster.loopback.call

        async def delay_leases(request, *arguments):
            if request.resource.plural == "leases" and request.namespace == "kube-system":
                await asyncio.sleep(100)
            return await call(request, *arguments)

        cluster.loopback.call = delay_leases
        await asyncio.sleep(60)
        cluster.loopback.call = call
        assert all(leaders)
        assert [cluster.system.lookup(each) for each in ("/scheduler", "/controller-manager")] == leaders
        rival = {"spec": {"holderIdentity": "rival", "leaseDurationSeconds": 3600}}
        await cluster.client.patch("lease/kube-scheduler", rival, namespace="kube-system")
        await asyncio.wait_for(leaders[0].wait_stopped(), 20)


@on_virtual_time
async def test_a_cluster_that_has_not_started_has_no_client_but_can_be_stopped():
    async with open_virtual_store() as store:
        cluster = create_cluster(store=store)
        with pytest.raises(RuntimeError, match="not running"):
            await cluster.client.list("pods")
        await cluster.stop()


@on_virtual_time
async def test_only_a_store_with_data_is_searched_for_the_volumes_of_an_earlier_run():
    async with open_virtual_store() as store:
        for has_data in (False, True):
            cluster, requests = create_cluster(store=store, nodes=0), []
            cluster.loopback.interceptor.listeners.append(requests.append)
            async with cluster:
                assert any(each.resource == "persistentvolumes" for each in requests) == has_data


@on_virtual_time
async def test_the_timeout_of_a_first_start_names_the_node_that_is_late():
    cluster = create_cluster(nodes=2)
    call = cluster.loopback.call

    async def hang_for_one_node(request, *arguments):
        if request.verb == "create" and request.body.metadata.name == "node-1":
            await asyncio.Event().wait()
        return await call(request, *arguments)

    cluster.loopback.call = hang_for_one_node
    with pytest.raises(TimeoutError, match="node node-1 is not registered"):
        await cluster.start()


@on_virtual_time
async def test_the_timeout_starts_again_after_a_pause():
    async def start():
        async with steps.require_progress():
            with steps.pause_timeout():
                await asyncio.sleep(1000)
            await asyncio.sleep(1000)

    steps, loop = StartupTaskRunner(), asyncio.get_running_loop()
    began = loop.time()
    with pytest.raises(TimeoutError, match="no progress"):
        await start()
    assert loop.time() - began == pytest.approx(1000 + STARTUP_TIMEOUT_SECONDS, abs=1)


@on_virtual_time
async def test_a_change_of_a_node_waits_for_one_whose_caller_was_just_cancelled():
    async with create_cluster() as cluster:
        adding = asyncio.create_task(cluster.add_node("a"))
        await asyncio.sleep(0)
        adding.cancel()
        await cluster.kill_node("a")
        await cluster.add_node("a")

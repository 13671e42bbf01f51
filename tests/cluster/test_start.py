"""A cluster whose start has not finished."""

import asyncio

import pytest

from kube.cluster.start import STARTUP_TIMEOUT_SECONDS, StartupTaskRunner
from tests.cluster.harness import create_cluster, on_virtual_time, open_virtual_store


@on_virtual_time
async def test_progress_renews_the_timeout_once_a_second_until_that_has_expired():
    steps, loop = StartupTaskRunner(), asyncio.get_running_loop()
    steps.report_progress()

    async def start():
        async with asyncio.timeout(STARTUP_TIMEOUT_SECONDS) as steps.timeout:
            for seconds in (30, 0.5, 3600):
                try:
                    await asyncio.sleep(seconds)
                finally:
                    steps.report_progress()

    began = loop.time()
    with pytest.raises(TimeoutError):
        await start()
    assert loop.time() - began == pytest.approx(30 + STARTUP_TIMEOUT_SECONDS, abs=0.1)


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
        async with steps.limit_time(STARTUP_TIMEOUT_SECONDS):
            with steps.pause_timeout():
                await asyncio.sleep(1000)
            await asyncio.sleep(1000)

    steps, loop = StartupTaskRunner(), asyncio.get_running_loop()
    began = loop.time()
    with pytest.raises(TimeoutError, match="not ready within"):
        await start()
    assert loop.time() - began == pytest.approx(1000 + STARTUP_TIMEOUT_SECONDS)


@on_virtual_time
async def test_a_change_of_a_node_waits_for_one_whose_caller_was_just_cancelled():
    async with create_cluster() as cluster:
        adding = asyncio.create_task(cluster.add_node("a"))
        await asyncio.sleep(0)
        adding.cancel()
        await cluster.kill_node("a")
        await cluster.add_node("a")

"""Killed containers, dead nodes, partitions and delays on virtual time."""

import asyncio
import gc
import itertools

import pytest

from kube import Cluster
from tests.simulation.network.pods import (
    CONTEXTS,
    add_pod,
    add_service,
    ask,
    call,
    get_timeline,
    now,
    simulation,
    start_in,
)

STUBBORN = {"env": [{"name": "STUBBORN", "value": "1"}]}


@simulation
@pytest.mark.parametrize("end", ["exit", "kill", "power"])
async def test_no_task_or_timer_of_a_container_runs_after_its_end(kube_cluster, end):
    effects = []
    queue = asyncio.Queue()

    async def wait_for(function):
        try:
            await function()
        finally:
            effects.append("finally")

    await add_pod(kube_cluster, "web", container=None if end == "exit" else STUBBORN)
    for function in (lambda: asyncio.sleep(60), queue.get):
        start_in("web", wait_for(function))
    asyncio.get_running_loop().call_later(60, effects.append, "timer", context=CONTEXTS["web"])
    survivor = asyncio.create_task(queue.get())
    await asyncio.sleep(1)
    if end == "power":
        await kube_cluster.kill_node(next(iter(kube_cluster.nodes)))
    else:
        await kube_cluster.client.delete("pod/web")
    await asyncio.sleep(120)
    gc.collect()
    queue.put_nowait("item")
    assert await survivor == "item"
    assert effects == []


@simulation
async def test_a_container_that_dies_during_an_api_call_blocks_no_one_else(kube_cluster):
    client, returned = kube_cluster.client, []

    async def write_forever():
        for number in itertools.count():
            await client.patch("configmap/shared", {"data": {"n": str(number)}})
            returned.append(number)

    await client.apply("{apiVersion: v1, kind: ConfigMap, metadata: {name: shared}}")
    node = next(iter(kube_cluster.nodes))
    await add_pod(kube_cluster, "web")
    for iterations in range(12):
        start_in("web", write_forever())
        for _ in range(iterations):
            await asyncio.sleep(0)
        count = len(returned)
        await kube_cluster.fail_node(node)
        await client.patch("configmap/shared", {"data": {"n": "test"}})
        await kube_cluster.repair_node(node)
        await asyncio.sleep(30)
        assert len(returned) == count
    assert returned


@simulation
async def test_the_api_server_completes_the_request_of_a_killed_container(kube_cluster):
    client = kube_cluster.client
    await add_pod(kube_cluster, "web")
    with kube_cluster.faults.delay(5, verb="create", resource="configmaps"):
        start_in(
            "web", client.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "sent"}})
        )
        await asyncio.sleep(1)
    await kube_cluster.kill_node(next(iter(kube_cluster.nodes)))
    await client.wait_for("configmap/sent")


@simulation
async def test_peers_get_eof_from_an_exit_and_a_reset_from_a_kill(kube_cluster):
    exiting = await asyncio.open_connection(await add_pod(kube_cluster, "a"), 8080)
    killed = await asyncio.open_connection(await add_pod(kube_cluster, "b", container=STUBBORN), 8080)
    start = now()
    await kube_cluster.client.delete("pod/a")
    await kube_cluster.client.delete("pod/b")
    assert await exiting[0].read() == b""
    exiting[1].close()
    assert await ask(killed) == "b"
    with pytest.raises(ConnectionResetError):
        await killed[0].read()
    assert now() - start == pytest.approx(30, abs=0.5)
    assert "reset, because container main of b was killed" in get_timeline()


@simulation
async def test_a_dead_node_is_silent_until_it_restarts(kube_cluster):
    ip, node = await add_pod(kube_cluster, "web"), next(iter(kube_cluster.nodes))
    idle, busy = [await asyncio.open_connection(ip, 8080) for _ in range(2)]
    await kube_cluster.kill_node(node)
    for work, seconds in (asyncio.open_connection(ip, 8080), 127), (ask(busy), 924.6):
        start = now()
        with pytest.raises(TimeoutError):
            await work
        assert now() - start == pytest.approx(seconds, abs=0.1)
    assert not idle[1].is_closing()
    assert not idle[0].at_eof()
    assert f"node {node} is down" in get_timeline()
    await kube_cluster.repair_node(node)
    with pytest.raises(ConnectionResetError):
        await ask(idle)


@simulation
async def test_a_partition_separates_only_its_two_sides(kube_cluster):
    nodes, ips = list(kube_cluster.nodes), {}
    for index, (name, zone) in enumerate({"a": "east", "b": "west", "c": "west"}.items()):
        await kube_cluster.client.patch(
            "node", nodes[index], {"metadata": {"labels": {"topology.kubernetes.io/zone": zone}}}
        )
        ips[name] = await add_pod(kube_cluster, name, index)
    for sides, expected in {
        ("pod/a", "app=b"): "ab ba",
        (f"node/{nodes[2]}",): "ac bc ca cb",
        ("zone/east", "zone/west"): "ab ac ba ca",
        ("test",): "",
    }.items():
        with kube_cluster.faults.partition(*sides) as rule:
            cut = [a + b for a in ips for b in ips if await start_in(a, call(ips[b], 8080)) != b]
            assert await call(ips["c"], 8080) == ("timeout" if len(sides) == 1 else "c")
        assert cut == expected.split()
        assert rule.hits


@simulation
@pytest.mark.parametrize("method", ["heal", "clear"])
async def test_a_connection_survives_a_partition_that_ends(kube_cluster, method):
    streams = await asyncio.open_connection(await add_pod(kube_cluster, "web"), 8080)
    kube_cluster.faults.partition("pod/web")
    answer = asyncio.create_task(ask(streams))
    await asyncio.sleep(10)
    assert not answer.done()
    await kube_cluster.client.list("pods")
    getattr(kube_cluster.faults, method)()
    assert await answer == "web"
    assert list(kube_cluster.faults) == []
    streams[1].close()


@simulation
async def test_a_delay_applies_to_the_handshake_and_to_each_direction(kube_cluster):
    await add_pod(kube_cluster, "web")
    await add_service(kube_cluster, "web")
    start = now()
    with kube_cluster.faults.delay_traffic("500ms", "test", "app=web"):
        assert await call("web") == "web"
    assert await call("web") == "web"
    assert now() - start == pytest.approx(2, abs=0.05)


@simulation
async def test_a_fault_that_would_affect_nothing_is_refused(kube_cluster):
    await add_pod(kube_cluster, "web")
    for side, message in {
        "web": "is not a side of a fault",
        "pod/wbe": "the cluster has default/web",
        "app=wbe": "no pod has the labels",
        "node/x": "there is no node 'x'",
        "zone/x": "there is no zone 'x'",
    }.items():
        with pytest.raises(ValueError, match=message):
            kube_cluster.faults.partition("pod/web", side)
    assert list(kube_cluster.faults) == []


async def test_a_partition_is_refused_without_programs():
    async with Cluster() as cluster:
        with pytest.raises(RuntimeError, match="programs="):
            cluster.faults.partition("test")


@simulation
async def test_a_delivery_resets_the_back_off_of_retransmissions(kube_cluster):
    streams = await asyncio.open_connection(await add_pod(kube_cluster, "web"), 8080)
    for _ in range(8):
        start = now()
        with kube_cluster.faults.partition("app=web"):
            streams[1].write(b"\n")
            await asyncio.sleep(1)
        await streams[0].readline()
        assert now() - start < 1.5
    streams[1].close()


@simulation
async def test_late_data_is_blamed_on_the_exit_of_its_pod_and_not_on_a_later_failure_of_the_node(
    kube_cluster,
):
    _, writer = await asyncio.open_connection(await add_pod(kube_cluster, "web"), 8080)
    await kube_cluster.client.delete("pod/web")
    await asyncio.sleep(5)
    await kube_cluster.kill_node("node-0")
    writer.write(b"\n")
    await asyncio.sleep(1)
    assert "data arrived after container main of web had exited" in get_timeline()
    writer.close()

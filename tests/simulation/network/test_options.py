import asyncio
import socket

import pytest

from kube.simulation.network import options
from tests.simulation.network.pods import add_pod, ask, now, simulation

pytestmark = simulation

KEEPALIVE = {options.KEEPALIVE: 1, options.KEEP_IDLE: 30, options.KEEP_INTERVAL: 5, options.KEEP_COUNT: 3}


async def connect(cluster, values):
    streams = await asyncio.open_connection(await add_pod(cluster, "web"), 8080)
    for option, value in values.items():
        streams[1].get_extra_info("socket").setsockopt(*option, value)
    assert await ask(streams) == "web"
    return streams


async def test_keepalive_ends_an_idle_connection_only_when_its_probes_are_lost(kube_cluster):
    streams = await connect(kube_cluster, KEEPALIVE)
    await asyncio.sleep(100)
    assert await ask(streams) == "web"
    start = now()
    with kube_cluster.faults.partition("app=web"), pytest.raises(TimeoutError):
        await streams[0].read()
    assert now() - start == pytest.approx(30 + 3 * 5, abs=0.01)


async def test_keepalive_finds_out_that_a_node_has_restarted(kube_cluster):
    streams = await connect(kube_cluster, KEEPALIVE)
    await kube_cluster.kill_node("node-0")
    await kube_cluster.repair_node("node-0")
    with pytest.raises(ConnectionResetError):
        await streams[0].read()


async def test_the_user_timeout_limits_retransmissions(kube_cluster):
    streams = await connect(
        kube_cluster, {options.USER_TIMEOUT: 4000, (socket.IPPROTO_TCP, socket.TCP_NODELAY): 1}
    )
    start = now()
    with kube_cluster.faults.partition("app=web"), pytest.raises(TimeoutError):
        await ask(streams)
    assert now() - start == pytest.approx(4, abs=0.01)

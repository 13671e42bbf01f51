"""Six publicly reported faults. ``--kube-seeds=200`` checks the fixed versions thoroughly.

Each scenario returns whether the application has worked.
"""

import asyncio
import random
import sqlite3
import time
from contextlib import asynccontextmanager, closing, suppress
from functools import partial
from importlib import import_module
from typing import Annotated

import aiohttp
import pytest

from kube import Cluster
from kube.simulation import LoopClock
from kube.simulation.network import options
from tests.cri.programs.workloads import READY_WHEN_LISTENING, build_deployment, build_service
from tests.repetitions import sample
from tests.simulation.patches.runs import simulate

pytestmark = pytest.mark.long


async def respond(scope, receive, send):
    await asyncio.sleep(float(scope["query_string"] or 0))
    await send({"type": "http.response.start", "status": 200})
    await send({"type": "http.response.body"})


def run_uvicorn(app=respond, **settings):
    import uvicorn

    settings |= {"log_config": None, "lifespan": "off", "ws": "none"}
    return lambda _: uvicorn.Server(uvicorn.Config(app, "0.0.0.0", 8080, **settings)).serve()


@asynccontextmanager
async def deploy(program, **container):
    manifests = [build_service(), build_deployment(1, **READY_WHEN_LISTENING, **container)]
    seed, clock = random.getrandbits(32), LoopClock(time.time())
    async with Cluster(seed=seed, clock=clock, programs={"web": program}, manifests=manifests) as cluster:
        await cluster.client.wait_for("deployment/web")
        await asyncio.sleep(2)
        yield cluster


async def post(request=aiohttp.request, path="/"):
    with suppress(aiohttp.ClientError):
        async with request("POST", f"http://web{path}") as response:
            await response.read()
            return response.ok
    return False


async def stop_before_leaving_the_service(is_fixed):
    """https://github.com/kubernetes/kubernetes/issues/43576. The last request also needs uvicorn's SIGTERM handler."""
    hooks = {"preStop": {"sleep": {"seconds": 3}}} if is_fixed else {}
    async with deploy(run_uvicorn(), lifecycle=hooks) as cluster:
        slow = asyncio.create_task(post(path="/?15"))
        change = {"spec": {"template": {"metadata": {"labels": {"version": "2"}}}}}
        await cluster.client.patch("deployment/web", change)
        return all([await post(path="/?0.3") for _ in range(25)] + [await slow])


async def reuse_a_connection_that_the_server_closes(is_fixed):
    """https://github.com/NVIDIA-NeMo/Gym/pull/1555. The client's keep-alive of 15 s must be the shorter one."""
    async with (
        deploy(run_uvicorn(timeout_keep_alive=30 if is_fixed else 5)),
        aiohttp.ClientSession() as session,
    ):
        for seconds in (5, 5, 5, 5, 30, 0.1):
            if not await post(session.request):
                return False
            await asyncio.sleep(seconds - random.uniform(0, 0.05))
        return True


async def cancel_requests_that_wait_for_a_pool(is_fixed):
    """https://github.com/encode/httpcore/issues/1093, which the fork httpcore2 has fixed."""

    async def request_impatiently():
        for _ in range(10):
            with suppress(TimeoutError):
                async with asyncio.timeout(random.uniform(0, 0.03)):
                    await pool.request("GET", "http://web/?0.01")

    library = import_module("httpcore2" if is_fixed else "httpcore")
    async with deploy(run_uvicorn()), library.AsyncConnectionPool(max_connections=2) as pool:
        await asyncio.gather(*[request_impatiently() for _ in range(8)])
        with suppress(TimeoutError):
            async with asyncio.timeout(1.5):  # enough only if both connections are available
                return all(await asyncio.gather(*[pool.request("GET", "http://web/?1") for _ in range(2)]))
        return False


async def take_connections_in_a_dependency(is_fixed):
    """https://github.com/fastapi/fastapi/issues/3205. All threads wait for connections whose owners need a thread."""
    from fastapi import Depends, FastAPI
    from sqlalchemy import QueuePool

    def connect():
        with closing(pool.connect()) as connection:
            yield connection

    def faulty(_: Annotated[object, Depends(connect)]):
        time.sleep(0.05)

    def fixed():
        with closing(pool.connect()):
            time.sleep(0.05)

    pool = QueuePool(partial(sqlite3.connect, ":memory:", check_same_thread=False), 2, max_overflow=0)
    app = FastAPI()
    app.post("/")(fixed if is_fixed else faulty)
    async with deploy(run_uvicorn(app)):
        return all(await asyncio.gather(*[post() for _ in range(50)]))


async def wait_on_a_dead_connection(is_fixed):
    """https://github.com/kubernetes-client/python/issues/2067. Without keepalive, a long request is never retried."""
    import urllib3

    keepalive = [(*options.KEEPALIVE, 1), (*options.KEEP_IDLE, 30), (*options.KEEP_INTERVAL, 15)]
    async with deploy(run_uvicorn()) as cluster:
        with urllib3.HTTPConnectionPool("web", socket_options=keepalive if is_fixed else []) as pool:
            request = asyncio.create_task(asyncio.to_thread(pool.request, "GET", "/?5"))
            await asyncio.sleep(1)
            (pod,) = await cluster.client.list("pods")
            await cluster.kill_node(pod.spec.node_name)
            await cluster.repair_node(pod.spec.node_name)
            with suppress(TimeoutError):
                return (await asyncio.wait_for(request, 300)).status == 200
            return False


async def return_a_connection_with_a_reply_on_its_way(is_fixed):
    """https://github.com/redis/redis-py/issues/2624. The faulty version turns the library's fix off."""
    from redis import asyncio as redis

    class Connection(redis.Connection):
        def read_response(self, **_):
            return super().read_response(disconnect_on_error=is_fixed)

    async def echo_last_argument(reader, writer):
        with closing(writer), suppress(ConnectionError):
            while header := await reader.readline():
                lines = [await reader.readline() for _ in range(2 * int(header[1:]))]
                writer.writelines(lines[-2:])

    async def serve(_):
        await (await asyncio.start_server(echo_last_argument, "0.0.0.0", 8080)).serve_forever()

    pool = redis.ConnectionPool(connection_class=Connection, host="web", port=80, protocol=2)
    async with deploy(serve), redis.Redis.from_pool(pool) as client:
        await client.echo("first")
        with suppress(TimeoutError):
            await asyncio.wait_for(client.echo("abandoned"), random.uniform(0, 0.01))
        return await client.echo("own") == b"own"


incidents = pytest.mark.parametrize(
    "scenario",
    [
        stop_before_leaving_the_service,
        reuse_a_connection_that_the_server_closes,
        cancel_requests_that_wait_for_a_pool,
        take_connections_in_a_dependency,
        wait_on_a_dead_connection,
        return_a_connection_with_a_reply_on_its_way,
    ],
)


@incidents
def test_the_faulty_version_fails_within_50_seeds(scenario):
    assert not all(simulate(partial(scenario, is_fixed=False), seed) for seed in range(50))


@incidents
@pytest.mark.kube_simulation(seeds=sample(1, of=3))
async def test_the_fixed_version_passes(scenario):
    assert await scenario(is_fixed=True)

"""Unchanged libraries run in pods, and in the test, on virtual time."""

import asyncio

import aiohttp
import pytest
from aiohttp import web

from tests.simulation.network.pods import add_pod, add_service, now

pytestmark = pytest.mark.long


async def serve_aiohttp(pod):
    async def handle(request):
        await asyncio.sleep(1)
        return web.json_response([len(await request.read()), request.transport.get_extra_info("peername")[1]])

    app = web.Application()
    app.router.add_post("/", handle)
    runner = web.AppRunner(app, keepalive_timeout=5)
    await runner.setup()
    await web.TCPSite(runner, "0.0.0.0", 8080).start()
    try:
        await asyncio.Event().wait()
    finally:
        await runner.cleanup()


async def serve_fastapi(pod):
    import uvicorn
    from fastapi import FastAPI, Request

    app = FastAPI()

    @app.post("/")
    async def handle(request: Request):
        await asyncio.sleep(1)
        return [len(await request.body()), request.client.port]

    await uvicorn.Server(uvicorn.Config(app, host="0.0.0.0", port=8080, log_config=None, ws="none")).serve()


async def serve_websockets(pod):
    from websockets.asyncio.server import serve

    async def echo(connection):
        async for message in connection:
            await connection.send(message)

    async with serve(echo, "0.0.0.0", 8080) as server:
        await server.serve_forever()


simulation = pytest.mark.kube_simulation(
    seeds=1, programs={"aiohttp": serve_aiohttp, "fastapi": serve_fastapi, "websockets": serve_websockets}
)


@simulation
@pytest.mark.parametrize("server", ["aiohttp", "fastapi"])
@pytest.mark.parametrize("library", ["aiohttp", "httpx"])
async def test_an_http_client_reuses_its_connection_until_the_server_closes_it(kube_cluster, library, server):
    import httpx

    await add_pod(kube_cluster, "web", image=server)
    await add_service(kube_cluster, "web")
    # These pools expire connections on real time, which would make the test depend on the machine's speed.
    async with (
        aiohttp.ClientSession(connector=aiohttp.TCPConnector(keepalive_timeout=3600)) as session,
        httpx.AsyncClient(trust_env=False, limits=httpx.Limits(keepalive_expiry=None)) as client,
    ):

        async def post(size):
            if library == "httpx":
                length, port = (await client.post("http://web/", content=bytes(size))).json()
            else:
                length, port = await (await session.post("http://web/", data=bytes(size))).json()
            assert length == size
            return port

        ports = {await post(size) for size in (0, 10, 1_000_000)}
        assert len(ports) == 1
        await asyncio.sleep(10)
        assert await post(1) not in ports
        await kube_cluster.kill_node(next(iter(kube_cluster.nodes)))
        with pytest.raises((TimeoutError, httpx.ReadTimeout)):
            await post(1)


@simulation
async def test_a_websocket_stays_open_until_its_pings_are_lost(kube_cluster):
    from websockets import ConnectionClosedError
    from websockets.asyncio.client import connect

    await add_pod(kube_cluster, "chat", image="websockets")
    await add_service(kube_cluster, "chat")
    async with connect("ws://chat/", proxy=None) as connection:
        await asyncio.sleep(600)
        await connection.send("hello")
        assert await connection.recv() == "hello"
        start = now()
        with (
            kube_cluster.faults.partition("app=chat"),
            pytest.raises(ConnectionClosedError, match="ping timeout"),
        ):
            await connection.recv()
        assert 20 <= now() - start <= 51

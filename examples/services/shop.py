"""A shop of three services. Each is a coroutine, which runs in an embedded cluster or in a container."""

import asyncio
import sqlite3
from contextlib import closing
from typing import Any

import aiohttp
from aiohttp import web

from kube import PodProgram

TIMEOUT_SECONDS = 2
ATTEMPTS = 10
RETRY_SECONDS = 0.5


def create_app() -> web.Application:
    async def check_health(_: web.Request) -> web.Response:
        return web.Response()

    app = web.Application()
    app.router.add_get("/healthz", check_health)
    return app


async def connect(pod: PodProgram, name: str, port: int) -> aiohttp.ClientSession:
    host, port = await pod.address(name, port)
    return aiohttp.ClientSession(
        f"http://{host}:{port}",
        # A Service balances connections, so an open connection would stay with one pod. A cached IP
        # would outlast the database's pod.
        connector=aiohttp.TCPConnector(force_close=True, use_dns_cache=False),
        timeout=aiohttp.ClientTimeout(total=TIMEOUT_SECONDS),
    )


async def call(session: aiohttp.ClientSession, method: str, order: Any = None) -> web.Response:
    """Retries a failed request. That is safe only because the database ignores an order whose ID it knows."""
    for _ in range(ATTEMPTS):
        try:
            async with session.request(method, "/orders", json=order) as response:
                return web.Response(
                    status=response.status, body=await response.read(), content_type=response.content_type
                )
        except aiohttp.ClientError, TimeoutError:
            await asyncio.sleep(RETRY_SECONDS)
    raise web.HTTPServiceUnavailable


async def front(pod: PodProgram) -> None:
    async def list_orders(_: web.Request) -> web.Response:
        return await call(session, "GET")

    async def place_order(request: web.Request) -> web.Response:
        return await call(session, "POST", {"id": request.match_info["id"], "item": await request.text()})

    app = create_app()
    app.router.add_get("/orders", list_orders)
    app.router.add_post("/orders/{id}", place_order)
    async with await connect(pod, "api", 80) as session:
        await pod.serve(app, 8080)


async def api(pod: PodProgram) -> None:
    items = pod.environment["ITEMS"].split(",")

    async def list_orders(_: web.Request) -> web.Response:
        return await call(session, "GET")

    async def place_order(request: web.Request) -> web.Response:
        order = await request.json()
        if order["item"] not in items:
            raise web.HTTPBadRequest(text=f"the shop has only {', '.join(items)}")
        pod.logger.info("order %r for %s", order["id"], order["item"])
        return await call(session, "POST", order)

    app = create_app()
    app.router.add_get("/orders", list_orders)
    app.router.add_post("/orders", place_order)
    async with await connect(pod, "db-0.db", 8080) as session:
        await pod.serve(app, 8080)


async def db(pod: PodProgram) -> None:
    async def list_orders(_: web.Request) -> web.Response:
        rows = database.execute("SELECT id, item FROM orders ORDER BY rowid")
        return web.json_response([{"id": id_, "item": item} for id_, item in rows])

    async def place_order(request: web.Request) -> web.Response:
        order = await request.json()
        with database:  # this blocks the event loop, so move slow queries to a thread
            database.execute("INSERT OR IGNORE INTO orders VALUES (:id, :item)", order)
        return web.Response(status=201)

    app = create_app()
    app.router.add_get("/orders", list_orders)
    app.router.add_post("/orders", place_order)
    with closing(sqlite3.connect(pod.path("/data/shop.db"))) as database:
        database.execute("PRAGMA journal_mode = WAL")
        database.execute("CREATE TABLE IF NOT EXISTS orders (id TEXT PRIMARY KEY, item TEXT)")
        await pod.serve(app, 8080)


async def run(pod: PodProgram) -> None:
    """The entry point of the image ``shop``. The container's first argument names the service."""
    await {"front": front, "api": api, "db": db}[pod.args[0]](pod)

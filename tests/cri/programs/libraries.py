"""Servers with a port in their code, and clients with a Service's name in theirs. The argument names a function."""

import asyncio
import os
import socket
import sys

HOST = os.environ.get("INTERFACE", "")
PORT = int(os.environ.get("NUMBER", "0"))
DATABASE = "postgresql://shop:secret@db/shop"
QUERY = "SELECT word FROM words"


def wsgi(_, start_response):
    start_response("200 OK", [])
    return [socket.gethostname().encode()]


def serve_flask():
    import flask

    app = flask.Flask("web")
    app.add_url_rule("/", "name", socket.gethostname)
    app.run(HOST, PORT)


def serve_gunicorn():
    from gunicorn.app.wsgiapp import run

    sys.argv[1:] = ["-b", f"{HOST}:{PORT}", "-w", "2", "libraries:wsgi"]
    run()


def serve_gevent():
    from gevent.pywsgi import WSGIServer

    WSGIServer((HOST, PORT), wsgi).serve_forever()


def serve_uvicorn():
    import uvicorn

    uvicorn.run(wsgi, host=HOST, port=PORT, loop="uvloop", interface="wsgi")


def serve_aiohttp():
    from aiohttp import web

    async def respond(_):
        return web.Response(text=socket.gethostname())

    app = web.Application()
    app.router.add_get("/", respond)
    web.run_app(app, host=HOST, port=PORT)


def call_requests():
    import requests

    return requests.get("http://flask").text


def call_gevent():
    from gevent import monkey

    monkey.patch_socket()
    return call_requests()


async def call_httpx():
    import httpx

    async with httpx.AsyncClient() as client:
        return (await client.get("http://flask")).text


async def call_aiohttp():
    import aiohttp

    async with aiohttp.request("GET", "http://flask") as response:
        return await response.text()


def call_uvloop():
    import uvloop

    uvloop.run(call_httpx())
    uvloop.run(call_aiohttp())
    return uvloop.run(call_asyncpg())


def call_redis():
    import redis

    return redis.Redis("cache").echo("cached").decode()


async def call_asyncpg():
    import asyncpg

    return await (await asyncpg.connect(DATABASE)).fetchval(QUERY)


async def call_psycopg():
    import psycopg

    async with await psycopg.AsyncConnection.connect(DATABASE):
        return psycopg.connect(DATABASE).execute(QUERY).fetchone()[0]


def call_psycopg2():
    import psycopg2

    cursor = psycopg2.connect(DATABASE).cursor()
    cursor.execute(QUERY)
    return cursor.fetchone()[0]


def serve_grpc():
    from concurrent.futures import ThreadPoolExecutor

    import grpc

    server = grpc.server(ThreadPoolExecutor())
    server.add_insecure_port(f"{HOST}:{PORT}")
    server.start()
    server.wait_for_termination()


def call_grpcio():
    """The hook does not reach grpcio, so the name comes from a variable."""
    import grpc

    grpc.channel_ready_future(grpc.insecure_channel(os.environ["TARGET"])).result(200)
    return "ready"


if __name__ == "__main__":
    result = globals()[sys.argv[1]]()
    sys.stdout.write(asyncio.run(result) if asyncio.iscoroutine(result) else result or "")

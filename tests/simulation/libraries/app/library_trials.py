"""An application that knows nothing of the simulation. ``/try/NAME`` uses one library, and returns what it saw.

A result must not depend on the machine's speed. Each library is imported when it is first used.
"""

import asyncio
import datetime as dt
import os
import socket
import time
import uuid
from contextlib import suppress
from typing import Annotated

import aiohttp
from fastapi import BackgroundTasks, Depends, FastAPI

app = FastAPI()
PEER = f"http://{os.environ.get('PEER')}"
DATABASE = f"postgresql://postgres:example@{os.environ.get('POSTGRES')}/postgres"
urlpatterns = []


def trial(function):
    return app.get(function.__name__.replace("try_", "/try/", 1))(function)


async def fetch(url):
    async with aiohttp.request("GET", url, raise_for_status=True) as response:
        return await response.text()


async def call_mounted(name, mounted):
    app.mount(f"/{name}", mounted)
    return await fetch(f"http://127.0.0.1:{os.environ['PORT']}/{name}/")


def listen():
    sock = socket.create_server(("127.0.0.1", 0))
    return sock, sock.getsockname()[1]


def has_slept():
    start = time.time()
    time.sleep(0.5)
    return time.time() - start > 0.4


@app.get("/trace")
async def trace():
    """Differs between two runs, unless one replays the other."""
    return [time.time(), uuid.uuid4()]


# Clocks


@trial
async def try_apscheduler():
    from apscheduler.schedulers.asyncio import AsyncIOScheduler

    runs, scheduler = asyncio.Queue(), AsyncIOScheduler(timezone="UTC")
    scheduler.add_job(runs.put, "interval", ["ran"], seconds=1)
    scheduler.start()
    return [await asyncio.wait_for(runs.get(), 60) for _ in range(2)]


@trial
async def try_circuitbreaker():
    from circuitbreaker import CircuitBreaker

    breakers = [CircuitBreaker(failure_threshold=1, recovery_timeout=seconds) for seconds in (1, 600)]
    for breaker in breakers:
        with suppress(ValueError):
            breaker.call(int, "x")
    await asyncio.sleep(2)
    return [each.state for each in breakers]


@trial
async def try_cachetools():
    from cachetools import TTLCache

    caches = [TTLCache(1, seconds) for seconds in (1, 600)]
    for cache in caches:
        cache["key"] = 1
    await asyncio.sleep(2)
    return ["key" in each for each in caches]


@trial
async def try_pyjwt():
    import jwt

    now, key, valid = dt.datetime.now(dt.UTC), "k" * 32, []
    tokens = {each: jwt.encode({"exp": now + dt.timedelta(seconds=each)}, key) for each in (2, 600)}
    await asyncio.sleep(3)
    for seconds, token in tokens.items():
        with suppress(jwt.ExpiredSignatureError):
            jwt.decode(token, key, ["HS256"])
            valid.append(seconds)
    return valid


@trial
async def try_tenacity():
    import tenacity

    @tenacity.retry(stop=tenacity.stop_after_delay(1), wait=tenacity.wait_random(0.2, 0.4))
    async def call():
        attempts.append(1)
        assert len(attempts) > 20

    attempts = []
    with suppress(tenacity.RetryError):
        return await call()
    return "gave up"


@trial
async def try_pendulum():
    import pendulum

    deadline = pendulum.now("Europe/Paris").add(seconds=1)
    await asyncio.sleep(2)
    return [deadline.is_past(), deadline.add(minutes=10).is_past()]


@trial
async def try_aiocache():
    from aiocache import SimpleMemoryCache

    cache = SimpleMemoryCache()
    await cache.set("short", 1, ttl=1)
    await cache.set("long", 1, ttl=600)
    await asyncio.sleep(2)
    return await cache.multi_get(["short", "long"])


@trial
async def try_ulid():
    from ulid import ULID

    first = ULID()
    await asyncio.sleep(2)
    return [1.9 < ULID().timestamp - first.timestamp < 600, 1.9 < time.time() - first.timestamp < 600]


@trial
def try_schedule():
    import schedule

    runs, scheduler = [], schedule.Scheduler()
    for seconds in (1, 600):
        scheduler.every(seconds).seconds.do(runs.append, seconds)
    time.sleep(2)
    scheduler.run_pending()
    return runs


@trial
async def try_aiolimiter():
    from aiolimiter import AsyncLimiter

    limiter, start = AsyncLimiter(1, 1), time.time()
    for _ in range(3):
        await limiter.acquire()
    return time.time() - start > 1.9


# The state of a process


@trial
async def try_pydantic_settings():
    from pydantic_settings import BaseSettings

    class Settings(BaseSettings):
        retries: int = 3

    return Settings().retries


@trial
async def try_prometheus_client():
    from prometheus_client import REGISTRY, Counter

    Counter("hits", "").inc()
    return REGISTRY.get_sample_value("hits_total")


# Threads


@trial
def try_fastapi(dependency: Annotated[bool, Depends(has_slept)]):
    return [dependency, has_slept()]


@trial
async def try_starlette():
    inner, results = FastAPI(), asyncio.Queue()
    inner.middleware("http")(lambda request, call_next: call_next(request))

    @inner.get("/")
    async def start(tasks: BackgroundTasks):
        tasks.add_task(has_slept)
        tasks.add_task(results.put, "done")

    return [await call_mounted("starlette", inner), await results.get()]


@trial
async def try_django():
    from django.conf import settings
    from django.core.asgi import get_asgi_application
    from django.db import connection
    from django.http import JsonResponse
    from django.urls import path

    def view(_):
        with connection.cursor() as cursor:
            return JsonResponse({"row": cursor.execute("SELECT 1").fetchone(), "slept": has_slept()})

    urlpatterns.append(path("", view))
    databases = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}}
    settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], DATABASES=databases, LOGGING_CONFIG=None)
    return await call_mounted("django", get_asgi_application())


@trial
async def try_flask():
    from a2wsgi import WSGIMiddleware
    from flask import Flask

    inner = Flask(__name__)
    inner.get("/")(lambda: [has_slept()])
    return await call_mounted("flask", WSGIMiddleware(inner))


@trial
async def try_litestar():
    from litestar import Litestar, get

    @get("/", sync_to_thread=True)
    def handle() -> bool:
        return has_slept()

    return await call_mounted("litestar", Litestar([handle], logging_config=None))


@trial
async def try_aiofiles():
    import aiofiles

    async with aiofiles.open(__file__) as file:
        return await file.read(17)


@trial
async def try_sqlalchemy_and_aiosqlite():
    from sqlalchemy import text
    from sqlalchemy.ext.asyncio import create_async_engine

    engine = create_async_engine("sqlite+aiosqlite://")
    async with engine.begin() as connection:
        await connection.execute(text("CREATE TABLE t AS SELECT 4 AS a"))
        result = await connection.scalar(text("SELECT a FROM t"))
    await engine.dispose()
    return result


@trial
async def try_opentelemetry():
    from opentelemetry.sdk.trace import TracerProvider
    from opentelemetry.sdk.trace.export import BatchSpanProcessor
    from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

    exporter, provider = InMemorySpanExporter(), TracerProvider()
    provider.add_span_processor(BatchSpanProcessor(exporter, schedule_delay_millis=2000))
    with provider.get_tracer("trial").start_as_current_span("work"):
        await asyncio.sleep(1)
    while not exporter.get_finished_spans():
        await asyncio.sleep(1)
    return [each.end_time - each.start_time > 0.9e9 for each in exporter.get_finished_spans()]


# The network


@trial
def try_requests():
    import requests

    with requests.Session() as session:
        session.trust_env = False
        results = [session.get(f"{PEER}/try/fastapi").json()]
        with suppress(requests.Timeout):
            results.append(session.get(f"{PEER}/hang", timeout=1).text)
    return results


@trial
def try_blocking_httpx():
    import httpx

    with httpx.Client(trust_env=False, timeout=None, verify=False) as client:
        results = [client.get(f"{PEER}/try/fastapi").json()]
        with suppress(httpx.TimeoutException):
            results.append(client.get(f"{PEER}/hang", timeout=1).text)
    return results


@app.get("/hang")
async def hang():
    await asyncio.sleep(600)


@trial
async def try_quart_and_hypercorn():
    from hypercorn.asyncio import serve
    from hypercorn.config import Config
    from quart import Quart

    inner, config, stop = Quart(__name__), Config(), asyncio.Event()
    inner.get("/")(lambda: [has_slept()])
    sock, port = listen()
    sock.close()
    config.bind = [f"127.0.0.1:{port}"]
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(serve(inner, config, shutdown_trigger=stop.wait))
        while not stop.is_set():
            await asyncio.sleep(0.2)
            with suppress(OSError):
                result = await fetch(f"http://127.0.0.1:{port}/")
                stop.set()
    return result


@trial
async def try_grpclib():
    from grpclib.client import Channel
    from grpclib.health.service import Health
    from grpclib.health.v1.health_grpc import HealthStub
    from grpclib.health.v1.health_pb2 import HealthCheckRequest
    from grpclib.server import Server

    sock, port = listen()
    async with Server([Health()]) as server, Channel("127.0.0.1", port) as channel:
        await server.start(sock=sock)
        return (await HealthStub(channel).Check(HealthCheckRequest(), timeout=300)).status


@trial
async def try_tornado():
    from tornado.httpclient import AsyncHTTPClient

    return (
        await AsyncHTTPClient().fetch(f"{PEER}/try/fastapi", connect_timeout=300, request_timeout=300)
    ).body


# Real servers


@trial
async def try_asyncpg():
    import asyncpg

    async with asyncpg.create_pool(DATABASE, min_size=2) as pool:
        return await pool.fetchval("SELECT sum(a) FROM generate_series(1, $1) a", 4)


@trial
def try_psycopg():
    import psycopg

    with psycopg.connect(DATABASE, autocommit=True) as connection:
        return len(connection.execute("SELECT %s", ["x" * 10**6]).fetchone()[0])


@trial
async def try_redis():
    from redis.asyncio import Redis

    async with Redis.from_url(f"redis://{os.environ['REDIS']}", socket_timeout=60) as client:
        key = uuid.uuid4().hex
        return [await client.blpop(key, 1), await client.incr(key), await client.delete(key)]


@trial
async def try_nats():
    import nats

    async def answer(message):
        await message.respond(b"pong")

    async with await nats.connect(f"nats://{os.environ['NATS']}") as client:
        await client.subscribe(subject := uuid.uuid4().hex, cb=answer)
        return (await client.request(subject, timeout=60)).data


@trial
async def try_aio_pika():
    import aio_pika

    async with await aio_pika.connect_robust(f"amqp://{os.environ['RABBITMQ']}") as connection:
        channel = await connection.channel()
        queue = await channel.declare_queue(exclusive=True)
        await channel.default_exchange.publish(aio_pika.Message(b"message"), queue.name)
        return (await queue.get(no_ack=True, timeout=60)).body

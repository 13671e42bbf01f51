"""Applications that report what their server gives them. The test copies this file beside its own ``kube.py``."""

import asyncio
import atexit
import logging
import sys
import threading
import time
from contextlib import asynccontextmanager

import kube


def say(text):
    sys.stdout.write(f"{text}\n")


def create_asgi():
    from fastapi import FastAPI, Request
    from fastapi.responses import PlainTextResponse, StreamingResponse

    async def lifespan(_):
        yield
        say("cleaned up")

    async def tick():
        try:
            while True:
                yield b"tick\n"
                await asyncio.sleep(0.02)
        finally:
            say("stream closed")

    app = FastAPI(lifespan=asynccontextmanager(lifespan), default_response_class=PlainTextResponse)
    app.get("/")(lambda: logging.getLogger("uvicorn.error").info("order placed") or kube.NAME)
    app.get("/events")(lambda: StreamingResponse(tick()))
    app.get("/fail")(lambda: 1 / 0)
    app.get("/slow")(lambda: say("slow began") or time.sleep(1) or "finished")

    @app.post("/echo")
    async def echo(request: Request):
        body = await request.body()
        say(f"got {len(body)}")
        return PlainTextResponse(body)

    return app


def create_wsgi(threads):
    from flask import Flask, request

    def tick():
        try:
            while True:
                yield b"tick\n"
                time.sleep(0.02)
        finally:
            say("stream closed")

    together = threading.Barrier(threads, timeout=60)
    views = {
        "/": lambda: logging.getLogger("gunicorn.error").info("order placed") or kube.NAME,
        "/events": tick,
        "/fail": lambda: (1 / each for each in [0]),
        "/slow": lambda: say("slow began") or time.sleep(1) or "finished",
        "/echo": lambda: say(f"got {len(request.get_data())}") or request.get_data(),
        "/together": lambda: str(together.wait()),
    }
    app = Flask(__name__)
    for path, view in views.items():
        app.add_url_rule(path, path, view, methods=["GET", "POST"])
    atexit.register(say, "cleaned up")
    return app


async def create_aiohttp(argv):
    from aiohttp import web

    logging.basicConfig(level=logging.INFO)

    async def handle(request):
        match request.path:
            case "/events":
                response = web.StreamResponse()
                await response.prepare(request)
                try:
                    while True:
                        await response.write(b"tick\n")
                        await asyncio.sleep(0.02)
                finally:
                    say("stream closed")
            case "/echo":
                say(f"got {len(await request.read())}")
                return web.Response(body=await request.read())
            case "/slow":
                say("slow began")
                return web.Response(text=await asyncio.sleep(1, "finished"))
            case "/fail":
                return 1 / 0
        request.app.logger.info("order placed")
        return web.Response(text=kube.NAME)

    async def clean_up(_):
        say("cleaned up")

    app = web.Application(client_max_size=1 << 30)
    app.router.add_route("*", "/{path:.*}", handle)
    app.on_cleanup.append(clean_up)
    return app


def main():
    say(asyncio.run(asyncio.sleep(0, [kube.NAME, *sys.argv[1:]])))
    return "no such queue"

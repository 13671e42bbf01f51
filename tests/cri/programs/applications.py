"""Applications that know nothing of kube-actors. Each responds with its PID and a variable that it read at import."""

import os

BODY = f"{os.getpid()} {os.environ.get('WORD')}".encode()


async def asgi(scope, receive, send):
    assert scope["type"] == "http"
    await send({"type": "http.response.start", "status": 200})
    await send({"type": "http.response.body", "body": BODY})


def wsgi(environ, start_response):
    start_response("200 OK", [])
    return [BODY]


def create_aiohttp():
    from aiohttp import web

    async def respond(_):
        return web.Response(body=BODY)

    app = web.Application()
    app.router.add_get("/", respond)
    return app

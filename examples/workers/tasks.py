"""The code of the pods. Each container is a process, so it has its own CPU usage."""

import hashlib
import sys
import time

from aiohttp import web


def count_down() -> None:
    seconds = int(sys.argv[1])
    if seconds < 0:
        sys.exit("seconds must not be negative")
    for left in range(seconds, 0, -1):
        print(left)  # noqa: T201  # the pod's log
        time.sleep(1)


async def compute_hash(request: web.Request) -> web.Response:
    return web.Response(text=hashlib.pbkdf2_hmac("sha256", await request.read(), b"example", 200_000).hex())


worker = web.Application()
worker.router.add_post("/", compute_hash)

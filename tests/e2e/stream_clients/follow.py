"""Follows a stream with a Python library, and prints its lines: follow.py LIBRARY URL TOKEN."""

import asyncio
import sys


def with_httpx(url, headers):
    import httpx

    # httpx would give up after five silent seconds, which a busy machine can exceed.
    with httpx.stream("GET", url, headers=headers, timeout=None) as response:
        for line in response.iter_lines():
            sys.stdout.write(f"{line}\n")


def with_requests(url, headers):
    import requests

    for line in requests.get(url, headers=headers, stream=True).iter_lines():
        sys.stdout.write(f"{line.decode()}\n")


def with_aiohttp(url, headers):
    import aiohttp

    async def follow():
        async with aiohttp.ClientSession() as session, session.get(url, headers=headers) as response:
            async for line in response.content:
                sys.stdout.write(line.decode())

    asyncio.run(follow())


if __name__ == "__main__":
    globals()[f"with_{sys.argv[1]}"](sys.argv[2], {"Authorization": f"Bearer {sys.argv[3]}"})

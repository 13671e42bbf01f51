"""The application of `cluster/processes`. It imports nothing that would hide the cost of its server."""

from typing import Any


async def app(scope: Any, _: Any, send: Any) -> None:
    if scope["type"] == "http":
        sum(range(500_000))
        await send({"type": "http.response.start", "status": 200})
        await send({"type": "http.response.body", "body": b"ok"})

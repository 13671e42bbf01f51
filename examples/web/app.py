"""A web application with a cluster inside, and a page that follows its pods by server-sent events.

pip install fastapi uvicorn
uvicorn app:app

It prints the link to a dashboard. While it runs, `kube why web` explains the pods.
"""

import asyncio
import json
import signal
import sys
import threading
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Annotated

from fastapi import FastAPI, Query, Request, Response
from fastapi.responses import FileResponse, StreamingResponse

from kube import ApiError, Client, Cluster
from kube.api.types.core_v1 import Pod

WEB = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers: [{name: web, image: nginx}]
"""


def close_on_signal(client: Client) -> None:
    """After Ctrl-C, uvicorn waits for all responses before it ends the lifespan. Closing the client ends its
    watches, and with them the event streams.
    """
    loop = asyncio.get_running_loop()
    for number in (signal.SIGINT, signal.SIGTERM):
        stop_server = signal.getsignal(number)
        if callable(stop_server) and threading.current_thread() is threading.main_thread():

            def handle(*arguments: object, stop_server: Callable[..., object] = stop_server) -> None:
                asyncio.run_coroutine_threadsafe(client.aclose(), loop)
                stop_server(*arguments)

            signal.signal(number, handle)


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[dict[str, Client]]:
    async with Cluster(name="web", nodes=10, manifests=WEB) as cluster:
        print(f"Dashboard: {cluster.dashboard_link}", file=sys.stderr)  # noqa: T201  # the program's output
        close_on_signal(cluster.client)
        yield {"client": cluster.client}


app = FastAPI(lifespan=lifespan)


@app.middleware("http")
async def forbid_caching(request: Request, call_next: Callable[[Request], Awaitable[Response]]) -> Response:
    response = await call_next(request)
    response.headers["Cache-Control"] = "no-store"
    return response


@app.get("/")
async def page() -> FileResponse:
    return FileResponse(Path(__file__).with_name("index.html"))


@app.post("/scale")
async def scale(request: Request, replicas: Annotated[int, Query(ge=0, le=1000)]) -> None:
    await request.state.client.patch("deployment", "web", {"spec": {"replicas": replicas}})


@app.get("/pods")
async def pods(request: Request) -> StreamingResponse:
    return StreamingResponse(follow_pods(request.state.client), media_type="text/event-stream")


async def follow_pods(client: Client) -> AsyncIterator[str]:
    """Yields every pod, then every change. If the watch fails, the browser reconnects and starts again."""
    yield "retry: 500\n\n"
    with suppress(ApiError):
        async with client.watch(Pod) as events:
            async for event in events:
                pod = event.object
                change = {"type": event.type, "name": pod.metadata.name, "phase": pod.status.phase}
                yield f"data: {json.dumps(change)}\n\n"

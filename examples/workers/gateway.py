"""A FastAPI application that runs Jobs and autoscaled workers in an embedded cluster.

Start it with: uvicorn gateway:app --timeout-graceful-shutdown 5
Without that limit, an open stream keeps uvicorn from stopping.
"""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import aiohttp
from fastapi import FastAPI, HTTPException, Request
from fastapi.responses import JSONResponse, StreamingResponse

from kube import ApiError, Cluster

HERE = Path(__file__).parent

cluster = Cluster(
    name="workers",  # for kube why and kube dashboard
    manifests=HERE / "workers.yaml",
    fit_machine=True,  # pods wait for room, and memory limits apply
    programs={
        "worker": {"app": "tasks:worker", "directory": HERE},
        "countdown": {"app": "tasks:count_down", "directory": HERE},
    },
)


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[None]:
    async with cluster:
        await cluster.client.wait_for("deployment/worker", timeout="2m")
        yield


app = FastAPI(lifespan=lifespan)


@app.exception_handler(ApiError)
async def report_api_error(_: Request, error: ApiError) -> JSONResponse:
    return JSONResponse({"detail": error.message}, error.code)


@app.put("/jobs/{name}", status_code=202)
async def submit_job(name: str, seconds: int) -> None:
    container = {
        "name": "main",
        "image": "countdown",
        "args": [str(seconds)],
        "resources": {"limits": {"memory": "256Mi"}},
    }
    template = {"spec": {"restartPolicy": "Never", "containers": [container]}}
    spec = {"backoffLimit": 0, "ttlSecondsAfterFinished": 3600, "template": template}
    await cluster.client.create(
        {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name}, "spec": spec}
    )


@app.get("/jobs/{name}/log")
async def follow_job(name: str) -> StreamingResponse:
    job = await cluster.client.get("job", name)
    lines = (f"{line}\n" async for line in cluster.client.follow_logs(job))
    return StreamingResponse(lines, media_type="text/plain")


@app.get("/jobs/{name}")
async def wait_for_job(name: str) -> str:
    job = await cluster.client.get("job", name)
    try:
        await cluster.client.wait_for(job, timeout="1h")
    except TimeoutError as error:  # a failed Job raises this at once
        raise HTTPException(500, str(error)) from None
    return "Complete"


@app.delete("/jobs/{name}", status_code=204)
async def cancel_job(name: str) -> None:
    await cluster.client.delete("job", name, propagation_policy="Foreground")
    await cluster.client.wait_for_deletion("job", name, timeout="1m")


@app.get("/hashes/{text}")
async def compute_hash(text: str) -> str:
    host, port = await cluster.address("worker", 80)
    async with aiohttp.request(
        "POST", f"http://{host}:{port}/", data=text, raise_for_status=True
    ) as response:
        return await response.text()


@app.get("/workers")
async def watch_workers() -> StreamingResponse:
    """Streams the number of ready workers."""

    async def count_workers() -> AsyncIterator[str]:
        async with cluster.client.watch("deployments") as events:
            async for event in events:
                yield f"{event.object.status.ready_replicas or 0}\n"

    return StreamingResponse(count_workers(), media_type="text/plain")

"""A job service: a FastAPI application whose queue, retries and storage are an embedded cluster.

Start it with: uvicorn service:app
"""

import sys
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

from fastapi import FastAPI, HTTPException, Request
from fastapi.responses import JSONResponse

from kube import ApiError, Cluster
from kube.api.types.batch_v1 import Job
from kube.api.types.core_v1 import Pod

HERE = Path(__file__).parent
KEEP_SECONDS = 24 * 3600
"""How long a finished Job stays, with its log and its result."""
MAX_INPUT_BYTES = 10_000
"""The input is an argument of a process. Keep larger ones in a volume."""
RELEASE_KEY = b"/service/release"


def find_releases() -> dict[str, list[str]]:
    """Returns the command for each image. The file worker_2.py is the image worker:2."""
    return {each.stem.replace("_", ":"): [sys.executable, str(each)] for each in HERE.glob("worker_*.py")}


cluster = Cluster(
    name="jobs", data_dir="data", programs=find_releases(), require_programs=True, fit_machine=True
)


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[None]:
    async with cluster:  # leaving it gives the running Jobs their grace period
        print(f"Dashboard: {cluster.dashboard_link}", file=sys.stderr)  # noqa: T201  # the program's output
        yield


app = FastAPI(lifespan=lifespan)


@app.exception_handler(ApiError)
async def report(_: Request, error: ApiError) -> JSONResponse:
    return JSONResponse({"detail": error.message}, error.code)


def build_job(name: str, image: str, task: str, data: bytes) -> dict[str, Any]:
    container = {
        "name": "task",
        "image": image,
        # The cluster would expand $(NAME) and the paths of volumes in plain text.
        "args": [task.encode().hex(), data.hex()],
        "env": [{"name": "RESULT_FILE", "value": "/dev/termination-log"}],
        "resources": {"requests": {"cpu": "250m", "memory": "32Mi"}},
    }
    pod = {"restartPolicy": "Never", "terminationGracePeriodSeconds": 30, "containers": [container]}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name},
        "spec": {
            "backoffLimit": 1,
            "ttlSecondsAfterFinished": KEEP_SECONDS,
            # A pod that ended with the service has this condition, and is not a failed attempt.
            "podFailurePolicy": {
                "rules": [{"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}]
            },
            "template": {"spec": pod},
        },
    }


def get_state(job: Job) -> str:
    conditions = {each.type for each in job.status.conditions if each.status == "True"}
    return next((state for state in ("Complete", "Failed") if state in conditions), "Active")


@app.put("/release/{number}", status_code=204)
async def release(number: int) -> None:
    """New Jobs get this release. Those that were accepted earlier keep theirs."""
    image = f"worker:{number}"
    if (command := find_releases().get(image)) is None:
        raise HTTPException(404, f"there is no worker_{number}.py")
    await cluster.set_program(image, command)
    await cluster.store.put(RELEASE_KEY, image.encode())


@app.put("/jobs/{name}", status_code=202)
async def submit(name: str, task: str, request: Request) -> None:
    """Returns when the Job is on disk. The status 409 means that it was accepted earlier."""
    if len(data := await request.body()) > MAX_INPUT_BYTES:
        raise HTTPException(413, f"an input may have at most {MAX_INPUT_BYTES} bytes")
    stored = (await cluster.store.range(RELEASE_KEY)).kvs
    image = stored[0].value.decode() if stored else "worker:1"
    await cluster.client.create(build_job(name, image, task, data))


@app.get("/jobs/{name}")
async def get_job(name: str) -> dict[str, str | None]:
    state = get_state(await cluster.client.get(Job, name))
    for pod in await cluster.client.list(Pod, label_selector=f"job-name={name}"):
        end = next((each.state.terminated for each in pod.status.container_statuses), None)
        if end is not None and end.exit_code == 0:
            return {"state": state, "result": end.message, "log": await cluster.client.logs(pod)}
        if end is not None and state == "Failed" and end.reason == "Error":
            return {"state": state, "result": None, "log": await cluster.client.logs(pod)}
    return {"state": state, "result": None, "log": None}


@app.get("/jobs")
async def count_jobs() -> dict[str, int]:
    return Counter(map(get_state, await cluster.client.list(Job)))

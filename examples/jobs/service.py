"""A job service: an aiohttp application whose queue, retries and storage are an embedded cluster."""

import argparse
import asyncio
import hashlib
import socket
import sys
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

from aiohttp import web

from kube import AlreadyExistsError, ApiError, Cluster, PodProgram
from kube.actors import Actor, Ref
from kube.api.types.batch_v1 import Job

TIMEOUT_SECONDS = 5
KEEP_SECONDS = 24 * 3600
"""How long a finished Job stays, with its log and its result."""


async def digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


async def sleep(seconds: str) -> str:
    await asyncio.sleep(float(seconds))
    return "slept"


TASKS: dict[str, Callable[[str], Awaitable[str]]] = {"digest": digest, "sleep": sleep}
"""Add your own tasks here. A task runs again after a failure or a crash, so it must be idempotent."""


class Statistics(Actor[str | None]):
    """Counts the attempts of each task. The message None asks for the counts."""

    def __init__(self) -> None:
        self.attempts: Counter[str] = Counter()

    def receive(self, message: str | None) -> dict[str, int]:
        if message is not None:
            self.attempts[message] += 1
        return dict(self.attempts)


def build_job(name: str, task: str, text: str) -> dict[str, Any]:
    # Kubernetes expands $(NAME) in arguments, and reads $$ as $.
    container = {
        "name": "task",
        "image": "task",
        "args": [name, task, text.replace("$", "$$")],
        "resources": {"requests": {"memory": "16Mi"}},
    }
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
            "template": {"spec": {"restartPolicy": "Never", "containers": [container]}},
        },
    }


def get_state(job: Job) -> str:
    conditions = {each.type for each in job.status.conditions if each.status == "True"}
    return next((state for state in ("Complete", "Failed") if state in conditions), "Active")


class JobService:
    statistics: Ref[str | None]

    def __init__(self, data_dir: str) -> None:
        self.cluster = Cluster(
            name="jobs",
            data_dir=data_dir,
            programs={"task": self.run_task},
            require_programs=True,
            fit_machine=True,
        )
        self.started = asyncio.Event()

    async def lifespan(self, _: web.Application) -> AsyncIterator[None]:
        async with self.cluster:
            print(f"Dashboard: {self.cluster.dashboard_link}", file=sys.stderr)  # noqa: T201  # the program's output
            self.statistics = await self.cluster.system.start(Statistics, name="statistics")
            self.started.set()
            yield

    async def run_task(self, pod: PodProgram) -> None:
        """Runs as the container of each Job. An exception fails the pod, and appears in its log."""
        await self.started.wait()  # after a restart, pods resume while the cluster is starting
        name, task, text = pod.args
        self.statistics.tell(task)
        async with asyncio.timeout(TIMEOUT_SECONDS):
            result = await TASKS[task](text)
        lease = await self.cluster.store.grant(KEEP_SECONDS)
        await self.cluster.store.put(f"/results/{name}".encode(), result.encode(), lease=lease.id)

    async def submit(self, request: web.Request) -> web.Response:
        task = request.query.get("task", "")
        if task not in TASKS:
            raise web.HTTPBadRequest(text=f"task is one of {', '.join(TASKS)}")
        try:
            await self.cluster.client.create(
                build_job(request.match_info["name"], task, await request.text())
            )
        except AlreadyExistsError:
            raise web.HTTPConflict(text="a job with this name was already accepted") from None
        except ApiError as error:
            return web.Response(status=error.code, text=error.message)
        return web.Response(status=202)  # the Job is on disk

    async def get_job(self, request: web.Request) -> web.Response:
        name = request.match_info["name"]
        job = await self.cluster.client.get(Job, name, missing_ok=True)
        if job is None:
            raise web.HTTPNotFound
        stored = await self.cluster.store.range(f"/results/{name}".encode())
        result = stored.kvs[0].value.decode() if stored.kvs else None
        return web.json_response({"state": get_state(job), "result": result})

    async def get_summary(self, _: web.Request) -> web.Response:
        states = Counter(map(get_state, await self.cluster.client.list(Job)))
        return web.json_response({"jobs": states, "attempts": await self.statistics.ask(None, timeout=10)})


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--data-dir", default="data")
    parser.add_argument("--port", type=int, default=8080)
    options = parser.parse_args()
    service = JobService(options.data_dir)
    app = web.Application()
    app.cleanup_ctx.append(service.lifespan)
    app.router.add_put("/jobs/{name}", service.submit)
    app.router.add_get("/jobs/{name}", service.get_job)
    app.router.add_get("/jobs", service.get_summary)
    web.run_app(app, sock=socket.create_server(("127.0.0.1", options.port)))


if __name__ == "__main__":
    main()

"""The part of ``cluster/soak`` that runs programs, nodes and actors. No name is used twice."""

import asyncio
from contextlib import closing
from typing import Any

from kube import Cluster, ImageRule, PodProgram
from kube.actors import Actor

CONCURRENT_JOBS = 40
SERVICES = 4
NAMESPACE = "jobs"
"""It stays, so that the Events of Jobs pile up as they do in an application."""


async def print_secret(pod: PodProgram) -> None:
    pod.log(pod.path("/secret/word").read_text())


class Echo(Actor[str]):
    def receive(self, message: str) -> str:
        return message


def build_object(kind: str, name: str, namespace: str = "default", **fields: object) -> dict[str, Any]:
    metadata = {"name": name, "namespace": namespace, "labels": {"app": name}}
    return {"apiVersion": "batch/v1" if kind == "Job" else "v1", "kind": kind, "metadata": metadata, **fields}


def build_pod_spec(image: str, **volumes: dict[str, object]) -> dict[str, Any]:
    container = {
        "name": "main",
        "image": image,
        "env": [{"name": "WORD_FILE", "value": "/secret/word"}],
        "volumeMounts": [{"name": name, "mountPath": f"/{name}"} for name in volumes],
    }
    return {
        "restartPolicy": "Never",
        "containers": [container],
        "volumes": [{"name": name, **source} for name, source in volumes.items()],
    }


class NamedThings:
    """Create the cluster with ``rules`` and one for the image "web"."""

    def __init__(self) -> None:
        self._caller: asyncio.Future[PodProgram] = asyncio.get_running_loop().create_future()
        self._slots = asyncio.Semaphore(CONCURRENT_JOBS)
        self.rules = [
            ImageRule(image="caller", run=self._run_caller),
            ImageRule(image="coroutine", run=print_secret),
            ImageRule(image="process", command=["sh", "-c", 'read -r word <"$WORD_FILE"; echo "$word"']),
        ]

    async def _run_caller(self, pod: PodProgram) -> None:
        self._caller.set_result(pod)
        await asyncio.Event().wait()

    async def start_long_lived_pods(self, cluster: Cluster) -> None:
        await cluster.client.create(
            {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}}
        )
        for image in ("caller", "web"):
            await cluster.client.create(build_object("Pod", image, spec=build_pod_spec(image)))
            await cluster.client.wait_for("pod", image, timeout="10m")

    async def run_round(self, cluster: Cluster, name: str, jobs: int) -> None:
        client = cluster.client
        await client.create(build_object("Secret", name, NAMESPACE, stringData={"word": name}))
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
        await client.create(build_object("PersistentVolumeClaim", name, NAMESPACE, spec=claim))
        await asyncio.gather(
            *(self._run_job(cluster, name, number) for number in range(jobs)),
            *(self._call_service(cluster, f"{name}-{number}") for number in range(SERVICES)),
        )
        volume = (await client.get("pvc", name, namespace=NAMESPACE)).spec.volume_name
        for kind in ("secret", "pvc"):
            await client.delete(kind, name, namespace=NAMESPACE)
        await client.wait_for_deletion("pv", volume, timeout="10m")

    async def _run_job(self, cluster: Cluster, round_name: str, number: int) -> None:
        client, name = cluster.client, f"{round_name}-{number}"
        volumes: dict[str, dict[str, object]] = {"secret": {"secret": {"secretName": round_name}}}
        if number < 2:
            volumes["data"] = {"persistentVolumeClaim": {"claimName": round_name}}
        template = {"spec": build_pod_spec("process" if number % 2 else "coroutine", **volumes)}
        async with self._slots:
            job = await client.create(
                build_object("Job", name, NAMESPACE, spec={"backoffLimit": 0, "template": template})
            )
            await client.wait_for(job, timeout="10m")
            actor = await cluster.system.start(Echo, name=name)
            assert await actor.ask(await client.logs(job), timeout="10m") == f"{round_name}\n"
            await cluster.system.stop_actor(actor)
            await client.delete(job, propagation_policy="Background")

    async def _call_service(self, cluster: Cluster, name: str) -> None:
        spec = {"selector": {"app": "web"}, "ports": [{"port": 80}]}
        service = await cluster.client.create(build_object("Service", name, spec=spec))
        async with asyncio.timeout(600):
            while not await self._is_served(name):  # noqa: ASYNC110  # a client has no event for the endpoints
                await asyncio.sleep(0.1)
        await cluster.client.delete(service)

    async def _is_served(self, name: str) -> bool:
        try:
            reader, writer = await asyncio.open_connection(*await (await self._caller).address(name, 80))
            with closing(writer):
                writer.write(b"GET / HTTP/1.0\r\n\r\n")
                return (await reader.read()).endswith(b"hello")
        except ConnectionError:
            return False


async def add_and_remove_node(cluster: Cluster, name: str) -> None:
    await cluster.add_node(name)
    await cluster.kill_node(name)
    await cluster.client.delete("node", name)

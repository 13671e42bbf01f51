"""Small pods, and a way to run a test's code inside of them."""

import asyncio
from contextvars import copy_context

import pytest

from kube.base.concurrency.virtual_process import CURRENT_PROCESS

CONTEXTS = {}
"""The context of each running pod, by name."""


async def serve_lines(pod):
    """Answers each line with the pod's name, on two ports."""

    async def answer(reader, writer):
        while await reader.readline():
            writer.write(f"{pod.name}\n".encode())
        writer.close()

    for port in (8080, 9090):
        await asyncio.start_server(answer, "0.0.0.0", port)
    CONTEXTS[pod.name] = copy_context()
    try:
        await asyncio.Event().wait()
    finally:
        if "STUBBORN" in pod.environment:
            await asyncio.sleep(3600)


simulation = pytest.mark.kube_simulation(seeds=1, nodes=3, programs={"lines": serve_lines})


def start_in(pod, coroutine):
    assert not CONTEXTS[pod][CURRENT_PROCESS].has_ended
    return asyncio.create_task(coroutine, context=CONTEXTS[pod].copy())


async def add_pod(cluster, name, node=0, *, image="lines", namespace="default", container=None, **spec):
    """Starts a pod whose label ``app`` is its name up to the first dash. Returns its IP."""
    ports = [{"name": "main", "containerPort": 8080}]
    spec["containers"] = [{"name": "main", "image": image, "ports": ports, **(container or {})}]
    spec["nodeName"] = list(cluster.nodes)[node]
    metadata = {"name": name, "namespace": namespace, "labels": {"app": name.partition("-")[0]}}
    await cluster.client.apply({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
    pod = await cluster.client.wait_for("pod", name, "Running", namespace=namespace)
    await asyncio.sleep(2)
    return pod.status.pod_ip


async def add_service(cluster, name, **spec):
    spec = {"selector": {"app": name}, "ports": [{"port": 80, "targetPort": 8080}], **spec}
    await cluster.client.apply(
        {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec}
    )
    await asyncio.sleep(2)


async def ask(streams):
    streams[1].write(b"\n")
    return (await streams[0].readline()).decode().strip()


async def call(host, port=80):
    """Returns the name of the pod that answers a new connection, or "timeout"."""
    try:
        async with asyncio.timeout(20):
            streams = await asyncio.open_connection(host, port)
            try:
                return await ask(streams)
            finally:
                streams[1].close()
    except TimeoutError:
        return "timeout"


def now():
    return asyncio.get_running_loop().time()


def get_timeline():
    return asyncio.get_running_loop().network.timeline.format(is_complete=True)

"""Manifests and coroutines for the tests of pods with programs."""

import asyncio
from contextlib import asynccontextmanager, closing, suppress

from kube import PodProgram
from kube.base.acceptor import close_servers

READY_WHEN_LISTENING = {"readinessProbe": {"tcpSocket": {"port": 8080}, "periodSeconds": 1}}


def build_pod(name="web", *, spec=None, **container):
    containers = [{"name": "main", "image": "web", **container}]
    metadata = {"name": name, "labels": {"app": name}}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": metadata,
        "spec": {"containers": containers, **(spec or {})},
    }


def build_deployment(replicas, *, name="web", **container):
    template = {"metadata": {"labels": {"app": name}}, "spec": build_pod(**container)["spec"]}
    spec = {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec}


def build_service(name="web", **spec):
    spec = {"selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": 8080}], **spec}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec}


async def wait_for_reason(client, reason, pod="web") -> str:
    """Returns the message with which the pod's container waits."""

    def has_reason(found):
        return any(
            each.state.waiting and each.state.waiting.reason == reason
            for each in found.status.container_statuses
        )

    found = await client.wait_for("pod", pod, has_reason)
    return str(found.status.container_statuses[0].state.waiting.message)


async def wait_for_message(client, pod, text):
    """Waits until one of the pod's Events contains the text."""
    async with (
        asyncio.timeout(300),
        client.watch("events", field_selector=f"involvedObject.name={pod}") as watch,
    ):
        async for event in watch:
            if text in event.object.message:
                return


async def idle(_: PodProgram) -> None:
    await asyncio.Event().wait()


async def greet_and_echo(pod: PodProgram) -> None:
    """Like many servers, this leaves its connections open when it is cancelled."""

    async def handle(reader, writer):
        with closing(writer), suppress(OSError):
            writer.write(f"{pod.name}\n".encode())
            while data := await reader.read(1 << 16):
                writer.write(data)
                await writer.drain()

    server = await asyncio.start_server(handle, pod.host, pod.port(8080))
    try:
        await idle(pod)
    finally:
        await close_servers([server])  # Server.close leaks a connection that has just been accepted


@asynccontextmanager
async def connect(address):
    reader, writer = await asyncio.open_connection(*address)
    try:
        yield reader, writer
    finally:
        writer.close()
        with suppress(OSError):
            await writer.wait_closed()


async def ask_name(address) -> str:
    async with connect(address) as (reader, writer):
        writer.write_eof()
        return (await reader.read()).decode().strip()

"""The loopback listeners of Services. They need real sockets, and so a real event loop."""

import asyncio
import socket
from contextlib import closing, suppress

import pytest

from kube import Cluster, ImageRule
from tests.integration.interruptions.sweep import at_each_real_iteration

MANIFESTS = """
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: web, labels: {app: web}}, spec: {containers: [{name: a, image: web}]}}
"""


async def greet(pod):
    with socket.create_server((pod.host, pod.port(80))) as listening:
        listening.setblocking(False)

        def accept():
            with suppress(OSError), listening.accept()[0] as connection:
                connection.send(b"hello")

        loop = asyncio.get_running_loop()
        loop.add_reader(listening, accept)
        try:
            await asyncio.Event().wait()
        finally:
            loop.remove_reader(listening)


async def call(cluster):
    reader, writer = await asyncio.open_connection(*await cluster.address("web", 80))
    with closing(writer):
        return await reader.read()


@pytest.mark.long
@pytest.mark.parametrize("action", ["cancel", "stop", "delete"])
@at_each_real_iteration
async def test_an_interrupted_first_call_ends_and_leaves_no_socket(interrupt, action):
    async def first_call():
        with suppress(*errors[action]):
            await call(cluster)

    errors = {"cancel": (), "stop": (ConnectionError, RuntimeError), "delete": (ConnectionError, LookupError)}
    async with Cluster(programs=[ImageRule(image="web", run=greet)], manifests=MANIFESTS) as cluster:
        client = cluster.client
        await client.wait_for("endpoints/web", lambda it: it.subsets and it.subsets[0].addresses)
        actions = {"cancel": None, "stop": cluster.stop, "delete": lambda: client.delete("service/web")}
        await interrupt(first_call(), actions[action])
        if action == "cancel":
            assert await call(cluster) == b"hello"

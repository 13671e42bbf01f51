"""The CronJob operator's upgrade and rollback, with Kubernetes' own conversion, ratcheting and field management."""

import asyncio
import os
import sys
from contextlib import AsyncExitStack, closing, suppress

import aiohttp
import pytest

from kube import Client
from tests.integration.operator_lifecycle.story import Story, wait_until, write_releases
from tests.real_apiserver import real_apiserver
from tests.sdk.test_webhooks import write_certificate
from tests.store.servers import free_port


class Replicas:
    """Stands in for the Deployment and the Service: new connections go to the newest process that is ready."""

    def __init__(self, folder, kubeconfig):
        self._folder = folder
        self._environment = {
            "KUBECONFIG": kubeconfig,
            "HOME": folder,
            "CERT_DIR": folder,
            "LISTEN_HOST": "127.0.0.1",
        }
        self._processes = []
        self._port = 0

    async def roll_out(self, release):
        async def is_ready():
            assert process.returncode is None
            with suppress(aiohttp.ClientError):
                async with aiohttp.request(
                    "GET", f"http://127.0.0.1:{ports['PROBE_PORT']}/readyz"
                ) as response:
                    return response.ok

        ports = {"PROBE_PORT": free_port(), "WEBHOOK_PORT": free_port()}
        environment = os.environ | {name: str(value) for name, value in (self._environment | ports).items()}
        process = await asyncio.create_subprocess_exec(
            sys.executable, str(self._folder / release / "cronjobs.py"), env=environment
        )
        self._processes.append(process)
        await wait_until(is_ready)
        self._port = ports["WEBHOOK_PORT"]
        await self.scale_down(1)

    async def scale_down(self, count):
        while len(self._processes) > count:
            process = self._processes.pop(0)
            with suppress(ProcessLookupError):
                process.terminate()
            await process.wait()

    async def forward(self, reader, writer):
        async def copy(source, target):
            with closing(target), suppress(OSError):
                while data := await source.read(65536):
                    target.write(data)

        with closing(writer), suppress(OSError):
            far_reader, far_writer = await asyncio.open_connection("127.0.0.1", self._port)
            await asyncio.gather(copy(reader, far_writer), copy(far_reader, writer))


@pytest.mark.long
async def test_no_valid_request_fails_while_the_stored_version_changes(tmp_path, tmp_path_factory):
    write_releases(tmp_path)
    write_certificate(tmp_path)
    async with AsyncExitStack() as parts:
        server = parts.enter_context(real_apiserver(tmp_path_factory.mktemp("server")))
        client = await parts.enter_async_context(Client.from_kubeconfig(server.kubeconfig))
        replicas = Replicas(tmp_path, server.kubeconfig)
        service = await parts.enter_async_context(
            await asyncio.start_server(replicas.forward, "127.0.0.1", 0)
        )
        parts.push_async_callback(replicas.scale_down, 0)
        story = Story(
            client, tmp_path, f"--webhook-url=https://127.0.0.1:{service.sockets[0].getsockname()[1]}"
        )
        await story.apply_crd("old")
        await replicas.roll_out("old")
        async with story.traffic():
            await story.upgrade(replicas.roll_out)
            await story.roll_back(replicas.roll_out)
        await story.delete_crd()

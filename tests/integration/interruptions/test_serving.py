"""The servers of pods' programs."""

import asyncio
import logging
import socket
from contextlib import suppress

import pytest
from aiohttp import web

from kube.sdk.programs.serving import serve
from tests.integration.interruptions.sweep import at_each_real_iteration
from tests.store.servers import free_port
from tests.store.waiting import until


async def asgi_app(scope, receive, send):
    pass


@pytest.mark.parametrize("is_killed", [False, True])
@pytest.mark.parametrize("create_app", [web.Application, lambda: asgi_app], ids=["aiohttp", "ASGI"])
@at_each_real_iteration
async def test_a_server_that_stops_while_a_probe_connects_leaves_no_socket(interrupt, create_app, is_killed):
    async def pass_iterations():
        for _ in range(6):
            await asyncio.sleep(0)

    def is_listening():
        with socket.socket() as client:
            client.settimeout(0.05)  # Windows takes seconds to refuse a connection
            return client.connect_ex(address) == 0

    address = ("127.0.0.1", free_port())
    server = asyncio.create_task(serve(create_app(), address, logging.getLogger("pod"), lambda: is_killed))
    await until(is_listening, pause=0.01)
    await pass_iterations()
    with socket.socket() as probe:
        probe.connect(address)
        await interrupt(pass_iterations(), server.cancel)
        await asyncio.wait([server], timeout=30)
        assert server.cancelled()
        probe.setblocking(False)
        with suppress(ConnectionError):
            assert await asyncio.wait_for(asyncio.get_running_loop().sock_recv(probe, 1), 30) == b""

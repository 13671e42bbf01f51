"""The relay gives a port of a pod an address on this host."""

import asyncio
import socket
import sys
from contextlib import aclosing

import pytest

from kube.cri.interface import RuntimeServiceError
from kube.cri.relay import PodPortRelay, Streams
from tests.platforms import needs


@needs.special_files
async def test_connections_reach_the_port_until_the_pod_is_forgotten() -> None:
    async def echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write((await reader.read()).upper())
        writer.close()

    server = await asyncio.start_server(echo, "127.0.0.1", 0)
    port = server.sockets[0].getsockname()[1]

    async def dial(host: str, number: int) -> Streams:
        if (host, number) != ("10.1.2.3", 80):
            raise ConnectionRefusedError(111, "connection refused")
        return await asyncio.open_connection("127.0.0.1", port)

    relay = PodPortRelay(dial)
    address = await relay.get_local_address("10.1.2.3", 80)
    assert await relay.get_local_address("10.1.2.3", 80) == address
    reader, writer = await asyncio.open_connection(*address)
    writer.write(b"hello")
    writer.write_eof()
    assert await reader.read() == b"HELLO"
    writer.close()
    await writer.wait_closed()
    with pytest.raises(RuntimeServiceError, match=r"dial tcp 10\.1\.2\.3:81: connection refused"):
        await relay.get_local_address("10.1.2.3", 81)
    relay.forget_pod("10.1.2.3")
    with pytest.raises(ConnectionRefusedError):
        await asyncio.open_connection(*address)
    await relay.aclose()
    server.close()
    await server.wait_closed()


CLIENT = """
import contextlib, socket, sys
with socket.create_connection((sys.argv[1], int(sys.argv[2]))) as client, contextlib.suppress(ConnectionError):
    print(client.recv(5).decode(), end="")
"""


@needs.special_files
async def test_only_this_process_is_served_and_only_for_a_while() -> None:
    async def dial(_: str, __: int) -> Streams:
        near, far = socket.socketpair()
        with far:
            far.send(b"hello")
        return await asyncio.open_connection(sock=near)

    async with aclosing(PodPortRelay(dial, idle_seconds=3600)) as relay:
        host, port = await relay.get_local_address("10.1.2.3", 80)
        other = await asyncio.create_subprocess_exec(
            sys.executable, "-S", "-c", CLIENT, host, str(port), stdout=asyncio.subprocess.PIPE
        )
        assert (await other.communicate())[0] == b""
        assert other.returncode == 0
        reader, writer = await asyncio.open_connection(host, port)
        assert await reader.read() == b"hello"
        writer.close()
    async with aclosing(PodPortRelay(dial, idle_seconds=0)) as relay:
        address = await relay.get_local_address("10.1.2.3", 80)
        await asyncio.sleep(0.001)  # a timer that comes after the relay's
        with pytest.raises(ConnectionRefusedError):
            await asyncio.open_connection(*address)

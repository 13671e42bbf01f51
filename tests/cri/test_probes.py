"""Probes by HTTP, TCP and gRPC against servers of this process."""

import asyncio
import socket

import pytest

from kube.api.types.core_v1 import GRPCAction, HTTPGetAction, Probe, TCPSocketAction
from kube.cri.probes import Streams, run_network_probe

ANSWERS = {"/ok": "200 OK", "/moved": "302 Found\r\nLocation: /ok", "/bad": "503 Service Unavailable"}
HEALTHY = b"\0\0\0\0\2\x08\1"


async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    request = (await reader.readline()).split()
    if not request:
        pass  # a TCP probe only connects
    elif request[0] == b"PRI":
        await reader.readuntil(b"application/grpc")
        # Settings, headers without a meaning for the probe, a message, and the end of the stream.
        writer.write(b"\0\0\0\4\0\0\0\0\0" + b"\0\0\0\1\4\0\0\0\1")
        writer.write(b"\0\0\7\0\0\0\0\0\1" + HEALTHY + b"\0\0\0\1\5\0\0\0\1")
    else:
        writer.write(f"HTTP/1.1 {ANSWERS[request[1].decode()]}\r\n\r\n".encode())
    await writer.drain()
    writer.close()


@pytest.mark.parametrize(
    ("probe", "result"),
    [
        (Probe(http_get=HTTPGetAction(path="/ok", port=80)), (True, "")),
        (Probe(http_get=HTTPGetAction(path="moved", port=80)), (True, "")),
        (
            Probe(http_get=HTTPGetAction(path="/bad", port=80)),
            (False, "HTTP probe failed with statuscode: 503"),
        ),
        (Probe(tcp_socket=TCPSocketAction(port=80)), (True, "")),
        (
            Probe(tcp_socket=TCPSocketAction(port=81)),
            (False, "dial tcp 10.1.2.3:81: connect: connection refused"),
        ),
        (Probe(tcp_socket=TCPSocketAction(port="web")), (False, 'couldn\'t find port: "web"')),
        (Probe(grpc=GRPCAction(port=80)), (True, "service healthy")),
    ],
)
async def test_a_probe_reports_its_result(probe: Probe, result: tuple[bool, str]) -> None:
    async def dial(host: str, number: int) -> Streams:
        assert host == "10.1.2.3"
        if number != 80:
            raise ConnectionRefusedError(111, "Connection refused")
        near, far = socket.socketpair()
        answers.create_task(answer(*await asyncio.open_connection(sock=far)))
        return await asyncio.open_connection(sock=near)

    async with asyncio.TaskGroup() as answers:
        good, output = await run_network_probe(probe, "10.1.2.3", dial)
    assert good is result[0]
    if not good or probe.grpc is not None:
        assert output == result[1]


async def test_a_probe_of_a_slow_server_times_out() -> None:
    async def dial(_: str, __: int) -> Streams:
        await asyncio.Event().wait()
        raise AssertionError

    probe = Probe(http_get=HTTPGetAction(port=80), timeout_seconds=1)
    assert await run_network_probe(probe, "10.1.2.3", dial) == (False, "context deadline exceeded")

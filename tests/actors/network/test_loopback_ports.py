import asyncio
import socket
from contextlib import aclosing, closing
from types import SimpleNamespace

import pytest

from kube.actors.network.loopback_ports import (
    ForwardingTarget,
    LoopbackPorts,
    ProtocolPort,
    RealNodeNetworkAccess,
    parse_published_node_ports,
)
from kube.proxy.network import ProcessNetworkNamespace
from tests.clock import FakeClock
from tests.cri.programs.workloads import ask_name
from tests.logs import list_problems
from tests.platforms import needs


@pytest.mark.parametrize("text", ["80", "65536:30080", "80:0", "80:65536"])
def test_a_published_port_needs_two_valid_numbers(text):
    with pytest.raises(ValueError, match="cannot publish"):
        parse_published_node_ports([text])


async def test_an_open_port_follows_its_source_ranges():
    def greet(_, writer):
        with closing(writer):
            writer.write(b"node")

    nodes = RealNodeNetworkAccess(
        lambda: [SimpleNamespace(node_ip="127.0.0.1", machine=ProcessNetworkNamespace())]
    )
    async with (
        await asyncio.start_server(greet, "127.0.0.1", 0) as server,
        aclosing(LoopbackPorts("127.0.0.1", nodes, FakeClock())) as ports,
    ):
        target = ForwardingTarget(server.sockets[0].getsockname()[1])
        number = await ports.open_listener(ProtocolPort("TCP", 0), target)
        assert await ask_name(("127.0.0.1", number)) == "node"
        await ports.update({ProtocolPort("TCP", number): target._replace(source_ranges=("192.0.2.0/24",))})
        with pytest.raises(OSError):
            await ask_name(("127.0.0.1", number))


@needs.namespaces
async def test_a_port_may_close_at_any_moment_after_a_client_has_connected(caplog):
    async with aclosing(LoopbackPorts("127.0.0.1", RealNodeNetworkAccess(list), FakeClock())) as ports:
        for iterations in range(8):
            number = await ports.open_listener(ProtocolPort("TCP", 0), ForwardingTarget(30080))
            with socket.create_connection(("127.0.0.1", number)):
                for _ in range(iterations):
                    await asyncio.sleep(0)
                await ports.update({})
                for _ in range(20):
                    await asyncio.sleep(0)
    assert not list_problems(caplog.records)


def test_a_node_port_is_published_only_once():
    with pytest.raises(ValueError, match="published twice: leave out 81:30080"):
        parse_published_node_ports(["80:30080", "80:30080/udp", "81:30080"])

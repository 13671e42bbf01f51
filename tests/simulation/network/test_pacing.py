"""How much of the real servers' time the virtual clock waits for. The test plays the server and its clock."""

import asyncio
import select
import selectors
import socket
from types import SimpleNamespace

import pytest

from kube.simulation import run
from kube.simulation.network import real_servers
from tests.simulation.network.test_tcp import Link, read

ADDRESS = ("127.0.0.1", 1)


@pytest.fixture
def play(monkeypatch):
    """Runs a script, and returns how long the servers' clock ran during each of its sleeps."""
    clock, sockets = SimpleNamespace(now=0.0, update=int), []

    class Selector(selectors.SelectSelector):
        def select(self, timeout):
            if not (ready := super().select(0)):
                clock.now += max(timeout, 1e-6)
            return ready

    async def main(script):
        servers, results = asyncio.get_running_loop().network.real_servers, []
        for step in ["connect", *script]:
            if step == "connect":
                link, (real, server) = Link(), socket.socketpair()
                sockets.extend([real, server])
                real.setblocking(False)
                servers.add_relay(ADDRESS, real, link.server)
            elif step in ("reply", "eof"):
                server.send(b"x") if step == "reply" else server.shutdown(socket.SHUT_WR)
                select.select([real], [], [])
            elif step == "fill":
                link.server.send(bytes(link.server.window))
            elif step == "fin":
                link.client.shutdown(socket.SHUT_WR)
            elif step == "read":
                results.append(read(link.client))
            elif step == "count":
                results.append(len(servers.relays))
            elif isinstance(step, list):
                link.client.send(*step)
            else:
                start = clock.now
                await asyncio.sleep(step)
                results.append(round(clock.now - start, 1))
        return results

    monkeypatch.setattr(real_servers, "ServerClock", lambda _: clock)
    monkeypatch.setattr(real_servers, "SAMPLE_SECONDS", 1)
    monkeypatch.setattr(real_servers, "_Selector", Selector)
    yield lambda script: run(main(script))
    for each in sockets:
        each.close()


REQUEST, BLOCKING = [b"x"], [b"*3\r\n$5\r\nBLPOP\r\n"]
SCRIPTS = {
    "a greeting is awaited": ([100, 100], [5, 0]),
    "unless the server has not greeted before": ([REQUEST, 100, "connect", 100], [35, 0]),
    "a server that greets does so again": (["reply", 5, REQUEST, 100, "connect", 100], [0.4, 35, 5]),
    "a standstill, then real speed, then no limit": ([REQUEST, 1, 1, 100, 100], [6, 1, 28, 0]),
    "a missing reply shortens the standstill": ([REQUEST, 1, REQUEST, 0.95], [6, 2.2]),
    "a blocking command has none, and shortens none": ([BLOCKING, 1, REQUEST, 1], [1, 6]),
    "a prompt reply shortens none": ([REQUEST, 0.001, "reply", 5, "read", REQUEST, 1], [0, 0.4, b"x", 6]),
    "a finished server is not awaited": (["eof", 1, REQUEST, 1, "read", "count"], [0, 0, b"", 1]),
    "a client with a full window is not cut off": (["fill", "reply", "fin", 1, "count"], [0, 1]),
    "a finished server beside an idle one is not awaited": (
        [100, "connect", "eof", 1, REQUEST, 1],
        [5, 0, 0],
    ),
    "a finished client still gets its reply": (["fin", 1, "reply", 5, "read"], [5, 0.4, b"x"]),
    "the relay ends with both sides": (["eof", "fin", 1, "count"], [0, 0]),
}


@pytest.mark.parametrize("name", SCRIPTS)
def test_the_wait_for_an_idle_server(play, name):
    script, expected = SCRIPTS[name]
    assert play(script) == expected

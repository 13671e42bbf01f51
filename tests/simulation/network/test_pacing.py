"""How much of the real servers' time the virtual clock waits for. The test plays the server and its clock."""

import asyncio
import select
import selectors
import socket
from contextvars import copy_context
from types import SimpleNamespace

import pytest

from kube.simulation import run
from kube.simulation.network import real_servers, server_clock
from kube.simulation.network.findings import Findings
from kube.simulation.network.tcp import WINDOW_BYTES
from tests.simulation.network.pods import now
from tests.simulation.network.test_tcp import Link, read

ADDRESS = ("127.0.0.1", 1)


async def measure_wait(watcher):
    """Returns the virtual seconds until a socket is ready."""
    start, ready = now(), asyncio.Event()
    watcher.callback = copy_context(), ready.set, ()
    await ready.wait()
    watcher.callback = None
    return round(now() - start, 1)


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
        actions = {
            "fill": lambda: link.server.send(bytes(link.server.window)),
            "empty": lambda: link.client.recv(WINDOW_BYTES),
            "receive": lambda: server.recv(WINDOW_BYTES),
            "pause": lambda: setattr(clock, "now", clock.now + 3),
            "fin": lambda: link.client.shutdown(socket.SHUT_WR),
            "read": lambda: results.append(read(link.client)),
            "count": lambda: results.append(len(servers.relays)),
        }
        for step in ["connect", *script]:
            if step == "connect":
                link, (real, server) = Link(), socket.socketpair()
                sockets.extend([real, server])
                real.setblocking(False)
                real.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)
                servers.add_relay(ADDRESS, real, link.server)
            elif step in ("reply", "eof"):
                server.send(b"x") if step == "reply" else server.shutdown(socket.SHUT_WR)
                select.select([real], [], [])
            elif step in ("reader", "writer"):
                results.append(await measure_wait(getattr(link.client, step)))
            elif isinstance(step, str):
                actions[step]()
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
    "a late reply is late beside an idle connection": (
        [100, "connect", REQUEST, 0.01, "pause", "reply", "reader"],
        [5, 5, 3],
    ),
    "a late reply is late for a finished client": (
        [REQUEST, 0.01, "fin", 0.001, "pause", "reply", "reader"],
        [5, 0, 3],
    ),
    "a silent server does not freeze another client, which may hold a lock": (
        [REQUEST, 100, "connect", REQUEST, 0.01],
        [35, 1],  # one sample, which takes a second here
    ),
    "a long request continues immediately": ([[bytes(WINDOW_BYTES)], "writer"], [0]),
    "the relay ends with both sides": (["eof", "fin", 1, "count"], [0, 0]),
}


@pytest.mark.parametrize("name", SCRIPTS)
def test_the_wait_for_an_idle_server_is_measured(play, name):
    script, expected = SCRIPTS[name]
    assert play(script) == expected


def test_a_client_with_a_full_window_gets_no_eof_during_a_long_request(play):
    assert play(["fill", [bytes(WINDOW_BYTES)], 1, "receive", 1, "empty", "read"])[-1] is None


def test_the_processes_of_a_server_are_searched_only_for_its_first_connection(monkeypatch):
    async def main(address):
        servers = asyncio.get_running_loop().network.real_servers
        for _ in range(2):
            servers.add_relay(address, servers.connect(address), Link().server)
        assert searched == [address[1]]

    searched = []
    monkeypatch.setattr(server_clock, "find_listening_processes", lambda port: searched.append(port) or [])
    with socket.create_server(("127.0.0.1", 0)) as server:
        run(main(server.getsockname()))


def test_the_servers_clock_keeps_its_speed_between_two_samples_of_the_load(monkeypatch):
    times, loads = iter([1, 1.001, 1.101]), iter([[0], [2]])
    monkeypatch.setattr(server_clock, "time", SimpleNamespace(perf_counter=times.__next__))
    monkeypatch.setattr(server_clock, "os", SimpleNamespace(getloadavg=loads.__next__, cpu_count=lambda: 1))
    monkeypatch.setattr(server_clock, "find_listening_processes", lambda _: [])
    clock = server_clock.ServerClock(Findings())
    clock.watch(ADDRESS)
    for expected in (0.1, 0.101, 0.151):
        clock.update()
        assert clock.now == pytest.approx(expected)

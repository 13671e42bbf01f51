import asyncio
import socket
import socketserver
import subprocess
import sys
import threading
import time
from contextlib import suppress

import pytest

from kube import ImageRule
from kube.simulation.network import real_servers, server_clock
from tests.platforms import needs
from tests.simulation.network.pods import add_pod, add_service, get_timeline, now
from tests.simulation.patches.runs import simulate

pytestmark = pytest.mark.long

WRITERS = []
"""The running test's connections, which are closed at its end."""


class SlowEcho(socketserver.StreamRequestHandler):
    def handle(self):
        with suppress(ConnectionError):
            time.sleep(0.3)
            self.wfile.write(b"hello\n")
            for line in self.rfile:
                time.sleep(0.3)
                if line == b"wait\n":
                    self.server.barrier.wait(60)
                self.wfile.write(line)


@pytest.fixture
def address(monkeypatch):
    monkeypatch.setattr(real_servers, "STANDSTILL_SECONDS", 120)
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), SlowEcho) as server:
        server.barrier = threading.Barrier(2)
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        yield server.server_address
        server.shutdown()


def run_with_server(address, test):
    async def prepare(kube_cluster):
        await add_pod(kube_cluster, "db", image="db")
        await add_service(kube_cluster, "db")
        try:
            await test(kube_cluster)
        finally:
            while WRITERS:
                WRITERS.pop().close()

    simulate(prepare, programs=[ImageRule(image="db", address="{}:{}".format(*address))])


async def open_streams():
    streams = await asyncio.open_connection("db", 80)
    WRITERS.append(streams[1])
    return streams


async def connect():
    streams = await open_streams()
    assert await streams[0].readline() == b"hello\n"
    return streams


async def echo(streams, line=b"x\n"):
    streams[1].write(line)
    assert await streams[0].readexactly(len(line)) == line


def test_a_slow_server_causes_no_virtual_timeout(address):
    async def test(_):
        async with asyncio.timeout(0.1):
            streams = await connect()
            await echo(streams)

    run_with_server(address, test)


def test_faults_apply_to_a_real_server(address):
    async def test(cluster):
        streams = await connect()
        start = now()
        with cluster.faults.delay_traffic("1s", "app=db"):
            await echo(streams)
        assert 2 < now() - start < 2.1
        with cluster.faults.partition("app=db"), pytest.raises(TimeoutError):
            await asyncio.wait_for(echo(streams), 10)
        assert await streams[0].readline() == b"x\n"
        await cluster.client.delete("pod/db")
        with pytest.raises(ConnectionResetError):
            await streams[0].read()

    run_with_server(address, test)


def test_a_server_may_wait_for_another_client_and_for_more_than_a_window(address, monkeypatch):
    async def test(_):
        first, second = await connect(), await connect()
        waiting = asyncio.create_task(echo(first, b"wait\n"))
        await asyncio.sleep(0.1)
        await asyncio.gather(waiting, echo(second, b"wait\n"))
        await echo(first, bytes(10**6) + b"\n")

    monkeypatch.setattr(real_servers, "STANDSTILL_SECONDS", 0.5)
    run_with_server(address, test)


def test_a_server_that_does_not_run_is_named():
    async def test(_):
        with pytest.raises(ConnectionRefusedError):
            await connect()
        assert "start the real server at 127.0.0.1:" in get_timeline()

    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        run_with_server(unused.getsockname(), test)


BUSY_ECHO = """
import socket, time
server = socket.create_server(("127.0.0.1", 0))
print(server.getsockname()[1], flush=True)
with server.accept()[0] as peer:
    for byte in peer.recv(100):
        end = time.monotonic() + 1
        while time.monotonic() < end:
            pass
        peer.send(bytes([byte]))
"""


@pytest.fixture
def busy_address(monkeypatch):
    monkeypatch.setattr(real_servers, "STANDSTILL_SECONDS", 0.5)
    with subprocess.Popen([sys.executable, "-S", "-c", BUSY_ECHO], stdout=subprocess.PIPE) as server:
        yield "127.0.0.1", int(server.stdout.readline())
        server.kill()


@needs.proc
def test_the_clock_waits_for_a_busy_server_also_in_the_middle_of_a_reply(busy_address):
    async def test(_):
        async with asyncio.timeout(1):
            await echo(await open_streams())

    run_with_server(busy_address, test)


@needs.proc
def test_a_server_that_never_pauses_gets_a_warning_instead_of_stopping_the_clock(busy_address, monkeypatch):
    async def test(_):
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(echo(await open_streams(), bytes(100)), 0.1)

    monkeypatch.setattr(server_clock, "MAX_BUSY_SECONDS", 0.1)
    with pytest.warns(RuntimeWarning, match="A real server was busy"):
        run_with_server(busy_address, test)


def test_deleting_the_pod_resets_all_connections_to_its_server(address):
    async def test(cluster):
        connections = [await connect(), await connect()]
        await cluster.client.delete("pod/db")
        await cluster.client.wait_for_deletion("pod/db")
        for each in connections:
            with pytest.raises(ConnectionError):
                await echo(each)

    run_with_server(address, test)

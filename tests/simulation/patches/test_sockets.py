import asyncio
import http.client
import http.server
import select
import selectors
import socket
import threading
import time
from contextlib import closing

import aiohttp
import pytest
from aiohttp import web

from tests.simulation.network import pods
from tests.simulation.patches.runs import simulate, simulation


@pods.simulation
async def test_a_blocking_client_reaches_a_service_and_feels_a_partition(kube_cluster):
    def ask():
        client.sendall(b"\n")
        return client.recv(100)

    await pods.add_pod(kube_cluster, "web")
    await pods.add_service(kube_cluster, "web")
    with socket.create_connection(("web", 80), timeout=600) as client:
        assert await asyncio.to_thread(ask) == b"web\n"
        start = time.monotonic()
        with kube_cluster.faults.partition("app=web"), pytest.raises(TimeoutError):
            await asyncio.to_thread(ask)
        assert time.monotonic() - start == pytest.approx(600, abs=0.01)


@simulation
async def test_a_threaded_server_and_its_client_exchange_more_than_a_window():
    class Echo(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["Content-Length"]))
            self.send_response_only(200)
            self.end_headers()
            self.wfile.write(body)

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Echo) as server:
        threading.Thread(target=server.serve_forever).start()
        with closing(http.client.HTTPConnection(*server.server_address)) as client:
            client.request("POST", "/", bytes(10**6))
            assert client.getresponse().read() == bytes(10**6)
        server.shutdown()
    assert time.monotonic() > 0


@simulation
async def test_select_and_selectors_wait_on_virtual_time():
    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        socket.create_connection(server.getsockname()) as client,
        server.accept()[0] as peer,
        selectors.DefaultSelector() as selector,
    ):
        threading.Timer(100, peer.send, [b"x"]).start()
        key = selector.register(client, selectors.EVENT_READ)
        assert select.select([client], [], [], 60) == ([], [], [])
        assert selector.select(60) == [(key, selectors.EVENT_READ)]


@simulation
async def test_an_outside_host_is_an_os_error_that_names_the_remedy():
    assert socket.socket.connect is not socket.SocketType.connect, "the calls below must stay in memory"
    with pytest.raises(socket.gaierror, match="run a stand-in"):
        socket.getaddrinfo("outside.invalid", 80)
    with socket.socket() as client, pytest.raises(OSError, match="run a stand-in"):
        client.connect(("192.0.2.1", 80))


def test_a_blocking_connection_to_the_real_loopback_works_with_a_warning():
    async def test():
        with socket.create_connection(server.getsockname()) as client:
            client.sendall(b"x")

    with socket.create_server(("127.0.0.1", 0)) as server:
        with pytest.warns(RuntimeWarning, match="on the real host.*image rule"):
            simulate(test)
        with server.accept()[0] as peer:
            assert peer.recv(1) == b"x"


@simulation
async def test_aiohttp_compresses_a_large_websocket_message_and_sends_a_file(tmp_path):
    async def echo(request):
        connection = web.WebSocketResponse()
        await connection.prepare(request)
        await connection.send_str(await connection.receive_str())
        return connection

    (tmp_path / "file").write_text("content")
    app = web.Application()
    app.add_routes([web.get("/", echo), web.static("/files", tmp_path)])
    runner = web.AppRunner(app)
    await runner.setup()
    await web.TCPSite(runner, "localhost", 80).start()
    async with aiohttp.ClientSession("http://localhost") as session:
        async with session.ws_connect("/", compress=15) as connection:
            await connection.send_str("x" * 20_000)
            assert await connection.receive_str() == "x" * 20_000
        assert await (await session.get("/files/file")).text() == "content"
    await runner.cleanup()

import asyncio
import errno
import http.client
import http.server
import select
import selectors
import socket
import threading
import time
from contextlib import closing, contextmanager, nullcontext

import aiohttp
import pytest
from aiohttp import web

from kube import ImageRule
from kube.simulation.scope import use_real_functions
from tests.cri.programs.workloads import build_pod
from tests.platforms import needs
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


@contextmanager
def connect_pair():
    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        socket.create_connection(server.getsockname()) as client,
        server.accept()[0] as peer,
    ):
        yield client, peer


@simulation
async def test_a_read_returns_what_has_arrived_unless_it_waits_for_all():
    with connect_pair() as (client, peer):
        assert peer.send(b"") == 0
        for seconds in (1, 2, 3):
            threading.Timer(seconds, peer.send, [b"x"]).start()
        threading.Timer(4, peer.close).start()
        assert [client.recv(9), client.recv(9, socket.MSG_WAITALL)] == [b"x", b"xx"]


@simulation
async def test_closing_a_socket_interrupts_its_reader():
    with connect_pair() as (client, _):
        threading.Timer(1, client.close).start()
        with pytest.raises(OSError, check=lambda error: error.errno == errno.EBADF):
            client.recv(1)


@simulation
async def test_select_returns_only_the_sockets_that_are_ready():
    with connect_pair() as (client, peer):
        peer.send(bytes(10**6))
        assert select.select([], [], [], 5) == ([], [], [])
        assert time.monotonic() > 5
        assert select.select([client, peer], [client, peer], []) == ([client], [client], [])


@simulation
async def test_a_real_socket_keeps_its_real_calls():
    first, second = socket.socketpair()
    with first, second, connect_pair(), selectors.DefaultSelector() as selector:
        selector.register(first, selectors.EVENT_READ)
        start = time.monotonic()
        assert selector.select(0.002) == select.select([first], [], [], 0.002)[0] == []
        assert time.monotonic() == start
        second.send(b"x")
        assert first.recv(1) == b"x"


@needs.socket_descriptors
@simulation
async def test_poll_and_sendmsg_work_on_real_and_on_simulated_sockets():
    real = socket.socketpair()
    with connect_pair() as simulated, real[0], real[1]:
        for receiver, sender in (real, simulated):
            poll = select.poll()
            poll.register(receiver, select.POLLIN)
            sender.sendmsg([b"a", b"b"])
            sender.sendmsg([b"c"], [], 0, None)
            assert poll.poll() == [(receiver.fileno(), select.POLLIN)]
            assert receiver.recv(3, socket.MSG_WAITALL) == b"abc"


@simulation
async def test_lookups_know_the_own_host_and_can_insist_on_numbers():
    assert socket.gethostbyname(socket.gethostname()) == "198.51.100.1"
    with pytest.raises(socket.gaierror):
        socket.getaddrinfo("localhost", 80, flags=socket.AI_NUMERICHOST)


@simulation
async def test_asyncio_takes_over_sockets_that_were_bound_or_connected_before():
    listening = socket.create_server(("127.0.0.1", 80))
    await asyncio.start_server(lambda _, writer: writer.write(b"x") or writer.close(), sock=listening)
    client = socket.create_connection(("127.0.0.1", 80), source_address=("127.0.0.1", 81))
    reader, writer = await asyncio.open_connection(sock=client)
    del client
    assert await reader.read() == b"x"
    writer.close()


@simulation
async def test_only_the_options_of_tcp_sockets_are_restricted():
    with socket.socket(type=socket.SOCK_DGRAM) as sock:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
        assert sock.getsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST)


@needs.unix_sockets
def test_a_unix_socket_reaches_the_host_with_a_warning(tmp_path, monkeypatch):
    async def test():
        with socket.socket(socket.AF_UNIX) as client:
            client.connect("socket")

    monkeypatch.chdir(tmp_path)
    with (
        socket.create_server("socket", family=socket.AF_UNIX),
        pytest.warns(RuntimeWarning, match="real host"),
    ):
        simulate(test)


@simulation
async def test_a_timeout_ends_a_connect_and_a_ready_socket_needs_none():
    with socket.create_server(("127.0.0.1", 80)), pytest.raises(TimeoutError):
        socket.create_connection(("127.0.0.1", 80), timeout=1e-6)
    with connect_pair() as (client, _):
        client.setblocking(False)
        assert client.send(b"x") == 1


@simulation
async def test_a_closed_socket_counts_as_readable_so_that_pools_drop_it():
    with socket.socket() as closed:
        pass
    assert select.select([closed], [], [], 1)[0] == [closed]


@simulation
async def test_a_selector_forgets_a_socket_that_was_unregistered_during_its_wait():
    with connect_pair() as (client, peer), selectors.DefaultSelector() as selector:
        selector.register(client, selectors.EVENT_READ)
        threading.Timer(1, lambda: (selector.unregister(client), peer.send(b"x"))).start()
        assert selector.select() == []


@needs.socket_descriptors
def test_a_poll_object_from_a_run_works_afterwards():
    assert simulate(lambda: asyncio.sleep(0, select.poll())).poll(0) == []


@simulation
@pytest.mark.parametrize(("scope", "is_noticed"), [(nullcontext, True), (use_real_functions, False)])
async def test_a_dropped_socket_is_closed_unless_code_outside_the_run_frees_it(scope, is_noticed):
    with socket.create_server(("127.0.0.1", 0)) as server:
        client = socket.create_connection(server.getsockname())
        socket.SocketType.close(client)  # only the real socket, which would give a ResourceWarning
        with scope():
            del client
        with server.accept()[0] as peer:
            assert bool(select.select([peer], [], [], 1)[0]) == is_noticed


@needs.socket_descriptors
@simulation
async def test_each_way_to_wait_for_a_silent_socket_takes_its_timeout_in_its_own_unit():
    with connect_pair() as (client, _), selectors.DefaultSelector() as selector:
        selector.register(client, selectors.EVENT_READ)
        poll = select.poll()
        poll.register(client, select.POLLIN)
        for wait in (
            lambda: poll.poll(1500),
            lambda: selector.select(1.5),
            lambda: select.select([client], [], [], 1.5),
        ):
            start = time.monotonic()
            assert not any(wait())
            assert time.monotonic() - start == pytest.approx(1.5, abs=0.01)


@simulation
async def test_waiting_connections_are_accepted_in_order():
    with socket.create_server(("127.0.0.1", 0)) as server:
        for client in [socket.create_connection(server.getsockname()) for _ in range(3)]:
            with client, server.accept()[0] as peer:
                assert peer.getpeername() == client.getsockname()


async def send_blocking(port):
    with socket.create_connection(("localhost", port)) as client:
        client.sendall(b"x")


async def send_with_asyncio(port):
    _, writer = await asyncio.open_connection("localhost", port)
    with closing(writer):
        writer.write(b"x")


async def send_datagram(port):
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.sendto(b"x", ("localhost", port))
        client.connect(("127.0.0.1", port))


def send_from_pod(send, port, **rule):
    """Returns the pod's log."""

    async def test(kube_cluster):
        await kube_cluster.client.apply(build_pod(spec={"restartPolicy": "Never"}))
        await kube_cluster.client.wait_for("pod/web", lambda pod: pod.status.phase == "Succeeded")
        await asyncio.sleep(1)
        logs.append(await kube_cluster.client.logs("pod/web"))

    async def main(pod):
        try:
            await send(port)
        except ConnectionRefusedError as error:
            pod.log(error)

    logs = []
    simulate(test, programs=[ImageRule(image="web", run=main, **rule)])
    return logs[0]


@pytest.mark.parametrize("send", [send_blocking, send_with_asyncio])
def test_a_pod_reaches_the_machines_server_only_at_the_ports_of_its_rule(send):
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        assert f"localhostPorts: [{port}]" in send_from_pod(send, port, localhost_ports=[port - 1])
        assert select.select([server], [], [], 0)[0] == []
        assert send_from_pod(send, port, localhost_ports=[port]) == ""
        with server.accept()[0] as peer:
            assert peer.recv(1) == b"x"


def test_a_pods_datagram_reaches_the_machines_server_only_at_the_ports_of_its_rule():
    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind(("127.0.0.1", 0))
        port = server.getsockname()[1]
        assert send_from_pod(send_datagram, port) == ""
        assert select.select([server], [], [], 0)[0] == []
        with pytest.warns(RuntimeWarning, match="real host"):
            send_from_pod(send_datagram, port, localhost_ports=[port])
        assert server.recv(1) == b"x"

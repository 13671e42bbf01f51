"""The states of one connection, and what the timeline says about its end."""

import asyncio
import errno
import socket
import struct
from contextvars import ContextVar, copy_context

import pytest

from kube.simulation import run
from kube.simulation.loop import DeadlockError
from kube.simulation.network import options
from kube.simulation.network.hosts import SimulatedHost
from kube.simulation.network.tcp import WINDOW_BYTES, ConnectedSocket, PacketLostError, TcpPath
from tests.logs import list_problems
from tests.simulation.network.pods import add_pod, simulation, start_in

KEEPALIVE = {options.KEEPALIVE: 1, options.KEEP_IDLE: 30, options.KEEP_INTERVAL: 5, options.KEEP_COUNT: 3}


class Link:
    """A connection between the hosts ``client`` and ``server``."""

    def __init__(self):
        self.is_cut = False
        self._network = network = asyncio.get_running_loop().network
        path, addresses = TcpPath("link", 0.001, self._get_delay, network.timeline), (("", 1), ("", 2))
        processes = [
            network.create_process(SimulatedHost(each, "", node="n"), each) for each in ("client", "server")
        ]
        self.client = ConnectedSocket(network, processes[0], addresses, path)
        self.server = ConnectedSocket(network, processes[1], addresses, path, self.client)

    def _get_delay(self, *_):
        if self.is_cut:
            raise PacketLostError("of a cut")
        return 0

    @property
    def failures(self):
        entries = [each for each in self._network.timeline.entries if each.is_failure]
        return [each.text.removeprefix("link: ") for each in entries for _ in range(each.count)]

    async def play(self, script):
        """Carries out steps such as ``client.send``, ``cut`` or a number of seconds, a second apart."""
        for step in script.split():
            if step.isdigit():
                await asyncio.sleep(int(step) - 1)
            elif step in ("cut", "heal"):
                self.is_cut = step == "cut"
            else:
                end, action = step.split(".")
                ACTIONS[action](getattr(self, end))
            await asyncio.sleep(1)


def cut_power(end):
    end.process.host.has_power = False
    end.process.kill()


ACTIONS = {
    "send": lambda end: end.send(b"x"),
    "recv": lambda end: end.recv(9),
    "close": ConnectedSocket.close,
    "fin": lambda end: end.shutdown(socket.SHUT_WR),
    "stop_reading": lambda end: end.shutdown(socket.SHUT_RD),
    "kill": lambda end: end.process.kill(),
    "power": cut_power,
    "keepalive": lambda end: end.set_options(KEEPALIVE),
    "no_keepalive": lambda end: end.setsockopt(*options.KEEPALIVE, struct.pack("i", 0)),
    "nodelay": lambda end: end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1),
    "timeout": lambda end: end.setsockopt(*options.USER_TIMEOUT, 10_000),
    "real": lambda end: setattr(end.process.host, "get_real_server", lambda: ("", 1)),
}
LOST = "data is lost, because of a cut"
TIMED_OUT = "timed out, because of a cut"
REQUEST = "client.send server.recv"


def read(end):
    try:
        return end.recv(9)
    except BlockingIOError:
        return None
    except OSError as error:
        return error.errno


@pytest.mark.parametrize(
    ("script", "client_reads", "failures"),
    [
        ("server.close", b"", []),
        ("server.stop_reading", None, []),
        ("server.fin client.fin server.kill", b"", []),
        (f"{REQUEST} server.close server.close", b"", ["server closed the connection without a reply"]),
        (f"{REQUEST} client.close", None, ["client closed the connection before it got a reply"]),
        (f"{REQUEST} client.fin server.close", b"", []),
        (f"server.real {REQUEST} client.close", None, []),
        (f"{REQUEST} server.power", None, ["no reply will come, because node n is down"]),
        (f"{REQUEST} client.power", b"", []),
        ("server.power", None, []),
        ("server.power client.send", errno.ECONNRESET, ["reset, because node n has restarted"]),
        ("server.fin server.kill", b"", ["reset, because server was killed"]),
        ("client.close server.send", b"", ["reset, because client had closed the connection"]),
        (
            "server.close client.send",
            b"",
            [f"{what} server had closed the connection" for what in ("data arrived after", "reset, because")],
        ),
        ("cut server.close 60 heal 120", b"", []),
        ("cut server.send 60 heal 120", b"x", [LOST]),
        ("cut server.send server.power 10 heal 120", None, [LOST]),
        ("cut server.send server.close 1000", None, [LOST]),
        ("server.timeout cut server.send 20 server.kill heal 20", None, [LOST, TIMED_OUT]),
        (
            "server.timeout cut server.send 20 heal client.send",
            errno.ECONNRESET,
            [LOST, TIMED_OUT, "reset, because server had closed the connection"],
        ),
        ("client.keepalive client.no_keepalive cut 100", None, []),
        ("cut client.send client.send 900", None, [LOST]),
        ("cut client.fin heal 5 cut client.fin 1000", None, []),
        (
            "client.keepalive cut 34 heal client.nodelay cut 8",
            errno.ETIMEDOUT,
            ["timed out, because 3 keepalive probes were lost"],
        ),
        ("cut 10000", None, []),
        (
            "server.power cut client.send client.send heal 10",
            errno.ECONNRESET,
            [LOST, "reset, because node n has restarted"],
        ),
        ("client.keepalive cut client.send 100", None, [LOST]),
        ("client.keepalive client.timeout 100", None, []),
        (
            "client.keepalive client.timeout cut 35",
            errno.ETIMEDOUT,
            ["timed out, because 1 keepalive probes were lost"],
        ),
    ],
)
def test_what_the_client_reads_and_the_timeline_says(script, client_reads, failures):
    async def main():
        link = Link()
        await link.play(script)
        assert (read(link.client), link.failures) == (client_reads, failures)

    run(main())


@pytest.mark.parametrize(
    "script", ["client.kill", "client.close", "client.close client.keepalive", "client.fin server.fin"]
)
def test_keepalive_ends_with_its_connection_and_hides_no_deadlock(script):
    async def main():
        await Link().play(f"client.keepalive {script}")
        await asyncio.Event().wait()

    with pytest.raises(DeadlockError):
        run(main())


def test_peeking_and_a_short_read_keep_the_rest():
    async def main():
        link = Link()
        link.server.send(b"abc")
        await asyncio.sleep(1)
        assert link.client.recv(2, socket.MSG_PEEK) == link.client.recv(2, socket.MSG_WAITALL) == b"ab"
        assert [read(link.client), read(link.client)] == [b"c", None]

    run(main())


@pytest.mark.parametrize(
    ("script", "action", "number"),
    [
        ("client.fin", "send", errno.EPIPE),
        ("server.kill", "send", errno.ECONNRESET),
        ("server.kill", "fin", errno.ENOTCONN),
    ],
)
def test_a_call_in_the_wrong_state_raises_the_error_of_linux(script, action, number):
    async def main():
        link = Link()
        await link.play(script)
        with pytest.raises(OSError, check=lambda error: error.errno == number):
            ACTIONS[action](link.client)

    run(main())


def test_a_full_window_takes_no_more():
    async def main():
        client = Link().client
        assert client.send(bytes(WINDOW_BYTES + 1)) == WINDOW_BYTES
        with pytest.raises(BlockingIOError):
            client.send(b"x")

    run(main())


@pytest.mark.parametrize(("meanwhile", "calls"), [("", 1), ("read", 0), ("remove", 0), ("replace", 1)])
def test_a_reader_is_called_only_while_it_is_registered_and_has_data(meanwhile, calls, caplog):
    async def main():
        link, owner, seen = Link(), ContextVar("owner"), []
        await link.play("server.send")
        watcher = link.client.reader

        def register(name):
            owner.set(name)
            watcher.callback = copy_context(), lambda: seen.append((owner.get(), read(link.client))), ()
            watcher.schedule()

        register("first")
        if meanwhile == "read":
            read(link.client)
        elif meanwhile == "remove":
            watcher.callback = None
        elif meanwhile == "replace":
            register("second")
        await asyncio.sleep(1)
        assert seen == [(owner.get(), b"x")] * calls

    run(main())
    assert not list_problems(caplog.records)


def test_a_reader_is_called_once_per_iteration():
    async def main():
        link, seen = Link(), []
        await link.play("server.send server.send")
        link.client.reader.callback = copy_context(), lambda: seen.append(link.client.recv(1)), ()
        for _ in range(2):
            link.client.reader.schedule()
        for count in (1, 2):
            await asyncio.sleep(0)
            assert seen == [b"x"] * count

    run(main())


@simulation
async def test_waiting_connections_are_accepted_in_the_order_of_their_arrival(kube_cluster):
    async def connect_and_accept():
        loop = asyncio.get_running_loop()
        with socket.create_server(("127.0.0.1", 0)) as server, socket.socket() as a, socket.socket() as b:
            server.setblocking(False)
            for client in (a, b):
                client.setblocking(False)
                await loop.sock_connect(client, server.getsockname())
                await asyncio.sleep(1)
            for client in (a, b):
                accepted, address = server.accept()
                accepted.close()
                assert address == client.getsockname()

    await add_pod(kube_cluster, "web")
    await start_in("web", connect_and_accept())

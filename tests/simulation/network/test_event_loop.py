"""The loop's methods for names, servers and connections, without a cluster."""

import asyncio
import socket
from contextlib import closing, suppress
from functools import partial

import pytest

from kube.cri.programs.log import HostProgramContainerLog
from kube.simulation import run
from kube.simulation.loop import DeadlockError, UnsupportedIOError, VirtualTimeLoop
from kube.simulation.network import options
from kube.simulation.network.stack import Router
from tests.logs import list_problems
from tests.simulation.network.pods import get_timeline
from tests.simulation.network.test_tcp import Link
from tests.simulation.patches.runs import Container


def call_loop(call):
    async def main():
        return await call(asyncio.get_running_loop())

    return run(main())


async def pass_socket(method, kind):
    with socket.socket(type=kind) as sock:
        await method(asyncio.Protocol, sock=sock)


async def listen_on(loop, *hosts):
    return [await loop.create_server(asyncio.Protocol, each, 80) for each in hosts]


async def connect_before_serving(loop):
    await loop.create_server(asyncio.Protocol, "localhost", 80, start_serving=False)
    await asyncio.open_connection("localhost", 80)


@pytest.mark.parametrize(
    ("call", "error", "message"),
    [
        (lambda loop: loop.getaddrinfo("::1", 1, family=socket.AF_INET6), socket.gaierror, "only IPv4"),
        (lambda loop: loop.getaddrinfo("localhost", 65536), OverflowError, "port must be"),
        (lambda loop: loop.getaddrinfo("web", 1), socket.gaierror, "no Cluster with programs"),
        (lambda loop: loop.getnameinfo(("192.0.2.1", 1), socket.NI_NAMEREQD), socket.gaierror, "no name"),
        (lambda loop: loop.create_server(asyncio.Protocol), ValueError, "give either"),
        (lambda loop: loop.create_connection(asyncio.Protocol), ValueError, "give either"),
        (lambda loop: pass_socket(loop.create_connection, socket.SOCK_STREAM), UnsupportedIOError, "real"),
        (lambda loop: pass_socket(loop.create_server, socket.SOCK_DGRAM), UnsupportedIOError, "UDP"),
        (lambda loop: listen_on(loop, "192.0.2.1"), OSError, "not an address of the test"),
        (lambda loop: listen_on(loop, "localhost", "0.0.0.0"), OSError, "already listens"),
        (connect_before_serving, ConnectionRefusedError, "does not listen"),
    ],
)
def test_a_call_that_cannot_work_says_why(call, error, message):
    with pytest.raises(error, match=message):
        call_loop(call)


@pytest.mark.parametrize(
    ("host", "port", "flags", "address"),
    [
        (None, "", 0, ("127.0.0.1", 0)),
        (None, b"81", socket.AI_PASSIVE, ("0.0.0.0", 81)),
        ("host.test", 1, 0, ("198.51.100.1", 1)),
    ],
)
def test_the_forms_of_hosts_and_ports(host, port, flags, address):
    assert call_loop(lambda loop: loop.getaddrinfo(host, port, flags=flags))[0][4] == address


@pytest.mark.parametrize(
    ("ip", "flags", "name"), [("192.0.2.1", 0, "192.0.2.1"), ("127.0.0.1", socket.NI_NAMEREQD, "localhost")]
)
def test_a_reverse_lookup_falls_back_to_the_address(ip, flags, name):
    assert call_loop(lambda loop: loop.getnameinfo((ip, 1), flags)) == (name, "1")


def test_two_addresses_share_a_port_and_a_free_port_skips_those_in_use():
    async def main(loop):
        await listen_on(loop, "127.0.0.1", "127.0.0.2")
        await loop.create_server(asyncio.Protocol, "localhost", 32768)
        (sock,) = (await loop.create_server(asyncio.Protocol, "localhost", 0)).sockets
        assert (sock.getsockname()[1], sock.getsockopt(*options.KEEPALIVE)) == (32769, 0)

    call_loop(main)


def test_a_container_reaches_itself_by_its_name():
    async def main():
        await listen_on(asyncio.get_running_loop(), "0.0.0.0")
        _, writer = await asyncio.open_connection("web", 80)
        writer.write(b"x")
        writer.close()
        await writer.wait_closed()
        assert "web -> 10.0.0.1:80: web closed the connection" in get_timeline()

    call_loop(lambda _: Container(main))


def test_keepalive_within_a_host_hides_no_deadlock():
    async def main(loop):
        await listen_on(loop, "localhost")
        reader, writer = await asyncio.open_connection("localhost", 80)
        writer.get_extra_info("socket").setsockopt(*options.KEEPALIVE, 1)
        with closing(writer):
            await reader.read()

    with pytest.raises(DeadlockError):
        call_loop(main)


def test_the_network_leaves_the_users_task_factory_in_place():
    def create_task(loop, coroutine, **options):
        return asyncio.Task(coroutine, loop=loop, **options)

    async def main(loop):
        loop.set_task_factory(create_task)
        await loop.getaddrinfo("localhost", 1)
        assert loop.get_task_factory() is create_task

    call_loop(main)


def test_a_later_error_mentions_the_first_refusal_that_was_caught():
    async def main(loop):
        for method in (loop.add_reader, loop.add_writer):
            with pytest.raises(UnsupportedIOError):
                method()
        raise KeyError

    with pytest.raises(KeyError, match="Before this error, add_reader"):
        call_loop(main)
    with pytest.raises(UnsupportedIOError, check=lambda error: not hasattr(error, "__notes__")):
        call_loop(lambda loop: loop.add_reader())


def test_the_servers_and_transports_of_a_killed_container_close_without_errors(caplog):
    async def serve():
        (server,) = await listen_on(asyncio.get_running_loop(), "localhost")
        _, writer = await asyncio.open_connection("localhost", 80)
        writer.transport.pause_reading()
        writer.write(bytes(10**6))
        handles.extend([writer.transport.resume_reading, writer.transport.abort, writer.close, server.close])
        container.kill()

    async def main(_):
        nonlocal container
        await (container := Container(serve))
        for each in handles:
            each()

    container, handles = None, []
    call_loop(main)
    assert not list_problems(caplog.records)


def test_a_probe_that_closes_early_is_not_in_the_timeline():
    async def main(loop):
        await listen_on(loop, "localhost")
        probe = loop.network.connect_from_node(loop.network.test_host, ("127.0.0.1", 80))
        probe.send(b"x")
        probe.close()
        assert get_timeline() == ""

    call_loop(main)


def test_without_patches_a_server_takes_the_address_of_a_real_socket():
    async def main(loop):
        sock = socket.create_server(("127.0.0.1", 0))
        await loop.create_server(asyncio.Protocol, sock=sock)
        transport, _ = await loop.create_connection(asyncio.Protocol, *sock.getsockname())
        assert transport.get_extra_info("peername") == sock.getsockname()

    call_loop(main)


def test_the_end_of_one_call_of_the_loop_unwinds_only_the_containers_that_have_ended():
    async def start():
        await Container(lambda: asyncio.sleep(0))
        running = Container(lambda: asyncio.sleep(1000, 3))
        await asyncio.sleep(1)
        return running

    with closing(VirtualTimeLoop()) as loop:
        assert loop.run_until_complete(loop.run_until_complete(start())) == 3


def test_the_timeline_does_not_blame_an_exit_on_an_earlier_traceback():
    async def main(loop):
        async def fail():
            log.write_lines('Traceback:\n  File "app.py"\nKeyError: handled')
            await asyncio.sleep(1)
            log.write_lines("no database")
            return 1

        log = HostProgramContainerLog(loop.time)
        await loop.network.create_process(loop.network.test_host, "web").run(fail, log)
        assert "exit code 1: no database" in get_timeline()

    call_loop(main)


def test_a_nested_call_of_the_loop_only_raises_after_a_container_has_ended(recwarn):
    async def main(loop):
        await Container(lambda: asyncio.sleep(0))
        with pytest.raises(RuntimeError, match="already running"):
            loop.run_until_complete(loop.create_future())

    call_loop(main)
    assert not recwarn


@pytest.mark.parametrize(("cancellations", "is_aborted"), [(5, False), (6, True)])
def test_a_killed_containers_task_is_aborted_only_if_it_outlasts_five_cancellations(
    cancellations, is_aborted, caplog
):
    async def resist():
        for _ in range(cancellations):
            with suppress(asyncio.CancelledError):
                await asyncio.Event().wait()

    async def main(_):
        container = Container(resist)
        await asyncio.sleep(1)
        container.kill()

    call_loop(main)
    assert ("is aborted" in caplog.text) == is_aborted


def test_a_writer_for_a_closed_socket_is_never_called():
    async def main(loop):
        sock, calls = Link().client, []
        sock.close()
        loop._add_writer(sock.fileno(), calls.append, "called")  # as writelines may since Python 3.12
        await asyncio.sleep(1)
        assert calls == []

    call_loop(main)


def test_without_a_delay_a_routed_connection_takes_as_few_iterations_as_a_local_one():
    class Hairpin(Router):
        def find_host(self, source, _):
            return source

    async def connect(loop, ip):
        loop.network.clusters.append(Hairpin())
        await listen_on(loop, "0.0.0.0")
        await loop.network.connect((ip, 80))
        return loop.turns

    assert call_loop(partial(connect, ip="192.0.2.1")) == call_loop(partial(connect, ip="127.0.0.1"))

import asyncio
import logging
import multiprocessing
import os
import socket
import ssl
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from functools import partial
from types import ModuleType, SimpleNamespace

import pytest

from kube.simulation import run
from kube.simulation.loop import UnsupportedIOError, VirtualTimeLoop
from kube.simulation.network.findings import Findings
from kube.simulation.patches import native_sockets
from kube.simulation.patches.install import install_patches
from kube.simulation.scope import use_real_functions
from tests.platforms import needs
from tests.simulation.patches.runs import Container, simulate


def catch_in_container(action, **settings):
    async def main():
        with suppress(BaseException):
            await action()

    simulate(lambda: Container(main), **settings)


def set_receive_low_water_mark():
    with socket.socket() as sock:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVLOWAT, 10)


def start_tls():
    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        socket.create_connection(server.getsockname()) as client,
    ):
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).wrap_socket(client, server_hostname="web")


def run_second_loop():
    with closing(asyncio.new_event_loop()) as loop:
        loop.call_soon(loop.stop)
        loop.run_forever()


def call_own_server(call, **options):
    with socket.create_server(("127.0.0.1", 0)) as server, socket.socket(**options) as client:
        client.setblocking(False)
        call(client, server.getsockname())


REFUSALS = {
    "connect on a non-blocking socket": lambda: call_own_server(socket.socket.connect),
    "sendto": lambda: call_own_server(
        lambda sock, _: sock.sendto(b"", ("10.96.0.10", 53)), type=socket.SOCK_DGRAM
    ),
    "create_datagram_endpoint": lambda: asyncio.get_running_loop().create_datagram_endpoint(None),
    "subprocess_exec": lambda: asyncio.create_subprocess_exec(sys.executable, "-V"),
    "multiprocessing": lambda: multiprocessing.Process().start(),
    "SO_RCVLOWAT": set_receive_low_water_mark,
    "TLS on a blocking socket": start_tls,
    "a second event loop": lambda: asyncio.to_thread(run_second_loop),
}


@pytest.mark.parametrize("name", REFUSALS)
def test_a_refusal_fails_the_test_although_a_container_caught_it(name):
    with pytest.raises(UnsupportedIOError, match=f"{name} does not work.*on real time.*\n.*container web"):
        catch_in_container(REFUSALS[name])


def test_without_patches_a_caught_refusal_of_a_thread_fails_the_test():
    with pytest.raises(UnsupportedIOError, match="Pass patch=True"):
        catch_in_container(lambda: asyncio.to_thread(int), patch=False)


@pytest.mark.parametrize("patch", [False, True])
def test_pytest_fail_fails_the_test_although_a_container_caught_it(patch):
    with pytest.raises(pytest.fail.Exception, match="two leaders"):
        catch_in_container(lambda: pytest.fail("two leaders"), patch=patch)


def test_a_subprocess_runs_on_real_time_with_a_warning():
    async def main():
        subprocess.run([sys.executable, "-S", "-c", ""], timeout=300, check=True)

    with pytest.warns(RuntimeWarning, match="has started a subprocess"):
        simulate(lambda: Container(main))


def test_a_library_that_connects_from_c_gets_a_warning():
    async def test():
        import grpc

        grpc.insecure_channel(f"127.0.0.1:{server.getsockname()[1]}").close()

    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        pytest.warns(RuntimeWarning, match="grpcio.*grpclib"),
    ):
        simulate(test)


@needs.socket_descriptors
@pytest.mark.parametrize("default_timeout", [None, 5])
def test_an_unknown_library_that_connects_from_c_gets_one_warning(default_timeout, request):
    async def main():
        for _ in range(2):
            native = socket.SocketType()  # the patches can't change this type
            native.setblocking(True)
            native.connect(server.getsockname())
            descriptor = native.detach()
            await asyncio.sleep(1)
            assert os.get_blocking(descriptor)
            os.close(descriptor)

    socket.setdefaulttimeout(default_timeout)
    request.addfinalizer(lambda: socket.setdefaulttimeout(None))
    with socket.create_server(("127.0.0.1", 0)) as server:
        message = f"a socket to port {server.getsockname()[1]} from C.*on real time"
        with pytest.warns(RuntimeWarning, match=message) as caught:
            simulate(lambda: Container(main))
    assert len(caught) == 1


def test_the_sockets_of_python_and_those_from_before_the_test_get_no_warning(recwarn):
    async def test():
        with use_real_functions():
            client = socket.create_connection(server.getsockname())
        first, second = socket.socketpair()
        with client, first, second:
            await asyncio.sleep(1)

    with socket.create_server(("127.0.0.1", 0)) as server, closing(socket.SocketType()) as earlier:
        earlier.connect(server.getsockname())
        simulate(test)
    assert not recwarn


def test_the_test_itself_may_start_a_subprocess_and_catch_an_outcome(recwarn):
    async def test():
        subprocess.run([sys.executable, "-S", "-c", ""], check=True)
        with pytest.raises(pytest.fail.Exception):
            pytest.fail("expected")

    simulate(test)
    assert not recwarn


def test_a_second_simulation_with_patches_is_refused():
    async def test():
        with pytest.raises(RuntimeError, match="another simulation"), install_patches(None):
            pass

    simulate(test)


def test_a_shared_modules_import_has_the_real_host(tmp_path, monkeypatch):
    """Later containers and runs use what it leaves behind."""
    (tmp_path / "probing_library.py").write_text(
        """
import atexit, random, socket, subprocess, sys
subprocess.run([sys.executable, "-S", "-c", ""])
with socket.socket(type=socket.SOCK_DGRAM) as probe:
    probe.bind(("127.0.0.1", 0))
KEYS = [random.random(), random.Random().random()]
atexit.register(KEYS.clear)
"""
    )
    monkeypatch.syspath_prepend(tmp_path)
    keys = set()
    for _ in range(2):
        simulate(lambda: Container(lambda: asyncio.to_thread(exec, "import probing_library", {})))
        keys.update(sys.modules.pop("probing_library").KEYS)
    assert len(keys) == 4


def test_another_thread_may_log_an_error_and_fail_during_a_run(caplog):
    def work():
        logging.getLogger("app").error("outside")
        with pytest.raises(pytest.fail.Exception):
            pytest.fail("outside")

    async def test():
        with use_real_functions(), ThreadPoolExecutor() as executor:
            executor.submit(work).result()

    simulate(test)
    assert "outside" in caplog.text


def test_ctrl_c_is_not_replaced_by_an_earlier_refusal():
    async def test():
        with suppress(UnsupportedIOError):
            asyncio.get_running_loop().add_reader()
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        run(test(), patch=True)


@pytest.mark.parametrize("name", ["kube", "absent_library", "aiohttp.web"])
def test_a_module_that_cannot_be_fresh_is_refused(name):
    with pytest.raises(ValueError, match=f"fresh_modules .*{name}"):
        run(asyncio.sleep(0), patch=True, fresh_modules=[name])


def test_a_library_may_lack_what_the_table_replaces_or_change_it_between_runs(monkeypatch):
    async def test():
        assert not hasattr(library, "Consumer")
        return library.Producer()

    monkeypatch.setitem(sys.modules, "zmq", ModuleType("zmq"))
    monkeypatch.setitem(sys.modules, "confluent_kafka", library := ModuleType("confluent_kafka"))
    for version in (1, 2):
        library.Producer = partial(int, version)
        with pytest.warns(RuntimeWarning, match="confluent-kafka connects from C"):
            assert simulate(test) == version


@needs.socket_descriptors
def test_a_non_blocking_socket_from_before_the_test_stays_so():
    with socket.socket() as sock:
        sock.setblocking(False)
        simulate(lambda: asyncio.sleep(1))
        assert not os.get_blocking(sock.fileno())


def test_a_module_may_lack_a_class_whose_constructor_the_table_replaces(monkeypatch):
    monkeypatch.setitem(sys.modules, "pylibmc", ModuleType("pylibmc"))
    assert simulate(lambda: asyncio.sleep(1, "done")) == "done"


@needs.socket_descriptors
@pytest.mark.parametrize(("is_closed_meanwhile", "warnings"), [(False, 1), (True, 0)])
def test_only_the_first_native_socket_that_outlasts_the_search_gets_a_warning(
    is_closed_meanwhile, warnings, monkeypatch
):
    def list_objects():
        if is_closed_meanwhile:
            sock.close()
        return []

    monkeypatch.setattr(native_sockets, "gc", SimpleNamespace(get_objects=list_objects))
    with ExitStack() as cleanup:
        watcher = native_sockets.NativeSockets(findings := Findings(), list, cleanup)
        for _ in range(2):
            sock = cleanup.enter_context(closing(socket.SocketType()))
            sock.bind(("127.0.0.1", 0))
            watcher.check()
    assert len(findings.warnings) == warnings


def test_a_timeout_of_pytest_before_the_loop_runs_is_raised_as_it_is():
    with (
        closing(VirtualTimeLoop()) as loop,
        install_patches(loop),
        pytest.raises(pytest.fail.Exception, match="Timeout"),
    ):
        exec("fail('Timeout')", {"__name__": "pytest_timeout", "fail": pytest.fail})


def test_a_container_has_its_variables_on_a_platform_without_environb(monkeypatch):
    async def main():
        return int(os.environ["CODE"])

    monkeypatch.delattr(os, "environb", raising=False)
    assert simulate(lambda: Container(main, CODE="3")) == 3

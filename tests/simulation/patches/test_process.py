import asyncio
import atexit
import os
import platform
import signal
import socket
import sys
import threading
import time
import weakref

import pytest

from kube.simulation.scope import use_real_functions
from tests.simulation.network.pods import get_timeline
from tests.simulation.patches.runs import Container, simulation

pytestmark = simulation


async def test_each_container_has_its_own_variables_and_host_name(monkeypatch):
    async def main():
        os.environ["WRITTEN"] = socket.gethostname()
        await asyncio.sleep(1)
        names = ("OF_HOST", "OWN", "WRITTEN", "HOSTNAME")
        seen.add((*await asyncio.to_thread(lambda: list(map(os.getenv, names))), platform.node()))

    seen = set()
    monkeypatch.setenv("OF_HOST", "host")
    await asyncio.gather(Container(main, "a", OWN="1"), Container(main, "b", OF_HOST="2"))
    assert seen == {("host", "1", "a", "a", "a"), ("2", None, "b", "b", "b")}
    assert os.environ.keys().isdisjoint(["OWN", "WRITTEN"])
    assert platform.node() == socket.gethostname()


@pytest.mark.parametrize("way", ["loop", "signal"])
async def test_sigterm_calls_the_handler_of_only_that_container(way):
    async def main():
        stop = asyncio.Event()
        install = asyncio.get_running_loop().add_signal_handler if way == "loop" else signal.signal
        install(signal.SIGTERM, lambda *_: stop.set())
        await stop.wait()
        return int(time.monotonic())

    before = signal.getsignal(signal.SIGTERM)
    containers = [Container(main), Container(main)]
    for each in containers:
        await asyncio.sleep(10)
        each.terminate()
    assert await asyncio.gather(*containers) == [10, 20]
    assert signal.getsignal(signal.SIGTERM) is before


async def test_a_handler_that_exits_interrupts_a_blocked_container():
    async def main():
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(3))
        time.sleep(100)

    container = Container(main)
    await asyncio.sleep(1)
    container.terminate()
    assert (await container, time.monotonic()) == (3, 1)


async def test_a_signal_to_its_own_pid_stays_in_the_container():
    async def main():
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(4))
        os.kill(os.getpid(), signal.SIGTERM)
        await asyncio.sleep(1)

    assert await Container(main) == 4


@pytest.mark.parametrize(
    ("leave", "cleans_up"),
    [
        (lambda loop: loop.call_soon(sys.exit, 5), True),
        (lambda loop: loop.call_soon(os._exit, 5), False),
        (lambda loop: loop.run_in_executor(None, os._exit, 5), False),
        (lambda _: os._exit(5), False),
    ],
)
async def test_an_exit_ends_only_the_container(leave, cleans_up):
    async def main():
        atexit.register(steps.append, "atexit")
        try:
            leave(asyncio.get_running_loop())
            await asyncio.sleep(100)
        finally:
            steps.append("finally")

    steps = []
    assert await Container(main) == 5
    await asyncio.sleep(1)
    assert steps == (["finally", "atexit"] if cleans_up else [])


@pytest.mark.parametrize(("is_daemon", "seconds"), [(False, 5), (True, 0)])
async def test_a_container_outlives_its_threads_except_for_daemons(is_daemon, seconds):
    async def main():
        threading.Thread(target=lambda: threading.Timer(5, int).start(), daemon=is_daemon).start()

    await Container(main)
    assert time.monotonic() == seconds


async def test_a_container_sees_only_its_own_tasks():
    async def main():
        assert asyncio.all_tasks() == {asyncio.current_task()}

    await Container(main)


async def test_a_blocking_call_holds_up_only_its_own_container():
    async def main(name, seconds):
        asyncio.get_running_loop().call_later(1, lambda: fired.append((name, time.monotonic())))
        time.sleep(seconds)
        await asyncio.sleep(10)

    fired = []
    await asyncio.gather(Container(lambda: main("a", 3)), Container(lambda: main("b", 7)))
    assert fired == [("a", 3), ("b", 7)]


async def test_an_ignored_signal_and_one_without_a_handler_do_not_end_the_container():
    async def main():
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        os.kill(os.getpid(), 0)
        signal.raise_signal(signal.SIGABRT)
        with pytest.raises(ValueError, match="only works in main thread"):
            await asyncio.to_thread(signal.signal, signal.SIGTERM, print)
        await asyncio.sleep(5)

    container = Container(main)
    await asyncio.sleep(1)
    container.terminate()
    assert (await container, time.monotonic()) == (0, 5)
    assert get_timeline().count("ignores its own signal") == 1


async def test_the_tests_own_signal_handler_is_accepted_and_not_kept():
    loop = asyncio.get_running_loop()
    loop.add_signal_handler(signal.SIGTERM, print)
    assert not loop.remove_signal_handler(signal.SIGTERM)


async def test_only_the_exit_functions_that_are_still_registered_run():
    async def main():
        atexit.register(steps.clear)
        atexit.register(steps.append, "kept")
        atexit.unregister(steps.clear)

    steps = []
    await Container(main)
    assert steps == ["kept"]


async def test_an_exit_with_zero_is_no_failure():
    async def main():
        asyncio.get_running_loop().call_soon(sys.exit)
        await asyncio.sleep(5)

    assert await Container(main) == 0
    assert await Container(lambda: asyncio.sleep(1)) == 0
    assert "!" not in get_timeline()


async def test_a_container_that_is_killed_before_its_start_runs_nothing():
    container = Container(lambda: pytest.fail("it has run"))
    container.kill()
    container.kill()
    assert await container == 137
    assert get_timeline().strip() == "0.000s   container web was killed"
    assert asyncio.all_tasks() == {asyncio.current_task()}


async def test_a_killed_container_gets_no_sigterm():
    container = Container(lambda: asyncio.sleep(5))
    await asyncio.sleep(1)
    container.kill()
    container.terminate()
    assert await container == 137
    assert "SIGTERM" not in get_timeline()


async def test_a_container_does_not_wait_for_the_threads_of_others():
    threading.Timer(50, int).start()
    await Container(lambda: asyncio.to_thread(time.sleep, 1))
    assert time.monotonic() == 1


async def test_a_failed_exit_without_output_says_so():
    assert await Container(lambda: asyncio.sleep(1, 3)) == 3
    assert "failed with exit code 3: no log" in get_timeline()


async def test_a_real_call_of_a_container_has_the_hosts_variables():
    async def main():
        with use_real_functions():
            assert "OF_CONTAINER" not in os.environ
            sys.stdout.write("to the host\n")

    assert await Container(main, OF_CONTAINER="1") == 0


async def test_an_exit_after_a_kill_changes_nothing():
    container = Container(lambda: asyncio.sleep(10))
    await asyncio.sleep(1)
    container.kill()
    container.process.exit(3)
    assert await container == 137


async def test_a_container_that_creates_the_first_finalizer_does_not_run_those_of_the_host(monkeypatch):
    async def main():
        weakref.finalize(main, int).detach()

    of_host = weakref.finalize(main, int)
    monkeypatch.setattr(weakref.finalize, "_registered_with_atexit", False)
    await Container(main)
    assert of_host.detach()


async def test_an_exit_before_the_start_changes_nothing():
    container = Container(lambda: asyncio.sleep(1))
    container.process.exit(3)
    assert await container == 0


async def test_without_a_start_delay_the_first_step_of_a_container_runs_its_code():
    container = Container(lambda: asyncio.sleep(1))
    for _ in ("the runtime's task", "the container's task"):
        await asyncio.sleep(0)
    assert "began to run its code" in get_timeline()
    await container


async def test_a_blocked_container_keeps_its_callbacks_when_its_signal_handler_blocks_too():
    async def main():
        signal.signal(signal.SIGTERM, lambda *_: time.sleep(1))
        fired = asyncio.Event()
        asyncio.get_running_loop().call_later(1, fired.set)
        time.sleep(10)
        await fired.wait()

    container = Container(main)
    await asyncio.sleep(2)
    container.terminate()
    assert (await container, time.monotonic()) == (0, 10)

import asyncio
import atexit
import os
import platform
import signal
import socket
import sys
import threading
import time

import pytest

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

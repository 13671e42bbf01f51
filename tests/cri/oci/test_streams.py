"""Commands with a client, attached clients and ports of real containers."""

import asyncio
import itertools
import socket

import pytest

from kube.base.clock import SystemClock
from kube.cri.interface import ContainerState, RuntimeServiceError
from tests.cri.gate import refuse
from tests.store.waiting import until


class Client:
    """A client that types ``lines``, each one when the output has the text before it."""

    def __init__(self, *lines, is_tty=False, size=None):
        self.has_stdin = bool(lines)
        self.is_tty = is_tty
        self.output = b""
        self.errors = b""
        self._lines = list(lines)
        self._sizes = [size] if size else []
        self._changed = asyncio.Event()

    async def read(self):
        if not self._lines:
            return b""
        awaited, line = self._lines.pop(0)
        while awaited not in self.output:
            self._changed.clear()
            await self._changed.wait()
        return line

    async def write(self, data, *, error=False):
        if error:
            self.errors += data
        else:
            self.output += data
        self._changed.set()

    async def wait_for_resize(self):
        return self._sizes.pop() if self._sizes else None


@pytest.fixture
async def streams(rig):
    from kube.cri.oci.streams import OciStreams

    streams = OciStreams(rig.runtime, SystemClock())
    yield streams
    await streams.aclose()


async def until_sleep_runs(rig, container, expected):
    """A killed process is still listed until it next gets a core."""
    async with asyncio.timeout(30):
        while ("sleep 5000" in await rig.run(container, "ps")) != expected:
            pass


async def test_a_command_gets_the_input_of_its_client(rig, streams):
    container = await rig.container(await rig.sandbox())
    client = Client((b"", b"b\na\n"))
    assert await streams.exec(container, ("sh", "-c", "sort; echo end >&2; exit 3"), client) == 3
    assert (client.output, client.errors) == (b"a\nb\n", b"end\n")
    with pytest.raises(RuntimeServiceError, match="absent"):
        await streams.exec(container, ("absent",), Client())


async def test_a_command_with_a_terminal(rig, streams):
    container = await rig.container(await rig.sandbox())
    client = Client((b"# ", b"stty size\n"), (b"40 120", b"exit 4\n"), is_tty=True, size=(120, 40))
    assert await streams.exec(container, ("sh",), client) == 4
    with pytest.raises(RuntimeServiceError, match="absent"):
        await streams.exec(container, ("absent",), Client(is_tty=True))


@pytest.mark.parametrize("is_tty", [False, True])
async def test_the_command_of_a_client_that_leaves_is_killed_only_with_a_terminal(rig, streams, is_tty):
    container = await rig.container(await rig.sandbox())
    client = Client((b"ready", b"!\n"), (b"never", b""), is_tty=is_tty)
    script = "echo ready; read line; echo more; until test -e /dev/shm/go; do sleep 0.05; done; echo late; touch /dev/shm/done; sleep 5000"
    running = asyncio.create_task(streams.exec(container, ("sh", "-c", script), client))
    await until(lambda: b"more" in client.output)
    running.cancel()
    with pytest.raises(asyncio.CancelledError):
        await running
    if not is_tty:
        await rig.run(
            container, "sh", "-c", "touch /dev/shm/go; until test -e /dev/shm/done; do sleep 0.05; done"
        )
    await until_sleep_runs(rig, container, not is_tty)
    assert b"late" not in client.output


LATE_PID_FILE = """#!/bin/sh
for word; do
    [ "$previous" = --pid-file ] && file=$word word=$word.late
    shift; set -- "$@" "$word"; previous=$word
done
{engine} "$@" &
until [ -e {gate} ]; do sleep 0.01; done
mv "$file.late" "$file"
wait $!
"""
"""Runs the engine, and withholds its PID file until the file ``gate`` exists."""


@pytest.mark.parametrize("ending", ["cancelled", "cancelled with a terminal", "connection lost"])
@pytest.mark.parametrize("name", ["crun", "runc"])
async def test_a_command_is_killed_if_its_client_leaves_before_the_engine_reports_its_pid(
    rig, tmp_path, name, ending
):
    from kube.cri.oci.engine import OciRuntimeCli, find_installed_oci_runtimes

    engine = find_installed_oci_runtimes().get(name) or refuse(f"{name} is not installed")
    container = await rig.container(await rig.sandbox(handler=name))
    wrapper, gate = tmp_path / name, tmp_path / "gate"
    wrapper.write_text(LATE_PID_FILE.format(engine=engine, gate=gate))
    wrapper.chmod(0o755)
    slow = OciRuntimeCli(rig.machine, str(wrapper), rig.runtime.containers.folder)
    slow._numbers = itertools.count(10_000)  # the runtime's own engine counts from 1
    is_tty, is_lost = ending == "cancelled with a terminal", ending == "connection lost"
    command = ("sh", "-c", "trap '' HUP; exec sleep 5000")
    process = rig.runtime.containers.build_exec_spec(container, command, terminal=is_tty)
    connection = asyncio.get_running_loop().create_future()
    run = slow.exec_terminal if is_tty else slow.exec
    running = asyncio.create_task(run(container, process, lambda *_: connection))
    await until_sleep_runs(rig, container, True)
    if is_lost:
        connection.set_exception(ConnectionResetError())
    else:
        running.cancel()
    await rig.run(container, "true")  # gives the exec time to look for the PID file, which is still missing
    gate.touch()
    with pytest.raises(ConnectionResetError if is_lost else asyncio.CancelledError):
        await running
    await until_sleep_runs(rig, container, False)


async def test_an_attached_client_talks_with_the_first_process(rig, streams):
    script = "while read line; do echo got $line; [ $line = end ] && exit; done"
    container = await rig.container(await rig.sandbox(), "sh", "-c", script, stdin=True, stdin_once=True)
    client = Client((b"", b"one\n"), (b"got one", b"end\n"))
    await streams.attach(container, client)
    assert client.output == b"got one\ngot end\n"
    log = streams.container_log(container)
    assert [log.read_line(number).text for number in log.available_line_range()] == [
        b"got one\n",
        b"got end\n",
    ]
    await rig.ended(container)
    with pytest.raises(RuntimeServiceError, match="not running"):
        await streams.attach(container, client)


async def test_a_process_keeps_its_stdin_after_a_client_detaches(rig, streams):
    container = await rig.container(await rig.sandbox(), "cat", stdin=True)
    await streams.attach(container, Client((b"", b"one\n"), (b"one", b"")))
    assert rig.status(container).state is ContainerState.RUNNING
    once = await rig.container(await rig.sandbox("v"), "cat", stdin=True, stdin_once=True)
    await streams.attach(once, Client((b"", b"one\n"), (b"one", b"")))
    assert (await rig.ended(once)).exit_code == 0


async def test_a_client_that_only_reads_leaves_the_input_to_others(rig, streams):
    script = "while :; do echo .; sleep 0.01; done & cat"
    container = await rig.container(await rig.sandbox(), "sh", "-c", script, stdin=True, stdin_once=True)
    reader = Client()
    reading = asyncio.create_task(streams.attach(container, reader))
    await until(lambda: len(reader.output) > 10)
    await streams.attach(container, Client((b"", b"one\n"), (b"one", b"")))
    await reading
    assert b"one" in reader.output


async def test_ports_are_reached_from_inside_the_pod_and_from_its_node(rig, streams):
    sandbox = await rig.sandbox()
    await rig.container(sandbox, "nc", "-ll", "-p", "80", "-e", "echo", "hello")
    (ip,) = (await rig.runtime.pod_status("u")).sandbox.ips

    async def answer(connecting):
        while True:
            try:
                reader, writer = await connecting()
                break
            except ConnectionRefusedError:  # the program has not opened its port yet
                await asyncio.sleep(0.01)
        text = await reader.read()
        writer.close()
        return text

    async with asyncio.timeout(20):
        assert await answer(lambda: streams.connect("u", 80)) == b"hello\n"
        assert await answer(lambda: streams.dial(ip, 80)) == b"hello\n"
        host, port = await streams.port_address("u", 80)
        assert await answer(lambda: asyncio.open_connection(host, port)) == b"hello\n"
    with pytest.raises(RuntimeServiceError, match="refused"):
        await streams.port_address("u", 81)
    with pytest.raises(ConnectionRefusedError):
        await streams.connect("u", 81)
    namespace = await rig.runtime.network_namespace("u")
    with await rig.machine.open_socket(socket.AF_INET6, namespace=namespace) as server:
        server.bind(("::1", 81))
        server.listen()
        _, writer = await streams.connect("u", 81)
        assert writer.get_extra_info("peername")[:2] == ("::1", 81)
        writer.close()
        await writer.wait_closed()

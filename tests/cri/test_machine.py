"""The private namespaces of a node."""

import asyncio
import os
import signal
import sys
import tempfile
import threading
from asyncio.subprocess import PIPE
from pathlib import Path

import pytest

if sys.platform != "linux":
    pytest.skip("only Linux has namespaces", allow_module_level=True)

from kube.base.process.pids import unique_process_id
from kube.cri.machine import NodeCommandError, NodeLinuxNamespaces
from kube.cri.node_folder import NodeDirectoryRoot
from tests.cri.leftovers import groups
from tests.store.waiting import until

HOST = """
import asyncio, os, sys
from pathlib import Path
from kube.cri.machine import NodeLinuxNamespaces

async def main():
    machine = NodeLinuxNamespaces("node-1", Path(sys.argv[1]), lasting=sys.argv[2] == "lasting")
    await machine.start()
    await machine.run("sh", "-c", f"mkdir -p /sys/fs/cgroup/memory{machine.cgroup}/pod; sleep 100 >/dev/null 2>&1 &")
    print(machine.pid, flush=True)
    await asyncio.sleep(100)

asyncio.run(main())
"""


def own_network() -> bytes:
    return os.fsencode(Path("/proc/self/ns/net").readlink()) + b"\n"


async def has_ended(pid: int) -> None:
    await until(lambda: not Path(f"/proc/{pid}").exists())


async def host_process(folder: Path, lasting: str) -> tuple[asyncio.subprocess.Process, int]:
    """Another process that starts a machine, and the first process of that."""
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, "-c", HOST, str(folder), lasting), stdout=asyncio.subprocess.PIPE
    )
    assert process.stdout is not None
    return process, int(await process.stdout.readline())


async def test_a_machine_has_its_own_name_processes_and_network(machine):
    assert await machine.run("hostname") == b"node-1\n"
    assert (await machine.run("sh", "-c", "ls /sys/class/net >/dev/null; cat /proc/net/dev")).count(b":") == 1
    assert await machine.run("readlink", "/proc/self/ns/net") != own_network()
    assert await machine.run("cat", stdin=b"words") == b"words"


async def test_a_failed_program_is_reported_with_its_last_output(machine):
    with pytest.raises(NodeCommandError, match=r"^nothing here$"):
        await machine.run("sh", "-c", "echo first >&2; echo nothing here >&2; exit 3")
    with pytest.raises(NodeCommandError, match=r"^sh has failed with exit code 3$"):
        await machine.run("sh", "-c", "exit 3")


async def test_a_cancelled_program_is_killed(machine):
    running = asyncio.create_task(machine.run("sh", "-c", "touch /run/begun; sleep 100"))
    async with asyncio.timeout(10):
        await machine.run("sh", "-c", "until [ -e /run/begun ]; do sleep 0.01; done")
    running.cancel()
    with pytest.raises(asyncio.CancelledError):
        await running
    async with asyncio.timeout(10):
        await machine.run("sh", "-c", "while pidof sleep; do :; done")


async def test_this_process_serves_and_connects_inside_the_networks_of_node_and_pods(machine):
    await machine.run("ip", "netns", "add", "pod")
    await machine.run("ip", "-n", "pod", "link", "set", "lo", "up")
    for namespace in ("", "/run/netns/pod"):
        listening = await machine.open_socket(namespace=namespace)
        listening.bind(("127.0.0.1", 80))

        async def answer(reader, writer, namespace=namespace):
            writer.write(namespace.encode() + await reader.readline())
            writer.close()

        async with await asyncio.start_server(answer, sock=listening):
            client = await machine.open_socket(namespace=namespace)
            await asyncio.get_running_loop().sock_connect(client, ("127.0.0.1", 80))
            reader, writer = await asyncio.open_connection(sock=client)
            writer.write(b"!\n")
            assert await reader.read() == namespace.encode() + b"!\n"
            writer.close()
            await writer.wait_closed()
    with pytest.raises(NodeCommandError, match="No such file or directory"):
        await machine.open_socket(namespace="/run/netns/absent")


async def test_nothing_is_left_when_the_process_is_killed(machine, tmp_path):
    process, pid = await host_process(tmp_path / "other", "")
    process.kill()
    await process.wait()
    await has_ended(pid)
    assert groups(NodeLinuxNamespaces("node-1", tmp_path / "other")) == []


async def test_a_lasting_machine_is_taken_over_by_the_next_process(machine, tmp_path):
    process, pid = await host_process(tmp_path / "other", "lasting")
    process.kill()
    await process.wait()
    again = NodeLinuxNamespaces("node-1", tmp_path / "other", lasting=True)
    assert await again.start() is False
    assert again.pid == pid
    assert b"sleep" in await again.run("ps", "-e")
    await again.close()
    await has_ended(pid)
    assert groups(again.cgroup) == []


async def test_the_next_start_removes_what_a_killed_machine_has_left(machine, tmp_path):
    process, pid = await host_process(tmp_path / "other", "lasting")
    os.kill(pid, signal.SIGKILL)
    process.kill()
    await process.wait()
    await has_ended(pid)
    again = NodeLinuxNamespaces("node-1", tmp_path / "other")
    assert groups(again.cgroup) or not again.is_root
    assert await again.start() is True
    assert groups(again.cgroup) == []
    await again.close()


async def test_the_next_cluster_removes_what_a_killed_machine_has_left(real_node, tmp_path, monkeypatch):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    old = tmp_path / "kube-nodes-old"
    process, pid = await host_process(old / "node-1", "")
    (old / "process").write_text(unique_process_id(process.pid))
    killed = NodeLinuxNamespaces("node-1", old / "node-1")
    os.kill(pid, signal.SIGKILL)
    process.kill()
    await process.wait()
    await has_ended(pid)
    if killed.is_root:
        assert groups(killed.cgroup)
    NodeDirectoryRoot().ensure_node_dir("node-1")
    assert not old.exists()
    assert not groups(killed.cgroup)


async def test_a_machine_inside_of_another_leaves_nothing_either(machine, tmp_path):
    inner = NodeLinuxNamespaces("node-1", tmp_path / "inner")
    program = (sys.executable, "-c", HOST, str(inner.folder), "lasting")
    process = await machine.spawn(*program, env={**os.environ, "PYTHONPATH": str(Path.cwd())}, stdout=PIPE)
    assert process.stdout is not None
    assert await process.stdout.readline()
    if inner.is_root:
        await until(lambda: bool(groups(inner.cgroup)))
    await machine.close()
    await process.wait()
    assert not groups(inner.cgroup)


async def test_a_socket_that_is_no_longer_wanted_is_closed(machine, monkeypatch):
    opened, request, cancelled = [], machine._request_socket, threading.Event()

    def open_after_cancellation(text):
        cancelled.wait()
        opened.append(request(text))
        return opened[0]

    monkeypatch.setattr(machine, "_request_socket", open_after_cancellation)
    task = asyncio.create_task(machine.open_socket())
    await asyncio.sleep(0)
    task.cancel()
    cancelled.set()
    with pytest.raises(asyncio.CancelledError):
        await task
    await until(lambda: opened and opened[0].fileno() < 0)

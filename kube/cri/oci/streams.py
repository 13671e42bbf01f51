"""Logs, exec, attach and port forwarding for real containers."""

import os
import socket
from asyncio.subprocess import PIPE
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner, wait_for_task
from kube.base.process.child import Process
from kube.base.unpatched import asyncio
from kube.cri.detached_exec import DetachedExecs
from kube.cri.interface import RuntimeServiceError
from kube.cri.local_sockets import connect_unix_socket
from kube.cri.log_file import ContainerLogFile
from kube.cri.oci.conmon import resize_terminal
from kube.cri.oci.runtime import OciRuntime
from kube.cri.relay import PodPortRelay, Streams
from kube.cri.streaming import ContainerLog, Terminal

_CHUNK_SIZE: Final = 32 * 1024
_STDERR: Final = 3
"""conmon's stream number for stderr, sent as the first byte of a packet."""


class OciStreams:
    """Provides logs, exec and other streams for containers run by crun or runc. Implements StreamingService."""

    def __init__(self, runtime: OciRuntime, clock: Clock) -> None:
        self._runtime = runtime
        self._clock = clock
        self._relay = PodPortRelay(self.dial)
        self._execs = DetachedExecs()

    def container_log(self, container_id: str) -> ContainerLog:
        container = self._runtime.containers.get_container(container_id)
        path = container.record.status.log_path
        if not path:
            raise RuntimeServiceError(f"container {container_id} has no log")
        return ContainerLogFile(Path(path), lambda: not container.exited.is_set(), self._clock.sleep)

    async def exec(self, container_id: str, command: Sequence[str], terminal: Terminal) -> int:
        containers = self._runtime.containers
        process = containers.build_exec_spec(container_id, command, terminal=terminal.is_tty)
        engine = containers.get_container(container_id).engine
        if terminal.is_tty:
            return await engine.exec_terminal(
                container_id, process, lambda client, folder: _relay_conmon_socket(client, folder, terminal)
            )

        async def run(client: Terminal) -> int:
            return await engine.exec(
                container_id, process, lambda running: _relay_pipes(running, client), stdin=PIPE
            )

        return await self._execs.run(run, terminal)

    async def attach(self, container_id: str, terminal: Terminal) -> None:
        container = self._runtime.containers.get_container(container_id)
        bundle, config = container.bundle, container.record.config
        # As in containerd, closing stdin detaches the client. The exception is a container with
        # ``stdin_once`` and no TTY, whose client stays attached.
        leaves = terminal.has_stdin and (config.tty or not config.stdin_once)
        try:
            client = connect_unix_socket(bundle / "attach")
        except OSError:
            raise RuntimeServiceError(f"container {container_id} is not running") from None
        with client:
            await _relay_conmon_socket(client, bundle, terminal, leaves=leaves)

    async def port_address(self, pod_uid: str, port: int) -> tuple[str, int]:
        status = await self._runtime.pod_status(pod_uid)
        if status.sandbox is None:
            raise RuntimeServiceError(f"the pod {pod_uid} has no sandbox")
        return await self._relay.get_local_address((*status.sandbox.ips, "127.0.0.1")[0], port, pod_uid)

    def close_pod_ports(self, pod_uid: str) -> None:
        self._relay.forget_pod(pod_uid)

    async def connect(self, pod_uid: str, port: int) -> Streams:
        """Connects to a pod's port on 127.0.0.1, falling back to ::1. If both fail, raises the IPv4 error."""
        namespace = await self._runtime.network_namespace(pod_uid)
        try:
            return await self._open_connection("127.0.0.1", port, namespace)
        except OSError:
            with suppress(OSError, RuntimeServiceError):
                return await self._open_connection("::1", port, namespace)
            raise

    async def dial(self, host: str, port: int) -> Streams:
        return await self._open_connection(host, port, "")

    async def _open_connection(self, host: str, port: int, namespace: str) -> Streams:
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        opened = await self._runtime.machine.open_socket(family, namespace=namespace)
        try:
            await asyncio.get_running_loop().sock_connect(opened, (host, port))
            return await asyncio.open_connection(sock=opened)
        except OSError as error:
            opened.close()
            raise OSError(error.errno, f"connect: {os.strerror(error.errno or 0).lower()}") from None
        except BaseException:
            opened.close()
            raise

    async def aclose(self) -> None:
        await self._execs.aclose()
        await self._relay.aclose()


async def _relay_pipes(running: Process, terminal: Terminal) -> None:
    """Relays between a client and a process's stdin, stdout and stderr until the output closes."""
    assert running.stdin is not None
    assert running.stdout is not None
    assert running.stderr is not None

    async def copy_output(stream: asyncio.StreamReader, *, error: bool) -> None:
        while data := await stream.read(_CHUNK_SIZE):
            await terminal.write(data, error=error)

    async with TaskOwner("exec", on_error=lambda *_: None) as tasks:
        tasks.start(_write_input(running.stdin, terminal), name="input")
        errors = tasks.start(copy_output(running.stderr, error=True), name="errors")
        await copy_output(running.stdout, error=False)
        await wait_for_task(errors)


async def _write_input(stream: asyncio.StreamWriter, terminal: Terminal) -> None:
    while data := await terminal.read():
        stream.write(data)
        await stream.drain()
    stream.close()


async def _relay_conmon_socket(
    client: socket.socket, folder: Path, terminal: Terminal, *, leaves: bool = False
) -> None:
    """Relays data between a terminal and conmon until the process exits. If ``leaves`` is true, the relay
    also stops when the terminal's input closes. ``folder`` holds conmon's control file.
    """
    loop = asyncio.get_running_loop()
    client.setblocking(False)

    async def write_input() -> None:
        while data := await terminal.read():
            for start in range(0, len(data), _CHUNK_SIZE):
                await loop.sock_sendall(client, data[start : start + _CHUNK_SIZE])
        client.shutdown(socket.SHUT_RDWR if leaves else socket.SHUT_WR)

    async def forward_resizes() -> None:
        while (size := await terminal.wait_for_resize()) is not None:
            resize_terminal(folder, *size)

    async with TaskOwner("attach", on_error=lambda *_: None) as tasks:
        # Without stdin, ``write_input`` would read EOF at once and close the container's stdin.
        if terminal.has_stdin:
            tasks.start(write_input(), name="input")
        if terminal.is_tty:
            tasks.start(forward_resizes(), name="size")
        while packet := await loop.sock_recv(client, _CHUNK_SIZE):
            await terminal.write(packet[1:], error=packet[0] == _STDERR)

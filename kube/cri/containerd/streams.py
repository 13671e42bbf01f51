"""Logs, exec, attach and port forwarding for containers behind a CRI socket.

The runtime has an HTTP server for streams. For each stream, CRI returns a URL that can be used once.
"""

import socket
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.streams import open_connection
from kube.base.unpatched import asyncio
from kube.cri.containerd.client import ContainerdClient
from kube.cri.containerd.messages import decode_first_protobuf_field
from kube.cri.containerd.runtime import CRIRuntime
from kube.cri.interface import ContainerState, RuntimeNotFoundError, RuntimeServiceError
from kube.cri.log_file import ContainerLogFile
from kube.cri.relay import PodPortRelay
from kube.cri.stream_client import (
    PORT_FORWARD_PROTOCOL,
    REMOTE_COMMAND_PROTOCOL,
    Dial,
    Streams,
    forward_port,
    open_spdy_channels,
    run_remote_command,
)
from kube.cri.streaming import ContainerLog, Terminal


class CRIStreams:
    """Implements StreamingService with CRI calls. ``dial`` opens a connection from the runtime's network
    namespace, where pod IPs are reachable.
    """

    def __init__(self, client: ContainerdClient, runtime: CRIRuntime, clock: Clock, dial: Dial) -> None:
        self._client = client
        self._runtime = runtime
        self._clock = clock
        self.dial = dial
        self._relay = PodPortRelay(dial)
        self._tasks = TaskOwner("CRI streams")

    async def aclose(self) -> None:
        await self._relay.aclose()
        await self._tasks.aclose()

    def container_log(self, container_id: str) -> ContainerLog:
        containers = self._runtime.containers
        if container_id not in containers:
            raise RuntimeNotFoundError(f"there is no container {container_id}")

        def is_running() -> bool:
            status = containers.get(container_id)
            return status is not None and status.state is not ContainerState.EXITED

        return ContainerLogFile(Path(containers[container_id].log_path), is_running, self._clock.sleep)

    async def exec(self, container_id: str, command: Sequence[str], terminal: Terminal) -> int:
        stdin, tty = terminal.has_stdin, terminal.is_tty
        stdout, stderr = True, not tty
        return await self._run_exec_or_attach_stream(
            terminal, "Exec", container_id, list(command), tty, stdin, stdout, stderr
        )

    async def attach(self, container_id: str, terminal: Terminal) -> None:
        stdin, tty = terminal.has_stdin, terminal.is_tty
        stdout, stderr = True, not tty
        await self._run_exec_or_attach_stream(terminal, "Attach", container_id, stdin, tty, stdout, stderr)

    async def _run_exec_or_attach_stream(self, terminal: Terminal, method: str, *arguments: object) -> int:
        url = decode_first_protobuf_field(
            str, await self._client.call(f"RuntimeService/{method}", *arguments)
        )
        try:
            async with open_spdy_channels(url, REMOTE_COMMAND_PROTOCOL, dial=self.dial) as channels:
                return await run_remote_command(channels, terminal)
        except TimeoutError:
            raise RuntimeServiceError(f"the runtime's streaming server does not respond at {url}") from None

    async def port_address(self, pod_uid: str, port: int) -> tuple[str, int]:
        sandbox = (await self._runtime.pod_status(pod_uid)).sandbox
        if sandbox is None:
            raise RuntimeNotFoundError(f"there is no sandbox of pod {pod_uid}")
        return await self._relay.get_local_address(
            sandbox.ips[0] if sandbox.ips else "127.0.0.1", port, pod_uid
        )

    def close_pod_ports(self, pod_uid: str) -> None:
        self._relay.forget_pod(pod_uid)

    async def connect(self, pod_uid: str, port: int) -> Streams:
        """Connects to a port of the pod. If nothing listens there, the returned reader raises RuntimeServiceError."""
        sandbox_id = self._runtime.sandboxes.get(pod_uid)
        if sandbox_id is None:
            raise RuntimeNotFoundError(f"there is no sandbox of pod {pod_uid}")
        response = await self._client.call("RuntimeService/PortForward", sandbox_id, [port])
        ours, theirs = socket.socketpair()
        reader, writer = await open_connection(sock=ours)
        self._tasks.start(
            self._forward_port(decode_first_protobuf_field(str, response), port, reader, theirs),
            name="port-forward",
        )
        return reader, writer

    async def _forward_port(
        self, url: str, port: int, client: asyncio.StreamReader, connection: socket.socket
    ) -> None:
        reader, writer = await open_connection(sock=connection)
        try:
            async with open_spdy_channels(url, PORT_FORWARD_PROTOCOL, dial=self.dial) as channels:
                await forward_port(channels, port, reader, writer)
        except (OSError, RuntimeServiceError) as error:
            client.set_exception(error)
        finally:
            writer.close()
            with suppress(OSError):
                await writer.wait_closed()

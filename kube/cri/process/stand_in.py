"""Substitutes an in-process coroutine, or a program at a network address, for a container's program.

The container itself runs a small shell script as PID 1, so that the pod has its usual namespaces. The script
passes the coroutine's output and exit code on to the container's log and status.
"""

import socket
from contextlib import ExitStack, suppress
from typing import Final

from msgspec.structs import replace

from kube.base.concurrency.tasks import TaskOwner
from kube.base.reserve_guard import GuardedListener
from kube.base.streams import open_connection
from kube.base.unpatched import asyncio
from kube.cri.interface import ContainerConfig, RuntimeServiceError
from kube.cri.local_sockets import connect_unix_socket
from kube.cri.log_file import GAP_NOTICE
from kube.cri.machine import NodeLinuxNamespaces
from kube.cri.oci.container import Container
from kube.cri.oci.records import SandboxRecord
from kube.cri.oci.sandbox import network_namespace
from kube.cri.programs.file_names import symlink_renamed_file_mounts
from kube.cri.programs.ports import LOOPBACK
from kube.cri.programs.rules import ImageRule
from kube.cri.programs.runner import HostProgramRunner
from kube.cri.programs.running import ContainerProcessOrTask
from kube.cri.relay import Streams, TCPProxy

SCRIPT: Final = (
    "sh",
    "-c",
    """
trap 'exit 143' TERM
while IFS= read -r line; do
    case $line in
        o*) printf '%s\\n' "${line#o}" ;;
        e*) printf '%s\\n' "${line#e}" >&2 ;;
        x*) exit "${line#x}" ;;
    esac
done
""",
)
"""The shell script that the container runs in place of the real program. It reads lines from stdin, whose
first character selects an action: ``o`` prints the rest to stdout, ``e`` prints it to stderr, and ``x`` exits
with it as the exit code.
"""


async def forward_localhost_port(machine: NodeLinuxNamespaces, sandbox: SandboxRecord, port: int) -> TCPProxy:
    """Leads a port of the pod's ``localhost`` to the host's. Raises OSError."""
    namespace = "" if sandbox.config.host_network else network_namespace(sandbox.status.id)
    with ExitStack() as on_failure:
        opened = on_failure.enter_context(await machine.open_socket(socket.AF_INET, namespace=namespace))
        opened.setsockopt(
            socket.SOL_SOCKET, socket.SO_REUSEPORT, 1
        )  # the pod's other containers may have it too
        opened.bind((LOOPBACK, port))
        proxy = TCPProxy(f"port {port}", lambda _: open_connection("localhost", port))
        await proxy.start_accepting(GuardedListener(opened))
        on_failure.pop_all()
    return proxy


class ExternalProgramBridge:
    """Lets a coroutine or an external program act as the process of ``container``. The container itself only
    runs a placeholder shell script (``SCRIPT``).
    """

    def __init__(
        self, machine: NodeLinuxNamespaces, programs: HostProgramRunner, container: Container
    ) -> None:
        self._machine = machine
        self._programs = programs
        self._container = container
        self._program: ContainerProcessOrTask | None = None
        self._pod_uid = ""
        self._passages: list[TCPProxy] = []
        # Ignore task errors, which are expected when the container exits.
        self._tasks = TaskOwner("stand-in", on_error=lambda *_: None)

    async def start(self, sandbox: SandboxRecord, config: ContainerConfig, rule: ImageRule) -> None:
        """Starts the coroutine, and opens the ports that the container declares. Raises RuntimeServiceError."""
        if rule.run is not None:
            client = connect_unix_socket(self._container.bundle / "attach")
            client.setblocking(False)
            mounts = [
                replace(mount, host_path=f"{self._machine.root}{mount.host_path}") for mount in config.mounts
            ]
            config = symlink_renamed_file_mounts(
                replace(config, mounts=tuple(mounts)), self._container.bundle
            )
            program = await self._programs.start(rule, sandbox.config, config, lambda _: None)
            self._program = program
            self._pod_uid = sandbox.config.uid
            self._tasks.start(self._stream_log_and_exit_code(client, program), name="log")
            self._tasks.start(self._kill_on_container_exit(client, program), name="end")
        if not sandbox.config.host_network:
            # Remove duplicates, because a port may be listed for both TCP and UDP.
            for port in dict.fromkeys(port for _, port in config.ports):
                await self._forward_pod_port_to_host(sandbox, rule, port)

    async def _forward_pod_port_to_host(self, sandbox: SandboxRecord, rule: ImageRule, port: int) -> None:
        """Listens in the pod's network and forwards connections to the program's port on the host."""

        async def connect_to_program_port() -> Streams:
            found = (
                rule.target if rule.address else await self._programs.resolve_port(sandbox.config.uid, port)
            )
            if found is None:
                raise RuntimeServiceError(f"no program of the pod listens at its port {port}")
            return await open_connection(*found)

        has_ipv6 = any(":" in ip for ip in sandbox.status.ips)
        # Listening on all addresses is safe, because the socket is in the pod's network namespace.
        family, host = (socket.AF_INET6, "::") if has_ipv6 else (socket.AF_INET, "0.0.0.0")
        opened = await self._machine.open_socket(family, namespace=network_namespace(sandbox.status.id))
        opened.bind((host, port))
        passage = TCPProxy(f"port {port}", lambda _: connect_to_program_port())
        self._passages.append(passage)
        await passage.start_accepting(GuardedListener(opened))

    async def _stream_log_and_exit_code(self, client: socket.socket, program: ContainerProcessOrTask) -> None:
        loop, log, number = asyncio.get_running_loop(), program.log, 0
        while await log.wait_for_line(number):
            if number < (start := log.available_line_range().start):
                await loop.sock_sendall(client, b"e" + GAP_NOTICE)
                number = start
                continue
            line = log.read_line(number)
            mark = b"e" if line.stream == "stderr" else b"o"
            await loop.sock_sendall(client, mark + line.text.rstrip(b"\n") + b"\n")
            number += 1
        log.trim_memory(0)  # the container's log file has the lines now
        await loop.sock_sendall(client, f"x{program.exit_code}\n".encode())

    async def _kill_on_container_exit(self, client: socket.socket, program: ContainerProcessOrTask) -> None:
        """Waits for the container to exit, and then kills the program. Any output that conmon sends meanwhile
        is discarded.
        """
        with client, suppress(OSError):
            while await asyncio.get_running_loop().sock_recv(client, 65536):
                pass
        program.kill()

    async def stop(self, seconds: float) -> None:
        """Cancels the coroutine and waits up to ``seconds`` for it to finish."""
        if self._program is not None:
            await self._program.stop(seconds)

    async def aclose(self) -> None:
        for passage in self._passages:
            await passage.aclose()
        if self._program is not None:
            self._program.kill()
        await self.stop(0)
        await self._tasks.aclose()
        pod = self._programs.pods.get(self._pod_uid)
        if pod is not None and not pod.programs:
            self._programs.remove_pod(pod.uid)
            self._programs.directories.remove_pod(pod.uid)

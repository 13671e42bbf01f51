"""Scripted logs, exec and attach for simulated containers."""

import asyncio
import sys
from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING, Final

from kube.base.clock import Clock
from kube.base.on_demand import LazyModule
from kube.base.process.descriptors import are_file_descriptors_scarce, describe_shortage
from kube.cri.interface import RuntimeServiceError
from kube.cri.simulated.runtime import SimulatedRuntime
from kube.cri.streaming import ContainerLog, Terminal

if TYPE_CHECKING:
    from kube.cri.simulated import scripted_commands, scripted_log
else:
    scripted_commands = LazyModule("kube.cri.simulated.scripted_commands")
    scripted_log = LazyModule("kube.cri.simulated.scripted_log")

_ARCHIVE_SCRIPT: Final = """
import sys, tarfile
try:
    with tarfile.open(fileobj=sys.stdout.buffer, mode="w|") as archive:
        archive.add(*sys.argv[1:])
except OSError as error:
    sys.exit(f"tar: {sys.argv[2]}: {error.strerror}")
"""


class SimulatedStreams:
    """Implements StreamingService."""

    def __init__(self, runtime: SimulatedRuntime, clock: Clock) -> None:
        self._runtime = runtime
        self._clock = clock
        self.port_address = runtime.port_address
        self.dial = asyncio.open_connection

    def container_log(self, container_id: str) -> ContainerLog:
        if (log := self._runtime.find_program_log(container_id)) is not None:
            return log
        container = self._runtime.get_container(container_id)
        behaviour = container.behaviour
        script = scripted_log.SimulatedLogSchedule(behaviour.output)
        if behaviour.logs:
            script = scripted_log.build_periodic_log_schedule(
                behaviour.logs, behaviour.log_interval, behaviour.log_repeat
            )
        return scripted_log.ScriptedLog(
            script,
            status=lambda: container.status,
            now=self._clock.now,
            pause=partial(self._runtime.sleep_until_exit, container),
        )

    async def exec(self, container_id: str, command: Sequence[str], terminal: Terminal) -> int:
        container = self._runtime.get_container(container_id)
        if container.program is not None and container.program.execute is not None:
            if terminal.has_stdin and terminal.is_tty:
                raise RuntimeServiceError(
                    "a host image on a simulated node has no terminal: leave out -t, or use --runtime process"
                )
            if are_file_descriptors_scarce():
                raise RuntimeServiceError(describe_shortage())
            read = terminal.read if terminal.has_stdin else None
            return await container.program.execute(
                _adapt_kubectl_cp(command),
                read,
                lambda data, stream: terminal.write(data, error=stream == "stderr"),
            )
        answers = container.behaviour.exec
        return await scripted_commands.replay_scripted_command(
            answers, command, terminal, self._clock.sleep, has_program=container.program is not None
        )

    def close_pod_ports(self, pod_uid: str) -> None:
        """Does nothing, because this class opens no ports. If a host program runs for a simulated pod, that
        program opens and closes its own ports.
        """

    async def connect(self, pod_uid: str, port: int) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        return await asyncio.open_connection(*await self.port_address(pod_uid, port))

    async def attach(self, container_id: str, terminal: Terminal) -> None:
        """Streams new log lines to the client and ignores its input."""
        log = self.container_log(container_id)
        number = log.available_line_range().stop
        while await log.wait_for_line(number):
            number = max(number, log.available_line_range().start)
            await terminal.write(log.read_line(number).text)
            number += 1


def _adapt_kubectl_cp(command: Sequence[str]) -> Sequence[str]:
    """A mount path is rewritten to the volume's directory, but kubectl expects the original one in the archive."""
    match command:
        case ["tar", "cf", "-", path] if path.startswith("/") and not getattr(sys, "frozen", False):
            return sys.executable, "-I", "-S", "-c", _ARCHIVE_SCRIPT, path, path.lstrip("/")
    return command

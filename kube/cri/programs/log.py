"""The in-memory log of a container's program, and the ``PodProgram`` object for coroutines that run as containers."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from pathlib import Path
from typing import Final, Literal, NamedTuple

from kube.cri.interface import ContainerConfig, PodSandboxConfig
from kube.cri.streaming import LogLine

MAX_LOG_BYTES: Final = 10 * 1024 * 1024
"""The maximum size of a log. The oldest lines are dropped beyond it, as in the kubelet's log rotation."""
MAX_LINE: Final = 16 * 1024
"""The maximum length of a log line. Longer lines are split, as in container runtimes."""
_LINE_OVERHEAD_BYTES: Final = 128
"""The memory overhead per line, in bytes."""


class HostProgramContainerLog:
    """Keeps the output of one program. Implements ContainerLog."""

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self._lines: list[LogLine] = []
        self._start = 0
        self._size = 0
        self._is_complete = False
        self._changed = asyncio.Event()

    def available_line_range(self) -> range:
        return range(self._start, self._start + len(self._lines))

    def read_line(self, number: int) -> LogLine:
        return self._lines[number - self._start]

    async def wait_for_line(self, number: int) -> bool:
        while number >= self._start + len(self._lines):
            if self._is_complete:
                return False
            self._changed.clear()
            await self._changed.wait()
        return True

    def write(self, text: bytes, stream: Literal["stdout", "stderr"] = "stdout") -> None:
        """Appends a line, or a partial line if ``text`` has no trailing newline."""
        for start in range(0, len(text), MAX_LINE):
            part = text[start : start + MAX_LINE]
            self._lines.append(LogLine(self._now(), part, stream))
            self._size += len(part) + _LINE_OVERHEAD_BYTES
        while self._size > MAX_LOG_BYTES:
            old = self._lines[: len(self._lines) // 8 + 1]
            del self._lines[: len(old)]
            self._start += len(old)
            self._size -= sum(len(line.text) + _LINE_OVERHEAD_BYTES for line in old)
        self._changed.set()

    def mark_complete(self) -> None:
        """Marks the log as complete after the program has exited."""
        self._is_complete = True
        self._changed.set()


class PodProcessLaunchHooks(NamedTuple):
    """Callbacks for starting a pod's process outside the runtime.

    For example, ``kube shake`` starts the operator under test this way.
    """

    command: Callable[[Sequence[str]], list[str]]
    """A function that appends the container's arguments to a command. It raises RuntimeServiceError on failure."""
    adopt: Callable[[int], None]
    """Registers the PID of the started process, which must be a session leader."""
    address: Callable[[int], Awaitable[tuple[str, int] | None]]
    """Returns the host address for a pod port, or None if the process is not listening."""


class PodProgram:
    """The object passed to a Python coroutine function that runs in place of a container. It gives access to
    the pod's environment, ports, files and log.
    """

    def __init__(
        self,
        pod: PodSandboxConfig,
        container: ContainerConfig,
        environment: Mapping[str, str],
        port: Callable[[int], int],
        log: HostProgramContainerLog,
        *,
        launch: PodProcessLaunchHooks | None = None,
    ) -> None:
        self.launch = launch
        """The callbacks for launching the pod's process. They are not part of the public API and may change."""
        self.name = pod.name
        """The pod's name."""
        self.namespace = pod.namespace
        """The pod's namespace."""
        self.container = container.name
        """The name of the container that the coroutine stands in for."""
        self.args: Sequence[str] = container.args
        """The container's `args`, without its `command`."""
        self.environment = environment
        """The container's environment variables, plus those needed to reach the API server."""
        self._mounts = {mount.container_path: mount.host_path for mount in container.mounts}
        self._port = port
        self._log = log

    def port(self, number: int) -> int:
        """Returns the port on 127.0.0.1 to listen on for the pod's port ``number``."""
        return self._port(number)

    def path(self, path: str) -> Path:
        """Returns the host path for a mounted path in the container. Raises KeyError if it is not mounted."""
        for mounted, folder in self._mounts.items():
            if path == mounted or path.startswith(f"{mounted}/"):
                return Path(folder + path.removeprefix(mounted))
        raise KeyError(path)

    def log(self, line: str) -> None:
        """Appends a line to the container's log, which ``kubectl logs`` shows."""
        self._log.write(f"{line}\n".encode(errors="backslashreplace"))

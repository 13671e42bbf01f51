"""The log of a program, and the description of its pod that a coroutine gets."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from pathlib import Path
from typing import Final, Literal, NamedTuple

from kube.cri.interface import ContainerConfig, PodSandboxConfig
from kube.cri.streaming import LogLine

MAX_LOG_BYTES: Final = 10 * 1024 * 1024
"""Beyond this size the oldest lines are dropped, as when a kubelet rotates the files."""
MAX_LINE: Final = 16 * 1024
"""Longer lines are split, as container runtimes split them."""
_LINE_BYTES: Final = 128
"""The memory that a line takes beside its text."""


class ProgramLog:
    """Keeps the output of one program. Implements ContainerLog."""

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self._lines: list[LogLine] = []
        self._start = 0
        self._size = 0
        self._is_complete = False
        self._changed = asyncio.Event()

    def lines(self) -> range:
        return range(self._start, self._start + len(self._lines))

    def line(self, number: int) -> LogLine:
        return self._lines[number - self._start]

    async def wait(self, number: int) -> bool:
        while number >= self._start + len(self._lines):
            if self._is_complete:
                return False
            self._changed.clear()
            await self._changed.wait()
        return True

    def write(self, text: bytes, stream: Literal["stdout", "stderr"] = "stdout") -> None:
        """Add a line, or a part of one if it does not end with a line break."""
        for start in range(0, len(text), MAX_LINE):
            part = text[start : start + MAX_LINE]
            self._lines.append(LogLine(self._now(), part, stream))
            self._size += len(part) + _LINE_BYTES
        while self._size > MAX_LOG_BYTES:
            old = self._lines[: len(self._lines) // 8 + 1]
            del self._lines[: len(old)]
            self._start += len(old)
            self._size -= sum(len(line.text) + _LINE_BYTES for line in old)
        self._changed.set()

    def complete(self) -> None:
        """Add no more lines, because the program has ended."""
        self._is_complete = True
        self._changed.set()


class Launch(NamedTuple):
    """For a coroutine that starts the pod's process itself, as ``kube shake`` does in order to kill and restart it."""

    command: Callable[[Sequence[str]], list[str]]
    """Completes a command as that of a rule. Raises RuntimeServiceError."""
    adopt: Callable[[int], None]
    """Takes the id of the process, which leads a session."""
    address: Callable[[int], Awaitable[tuple[str, int] | None]]
    """Where the process listens for a port of the pod, or None."""


class PodProgram:
    """The pod for which a coroutine runs: ``async def answer(pod: PodProgram)``."""

    def __init__(
        self,
        pod: PodSandboxConfig,
        container: ContainerConfig,
        environment: Mapping[str, str],
        port: Callable[[int], int],
        log: ProgramLog,
        *,
        launch: Launch | None = None,
    ) -> None:
        self.launch = launch
        """Not public: it may change."""
        self.name = pod.name
        self.namespace = pod.namespace
        self.container = container.name
        self.args: Sequence[str] = container.args
        self.environment = environment
        """The container's variables, and those that lead to the API server."""
        self._mounts = {mount.container_path: mount.host_path for mount in container.mounts}
        self._port = port
        self._log = log

    def port(self, number: int) -> int:
        """The port of 127.0.0.1 at which to listen for the pod's port ``number``."""
        return self._port(number)

    def path(self, path: str) -> Path:
        """The file of this host that is mounted at a path of the container. Raises KeyError."""
        for mounted, folder in self._mounts.items():
            if path == mounted or path.startswith(f"{mounted}/"):
                return Path(folder + path.removeprefix(mounted))
        raise KeyError(path)

    def log(self, line: str) -> None:
        """Append a line to the container's log, which ``kubectl logs`` shows."""
        self._log.write(f"{line}\n".encode())

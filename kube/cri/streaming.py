"""Interfaces for container logs, exec, attach and port forwarding.

In CRI v1, a runtime serves streams over HTTP and writes logs to files. Here, streams and logs are Python
objects, so that simulated containers need no server or files. ``kube.cri.log_file`` reads the log files
of real containers.
"""

from collections.abc import Awaitable, Callable, Sequence
from typing import Literal, NamedTuple, Protocol, runtime_checkable

from kube.base.unpatched import asyncio


class LogLine(NamedTuple):
    """One log line. ``time`` is in seconds since the epoch. ``text`` ends with a newline, unless the next
    line continues it.
    """

    time: float
    text: bytes
    stream: Literal["stdout", "stderr"] = "stdout"


class ContainerLog(Protocol):
    """The log of one run of a container. Lines are numbered from 0 in chronological order."""

    def available_line_range(self) -> range:
        """Returns the range of line numbers that can be read now. The oldest lines may have been dropped."""

    def read_line(self, number: int) -> LogLine: ...

    async def wait_for_line(self, number: int) -> bool:
        """Waits until the line with this number exists. Returns False if the container has exited without
        writing it.
        """


@runtime_checkable
class ClosableLog(ContainerLog, Protocol):
    """A log that keeps a file open after the first read. The reader must close it."""

    def close(self) -> None: ...


class Terminal(Protocol):
    """The client end of an exec or attach session."""

    @property
    def is_tty(self) -> bool: ...

    @property
    def has_stdin(self) -> bool:
        """Whether the client sends standard input. Otherwise `read` returns b"" immediately."""

    async def read(self) -> bytes:
        """Returns the next chunk of stdin, or b"" at EOF."""

    async def write(self, data: bytes, *, error: bool = False) -> None:
        """Writes to stdout, or to stderr if ``error`` is true. Waits while the client is slow, and raises
        ConnectionError if the client has disconnected.
        """

    async def wait_for_resize(self) -> tuple[int, int] | None:
        """Waits until the client resizes its terminal. Returns the width and height in characters, or None if
        the size will not change again.
        """


Run = Callable[[Terminal], Awaitable[int]]
"""Runs a command attached to a terminal and returns its exit code."""


class StreamingService(Protocol):
    """Logs, exec, attach and port forwarding for one node's containers. All methods may raise RuntimeServiceError."""

    def container_log(self, container_id: str) -> ContainerLog: ...

    async def exec(self, container_id: str, command: Sequence[str], terminal: Terminal) -> int:
        """Runs a command in a container and returns its exit code. After a cancellation, a process runs on unless it has a TTY."""

    async def port_address(self, pod_uid: str, port: int) -> tuple[str, int]:
        """Returns the host and port at which this process can reach a pod's port. Connections from other
        processes may be rejected.
        """

    def close_pod_ports(self, pod_uid: str) -> None:
        """Closes the ports that ``port_address`` opened for a pod that has terminated."""

    async def connect(self, pod_uid: str, port: int) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Connects to a TCP port from inside the pod's network, so that localhost-only ports work. May also
        raise OSError.
        """

    async def dial(self, host: str, port: int) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Connects to a TCP address from the node's network, where pod IPs are reachable. Raises OSError or
        RuntimeServiceError.
        """

    async def attach(self, container_id: str, terminal: Terminal) -> None:
        """Attaches the terminal to the container's main process until it exits."""

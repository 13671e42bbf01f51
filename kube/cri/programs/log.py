"""The in-memory log of a container's program."""

import asyncio
import threading
from collections.abc import Callable
from typing import Final, Literal, Self

import msgspec

from kube.cri.streaming import LogLine

MAX_LOG_BYTES: Final = 10 * 1024 * 1024
"""The maximum size of a log. The oldest lines are dropped beyond it, as in the kubelet's log rotation."""
MAX_LINE: Final = 16 * 1024
"""The maximum length of a log line. Longer lines are split, as in container runtimes."""
_LINE_OVERHEAD_BYTES: Final = 128
"""The memory overhead per line, in bytes."""

Stream = Literal["stdout", "stderr"]


class HostProgramContainerLog:
    """Keeps the output of one program. Implements ContainerLog."""

    def __init__(self, now: Callable[[], float]) -> None:
        self.on_line: Callable[[bytes], None] = lambda _: None
        self._now = now
        self._lines: list[LogLine] = []
        self._start = 0
        self._size = 0
        self._is_complete = False
        self._changed = asyncio.Event()
        self._loop = asyncio.get_running_loop()
        self._thread = threading.get_ident()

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

    def write(self, text: bytes, stream: Stream = "stdout") -> None:
        """Appends a line, or a partial line if ``text`` has no trailing newline."""
        for start in range(0, len(text), MAX_LINE):
            part = text[start : start + MAX_LINE]
            self._lines.append(LogLine(self._now(), part, stream))
            self.on_line(part)
            self._size += len(part) + _LINE_OVERHEAD_BYTES
        while self._size > MAX_LOG_BYTES:
            old = self._lines[: len(self._lines) // 8 + 1]
            del self._lines[: len(old)]
            self._start += len(old)
            self._size -= sum(len(line.text) + _LINE_OVERHEAD_BYTES for line in old)
        self._changed.set()

    def write_lines(self, text: str, stream: Stream = "stdout") -> None:
        """Appends text as ``print`` would, from any thread. Code that outlives its container can't add to the log."""
        if self._is_complete:
            return
        if threading.get_ident() != self._thread:
            self._loop.call_soon_threadsafe(self.write_lines, text, stream)
        else:
            for line in text.split("\n"):
                self.write(f"{line}\n".encode(errors="backslashreplace"), stream)

    def mark_complete(self) -> None:
        """Marks the log as complete after the program has exited."""
        self._is_complete = True
        self._changed.set()

    def encode(self) -> bytes:
        return msgspec.msgpack.encode([(line.time, line.text, line.stream) for line in self._lines])

    @classmethod
    def decode(cls, data: bytes) -> Self:
        """Returns the complete log that ``encode`` has saved. Raises msgspec.DecodeError."""
        log = cls(float)
        lines = msgspec.msgpack.decode(data, type=list[tuple[float, bytes, Stream]])
        log._lines = [LogLine(*each) for each in lines]
        log.mark_complete()
        return log


async def copy_to_log(stream: asyncio.StreamReader, log: HostProgramContainerLog, name: Stream) -> None:
    rest = b""
    while data := await stream.read(MAX_LINE):
        *lines, rest = (rest + data).split(b"\n")
        for line in lines:
            log.write(line + b"\n", name)
        if len(rest) >= MAX_LINE:
            log.write(rest, name)
            rest = b""
    log.write(rest, name)

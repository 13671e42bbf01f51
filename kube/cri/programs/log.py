"""The log of a container's program."""

import threading
from collections.abc import Callable
from typing import Final, Literal
from weakref import WeakSet

from kube.base.unpatched import asyncio
from kube.cri.programs.log_files import MAX_CHUNK_LINES, MAX_FILES, KeptFile, LogFiles
from kube.cri.streaming import LogLine

MAX_LOG_BYTES: Final = 10 * 1024 * 1024
"""The most memory for a log that has no files, or can't write them. The oldest lines are dropped beyond it."""
BUFFER_BYTES: Final = 64 * 1024
MAX_LINE: Final = 16 * 1024
"""The maximum length of a log line. Longer lines are split, as in container runtimes."""
_LINE_OVERHEAD_BYTES: Final = 128
"""The memory overhead per line, in bytes."""

Stream = Literal["stdout", "stderr"]


class HostProgramContainerLog:
    """Keeps the output of one program. Implements ContainerLog. With ``files``, memory has only the newest lines."""

    def __init__(self, now: Callable[[], float], files: LogFiles | None = None) -> None:
        self.files = files
        self.readers: WeakSet[LogReader] = WeakSet()
        self.on_error: Callable[[OSError], None] = lambda _: None
        self.on_line: Callable[[bytes], None] = lambda _: None
        self._now = now
        self._lines: list[LogLine] = []
        self._start = 0
        """The number of the first line in memory."""
        self._size = 0
        self._bytes_since_flush = 0
        self._last_read: tuple[int, list[LogLine]] = 0, []
        self._is_complete = False
        self._changed = asyncio.Event()
        self._loop = asyncio.get_running_loop()
        self._thread = threading.get_ident()
        if files is not None:
            files.before_removal = self._offer_file

    def available_line_range(self) -> range:
        return range(self._start if self.files is None else self.files.start, self._start + len(self._lines))

    def read_line(self, number: int) -> LogLine:
        first, lines = self._last_read
        if not first <= number < first + len(lines):
            first, lines = self._last_read = self.read_chunk(number)
        return lines[number - first]

    def read_chunk(self, number: int) -> tuple[int, list[LogLine]]:
        """Like ``LogFiles.read_chunk``, but also for the lines in memory."""
        if self.files is None or number >= self._start:
            return number, [self._lines[number - self._start]]
        return self.files.read_chunk(number)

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
            self._bytes_since_flush += len(part) + _LINE_OVERHEAD_BYTES
            if self._bytes_since_flush >= BUFFER_BYTES:
                self.flush()
        self.trim_memory(MAX_LOG_BYTES)
        self._changed.set()

    def flush(self) -> None:
        """Moves the lines from memory to the files. An empty log gets a file too."""
        self._bytes_since_flush = 0
        try:
            while self.files is not None:
                lines = self._lines[:MAX_CHUNK_LINES]
                self.files.append(lines)
                self._drop_lines(len(lines))
                if not self._lines:
                    return
        except OSError as error:
            self.on_error(error)

    def trim_memory(self, size: int) -> None:
        while self._size > size:
            self._drop_lines(len(self._lines) // 8 + 1)
            if self.files is not None:  # a log has no gaps, so the older lines go too
                self.files.remove_oldest()
                self.files.stop = self._start

    def _drop_lines(self, count: int) -> None:
        self._size -= _weigh(self._lines[:count])
        del self._lines[:count]
        self._start += count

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
        self.on_line = lambda _: None
        self._changed.set()

    def open(self) -> LogReader:
        """The caller must close the reader. The first one indexes the files of an earlier process."""
        if self.files is not None and self._is_complete and not self._start and not self._lines:
            self.files.load_index()
            self._start = self.files.stop
        self.readers.add(reader := LogReader(self))
        return reader

    def _offer_file(self, number: int) -> None:
        if self.readers and self.files is not None and (file := self.files.keep(number)) is not None:
            for reader in self.readers:
                reader.keep(file)

    def detach_readers(self) -> None:
        """Lets the current readers finish without the log's folder, which is about to be removed."""
        if self.readers and self.files is not None:
            self.flush()
            for number in sorted(self.files.sizes):
                self._offer_file(number)
            for reader in self.readers:
                reader.shared_from = self._start

    def remove_files(self, notice: str) -> None:
        """Readers that have not reached the end get the notice, so that the log never looks complete."""
        if self.files is None:
            return
        self.files.remove_oldest()
        self.files = None
        self._last_read = 0, []
        self._start -= 1
        self._lines.insert(0, LogLine(self._now(), f"[{notice}]\n".encode(), "stderr"))
        self._size += _weigh(self._lines[:1])


class LogReader:
    """One reader's view of a log. Implements ClosableLog.

    It keeps the files that it has not read when they are removed, as the kubelet's readers do. So that a stalled
    reader can't fill the disk, it keeps only as many as the log had lines in when it was opened.
    """

    def __init__(self, log: HostProgramContainerLog) -> None:
        self.wait_for_line = log.wait_for_line
        self.shared_from = 0
        """Earlier lines must not be read from the log itself."""
        self._log = log
        self._start = self._position = log.available_line_range().start
        self._kept: list[KeptFile] = []
        self._chunk: tuple[int, list[LogLine]] = 0, []

    def available_line_range(self) -> range:
        return range(self._start, self._log.available_line_range().stop)

    def read_line(self, number: int) -> LogLine:
        """For a line that is gone, returns an empty one, and moves the start of the range past the gap."""
        if self._kept and number == self._position + 1 and self._kept[0].lines.stop <= self._position:
            del self._kept[0]
        self._position = number
        first, lines = self._chunk
        if not first <= number < first + len(lines):
            kept = next((each for each in self._kept if number < each.lines.stop), None)
            start = (
                max(self._log.available_line_range().start, self.shared_from)
                if kept is None
                else kept.lines.start
            )
            if number < start:
                self._start = start
                return LogLine(0.0, b"")
            first, lines = self._chunk = (kept or self._log).read_chunk(number)
        return lines[number - first]

    def keep(self, file: KeptFile) -> None:
        if self._position < file.lines.stop and len(self._kept) <= MAX_FILES:
            self._kept.append(file)

    def close(self) -> None:
        self._log.readers.discard(self)
        self._kept.clear()


def _weigh(lines: list[LogLine]) -> int:
    return sum(len(line.text) + _LINE_OVERHEAD_BYTES for line in lines)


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

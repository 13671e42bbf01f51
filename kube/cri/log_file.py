"""Reads the log file of a container while the runtime writes it.

The file has the CRI log format: ``2016-10-06T00:17:09.669794202Z stdout F a line``. A line tagged ``P``
instead of ``F`` is partial and continues on the next line.
"""

import os
from array import array
from collections.abc import Awaitable, Callable
from contextlib import suppress
from datetime import datetime
from io import FileIO
from pathlib import Path
from typing import Final

from kube.cri.streaming import LogLine

POLL_INTERVAL: Final = 0.05
"""The polling interval for new lines, in seconds."""
GAP_NOTICE: Final = b"[lines are missing here: they were removed from the log before they were read]\n"
_CHUNK_SIZE: Final = 1 << 20


class ContainerLogFile:
    """Reads a container's log file (implements ClosableLog). Line numbers continue across log rotation.

    The ``is_running`` callback returns whether the container may still write to the log. ``sleep`` is the
    clock's sleep method.
    """

    def __init__(
        self, path: Path, is_running: Callable[[], bool], sleep: Callable[[float], Awaitable[None]]
    ) -> None:
        self._path = path
        self._is_running = is_running
        self._sleep = sleep
        self._file: FileIO | None = None
        self._first = 0
        """The line number of the first line in the current file."""
        self._ends = array("q", (0,))
        """Byte offsets of line boundaries: 0, followed by the end of each complete line."""
        self._bytes_read = 0

    def close(self) -> None:
        """Closes the file. Safe to call more than once."""
        if self._file is not None:
            self._file.close()
            self._file = None

    __del__ = close

    def _open(self) -> None:
        self.close()
        with suppress(FileNotFoundError):  # the runtime creates the file on the first output
            self._file = FileIO(self._path)

    def _read_at(self, start: int, size: int) -> bytes:
        if self._file is None:
            return b""
        self._file.seek(start)
        return self._file.read(size)

    def available_line_range(self) -> range:
        if self._file is None:
            self._open()
        while piece := self._read_at(self._bytes_read, _CHUNK_SIZE):
            at = -1
            while (at := piece.find(b"\n", at + 1)) >= 0:
                self._ends.append(self._bytes_read + at + 1)
            self._bytes_read += len(piece)
        return range(self._first, self._first + len(self._ends) - 1)

    def read_line(self, number: int) -> LogLine:
        index = number - self._first
        start, end = self._ends[index], self._ends[index + 1]
        moment, stream, tag, text = (self._read_at(start, end - start).split(b" ", 3) + [b""] * 3)[:4]
        if tag.startswith(b"P"):
            text = text.removesuffix(b"\n")
        return LogLine(_parse_timestamp(moment), text, "stderr" if stream == b"stderr" else "stdout")

    async def wait_for_line(self, number: int) -> bool:
        while True:
            was_running = self._is_running()
            if number < self.available_line_range().stop:
                return True
            if self._is_rotated():
                # Skipping a line number tells the reader that it has missed a whole file.
                self._first += len(self._ends) - 1 + self._has_missed_a_file()
                self._ends, self._bytes_read = array("q", (0,)), 0
                self._open()
            elif not was_running:
                return False
            else:
                await self._sleep(POLL_INTERVAL)

    def _has_missed_a_file(self) -> bool:
        """Each rotation compresses the files of earlier ones, which removes them."""
        return self._file is not None and os.fstat(self._file.fileno()).st_nlink == 0

    def _is_rotated(self) -> bool:
        """Returns whether the path now refers to a different file than the open one."""
        try:
            new = self._path.stat()
        except FileNotFoundError:
            return False
        if self._file is None:
            return True
        old = os.fstat(self._file.fileno())
        return (new.st_dev, new.st_ino) != (old.st_dev, old.st_ino)


def _parse_timestamp(moment: bytes) -> float:
    try:
        return datetime.fromisoformat(moment.decode()).timestamp()
    except ValueError:
        return 0.0

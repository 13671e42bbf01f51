"""Writes other programs' text to a terminal, which may stall."""

import os
import re
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from queue import SimpleQueue
from typing import Final

from kube.base.text import escape_for_terminal

_MAX_PENDING_CHARACTERS: Final = 4 << 20
_ENTRY_OVERHEAD: Final = 200
_DRAIN_SECONDS: Final = 1.0
_COLOUR_PATTERN: Final = re.compile(rb"\x1b\[[0-9;:]*m|\x1b\[0?K|\x1b\(B")


def to_printable(line: bytes) -> str:
    """Drops colours and escapes other control characters, so that a line can't move the cursor or forge another line."""
    text = _COLOUR_PATTERN.sub(b"", line).decode(errors="backslashreplace").rstrip("\r\n").expandtabs()
    return escape_for_terminal(text)


class BackgroundStderr:
    """Writes to standard error in a thread. While too much is pending, it drops lines, and later says how many."""

    def __init__(self) -> None:
        self._queue: SimpleQueue[tuple[Callable[[], None], int] | None] = SimpleQueue()
        self._lock = threading.Lock()
        self._pending = 0
        self._dropped = 0
        self._thread = threading.Thread(target=self._run, name="kube output", daemon=True)
        self._thread.start()

    def write(self, text: str) -> None:
        self.submit(partial(_write_to_stderr, text), len(text))

    def submit(self, write: Callable[[], None], size: int) -> None:
        """Calls a function that may block on the terminal, such as a logger's."""
        with self._lock:
            if self._pending > _MAX_PENDING_CHARACTERS:
                self._dropped += 1
                return
            self._pending += size + _ENTRY_OVERHEAD
        self._queue.put((write, size + _ENTRY_OVERHEAD))

    def _run(self) -> None:
        for write, size in iter(self._queue.get, None):
            write()
            with self._lock:
                self._pending -= size
                dropped = 0 if self._pending else self._dropped
                self._dropped -= dropped
            if dropped:
                _write_to_stderr(
                    f"{dropped} lines were left out, because the terminal was too slow: see kubectl logs\n"
                )

    def close(self) -> None:
        """Blocks for up to a second."""
        self._queue.put(None)
        self._thread.join(_DRAIN_SECONDS)


def _write_to_stderr(text: str) -> None:
    stream = sys.stderr
    is_replaced = stream is not sys.__stderr__
    with suppress(OSError, ValueError, AttributeError):  # it may be closed, or None
        if is_replaced or (os.name == "nt" and stream.isatty()):
            stream.write(text)
            return
        # A thread that is stuck in the buffered stream would hold its lock, and make Python abort at exit.
        data = text.encode(stream.encoding, "backslashreplace")
        while data:
            data = data[os.write(stream.fileno(), data) :]

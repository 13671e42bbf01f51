"""Breaks the deadlock that occurs when a test blocks its event loop while waiting for a server on the same loop."""

import selectors
import socket
import sys
import threading
import traceback
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final, Self

from kube.base.unpatched import asyncio

CHECK_INTERVAL_SECONDS: Final = 0.1
"""Seconds between checks."""
MAX_BLOCKED_CHECKS: Final = 100
"""If a request waits on the blocked event loop for this many checks, its connection is closed."""
_DEBUGGER_FILE_NAMES: Final = ("bdb.py", "pydevd.py")
"""Debugger source files. One of them is on the stack if the loop is stopped at a breakpoint."""
_MAX_REPORTED_FRAMES: Final = 12
"""The number of innermost stack frames to report."""


class DeadlockWatchdog:
    """Breaks the deadlock when a test makes a blocking request to a server on its own event loop. Enter this
    context manager on that loop.

    A background thread closes the request's connection, so that the blocking call fails and the loop resumes.
    ``stack`` then shows where the loop was blocked.
    """

    def __init__(self, sockets: Callable[[], Sequence[socket.socket]]) -> None:
        self.stack = ""
        self._sockets = sockets
        self._loop = asyncio.get_running_loop()
        self._watched = threading.get_ident()
        self._ended = threading.Event()
        self._thread = threading.Thread(target=self._monitor_loop, name="kube watchdog", daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ended.set()
        self._thread.join()

    def _monitor_loop(self) -> None:
        while not self._ended.is_set():
            answered, checks = threading.Event(), 0
            self._loop.call_soon_threadsafe(answered.set)
            while not self._ended.wait(CHECK_INTERVAL_SECONDS) and not answered.is_set():
                ready = self._sockets_with_requests()
                checks += bool(ready)
                if ready and checks >= MAX_BLOCKED_CHECKS:
                    self._break_deadlock(ready)

    def _break_deadlock(self, ready: list[socket.socket]) -> None:
        frames = traceback.extract_stack(sys._current_frames()[self._watched])  # noqa: SLF001  # a documented function
        if not any(frame.filename.endswith(_DEBUGGER_FILE_NAMES) for frame in frames):
            self.stack = self.stack or "".join(traceback.format_list(frames[-_MAX_REPORTED_FRAMES:]))
            for each in ready:
                _force_socket_disconnect(each)

    def _sockets_with_requests(self) -> list[socket.socket]:
        # Ignore errors, because the event loop's thread may close a socket at any moment.
        with suppress(OSError, ValueError, KeyError), selectors.DefaultSelector() as selector:
            for each in self._sockets():
                selector.register(each.fileno(), selectors.EVENT_READ, each)
            return [key.data for key, _ in selector.select(0) if _has_pending_request(key.data)]
        return []


def _duplicate_socket(original: socket.socket) -> socket.socket:
    """Duplicates a socket, because event loops expose wrappers that can't send or receive."""
    copy = socket.fromfd(original.fileno(), original.family, original.type)
    copy.setblocking(False)
    return copy


def _has_pending_request(readable: socket.socket) -> bool:
    """Returns whether a readable socket has a request or a new connection waiting, rather than just having
    been closed by the client.
    """
    with _duplicate_socket(readable) as copy:
        try:
            return bool(copy.recv(1, socket.MSG_PEEK))
        except OSError as error:  # a listening socket fails here, and counts as having a connection waiting
            return not isinstance(error, ConnectionError | BlockingIOError)


def _force_socket_disconnect(ready: socket.socket) -> None:
    with suppress(OSError), _duplicate_socket(ready) as copy:
        try:
            copy.accept()[0].close()
        except OSError:  # not a listening socket, so shut down the connection
            copy.shutdown(socket.SHUT_RDWR)

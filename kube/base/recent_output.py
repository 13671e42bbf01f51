"""Keeps the last lines of pods' programs for the report of a test, whose clusters may stop first."""

import threading
from collections import deque
from typing import Final

from kube.base.terminal import to_printable

_MAX_LINES: Final = 10
_MAX_CONTAINERS: Final = 12


class RecentOutput:
    def __init__(self) -> None:
        self._lines: dict[str, deque[bytes]] = {}
        self._lock = threading.Lock()

    def add(self, container: str, line: bytes) -> None:
        with self._lock:
            lines = self._lines.pop(container, None) or deque(maxlen=_MAX_LINES)
            lines.append(line[:500])
            self._lines[container] = lines
            if len(self._lines) > _MAX_CONTAINERS:
                del self._lines[next(iter(self._lines))]

    def format(self) -> str:
        with self._lock:
            return "\n".join(
                f"{name} | {to_printable(line)}" for name, lines in self._lines.items() for line in lines
            )


RECORDERS: Final[list[RecentOutput]] = []
"""Only the pytest plugin adds one."""

"""Keeps the last lines of pods' programs, unused faults and simulated successes for the report of a test, whose
clusters may stop first.
"""

import threading
from collections import deque
from collections.abc import Callable
from typing import Final

from kube.base.terminal import to_printable

_MAX_LINES: Final = 10
_MAX_CONTAINERS: Final = 12


class RecentOutput:
    def __init__(self) -> None:
        self.unused_faults: list[str] = []
        self.simulated_successes: set[str] = set()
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

SIMULATED_SUCCESS_LISTENERS: Final[list[Callable[[str], None]]] = []
"""Each gets the name of every pod, or of its owner, that succeeds although its command was not run. Only the
owners of a process add one: the pytest plugin and ``kube up``.
"""
SIMULATED_SUCCESS_REMEDIES: Final = (
    "To run it, give its image a program, or use real containers. To choose its outcome, set the annotation "
    "sim.kube-actors.dev/exit-code. To make such pods fail, set strict: true in the simulation."
)

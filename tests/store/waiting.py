"""Waiting for conditions without an event, and measures of time that a busy or slow machine does not change."""

import asyncio
import os
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path


async def until(condition: Callable[[], bool], *, seconds: float = 60.0, pause: float = 0.0) -> None:
    """Check the condition after each turn of the event loop, or every ``pause`` seconds if another process
    fulfils it.
    """
    async with asyncio.timeout(seconds):
        while not condition():  # noqa: ASYNC110  # the condition has no event to wait for
            await asyncio.sleep(pause)


def open_descriptors() -> set[str]:
    return set() if sys.platform == "win32" else set(os.listdir("/dev/fd"))  # noqa: PTH208  # much faster


def slept() -> float:
    """A clock that stands still while this thread computes or waits for a core.

    It shows whether code has waited for a timer, such as a timeout or a lease, on a machine of any speed.
    """
    return time.monotonic() - time.thread_time() - _scheduled(Path("/proc/thread-self"))[1]


class IdleTime:
    """A stopwatch that stands still while a thread of this process or of the given ones computes or waits for a core.

    It is ``slept`` for several processes: a slow or busy machine does not add to it. Only Linux has the figures, so
    elsewhere it shows the wall time.
    """

    def __init__(self, *pids: int) -> None:
        self._folders = [Path(f"/proc/{pid}/task") for pid in ("self", *pids)]
        self._busy: dict[Path, float] = {}
        self._began = self._now()

    def seconds(self) -> float:
        """Call this often while a process may end, because the kernel then drops its figures."""
        return self._now() - self._began

    def _now(self) -> float:
        now = time.monotonic()
        for folder in self._folders:
            with suppress(FileNotFoundError, ProcessLookupError):
                for thread in folder.iterdir():
                    self._busy[thread] = sum(_scheduled(thread)) or self._busy.get(thread, 0.0)
        return now - sum(self._busy.values())


def sleeps_until_exit(process: subprocess.Popen[str], *, at_most: float) -> None:
    """Wait for a process that prints little. Fail as soon as its ``IdleTime`` reaches ``at_most`` seconds."""
    idle = IdleTime(process.pid)
    while process.poll() is None:
        assert idle.seconds() < at_most, f"{process.args} does not end"
        with suppress(subprocess.TimeoutExpired):
            process.wait(0.02)


def _scheduled(thread: Path) -> tuple[float, float]:
    """The seconds that a thread has run, and has waited for a core. Both are 0 if it has ended."""
    try:
        ran, ready, _ = (thread / "schedstat").read_text().split()
    except OSError, ValueError:
        return 0.0, 0.0
    return int(ran) / 1e9, int(ready) / 1e9

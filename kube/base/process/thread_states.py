"""Finds out whether another process is busy, or only waits for an event."""

import os
import sys
import threading
import time
from contextlib import suppress
from io import FileIO


class ThreadMonitor:
    """Reads the states of the threads of a process and its descendants. Callers ask many times a second, so the
    threads are listed again only after one of them has used the processor.
    """

    def __init__(self) -> None:
        self._pids: list[int] = []
        self._cpu_times: list[int] = []
        self._stat_files: list[str] = []

    def has_runnable(self, pid: int) -> bool:
        """Returns whether a thread other than the caller is runnable or waits for the disk. Only Linux tells."""
        if (times := [*map(_read_cpu_time, self._pids)]) != self._cpu_times or self._pids[:1] != [pid]:
            self._cpu_times, self._pids, self._stat_files = times, [pid], []
            for each in self._pids:  # the list grows during the loop
                with suppress(OSError):
                    for thread in os.listdir(f"/proc/{each}/task"):  # noqa: PTH208  # pathlib is much slower
                        self._stat_files.append(f"/proc/{each}/task/{thread}/stat")
                        self._pids += map(
                            int, _read_proc_file(f"/proc/{each}/task/{thread}/children").split()
                        )
        own = f"/proc/{pid}/task/{threading.get_native_id()}/stat"
        return any(
            _read_proc_file(each).rpartition(b")")[2][1:2] in (b"R", b"D")
            for each in self._stat_files
            if each != own
        )


def _read_cpu_time(pid: int) -> int:
    if sys.platform == "linux":
        with suppress(OSError):
            return time.clock_gettime_ns(~pid << 3 | 2)  # the ID that clock_getcpuclockid(3) returns
    return -1


def _read_proc_file(path: str) -> bytes:
    with suppress(OSError), FileIO(path) as file:
        return file.read(4096)
    return b""

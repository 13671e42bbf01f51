"""Finds all processes of a container, which has no cgroup or PID namespace on a simulated node.

A daemon leaves its process group and its parent, so each container has a mark that its descendants inherit.
The mark is an environment variable, but servers such as Redis overwrite their environment with their title.
So on Linux the launcher stores it in an obsolete resource limit, and on macOS it is also the name of an open file.
Windows has job objects instead.
"""

import os
import re
import sys
from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

import psutil

from kube.base.chance import SeededRandom
from kube.base.process.pids import descendants, kill_all
from kube.cri.programs.processes.launcher import MARK_LIMIT, MARK_VARIABLE

_USES_FILES: Final = sys.platform not in ("linux", "win32")


def create_mark() -> int:
    return 1 << 62 | SeededRandom.system().getrandbits(62)


@contextmanager
def open_mark_file(mark: int, directory: Path) -> Iterator[tuple[int, ...]]:
    """Yields the ``pass_fds`` of a new process. Raises OSError."""
    if not _USES_FILES:
        yield ()
        return
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    # The file is unreadable, so that a search or a backup can't open it and be taken for a member.
    descriptor = os.open(directory / f"{mark}.mark", os.O_WRONLY | os.O_CREAT, 0o200)
    try:
        yield (descriptor,)
    finally:
        os.close(descriptor)


def find_members(marks: Collection[int]) -> dict[int, set[int]]:
    """Returns the PIDs for each mark. Children count even if they have lost the mark, as after ``su``."""
    members: dict[int, set[int]] = {mark: set() for mark in marks}
    for pid in psutil.pids():
        with suppress(OSError, ValueError, psutil.Error):
            found = members.get(_read_mark(pid))
            if found is not None and pid not in found:
                found.update((pid, *descendants(pid)))
    return members


def kill_members(mark: int) -> None:
    """Repeats the search, because a member may have forked since it was found."""
    assert mark, "0 would match all processes without a mark"
    killed: set[int] = set()
    while os.name != "nt" and (found := (find_members([mark])[mark] | _find_by_file(mark)) - killed):
        kill_all(found)
        killed |= found


def _find_by_file(mark: int) -> set[int]:
    """Listing open files is slow, so this skips the processes that are older than the cluster or its watchdog."""
    found: set[int] = set()
    if sys.platform != "win32" and _USES_FILES:
        own = psutil.Process()
        for pid in psutil.pids():
            with suppress(OSError, psutil.Error):
                process = psutil.Process(pid)
                # The host has the file open while it starts a process, and may fork in that moment.
                if os.getsid(pid) == os.getsid(0) or process.create_time() < own.create_time():
                    continue
                if any(each.path.endswith(f"/{mark}.mark") for each in process.open_files()):
                    found.add(pid)
                    found.update(each.pid for each in process.children(recursive=True))
    return found


if sys.platform == "linux":
    import resource

    def _read_mark(pid: int) -> int:
        try:
            return resource.prlimit(pid, MARK_LIMIT)[0]
        except PermissionError:
            if os.geteuid():
                raise
        # In a container, root may kill the processes of other users, but not ask for their limits.
        found = re.search(r"Max file locks +(\d+)", Path(f"/proc/{pid}/limits").read_text())
        return int(found[1]) if found else 0

else:

    def _read_mark(pid: int) -> int:
        return int(psutil.Process(pid).environ().get(MARK_VARIABLE, 0))

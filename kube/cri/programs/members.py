"""Finds all processes of a container, which has no cgroup or PID namespace on a simulated node.

A daemon leaves its process group and its parent, so each container has a mark that its descendants inherit.
The mark is an environment variable. On Linux, the launcher also stores it in an obsolete resource limit,
because servers such as Redis overwrite their environment with their title. Windows has job objects instead.
"""

import os
import re
import sys
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path

import psutil

from kube.base.chance import SeededRandom
from kube.base.process.pids import descendants, kill_all
from kube.cri.programs.launcher import MARK_LIMIT, MARK_VARIABLE


def create_mark() -> int:
    return 1 << 62 | SeededRandom.system().getrandbits(62)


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
    killed: set[int] = set()
    while os.name != "nt" and (found := find_members([mark])[mark] - killed):
        kill_all(found)
        killed |= found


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

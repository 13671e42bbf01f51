"""Finds out how much memory this process may use."""

import math
import os
import sys
from contextlib import suppress
from pathlib import Path
from typing import Final

_CONTAINER_LIMITS: Final = ("/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes")


def get_memory_limit_bytes() -> float:
    """Returns the smallest of the machine's memory, the container's limit, and what ``ulimit -v`` leaves."""
    limits = [math.inf]
    if sys.platform != "win32":
        import resource  # noqa: PLC0415  # Windows lacks this module

        page = os.sysconf("SC_PAGE_SIZE")
        limits.append(os.sysconf("SC_PHYS_PAGES") * page)
        for path in _CONTAINER_LIMITS:
            with suppress(OSError, ValueError):  # the file is absent, or says "max"
                limits.append(int(Path(path).read_bytes()))
        address_space, statm = resource.getrlimit(resource.RLIMIT_AS)[0], Path("/proc/self/statm")
        if address_space != resource.RLIM_INFINITY and statm.exists():
            limits.append(address_space - int(statm.read_bytes().split()[0]) * page)
    return min(limits)

"""Finds out how much memory this process may use."""

import math
import os
import sys
from pathlib import Path

from kube.base.process.machine_size import get_machine_memory


def get_memory_limit_bytes() -> float:
    """Returns the smallest of the machine's memory, the container's limit, and what ``ulimit -v`` leaves."""
    limits = [math.inf]
    if sys.platform != "win32":
        import resource  # noqa: PLC0415  # Windows lacks this module

        page = os.sysconf("SC_PAGE_SIZE")
        limits.append(get_machine_memory())
        address_space, statm = resource.getrlimit(resource.RLIMIT_AS)[0], Path("/proc/self/statm")
        if address_space != resource.RLIM_INFINITY and statm.exists():
            limits.append(address_space - int(statm.read_bytes().split()[0]) * page)
    return min(limits)

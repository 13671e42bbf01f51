"""Measures the CPU time and the memory of processes."""

import re
import sys
import time
from contextlib import suppress
from pathlib import Path

lazy import psutil


def read_cpu_seconds(pid: int, *, with_children: bool = False) -> float:
    """``with_children`` adds those that the process has waited for. Returns 0 for a process that is gone."""
    with suppress(psutil.Error, OSError):
        times = psutil.Process(pid).cpu_times()
        own = read_cpu_clock(pid) if sys.platform == "linux" else times.user + times.system
        return own + times.children_user + times.children_system if with_children else own
    return 0.0


def read_cpu_clock(pid: int) -> float:
    """Is more exact than the ticks in /proc. Needs Linux. Raises OSError."""
    return float(time.clock_gettime(~pid << 3 | 2))  # the clock that clock_getcpuclockid(3) names


def read_resident_bytes(pid: int | None = None) -> int:
    """Returns 0 for a process that is gone. The default is this one."""
    with suppress(psutil.Error):
        return int(psutil.Process(pid).memory_info().rss)
    return 0


def read_memory_bytes(pid: int | str, *fields: str) -> int:
    """Adds fields of /proc, such as RssAnon, the peak VmHWM, or Pss, which divides each page among its users.
    Returns 0 outside of Linux, and for a process that is gone.
    """
    name = "smaps_rollup" if fields[0].startswith("Pss") else "status"
    with suppress(OSError):
        text = Path(f"/proc/{pid}/{name}").read_text(errors="replace")
        return 1024 * sum(map(int, re.findall(rf"(?m)^(?:{'|'.join(fields)}):\s+(\d+)", text)))
    return 0

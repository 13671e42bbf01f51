"""Build information and resource usage metrics for this process, named as in Prometheus' client libraries."""

import platform
import time
from collections.abc import Callable
from functools import cache
from mmap import PAGESIZE
from pathlib import Path
from typing import Final

from kube.base.metrics import Metrics, Reading
from kube.base.version import KUBERNETES_GIT_VERSION, KUBERNETES_MAJOR, KUBERNETES_MINOR, get_go_architecture

BUILD_INFO: Final = {
    "major": KUBERNETES_MAJOR,
    "minor": KUBERNETES_MINOR,
    "git_version": KUBERNETES_GIT_VERSION,
    "git_commit": "",
    "git_tree_state": "clean",
    "build_date": "1970-01-01T00:00:00Z",
    "go_version": f"python{platform.python_version()}",
    "compiler": platform.python_implementation().lower(),
    "platform": f"{platform.system().lower()}/{get_go_architecture()}",
}
"""The values that ``/version`` reports, keyed by metric label."""

_PROC_SELF: Final = Path("/proc/self")
_CLOCK_TICKS_PER_SECOND: Final = 100
"""Clock ticks per second in Linux's /proc files (USER_HZ)."""
_HELP_BY_METRIC: Final = {
    "process_cpu_seconds_total": "Seconds of processor time.",
    "process_resident_memory_bytes": "Resident memory.",
    "process_virtual_memory_bytes": "Virtual memory.",
    "process_start_time_seconds": "When the process started, in Unix time.",
    "process_open_fds": "Open files.",
    "process_max_fds": "Maximum number of open files.",
}


def add_build_info(metrics: Metrics) -> None:
    metrics.register_callback(
        "kubernetes_build_info",
        "The version, as labels.",
        lambda: [(tuple(BUILD_INFO.values()), 1.0)],
        labels=tuple(BUILD_INFO),
    )


def add_process_metrics(metrics: Metrics, *wanted: str) -> None:
    """Registers the ``wanted`` process metrics, or all by default. Systems without /proc report only CPU time."""
    reads: dict[str, Callable[[], float]] = {"process_cpu_seconds_total": time.process_time}
    if _PROC_SELF.exists():
        reads |= {
            "process_resident_memory_bytes": lambda: _read_statm_bytes(1),
            "process_virtual_memory_bytes": lambda: _read_statm_bytes(0),
            "process_start_time_seconds": _read_process_start_time,
            "process_open_fds": lambda: sum(1 for _ in (_PROC_SELF / "fd").iterdir()),
            "process_max_fds": _read_open_file_limit,
        }
    for name, read in reads.items():
        if wanted and name not in wanted:
            continue
        kind = "counter" if name.endswith("_total") else "gauge"
        metrics.register_callback(
            name, _HELP_BY_METRIC[name], _make_unlabeled_metric_callback(read), kind=kind
        )


def _make_unlabeled_metric_callback(read: Callable[[], float]) -> Callable[[], Reading]:
    return lambda: [((), read())]


def _read_statm_bytes(column: int) -> float:
    return int((_PROC_SELF / "statm").read_text().split()[column]) * PAGESIZE


def _read_open_file_limit() -> float:
    lines = (_PROC_SELF / "limits").read_text().splitlines()
    return float(next(line for line in lines if line.startswith("Max open files")).split()[3])


@cache
def _read_process_start_time() -> float:
    """Returns the process's start time as Unix time. The program name in /proc/self/stat may contain spaces,
    so fields are counted from after the name.
    """
    boot = next(line for line in Path("/proc/stat").read_text().splitlines() if line.startswith("btime"))
    ticks = int((_PROC_SELF / "stat").read_text().rpartition(")")[2].split()[19])
    return float(boot.split()[1]) + ticks / _CLOCK_TICKS_PER_SECOND

"""Build information and resource usage metrics for this process, named as in Prometheus' client libraries."""

import platform
import sys
import time
from collections.abc import Callable
from typing import Final

lazy import psutil

from kube.base.metrics import Metrics, Reading
from kube.base.process.descriptors import get_open_file_limit
from kube.base.process.usage import read_resident_bytes
from kube.base.version import KUBERNETES_GIT_VERSION, KUBERNETES_MAJOR, KUBERNETES_MINOR, get_go_architecture

BUILD_INFO: Final = frozendict(
    {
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
)
"""The values that ``/version`` reports, keyed by metric label."""

_HELP_BY_METRIC: Final = frozendict(
    {
        "process_cpu_seconds_total": "Seconds of processor time.",
        "process_resident_memory_bytes": "Resident memory.",
        "process_virtual_memory_bytes": "Virtual memory.",
        "process_start_time_seconds": "When the process started, in Unix time.",
        "process_open_fds": "Open files.",
        "process_max_fds": "Maximum number of open files.",
    }
)


def add_build_info(metrics: Metrics) -> None:
    metrics.register_callback(
        "kubernetes_build_info",
        "The version, as labels.",
        lambda: [(tuple(BUILD_INFO.values()), 1.0)],
        labels=tuple(BUILD_INFO),
    )


def add_process_metrics(metrics: Metrics, *wanted: str) -> None:
    """Registers the ``wanted`` process metrics, or all by default."""
    reads: dict[str, Callable[[], float]] = {
        "process_cpu_seconds_total": time.process_time,
        "process_resident_memory_bytes": read_resident_bytes,
        "process_virtual_memory_bytes": lambda: psutil.Process().memory_info().vms,
        "process_start_time_seconds": lambda: psutil.Process().create_time(),
    }
    if sys.platform != "win32":
        reads["process_open_fds"] = lambda: psutil.Process().num_fds()
        reads["process_max_fds"] = get_open_file_limit
    for name, read in reads.items():
        if wanted and name not in wanted:
            continue
        kind = "counter" if name.endswith("_total") else "gauge"
        metrics.register_callback(
            name, _HELP_BY_METRIC[name], _make_unlabeled_metric_callback(read), kind=kind
        )


def _make_unlabeled_metric_callback(read: Callable[[], float]) -> Callable[[], Reading]:
    return lambda: [((), read())]

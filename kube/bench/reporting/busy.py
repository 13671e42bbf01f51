"""Measures how much CPU other processes use during a benchmark, which affects all wall-clock times."""

import os
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

lazy import psutil

from kube.base.process.usage import read_cpu_seconds

LIMIT = 0.15
"""The machine counts as busy if other processes use a larger fraction of its CPUs."""
_LEAST_SECONDS = 0.2
"""Linux counts in ticks, so less CPU time than this may be a rounding error."""
_CLUSTER_PROGRAMS = (
    "containerd",
    "coredns",
    "docker-proxy",
    "etcd",
    "k3s",
    "kube-apiserver",
    "kube-controller",
    "kube-proxy",
    "kube-scheduler",
    "kubelet",
    "kwok",
)
"""How the process names of a Kubernetes cluster begin. Linux keeps 15 characters."""


class Meter:
    """Measures from its creation. The benchmark's child processes count as its own once they have exited."""

    def __init__(self) -> None:
        self._start = _read_seconds()
        self._excluded: dict[int, float] = {}

    def exclude(self, pids: Iterable[int]) -> None:
        """From now on, these processes are part of what is measured."""
        for pid in set(pids) - {os.getpid()}:
            self._excluded.setdefault(pid, read_cpu_seconds(pid, with_children=True))

    def share(self, orphan_seconds: float = 0.0) -> float | None:
        """Returns a value from 0 to 1, or None without Linux's /proc.

        ``orphan_seconds`` is the CPU time of the benchmark's own processes that no parent has waited for.
        """
        if self._start is None or (end := _read_seconds()) is None:
            return None
        total, others = (after - before for before, after in zip(self._start, end, strict=True))
        others -= orphan_seconds
        others -= sum(
            max(read_cpu_seconds(pid, with_children=True) - start, 0) for pid, start in self._excluded.items()
        )
        return round(others / total, 3) if others > _LEAST_SECONDS else 0.0


def find_cluster_processes(port: int) -> list[int]:
    """Returns the processes of the cluster that serves a port of this machine, as far as they are visible.

    `kube up` is the one process that listens there. Kubernetes has many, often of another user, which are found by name.
    """
    # On macOS, only root may list sockets. On Windows, psutil reports a failure as a RuntimeError.
    with suppress(psutil.Error, OSError, RuntimeError):
        listeners = {
            each.pid
            for each in psutil.net_connections("tcp")
            if each.pid and each.status == psutil.CONN_LISTEN and each.laddr[1:] == (port,)
        }
        processes = psutil.process_iter(["name"], ad_value="")
        named = {each.pid for each in processes if each.info["name"].startswith(_CLUSTER_PROGRAMS)}
        return sorted(listeners - named or named)
    return []


def _read_seconds() -> tuple[float, float] | None:
    """Returns the total time of the CPUs available to this process, and the part used by other processes and VMs."""
    try:
        lines = [line.split() for line in Path("/proc/stat").read_text().splitlines()]
    except OSError:
        return None
    usable = {f"cpu{number}" for number in os.sched_getaffinity(0)}
    ticks = [list(map(int, line[1:9])) for line in lines if line and line[0] in usable]
    total, idle = sum(map(sum, ticks)), sum(each[3] + each[4] for each in ticks)
    tick = 1 / os.sysconf("SC_CLK_TCK")
    return (total * tick, (total - idle) * tick - sum(os.times()[:4])) if total else None


def share_of(machine: Mapping[str, Any]) -> float:
    """Returns the fraction of the CPUs that other processes used, from a result's ``machine``.

    Older results and other systems have only the load average. 1 is subtracted from it for a preceding benchmark.
    """
    match machine:
        case {"busy": int() | float() as share}:
            return share
        case {"load": [int() | float() as load, *_], "cpus": int() as cpus} if cpus > 0:
            return min(max(load - 1, 0) / cpus, 1)
    return 0.0


def warning(machine: Mapping[str, Any]) -> list[str]:
    share = share_of(machine)
    text = f"The machine was busy: other processes used {100 * share:.0f} % of its processors, so times and rates are unreliable."
    return [text] if share > LIMIT else []

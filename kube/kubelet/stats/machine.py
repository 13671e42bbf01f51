"""Reads the kernel's usage statistics for the host that real nodes run on.

Semantics: cAdvisor's statistics for the root cgroup, and pkg/kubelet/stats/host_stats_provider.go.
"""

import os
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from kube.apimachinery.time import time_from_unix_seconds
from kube.base.process.usage import read_resident_bytes
from kube.cri.oci import cgroups
from kube.cri.stats import CpuUsage, FilesystemUsage, MemoryUsage, PsiStats, SwapUsage
from kube.kubelet.node.machine_info import read_meminfo, read_pid_usage
from kube.kubelet.stats.types import FsStats, NetworkStats, NodeStats, RlimitStats, RuntimeStats

_PROC: Final = Path("/proc")


def read_memory_usage(now: float) -> MemoryUsage:
    """Reads the host's memory usage from /proc, as cAdvisor does, because the root cgroup in cgroup v2 has no
    memory usage files.
    """
    amounts, events = read_meminfo(), _read_counters(_PROC / "vmstat")
    used = amounts["MemTotal"] - amounts["MemFree"]
    working_set = max(used - amounts.get("Inactive(file)", 0), 0)
    return MemoryUsage(
        timestamp=now,
        working_set_bytes=working_set,
        available_bytes=amounts["MemTotal"] - working_set,
        usage_bytes=used,
        rss_bytes=amounts.get("AnonPages", 0),
        page_faults=events.get("pgfault"),
        major_page_faults=events.get("pgmajfault"),
        cache_bytes=amounts.get("Cached"),
    )


def swap_usage(now: float) -> SwapUsage:
    amounts = read_meminfo()
    return SwapUsage(now, amounts["SwapFree"], amounts["SwapTotal"] - amounts["SwapFree"])


def read_pressure_stats() -> Mapping[str, PsiStats]:
    return cgroups.read_pressure_files(_PROC / "pressure")


def read_own_process_usage(now: float) -> tuple[CpuUsage, MemoryUsage]:
    resident = read_resident_bytes()
    return CpuUsage(now, time.process_time_ns()), MemoryUsage(now, resident, rss_bytes=resident)


def read_node_stats(
    name: str, root: Path, images: FilesystemUsage | None, network: NetworkStats | None, now: float
) -> NodeStats:
    """Returns the machine's statistics other than CPU and memory. ``root`` is the node's directory."""
    image_fs = None
    if images is not None:
        image_fs = replace(
            read_filesystem_stats(images.mountpoint, now),
            used_bytes=images.used_bytes,
            inodes_used=images.inodes_used,
        )
    return NodeStats(
        node_name=name,
        start_time=time_from_unix_seconds(_read_counters(_PROC / "stat").get("btime", 0)),
        network=network,
        fs=read_filesystem_stats(root, now),
        runtime=RuntimeStats(image_fs, image_fs),
        rlimit=_read_rlimit_stats(now),
    )


def read_filesystem_stats(path: Path | str, now: float) -> FsStats:
    found = os.statvfs(path)
    return FsStats(
        time=time_from_unix_seconds(now),
        available_bytes=found.f_bavail * found.f_frsize,
        capacity_bytes=found.f_blocks * found.f_frsize,
        used_bytes=(found.f_blocks - found.f_bfree) * found.f_frsize,
        inodes_free=found.f_ffree,
        inodes=found.f_files,
        inodes_used=found.f_files - found.f_ffree,
    )


def _read_rlimit_stats(now: float) -> RlimitStats:
    running, most = read_pid_usage()
    return RlimitStats(time_from_unix_seconds(now), most, running)


def _read_counters(path: Path) -> dict[str, int]:
    """Parses a file of ``name number`` lines. Other lines are ignored."""
    lines = [line.split() for line in path.read_text().splitlines()]
    return {words[0]: int(words[1]) for words in lines if len(words) == 2}

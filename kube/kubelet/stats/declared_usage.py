"""Applies KWOK's ResourceUsage objects to simulated containers, overriding the usage that pod annotations
define. Does no I/O.
"""

from collections.abc import Callable, Mapping
from typing import Final

from msgspec.structs import replace

from kube.cri.stats import CpuUsage, MemoryUsage, PodSandboxStats, RuntimeContainerStats

_NANO: Final = 1e9


def override_measured_usage(
    usage: Callable[[str], Mapping[str, float]],
    stats: PodSandboxStats,
    before: Mapping[str, CpuUsage],
    now: float,
) -> PodSandboxStats:
    """Overrides each container's measured usage with ``usage(container_name)``.

    ``before`` holds the previous CPU samples, by container ID.
    """
    containers = [
        _override_container_usage(each, usage(each.name), before.get(each.id), now)
        for each in stats.containers
    ]
    return replace(stats, containers=tuple(containers))


def _override_container_usage(
    stats: RuntimeContainerStats, amounts: Mapping[str, float], before: CpuUsage | None, now: float
) -> RuntimeContainerStats:
    if "cpu" in amounts:
        last, cores = before or stats.cpu or CpuUsage(now, 0), max(int(amounts["cpu"] * _NANO), 0)
        used = (last.usage_core_nano_seconds or 0) + int(cores * max(now - last.timestamp, 0))
        stats = replace(stats, cpu=CpuUsage(now, used, cores))
    if "memory" in amounts:
        size = max(int(amounts["memory"]), 0)
        stats = replace(
            stats, memory=MemoryUsage(now, working_set_bytes=size, usage_bytes=size, rss_bytes=size)
        )
    return stats

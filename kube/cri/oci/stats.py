"""Collects pod statistics from cgroups, network interfaces and writable layers.

The metrics match cAdvisor's. As in cAdvisor, disk usage is measured at most once a minute.
"""

from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from kube.base.clock import Clock
from kube.base.unpatched import asyncio
from kube.cri.disk_usage import measure_disk_usage
from kube.cri.interface import ContainerState, SandboxState
from kube.cri.machine import NodeLinuxNamespaces
from kube.cri.oci import cgroups
from kube.cri.oci.records import ContainerRecord, SandboxRecord
from kube.cri.stats import (
    FilesystemUsage,
    NetworkInterfaceUsage,
    NetworkUsage,
    PodSandboxStats,
    RuntimeContainerStats,
)

_DISK_USAGE_CACHE_SECONDS: Final = 60.0
_DEFAULT_INTERFACE: Final = "eth0"
_PROC_NET_DEV_COLUMNS: Final = (0, 2, 8, 10, 1, 3, 9, 11)
"""The columns of ``/proc/net/dev``, in the order of NetworkInterfaceUsage's fields."""


class StatsReader:
    """Reads pod and container statistics. ``bundles`` has a subdirectory for each container."""

    def __init__(self, machine: NodeLinuxNamespaces, bundles: Path, clock: Clock) -> None:
        self._machine = machine
        self._bundles = bundles
        self._clock = clock
        self._writable_layer_usage: dict[str, FilesystemUsage] = {}

    async def read(
        self, sandboxes: Mapping[str, SandboxRecord], containers: Iterable[ContainerRecord]
    ) -> tuple[PodSandboxStats, ...]:
        running = [each for each in containers if each.status.state is ContainerState.RUNNING]
        pods = [
            (sandbox_id, sandbox, [each for each in running if each.sandbox_id == sandbox_id])
            for sandbox_id, sandbox in sandboxes.items()
            if sandbox.status.state is SandboxState.READY
        ]
        ids = {each.status.id for each in running}
        self._writable_layer_usage = {
            key: usage for key, usage in self._writable_layer_usage.items() if key in ids
        }
        return await asyncio.to_thread(lambda: tuple(self._read_pod_stats(*each) for each in pods))

    def _read_pod_stats(
        self, sandbox_id: str, sandbox: SandboxRecord, containers: list[ContainerRecord]
    ) -> PodSandboxStats:
        now, group = self._clock.now(), sandbox.config.linux.cgroup_parent
        stats = PodSandboxStats(
            id=sandbox_id,
            uid=sandbox.config.uid,
            containers=tuple(self._read_container_stats(each, now) for each in containers),
        )
        if containers and not sandbox.config.host_network:
            path = self._machine.root / "proc" / str(containers[0].pid) / "net/dev"
            stats = replace(stats, network=read_network_usage(path, now))
        if not group:
            return stats
        return replace(
            stats,
            cpu=cgroups.cpu_usage(group, now),
            memory=cgroups.read_memory_usage(group, now),
            process_count=cgroups.process_count(group),
            swap=cgroups.swap_usage(group, now),
            pressure=cgroups.read_cgroup_pressure(group),
            disks=cgroups.read_disk_io_counters(group),
        )

    def _read_container_stats(self, record: ContainerRecord, now: float) -> RuntimeContainerStats:
        status = record.status
        stats = RuntimeContainerStats(status.id, status.name, status.attempt)
        if record.cgroup:
            stats = cgroups.read_container_stats(record.cgroup, status, now)
        usage = self._writable_layer_usage.get(status.id)
        if usage is None or now - usage.timestamp >= _DISK_USAGE_CACHE_SECONDS:
            upper = self._bundles / status.id / "upper"
            usage = self._writable_layer_usage[status.id] = FilesystemUsage(
                now, str(self._bundles), *measure_disk_usage(upper)
            )
        return replace(stats, writable_layer=usage)


def read_network_usage(path: Path, now: float) -> NetworkUsage | None:
    """Parses a network namespace's ``net/dev`` file. Returns None if the process has just exited."""
    try:
        lines = [line.partition(":") for line in path.read_text().splitlines() if ":" in line]
    except OSError:
        return None
    found = {name.strip(): list(map(int, counts.split())) for name, _, counts in lines}
    interfaces = {
        name: NetworkInterfaceUsage(name, *[counts[column] for column in _PROC_NET_DEV_COLUMNS])
        for name, counts in found.items()
        if name != "lo"
    }
    default = interfaces.pop(_DEFAULT_INTERFACE, None)
    return NetworkUsage(now, default, tuple(interfaces.values()))

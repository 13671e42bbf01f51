"""Builds a node's stats summary from the usage of the node and its pods. Does no I/O.

Semantics: pkg/kubelet/server/stats/summary.go.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from msgspec import Struct
from msgspec.structs import asdict, replace

from kube.api.helpers.pods import running_since
from kube.api.types.core_v1 import Pod
from kube.apimachinery.quantity import Quantity, value
from kube.apimachinery.time import Time, time_from_unix_seconds
from kube.cri.interface import Image
from kube.cri.stats import (
    CpuUsage,
    FilesystemUsage,
    MemoryUsage,
    NetworkUsage,
    PodSandboxStats,
    PsiStats,
    SwapUsage,
)
from kube.kubelet.config import DEFAULT_CAPACITY, KubeletConfig
from kube.kubelet.stats.types import (
    ContainerStats,
    CPUStats,
    FsStats,
    InterfaceStats,
    IOStats,
    MemoryStats,
    NetworkStats,
    NodeStats,
    PodReference,
    PodStats,
    ProcessStats,
    RuntimeStats,
    Summary,
    SwapStats,
)
from kube.kubelet.stats.usage import NodeUsage


def build_summary(node: NodeStats, usage: NodeUsage) -> Summary:
    """Builds the kubelet's stats summary. The node's CPU and memory usage come from ``usage``, and its other
    statistics from ``node``.
    """
    node = replace(
        node,
        cpu=_build_cpu_stats(usage.cpu),
        memory=_build_memory_stats(usage.memory),
    )
    node = add_swap_and_psi(node, usage.swap, usage.pressure, usage.cpu.timestamp)
    return Summary(node, tuple(build_pod_stats(pod, stats) for pod, stats in usage.pods))


def add_swap_and_psi[P: (ContainerStats, PodStats, NodeStats)](
    stats: P, swap: SwapUsage | None, pressure: Mapping[str, PsiStats], now: float
) -> P:
    """Adds swap usage and pressure stall information (PSI)."""
    if swap is None and not pressure:
        return stats
    time = time_from_unix_seconds(now)
    if swap is not None:
        stats = replace(stats, swap=SwapStats(time, swap.swap_available_bytes, swap.swap_usage_bytes))
    if stats.cpu is not None:
        stats = replace(stats, cpu=replace(stats.cpu, psi=pressure.get("cpu")))
    if stats.memory is not None:
        stats = replace(stats, memory=replace(stats.memory, psi=pressure.get("memory")))
    return replace(stats, io=IOStats(time, pressure["io"])) if "io" in pressure else stats


def simulated_node_stats(
    config: KubeletConfig, since: Time | None, images: Iterable[Image], now: float
) -> NodeStats:
    """Returns the node stats of a simulated machine, whose disk holds only images."""
    capacity = value(Quantity({**DEFAULT_CAPACITY, **config.capacity}["ephemeral-storage"]))
    used = sum(image.size for image in images)
    disk = FsStats(time_from_unix_seconds(now), max(capacity - used, 0), capacity, used)
    return NodeStats(config.node_name, since, fs=disk, runtime=RuntimeStats(disk, disk))


def reduce_to_cpu_and_memory(whole: Summary) -> Summary:
    """Reduces a summary to CPU and memory, for clients that poll frequently."""
    node, pods = whole.node, whole.pods
    return Summary(
        NodeStats(node.node_name, node.start_time, node.system_containers, node.cpu, node.memory),
        tuple(
            PodStats(
                pod_ref=pod.pod_ref,
                start_time=pod.start_time,
                containers=tuple(replace(each, rootfs=None) for each in pod.containers),
                cpu=pod.cpu,
                memory=pod.memory,
            )
            for pod in pods
        ),
    )


def build_container_stats(
    name: str, since: Time | None, cpu: CpuUsage | None, memory: MemoryUsage | None
) -> ContainerStats:
    return ContainerStats(name, since, _build_cpu_stats(cpu), _build_memory_stats(memory))


def build_pod_stats(pod: Pod, stats: PodSandboxStats) -> PodStats:
    metadata, count = pod.metadata, stats.process_count
    now = 0.0 if stats.cpu is None else stats.cpu.timestamp
    found = PodStats(
        pod_ref=PodReference(metadata.name, metadata.namespace, metadata.uid),
        start_time=pod.status.start_time,
        containers=tuple(
            add_swap_and_psi(
                replace(
                    build_container_stats(each.name, running_since(pod, each.name), each.cpu, each.memory),
                    rootfs=_writable_layer_stats(each.writable_layer),
                ),
                *(each.swap, each.pressure, now),
            )
            for each in stats.containers
        ),
        cpu=_build_cpu_stats(stats.cpu),
        memory=_build_memory_stats(stats.memory),
        network=build_network_stats(stats.network),
        process_stats=None if count is None else ProcessStats(count),
    )
    return add_swap_and_psi(found, stats.swap, stats.pressure, now)


def _build_cpu_stats(usage: CpuUsage | None) -> CPUStats | None:
    if usage is None:
        return None
    return CPUStats(
        time=time_from_unix_seconds(usage.timestamp),
        usage_nano_cores=usage.usage_nano_cores,
        usage_core_nano_seconds=usage.usage_core_nano_seconds,
    )


def _build_memory_stats(usage: MemoryUsage | None) -> MemoryStats | None:
    if usage is None:
        return None
    return MemoryStats(
        time=time_from_unix_seconds(usage.timestamp),
        available_bytes=usage.available_bytes,
        usage_bytes=usage.usage_bytes,
        working_set_bytes=usage.working_set_bytes,
        rss_bytes=usage.rss_bytes,
        page_faults=usage.page_faults,
        major_page_faults=usage.major_page_faults,
    )


def _pick_fields_known_to_struct(kind: type[Struct], measured: Struct) -> dict[str, Any]:
    """Returns the fields of ``measured`` that also exist in the struct type ``kind``. The remaining fields
    are reported only in the metrics endpoints.
    """
    return {name: value for name, value in asdict(measured).items() if name in kind.__struct_fields__}


def _writable_layer_stats(usage: FilesystemUsage | None) -> FsStats | None:
    if usage is None:
        return None
    return FsStats(
        time_from_unix_seconds(usage.timestamp), used_bytes=usage.used_bytes, inodes_used=usage.inodes_used
    )


def build_network_stats(usage: NetworkUsage | None) -> NetworkStats | None:
    if usage is None or usage.default_interface is None:
        return None
    interfaces = usage.default_interface, *usage.interfaces
    default, *others = (
        InterfaceStats(**_pick_fields_known_to_struct(InterfaceStats, each)) for each in interfaces
    )
    return NetworkStats(
        time=time_from_unix_seconds(usage.timestamp), interfaces=(default, *others), **asdict(default)
    )

"""The ``/metrics/cadvisor`` endpoint, which reports container usage under cAdvisor's metric names.

Names and labels: cadvisor's metrics/prometheus.go, and ``containerPrometheusLabelsFunc`` of pkg/kubelet/server.
"""

from collections.abc import Iterator, Mapping
from typing import Final

from msgspec import Struct

from kube.api.types.core_v1 import Node, Pod
from kube.apimachinery.meta.struct import EMPTY_MAP
from kube.apimachinery.quantity import parse_quantity
from kube.base.metrics import Labels, Metrics, Sample
from kube.cri.stats import CpuUsage, DiskIo, FilesystemUsage, MemoryUsage, NetworkUsage, PsiStats, SwapUsage
from kube.kubelet.containers.linux_resources import cgroup_parent
from kube.kubelet.stats.usage import NodeUsage

_OWNER_LABELS: Final = ("container", "id", "image", "name", "namespace", "pod")
_METRICS: Final[dict[str, tuple[str, Labels]]] = {
    "container_cpu_usage_seconds_total": ("Processor time.", ("cpu",)),
    "container_cpu_cfs_periods_total": ("Periods of a limit for processors.", ()),
    "container_cpu_cfs_throttled_periods_total": ("Periods in which processes had to wait for the next.", ()),
    "container_cpu_cfs_throttled_seconds_total": ("The time for which processes had to wait.", ()),
    "container_memory_cache": ("Pages of files.", ()),
    "container_memory_swap": ("Memory that was moved to a disk.", ()),
    "container_memory_usage_bytes": ("Memory, with all pages of files.", ()),
    "container_memory_working_set_bytes": ("Memory without the pages that the kernel can take back.", ()),
    "container_memory_rss": ("Memory without pages of files.", ()),
    "container_memory_failures_total": ("Page faults.", ("failure_type", "scope")),
    "container_processes": ("Processes.", ()),
    "container_fs_usage_bytes": ("Bytes that the container has written outside of volumes.", ("device",)),
    "container_fs_reads_total": ("Reads from the disk.", ("device",)),
    "container_fs_reads_bytes_total": ("Bytes that were read from the disk.", ("device",)),
    "container_fs_writes_total": ("Writes to the disk.", ("device",)),
    "container_fs_writes_bytes_total": ("Bytes that were written to the disk.", ("device",)),
    "container_network_receive_bytes_total": ("Bytes that were received.", ("interface",)),
    "container_network_receive_errors_total": ("Errors on receipt.", ("interface",)),
    "container_network_receive_packets_total": ("Packets that were received.", ("interface",)),
    "container_network_receive_packets_dropped_total": (
        "Packets that were dropped on receipt.",
        ("interface",),
    ),
    "container_network_transmit_bytes_total": ("Bytes that were sent.", ("interface",)),
    "container_network_transmit_errors_total": ("Errors on sending.", ("interface",)),
    "container_network_transmit_packets_total": ("Packets that were sent.", ("interface",)),
    "container_network_transmit_packets_dropped_total": (
        "Packets that were dropped on sending.",
        ("interface",),
    ),
    **{
        f"container_pressure_{resource}_{how}_seconds_total": (f"The time in which {who} for {resource}.", ())
        for resource in ("cpu", "memory", "io")
        for how, who in (("stalled", "all processes waited"), ("waiting", "a process waited"))
    },
}
"""Maps each metric name to its help string and the labels that it has in addition to ``_OWNER_LABELS``."""
_MACHINE_LABELS: Final = ("boot_id", "machine_id", "system_uuid")


class _CgroupUsage(Struct, frozen=True):
    """The resource usage of a node, pod or container cgroup."""

    owner: Labels
    """The cgroup's values for ``_OWNER_LABELS``, with "" where a label does not apply."""
    cpu: CpuUsage | None
    memory: MemoryUsage | None
    disk: FilesystemUsage | None = None
    network: NetworkUsage | None = None
    processes: int | None = None
    swap: SwapUsage | None = None
    pressure: Mapping[str, PsiStats] = EMPTY_MAP
    disks: tuple[DiskIo, ...] = ()


def render_cadvisor_metrics(node: Node, usage: NodeUsage) -> bytes:
    page = Metrics()
    found: dict[str, list[Sample]] = {name: [] for name in _METRICS}
    for group in _iter_cgroup_usages(usage):
        for name, more, value, at in _iter_cgroup_metric_samples(group):
            if value is not None:
                found[name].append(((*group.owner, *more), value, at))
    for name, (description, labels) in _METRICS.items():
        kind = "counter" if name.endswith("_total") else "gauge"
        page.register_callback(
            name, description, found[name].copy, labels=(*_OWNER_LABELS, *labels), kind=kind
        )
    info, capacity = node.status.node_info, node.status.capacity
    ids = info.boot_id, info.machine_id, info.system_uuid
    for name, description, resource in (
        ("machine_cpu_cores", "Processors.", "cpu"),
        ("machine_memory_bytes", "Memory.", "memory"),
    ):
        if resource in capacity:  # a KWOK Stage may omit the resource
            page.gauge(name, description, _MACHINE_LABELS).get_or_create_series(*ids).set(
                parse_quantity(capacity[resource]) / 1e9
            )
    return page.render()


def _iter_cgroup_usages(usage: NodeUsage) -> Iterator[_CgroupUsage]:
    machine = usage.swap, usage.pressure
    yield _CgroupUsage(("", "/", "", "", "", ""), usage.cpu, usage.memory, None, None, None, *machine)
    for pod, stats in usage.pods:
        path, names = cgroup_parent("/", pod).removeprefix("/"), (pod.metadata.namespace, pod.metadata.name)
        owner = ("", path, "", "", *names)
        of_pod = stats.network, stats.process_count, stats.swap, stats.pressure, stats.disks
        yield _CgroupUsage(owner, stats.cpu, stats.memory, None, *of_pod)
        images = _images_by_container(pod)
        for each in stats.containers:
            owner = (each.name, f"{path}/{each.id}", images.get(each.name, ""), each.id, *names)
            more = each.swap, each.pressure, each.disks
            yield _CgroupUsage(owner, each.cpu, each.memory, each.writable_layer, None, None, *more)


def _images_by_container(pod: Pod) -> dict[str, str]:
    status = pod.status
    return {each.name: each.image for each in (*status.init_container_statuses, *status.container_statuses)}


def _iter_cgroup_metric_samples(group: _CgroupUsage) -> Iterator[tuple[str, Labels, float | None, float]]:
    """Yields (metric name, extra label values, value or None, timestamp) for each of a cgroup's metrics."""
    cpu, memory, disk, network = group.cpu, group.memory, group.disk, group.network
    if cpu is not None:
        used = cpu.usage_core_nano_seconds
        yield (
            "container_cpu_usage_seconds_total",
            ("total",),
            None if used is None else used / 1e9,
            cpu.timestamp,
        )
        yield "container_processes", (), group.processes, cpu.timestamp
        yield "container_cpu_cfs_periods_total", (), cpu.periods, cpu.timestamp
        yield "container_cpu_cfs_throttled_periods_total", (), cpu.throttled_periods, cpu.timestamp
        waited = cpu.throttled_nano_seconds
        seconds = None if waited is None else waited / 1e9
        yield "container_cpu_cfs_throttled_seconds_total", (), seconds, cpu.timestamp
        for resource, psi in group.pressure.items():
            for how, data in (("stalled", psi.full), ("waiting", psi.some)):
                name = f"container_pressure_{resource}_{how}_seconds_total"
                yield name, (), data.total / 1e6, cpu.timestamp
        for io in group.disks:
            for name, count, size in (
                ("reads", io.reads, io.read_bytes),
                ("writes", io.writes, io.written_bytes),
            ):
                yield f"container_fs_{name}_total", (io.device,), count, cpu.timestamp
                yield f"container_fs_{name}_bytes_total", (io.device,), size, cpu.timestamp
    if group.swap is not None:
        yield "container_memory_swap", (), group.swap.swap_usage_bytes, group.swap.timestamp
    if memory is not None:
        at = memory.timestamp
        yield "container_memory_usage_bytes", (), memory.usage_bytes, at
        yield "container_memory_working_set_bytes", (), memory.working_set_bytes, at
        yield "container_memory_rss", (), memory.rss_bytes, at
        yield "container_memory_cache", (), memory.cache_bytes, at
        yield "container_memory_failures_total", ("pgfault", "hierarchy"), memory.page_faults, at
        yield "container_memory_failures_total", ("pgmajfault", "hierarchy"), memory.major_page_faults, at
    if disk is not None:
        yield "container_fs_usage_bytes", (disk.mountpoint,), disk.used_bytes, disk.timestamp
    if network is not None:
        for each in (network.default_interface, *network.interfaces):
            if each is not None:
                for what, received, sent in (
                    ("bytes", each.rx_bytes, each.tx_bytes),
                    ("errors", each.rx_errors, each.tx_errors),
                    ("packets", each.rx_packets, each.tx_packets),
                    ("packets_dropped", each.rx_dropped, each.tx_dropped),
                ):
                    yield f"container_network_receive_{what}_total", (each.name,), received, network.timestamp
                    yield f"container_network_transmit_{what}_total", (each.name,), sent, network.timestamp

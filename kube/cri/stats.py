"""Resource usage statistics for pods, containers and images.

The classes follow the CRI v1 messages. Times are wall-clock seconds since the epoch. A field is None if the
runtime can't measure it.
"""

from collections.abc import Mapping

import msgspec

from kube.apimachinery.meta.struct import EMPTY_MAP


class CpuUsage(msgspec.Struct, frozen=True):
    """``usage_core_nano_seconds`` is the cumulative CPU time, and ``usage_nano_cores`` is the current rate.

    With a CPU limit, the kernel also counts CFS ``periods`` and how many of them were throttled.
    """

    timestamp: float
    usage_core_nano_seconds: int | None = None
    usage_nano_cores: int | None = None
    periods: int | None = None
    throttled_periods: int | None = None
    throttled_nano_seconds: int | None = None


class MemoryUsage(msgspec.Struct, frozen=True):
    """Memory usage. ``working_set_bytes`` excludes inactive file pages, which the kernel can reclaim."""

    timestamp: float
    working_set_bytes: int | None = None
    available_bytes: int | None = None
    usage_bytes: int | None = None
    rss_bytes: int | None = None
    page_faults: int | None = None
    major_page_faults: int | None = None
    cache_bytes: int | None = None


class SwapUsage(msgspec.Struct, frozen=True):
    timestamp: float
    swap_available_bytes: int | None = None
    swap_usage_bytes: int | None = None


class PsiData(msgspec.Struct, frozen=True):
    """Time stalled on a resource: the total in microseconds, and percentages over the last 10, 60 and 300 seconds."""

    total: int
    avg10: float
    avg60: float
    avg300: float


class PsiStats(msgspec.Struct, frozen=True):
    """Pressure stall information. ``full`` covers the time when all processes were stalled, and ``some`` when
    at least one was.
    """

    full: PsiData
    some: PsiData


class FilesystemUsage(msgspec.Struct, frozen=True):
    timestamp: float
    mountpoint: str = ""
    used_bytes: int | None = None
    inodes_used: int | None = None


class DiskIo(msgspec.Struct, frozen=True):
    """Disk I/O counters, excluding page cache hits. ``device`` is a path such as ``/dev/sda``."""

    device: str
    reads: int = 0
    writes: int = 0
    read_bytes: int = 0
    written_bytes: int = 0


class RuntimeContainerStats(msgspec.Struct, frozen=True):
    """A container's statistics. ``writable_layer`` measures the files that it has written outside of its volumes."""

    id: str
    name: str
    attempt: int = 0
    cpu: CpuUsage | None = None
    memory: MemoryUsage | None = None
    writable_layer: FilesystemUsage | None = None
    swap: SwapUsage | None = None
    pressure: Mapping[str, PsiStats] = EMPTY_MAP
    """Pressure stall information, keyed by ``cpu``, ``memory`` and ``io``."""
    disks: tuple[DiskIo, ...] = ()


class NetworkInterfaceUsage(msgspec.Struct, frozen=True):
    name: str
    rx_bytes: int | None = None
    rx_errors: int | None = None
    tx_bytes: int | None = None
    tx_errors: int | None = None
    rx_packets: int | None = None
    rx_dropped: int | None = None
    tx_packets: int | None = None
    tx_dropped: int | None = None


class NetworkUsage(msgspec.Struct, frozen=True):
    timestamp: float
    default_interface: NetworkInterfaceUsage | None = None
    interfaces: tuple[NetworkInterfaceUsage, ...] = ()


class PodSandboxStats(msgspec.Struct, frozen=True):
    """The resource usage of a pod and of each of its running containers."""

    id: str
    uid: str
    cpu: CpuUsage | None = None
    memory: MemoryUsage | None = None
    network: NetworkUsage | None = None
    process_count: int | None = None
    containers: tuple[RuntimeContainerStats, ...] = ()
    swap: SwapUsage | None = None
    pressure: Mapping[str, PsiStats] = EMPTY_MAP
    disks: tuple[DiskIo, ...] = ()


class ImageFsInfo(msgspec.Struct, frozen=True):
    """CRI's ImageFsInfoResponse: the usage of the file systems that hold images and writable layers."""

    image_filesystems: tuple[FilesystemUsage, ...] = ()
    container_filesystems: tuple[FilesystemUsage, ...] = ()

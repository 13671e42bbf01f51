"""The types of the kubelet's Summary API (``/stats/summary``).

Names and semantics: k8s.io/kubelet/pkg/apis/stats/v1alpha1. A value that the runtime can't measure is
None here, and is left out of the JSON.
"""

from msgspec import Struct, field

from kube.apimachinery.time import Time
from kube.cri.stats import PsiStats


class CPUStats(Struct, frozen=True, rename="camel", omit_defaults=True):
    time: Time
    usage_nano_cores: int | None = None
    usage_core_nano_seconds: int | None = None
    psi: PsiStats | None = None


class MemoryStats(Struct, frozen=True, rename="camel", omit_defaults=True):
    time: Time
    available_bytes: int | None = None
    usage_bytes: int | None = None
    working_set_bytes: int | None = None
    rss_bytes: int | None = None
    page_faults: int | None = None
    major_page_faults: int | None = None
    psi: PsiStats | None = None


class IOStats(Struct, frozen=True):
    time: Time
    psi: PsiStats


class SwapStats(Struct, frozen=True, rename="camel", omit_defaults=True):
    time: Time
    swap_available_bytes: int | None = None
    swap_usage_bytes: int | None = None


class InterfaceStats(Struct, frozen=True, rename="camel", omit_defaults=True):
    name: str
    rx_bytes: int | None = None
    rx_errors: int | None = None
    tx_bytes: int | None = None
    tx_errors: int | None = None


class NetworkStats(Struct, frozen=True, rename="camel", omit_defaults=True):
    """The statistics of the default interface, plus a list of all interfaces."""

    time: Time
    name: str
    rx_bytes: int | None = None
    rx_errors: int | None = None
    tx_bytes: int | None = None
    tx_errors: int | None = None
    interfaces: tuple[InterfaceStats, ...] = ()


class FsStats(Struct, frozen=True, rename="camel", omit_defaults=True):
    time: Time
    available_bytes: int | None = None
    capacity_bytes: int | None = None
    used_bytes: int | None = None
    inodes_free: int | None = None
    inodes: int | None = None
    inodes_used: int | None = None


class PVCReference(Struct, frozen=True):
    name: str
    namespace: str


class VolumeStats(FsStats, frozen=True, rename="camel", omit_defaults=True):
    name: str = ""
    pvc_ref: PVCReference | None = None


class ContainerStats(Struct, frozen=True, rename="camel", omit_defaults=True):
    name: str
    start_time: Time | None
    cpu: CPUStats | None = None
    memory: MemoryStats | None = None
    rootfs: FsStats | None = None
    logs: FsStats | None = None
    io: IOStats | None = None
    swap: SwapStats | None = None


class PodReference(Struct, frozen=True):
    name: str
    namespace: str
    uid: str


class ProcessStats(Struct, frozen=True):
    process_count: int


class PodStats(Struct, frozen=True, rename="camel", omit_defaults=True):
    pod_ref: PodReference
    start_time: Time | None
    containers: tuple[ContainerStats, ...]
    cpu: CPUStats | None = None
    memory: MemoryStats | None = None
    network: NetworkStats | None = None
    volume: tuple[VolumeStats, ...] = ()
    ephemeral_storage: FsStats | None = field(default=None, name="ephemeral-storage")
    process_stats: ProcessStats | None = field(default=None, name="process_stats")
    io: IOStats | None = None
    swap: SwapStats | None = None


class RuntimeStats(Struct, frozen=True, rename="camel", omit_defaults=True):
    image_fs: FsStats | None = None
    container_fs: FsStats | None = None


class RlimitStats(Struct, frozen=True):
    """The machine's maximum and current number of processes."""

    time: Time
    maxpid: int
    curproc: int


class NodeStats(Struct, frozen=True, rename="camel", omit_defaults=True):
    node_name: str
    start_time: Time | None
    system_containers: tuple[ContainerStats, ...] = ()
    """Two entries: ``kubelet`` for the kubelet process, and ``pods`` for the total of all pods."""
    cpu: CPUStats | None = None
    memory: MemoryStats | None = None
    network: NetworkStats | None = None
    fs: FsStats | None = None
    runtime: RuntimeStats | None = None
    rlimit: RlimitStats | None = None
    io: IOStats | None = None
    swap: SwapStats | None = None


class Summary(Struct, frozen=True):
    node: NodeStats
    pods: tuple[PodStats, ...]

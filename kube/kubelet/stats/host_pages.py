"""The stats endpoints of a real node, covering the host, pod disk usage and runtime calls."""

from collections.abc import Callable, Iterable

from msgspec.structs import replace

from kube.api.types.core_v1 import Pod
from kube.base.metrics import Metrics
from kube.cri.oci import cgroups
from kube.cri.oci.stats import read_network_usage
from kube.kubelet.node.container_manager import ContainerManager
from kube.kubelet.node.state import NodeState
from kube.kubelet.stats import machine
from kube.kubelet.stats.pages import Probers, StatsHandler
from kube.kubelet.stats.pod_disks import PodDiskStats
from kube.kubelet.stats.summary import build_container_stats, build_network_stats
from kube.kubelet.stats.types import NodeStats, Summary
from kube.kubelet.stats.usage import HostUsageCollector, NodeUsage


class RealNodeStatsHandler(StatsHandler):
    _collector_type = HostUsageCollector

    def __init__(
        self,
        node: NodeState,
        pods: Callable[[], Iterable[Pod]],
        probers: Probers,
        *,
        manager: ContainerManager,
        disks: PodDiskStats,
        metrics: Metrics,
    ) -> None:
        super().__init__(node, pods, probers)
        self._manager = manager
        self._disks = disks
        self._metrics = metrics

    async def _add_disk_stats(self, found: Summary, usage: NodeUsage, /) -> Summary:
        return await self._disks.add_to_summary(found, [pod for pod, _ in usage.pods], self._node.clock.now())

    def _render_runtime_metrics(self) -> bytes:
        return self._metrics.render()

    async def _get_node_stats(self) -> NodeStats:
        node, now = self._node, self._node.clock.now()
        images = (await node.images.image_fs_info()).image_filesystems[:1]
        root, host = self._manager.root, self._manager.machine
        network = build_network_stats(read_network_usage(host.root / "proc/1/net/dev", now))
        stats = machine.read_node_stats(
            node.config.node_name, root, images[0] if images else None, network, now
        )
        pods = f"{host.cgroup}/kubepods"
        return replace(
            stats,
            system_containers=(
                build_container_stats("kubelet", None, *machine.read_own_process_usage(now)),
                build_container_stats(
                    "pods", None, cgroups.cpu_usage(pods, now), cgroups.read_memory_usage(pods, now)
                ),
            ),
        )

"""The kubelet's stats and metrics endpoints.

Source of the paths: pkg/kubelet/server/server.go.
"""

from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from typing import Final

from kube.api.types.core_v1 import Pod
from kube.apimachinery.serializer import encode
from kube.cri.interface import RuntimeServiceError
from kube.cri.stats import RuntimeContainerStats
from kube.kubelet.containers.prober import ProbeState
from kube.kubelet.node.state import NodeState
from kube.kubelet.stats.cadvisor_metrics import render_cadvisor_metrics
from kube.kubelet.stats.kubelet_metrics import render_kubelet_metrics, render_volume_metrics
from kube.kubelet.stats.probe_metrics import render_probe_metrics
from kube.kubelet.stats.resource_metrics import render_resource_metrics
from kube.kubelet.stats.summary import (
    build_summary,
    reduce_to_cpu_and_memory,
    simulated_node_stats,
)
from kube.kubelet.stats.types import NodeStats, PodStats, Summary
from kube.kubelet.stats.usage import NodeUsage, UsageCollector

Probers = Callable[[], Iterable[tuple[Pod, str, ProbeState]]]
METRICS_CONTENT_TYPE: Final = "text/plain; version=0.0.4; charset=utf-8"


class StatsHandler:
    """Serves the stats endpoints of a simulated node. ``RealNodeStatsHandler`` serves them for a real node."""

    _collector_type = UsageCollector

    def __init__(self, node: NodeState, pods: Callable[[], Iterable[Pod]], probers: Probers) -> None:
        self._node = node
        self._pods = pods
        self._probers = probers
        self._collector = self._collector_type(node)

    async def render_endpoint(
        self, path: str, query: Mapping[str, Sequence[str]]
    ) -> tuple[str, bytes] | None:
        """Returns the content type and body for a path, or None for an unknown path. Raises RuntimeServiceError."""
        match path.rstrip("/"):
            case "/stats/summary":
                short = list(query.get("only_cpu_and_memory", ())) == ["true"]
                return "application/json", encode(await self._build_stats_summary(short=short))
            case "/metrics/resource":
                return METRICS_CONTENT_TYPE, render_resource_metrics(await self._try_collect_usage())
            case "/metrics/cadvisor":
                return METRICS_CONTENT_TYPE, render_cadvisor_metrics(
                    self._node.node, await self._collect_usage()
                )
            case "/metrics/probes":
                return METRICS_CONTENT_TYPE, render_probe_metrics(self._probers())
            case "/metrics":
                page = (
                    render_kubelet_metrics(self._node.config.node_name, self._pods())
                    + self._render_runtime_metrics()
                )
                return METRICS_CONTENT_TYPE, page + render_volume_metrics(
                    await self._pod_stats_for_pvc_metrics()
                )
        return None

    async def measure_containers(
        self, names: Container[tuple[str, str]]
    ) -> list[tuple[Pod, tuple[RuntimeContainerStats, ...]]]:
        pods = [pod for pod in self._pods() if (pod.metadata.namespace, pod.metadata.name) in names]
        try:
            return await self._collector.collect_containers(pods)
        except OSError as error:
            raise RuntimeServiceError(f"Internal Error: failed to list pod stats: {error}") from error

    async def _collect_usage(self) -> NodeUsage:
        try:
            return await self._collector.collect(self._pods())
        except (RuntimeServiceError, OSError) as error:
            raise RuntimeServiceError(f"Internal Error: failed to list pod stats: {error}") from error

    async def _try_collect_usage(self) -> NodeUsage | None:
        try:
            return await self._collect_usage()
        except RuntimeServiceError:
            return None

    async def _pod_stats_for_pvc_metrics(self) -> tuple[PodStats, ...]:
        volumes = [volume for pod in self._pods() for volume in pod.spec.volumes]
        if not any(each.persistent_volume_claim or each.ephemeral for each in volumes):
            return ()
        try:
            return (await self._build_stats_summary(short=False)).pods
        except RuntimeServiceError:
            return ()

    async def _build_stats_summary(self, *, short: bool) -> Summary:
        usage = await self._collect_usage()
        try:
            found = build_summary(await self._get_node_stats(), usage)
            return reduce_to_cpu_and_memory(found) if short else await self._add_disk_stats(found, usage)
        except (RuntimeServiceError, OSError) as error:
            raise RuntimeServiceError(f"Internal Error: failed to get imageFs stats: {error}") from error

    async def _get_node_stats(self) -> NodeStats:
        node = self._node
        since = node.node.metadata.creation_timestamp
        return simulated_node_stats(node.config, since, await node.images.list_images(), node.clock.now())

    async def _add_disk_stats(self, found: Summary, _usage: NodeUsage, /) -> Summary:
        return found

    def _render_runtime_metrics(self) -> bytes:
        return b""

"""The kubelet's stats and metrics endpoints.

Source of the paths: pkg/kubelet/server/server.go.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final

from kube.api.types.core_v1 import Pod
from kube.apimachinery.serializer import encode
from kube.cri.interface import RuntimeServiceError
from kube.kubelet.containers.prober import Prober
from kube.kubelet.node.state import NodeState
from kube.kubelet.stats.cadvisor_metrics import cadvisor_metrics
from kube.kubelet.stats.kubelet_metrics import kubelet_metrics, volume_metrics
from kube.kubelet.stats.probe_metrics import probe_metrics
from kube.kubelet.stats.resource_metrics import resource_metrics
from kube.kubelet.stats.summary import only_cpu_and_memory, simulated_machine, summary
from kube.kubelet.stats.types import NodeStats, PodStats, Summary
from kube.kubelet.stats.usage import Collector, NodeUsage

Probers = Callable[[], Iterable[tuple[Pod, str, Prober]]]
METRICS: Final = "text/plain; version=0.0.4; charset=utf-8"


class StatsPages:
    """Serves the stats endpoints of a simulated node. ``HostPages`` serves them for a real node."""

    _collector_type = Collector

    def __init__(self, node: NodeState, pods: Callable[[], Iterable[Pod]], probers: Probers) -> None:
        self._node = node
        self._pods = pods
        self._probers = probers
        self._collector = self._collector_type(node)

    async def page(self, path: str, query: Mapping[str, Sequence[str]]) -> tuple[str, bytes] | None:
        """Returns the content type and body for a path, or None for an unknown path. Raises RuntimeServiceError."""
        match path.rstrip("/"):
            case "/stats/summary":
                short = list(query.get("only_cpu_and_memory", ())) == ["true"]
                return "application/json", encode(await self._summary(short=short))
            case "/metrics/resource":
                return METRICS, resource_metrics(await self._usage_if_known())
            case "/metrics/cadvisor":
                return METRICS, cadvisor_metrics(self._node.node, await self._usage())
            case "/metrics/probes":
                return METRICS, probe_metrics(self._probers())
            case "/metrics":
                page = kubelet_metrics(self._node.config.node_name, self._pods()) + self._runtime_metrics()
                return METRICS, page + volume_metrics(await self._pods_with_claims())
        return None

    async def _usage(self) -> NodeUsage:
        try:
            return await self._collector.collect(self._pods())
        except (RuntimeServiceError, OSError) as error:
            raise RuntimeServiceError(f"Internal Error: failed to list pod stats: {error}") from error

    async def _usage_if_known(self) -> NodeUsage | None:
        try:
            return await self._usage()
        except RuntimeServiceError:
            return None

    async def _pods_with_claims(self) -> tuple[PodStats, ...]:
        volumes = [volume for pod in self._pods() for volume in pod.spec.volumes]
        if not any(each.persistent_volume_claim or each.ephemeral for each in volumes):
            return ()
        try:
            return (await self._summary(short=False)).pods
        except RuntimeServiceError:
            return ()

    async def _summary(self, *, short: bool) -> Summary:
        usage = await self._usage()
        try:
            found = summary(await self._machine(), usage)
            return only_cpu_and_memory(found) if short else await self._with_disks(found, usage)
        except (RuntimeServiceError, OSError) as error:
            raise RuntimeServiceError(f"Internal Error: failed to get imageFs stats: {error}") from error

    async def _machine(self) -> NodeStats:
        node = self._node
        since = node.node.metadata.creation_timestamp
        return simulated_machine(node.config, since, await node.images.list_images(), node.clock.now())

    async def _with_disks(self, found: Summary, _usage: NodeUsage, /) -> Summary:
        return found

    def _runtime_metrics(self) -> bytes:
        return b""

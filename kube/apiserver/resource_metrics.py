"""Serves the metrics.k8s.io API group (the current usage of nodes and pods) unless a metrics-server is
installed.

Each request queries the kubelets of the relevant nodes, so nothing is measured or stored in the background.
Nodes whose kubelet does not respond are omitted. The behavior follows kubernetes-sigs/metrics-server,
pkg/api.
"""

from collections.abc import AsyncGenerator, Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from math import floor
from typing import Any, Final

import msgspec
from msgspec import Struct
from multidict import CIMultiDict

from kube.api.helpers.pods import running_since
from kube.api.resources.extension import POD_METRICS
from kube.api.types import metrics_v1, metrics_v1beta1
from kube.api.types.core_v1 import Node, Pod
from kube.apimachinery.errors import ApiError, not_found
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.quantity import Quantity, QuantityFormat, from_nano
from kube.apimachinery.time import Duration, Time, duration_from_seconds, time_from_unix_seconds, to_seconds
from kube.apiserver.admission.plugins.lookup import CachedObjectReader
from kube.apiserver.endpoints.pods.kubelets import FindKubelet
from kube.apiserver.http.messages import HttpRequest, HttpResponse
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.rest import ObjectResult
from kube.apiserver.storage.interface import ListOptions, ListResult, Selection, StoredObjectVersion
from kube.base.concurrency.checkpoints import checkpoint
from kube.base.unpatched import asyncio
from kube.cri.interface import RuntimeServiceError
from kube.cri.stats import CpuUsage, MemoryUsage
lazy from kube.apiserver.endpoints.pods.remote_kubelets import RemoteKubelets

_CPU_WINDOW: Final = duration_from_seconds(10)
"""The `window` reported in metrics objects. It is fixed, because kubelets do not say over which period they
measured CPU usage.
"""
KUBELET_TIMEOUT_SECONDS: Final = 5.0
"""The timeout for a request to a kubelet in another process."""
_MAX_REMOTE_REQUESTS: Final = 100
"""The maximum number of concurrent requests to kubelets in other processes. Each request uses a connection."""
_STATS_SUMMARY_PATH: Final = "/stats/summary"
_BILLION: Final = 10**9


class _KubeletUsageSample(Struct, rename="camel"):
    """The ``cpu`` or ``memory`` section of a node or container in the kubelet's stats summary."""

    time: Time
    usage_nano_cores: int | None = None
    usage_core_nano_seconds: int | None = None
    working_set_bytes: int | None = None


class _UsageStats(Struct, rename="camel"):
    """The stats of a node or container."""

    name: str = ""
    start_time: Time | None = None
    cpu: _KubeletUsageSample | None = None
    memory: _KubeletUsageSample | None = None


class _PodReference(Struct):
    name: str
    namespace: str


class _KubeletPodStats(Struct, rename="camel"):
    pod_ref: _PodReference
    containers: tuple[_UsageStats, ...] = ()


class KubeletStatsSummary(Struct):
    """The fields of a kubelet's stats summary that the metrics API needs."""

    node: _UsageStats
    pods: tuple[_KubeletPodStats, ...] = ()


class ResourceUsageSample(Struct, frozen=True):
    """A resource usage sample. CPU usage was measured over the ``window`` before ``time``."""

    usage: Mapping[str, Quantity]
    time: Time
    window: Duration


type _SamplesByContainer = dict[str, ResourceUsageSample | None]

_DECODER: Final = msgspec.json.Decoder(KubeletStatsSummary)


def _build_sample(
    cpu: CpuUsage | None, memory: MemoryUsage | None, since: Time | None
) -> ResourceUsageSample | None:
    """Returns the usage of a node or container, or None unless both CPU and memory usage are known.

    A container's first stats have a cumulative CPU time but no rate. In that case, the CPU usage is the
    average ``since`` the container started.
    """
    if cpu is None or memory is None or memory.working_set_bytes is None:
        return None
    cores, window = cpu.usage_nano_cores, _CPU_WINDOW
    if cores is None:
        age = 0.0 if since is None else floor(cpu.timestamp) - to_seconds(since)
        if cpu.usage_core_nano_seconds is None or age <= 0:
            return None
        cores, window = int(cpu.usage_core_nano_seconds / age), duration_from_seconds(age)
    usage = {
        "cpu": from_nano(cores),
        "memory": from_nano(memory.working_set_bytes * _BILLION, QuantityFormat.BINARY_SI),
    }
    return ResourceUsageSample(usage, time_from_unix_seconds(cpu.timestamp), window)


def _read_sample(stats: _UsageStats) -> ResourceUsageSample | None:
    cpu, memory = stats.cpu, stats.memory
    if cpu is None or memory is None:
        return None
    return _build_sample(
        CpuUsage(to_seconds(cpu.time), cpu.usage_core_nano_seconds, cpu.usage_nano_cores),
        MemoryUsage(to_seconds(memory.time), memory.working_set_bytes),
        stats.start_time,
    )


class UsageReader:
    """Asks kubelets for the usage of their nodes and pods. What is on a node that does not respond is omitted."""

    def __init__(self, find_kubelet: FindKubelet, remote: Callable[[], RemoteKubelets]) -> None:
        """``remote`` returns the client for kubelets in other processes. It is not called until such a
        kubelet is needed.
        """
        self._find_kubelet = find_kubelet
        self._remote = remote
        self._request_slots = asyncio.Semaphore(_MAX_REMOTE_REQUESTS)

    async def measure_nodes(self, nodes: Iterable[str]) -> dict[str, ResourceUsageSample | None]:
        summaries: dict[str, KubeletStatsSummary] = {}
        others = []
        for node in nodes:
            await checkpoint()
            if (kubelet := self._find_kubelet(node)) is None:
                others.append(node)
                continue
            with suppress(RuntimeServiceError, ApiError):
                page = await kubelet.get_endpoint_content(
                    _STATS_SUMMARY_PATH, {"only_cpu_and_memory": ("true",)}
                )
                if page is not None:
                    summaries[node] = _DECODER.decode(page[1])
        summaries |= await self._fetch_remote_summaries(others)
        return {node: _read_sample(summary.node) for node, summary in summaries.items()}

    async def measure_pods(self, pods: Iterable[Pod]) -> dict[tuple[str, str], _SamplesByContainer]:
        """Returns the samples by the pod's namespace and name."""
        pods_by_node: dict[str, set[tuple[str, str]]] = {}
        for pod in pods:
            if node := pod.spec.node_name:
                pods_by_node.setdefault(node, set()).add((pod.metadata.namespace, pod.metadata.name))
        found: dict[tuple[str, str], _SamplesByContainer] = {}
        others = []
        for node, names in pods_by_node.items():
            await checkpoint()
            if (kubelet := self._find_kubelet(node)) is None:
                others.append(node)
                continue
            with suppress(RuntimeServiceError):
                for pod, containers in await kubelet.measure_containers(names):
                    found[pod.metadata.namespace, pod.metadata.name] = {
                        each.name: _build_sample(each.cpu, each.memory, running_since(pod, each.name))
                        for each in containers
                    }
        for summary in (await self._fetch_remote_summaries(others)).values():
            for stats in summary.pods:
                samples = {each.name: _read_sample(each) for each in stats.containers}
                found[stats.pod_ref.namespace, stats.pod_ref.name] = samples
        return found

    async def _fetch_remote_summaries(self, nodes: Sequence[str]) -> dict[str, KubeletStatsSummary]:
        summaries = await asyncio.gather(*map(self._fetch_remote_summary, nodes))
        return {node: each for node, each in zip(nodes, summaries, strict=True) if each is not None}

    async def _fetch_remote_summary(self, node: str) -> KubeletStatsSummary | None:
        request = HttpRequest("GET", f"{_STATS_SUMMARY_PATH}?only_cpu_and_memory=true", CIMultiDict())
        request.mark_body_complete()
        try:
            async with self._request_slots, asyncio.timeout(KUBELET_TIMEOUT_SECONDS):
                response = await self._remote().proxy_request(request, node, _STATS_SUMMARY_PATH)
                if not isinstance(response, HttpResponse) or response.status != 200:
                    return None
                body = response.body
                if isinstance(body, AsyncGenerator):
                    body = b"".join([piece async for piece in body])
                return _DECODER.decode(body) if isinstance(body, bytes) else None
        except ApiError, OSError, TimeoutError, msgspec.DecodeError:
            return None


class NodeMetricsRest:
    def __init__(self, nodes: CachedObjectReader, usage: UsageReader) -> None:
        self._nodes = nodes
        self._usage = usage

    async def get(self, ctx: RequestContext) -> ObjectResult:
        found = await self._collect_metrics([await self._nodes.get_or_raise_not_found("", ctx.name)], ctx)
        return _to_object_result(found, "nodemetrics", ctx.name)

    async def list(self, ctx: RequestContext, options: ListOptions) -> ListResult:
        return _to_list_result(
            await self._collect_metrics(
                _filter_by_selection(await self._nodes.list(), options.selection), ctx
            )
        )

    async def _collect_metrics(self, nodes: Sequence[Node], ctx: RequestContext) -> Sequence[Any]:
        samples = await self._usage.measure_nodes(node.metadata.name for node in nodes)
        types, now = _metrics_types_module_for_version(ctx), time_from_unix_seconds(ctx.now)
        return [
            types.NodeMetrics(
                metadata=_build_metadata(node, now),
                timestamp=sample.time,
                window=sample.window,
                usage=sample.usage,
            )
            for node in nodes
            if (sample := samples.get(node.metadata.name)) is not None
        ]


class PodMetricsRest:
    def __init__(self, pods: CachedObjectReader, usage: UsageReader) -> None:
        self._pods = pods
        self._usage = usage

    async def get(self, ctx: RequestContext) -> ObjectResult:
        found = await self._collect_metrics(
            [await self._pods.get_or_raise_not_found(ctx.namespace, ctx.name)], ctx
        )
        return _to_object_result(found, "podmetrics", f"{ctx.namespace}/{ctx.name}")

    async def list(self, ctx: RequestContext, options: ListOptions) -> ListResult:
        selection = options.selection
        required = [(key, allowed[0]) for key, allowed in selection.labels if len(allowed) == 1]
        if ctx.namespace and required:  # as in the query of each autoscaler
            values = _label_index_values(ctx.namespace, required)
            pods = await self._pods.list_by_index(_index_by_label, *values)
        else:
            pods = await self._pods.list(ctx.namespace)
        return _to_list_result(await self._collect_metrics(_filter_by_selection(pods, selection), ctx))

    async def _collect_metrics(self, pods: Sequence[Pod], ctx: RequestContext) -> Sequence[Any]:
        samples = await self._usage.measure_pods(pods)
        types, now = _metrics_types_module_for_version(ctx), time_from_unix_seconds(ctx.now)
        return [
            metrics
            for pod in pods
            if (containers := samples.get((pod.metadata.namespace, pod.metadata.name)))
            and (metrics := _build_pod_metrics(types, _build_metadata(pod, now), containers)) is not None
        ]


def _label_index_values(namespace: str, labels: Iterable[tuple[str, str]]) -> list[str]:
    return [f"{namespace},{key}={value}" for key, value in labels]


def _index_by_label(pod: Pod) -> list[str]:
    return _label_index_values(pod.metadata.namespace, pod.metadata.labels.items())


def _build_pod_metrics(types: Any, metadata: ObjectMeta, samples: _SamplesByContainer) -> Any:
    """Returns the PodMetrics object, or None if any container has no measurement."""
    containers, earliest = [], None
    for name, sample in samples.items():
        if sample is None:
            return None
        containers.append(types.ContainerMetrics(name=name, usage=sample.usage))
        if earliest is None or sample.time < earliest.time:
            earliest = sample
    assert earliest is not None
    return types.PodMetrics(
        metadata=metadata, timestamp=earliest.time, window=earliest.window, containers=tuple(containers)
    )


def _metrics_types_module_for_version(ctx: RequestContext) -> Any:
    """Returns the module with the metrics.k8s.io types of the requested API version. All versions have the
    same fields.
    """
    return metrics_v1 if ctx.resource.version == "v1" else metrics_v1beta1


def _build_metadata(measured_object: Node | Pod, now: Time) -> ObjectMeta:
    meta = measured_object.metadata
    return ObjectMeta(name=meta.name, namespace=meta.namespace, labels=meta.labels, creation_timestamp=now)


def _filter_by_selection(objects: Iterable[Any], selection: Selection) -> list[Any]:
    """Filters nodes or pods by a metrics selector, which can only refer to names and labels."""
    name, matches = selection.name, selection.matches
    return [
        each for each in objects if name in ("", each.metadata.name) and (matches is None or matches(each))
    ]


def _to_object_result(found: Sequence[Any], resource: str, name: str) -> ObjectResult:
    if not found:
        raise not_found(f"{resource}.{POD_METRICS.group}", name)
    return ObjectResult(found[0])


def _to_list_result(found: Iterable[Any]) -> ListResult:
    ordered = sorted(found, key=lambda each: (each.metadata.namespace, each.metadata.name))
    return ListResult(entries=[StoredObjectVersion(b"", 0, each) for each in ordered], resource_version="")

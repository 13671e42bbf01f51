"""Collects the current usage of a node and its pods from the container runtime and the machine.

Semantics: pkg/kubelet/stats/cri_stats_provider.go.
"""

from collections.abc import Collection, Iterable, Mapping
from functools import partial
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kube.api.types.core_v1 import Pod
from kube.apimachinery.meta.struct import EMPTY_MAP
from kube.apimachinery.time import to_seconds
from kube.cri.oci import cgroups
from kube.cri.stats import CpuUsage, MemoryUsage, PodSandboxStats, PsiStats, RuntimeContainerStats, SwapUsage
from kube.kubelet.node.state import NodeState
from kube.kubelet.stats import machine
from kube.kubelet.stats.declared_usage import override_measured_usage

Samples = dict[str, tuple[CpuUsage, int | None]]

_MIN_CPU_RATE_WINDOW_SECONDS: Final = 10.0
"""The minimum window of a CPU usage rate. Without it, each further reader, such as another autoscaler, would shorten
the window, and a brief burst would count as the container's usage.
"""
_MIN_FIRST_WINDOW_SECONDS: Final = 1.0
"""The minimum window of a container's first rate, which readers are waiting for."""


_IDLE_NANOCORES: Final = 10_000_000
_IDLE_MEMORY: Final = MemoryUsage(0, 100 << 20, usage_bytes=100 << 20, rss_bytes=100 << 20)
"""The memory usage of an idle simulated node. It is not zero, because metrics-server ignores nodes with zero usage."""


class NodeUsage(Struct, frozen=True):
    """A node's resource usage. ``pods`` pairs each running pod with its stats."""

    cpu: CpuUsage
    memory: MemoryUsage
    pods: tuple[tuple[Pod, PodSandboxStats], ...]
    swap: SwapUsage | None = None
    pressure: Mapping[str, PsiStats] = EMPTY_MAP


class UsageCollector:
    """Collects usage. It keeps each container's last sample to compute rates, because many runtimes report
    only cumulative CPU time.
    """

    def __init__(self, node: NodeState) -> None:
        self._node = node
        self._samples: Samples = {}
        """The last CPU sample and usage rate, by container or sandbox ID. The node's own entry has the key ""."""
        self._simulated: CpuUsage | None = None
        self._declared: dict[str, CpuUsage] = {}
        """Each container's last CPU sample, by container ID. KWOK ResourceUsage overrides are already
        applied.
        """

    async def collect(self, pods: Iterable[Pod]) -> NodeUsage:
        """Returns the current usage of the node and its running pods. Raises RuntimeServiceError or OSError."""
        running = await self._read_running_pods(pods)
        usage = tuple((pod, self._add_cpu_rates_and_pod_totals(stats)) for pod, stats in running)
        return self._build_node_usage(usage, self._node.clock.now())

    async def collect_containers(
        self, pods: Iterable[Pod]
    ) -> list[tuple[Pod, tuple[RuntimeContainerStats, ...]]]:
        """Returns the containers' usage of those ``pods`` that are running. Raises like ``collect``."""
        return [
            (pod, self._add_cpu_rates(stats.containers)) for pod, stats in await self._read_running_pods(pods)
        ]

    async def _read_running_pods(self, pods: Iterable[Pod]) -> list[tuple[Pod, PodSandboxStats]]:
        node = self._node
        found = {
            each.uid: each for runtime in node.runtimes for each in await runtime.list_pod_sandbox_stats()
        }
        if self._samples or self._declared:
            self._forget_removed_containers(found.values())
        running = [(pod, found[pod.metadata.uid]) for pod in pods if pod.metadata.uid in found]
        if node.declared is not None and (of := node.declared.of) is not None:
            now = node.clock.now()
            running = [
                (pod, override_measured_usage(partial(of, pod, node.node), each, self._declared, now))
                for pod, each in running
            ]
            self._declared |= {each.id: each.cpu for _, pod in running for each in pod.containers if each.cpu}
        return running

    def _forget_removed_containers(self, pods: Collection[PodSandboxStats]) -> None:
        ids = {"", *[pod.id for pod in pods], *[each.id for pod in pods for each in pod.containers]}
        self._samples = {key: sample for key, sample in self._samples.items() if key in ids}
        self._declared = {key: sample for key, sample in self._declared.items() if key in ids}

    def _build_node_usage(self, pods: tuple[tuple[Pod, PodSandboxStats], ...], now: float) -> NodeUsage:
        """Returns a simulated machine's usage: the sum of its pods plus a small idle overhead."""
        memory = sum_usage([_IDLE_MEMORY, *[stats.memory for _, stats in pods]]) or _IDLE_MEMORY
        return NodeUsage(
            self._simulated_cpu_usage([stats.cpu for _, stats in pods], now),
            replace(memory, timestamp=now),
            pods,
        )

    def _simulated_cpu_usage(self, pods: Iterable[CpuUsage | None], now: float) -> CpuUsage:
        """Returns a simulated machine's CPU usage. The machine has its own counter of cumulative CPU time,
        because the sum of the pods' counters drops when a pod is removed.
        """
        since = self._node.node.metadata.creation_timestamp
        last = self._simulated or CpuUsage(now if since is None else to_seconds(since), 0)
        cores = _IDLE_NANOCORES + sum(each.usage_nano_cores or 0 for each in pods if each is not None)
        used = (last.usage_core_nano_seconds or 0) + int(cores * max(now - last.timestamp, 0))
        self._simulated = CpuUsage(now, used, cores)
        return self._simulated

    def _add_cpu_rates_and_pod_totals(self, stats: PodSandboxStats) -> PodSandboxStats:
        """Adds CPU rates, and pod totals if the runtime measured only the containers."""
        containers = self._add_cpu_rates(stats.containers)
        cpu = stats.cpu or sum_usage([each.cpu for each in stats.containers])
        return replace(
            stats,
            containers=containers,
            cpu=self._add_cpu_rate(stats.id, cpu) if cpu else None,
            memory=stats.memory or sum_usage([each.memory for each in containers]),
        )

    def _add_cpu_rates(
        self, containers: Iterable[RuntimeContainerStats]
    ) -> tuple[RuntimeContainerStats, ...]:
        return tuple(
            [
                replace(each, cpu=self._add_cpu_rate(each.id, each.cpu))
                if each.cpu and each.cpu.usage_nano_cores is None
                else each
                for each in containers
            ]
        )

    def _add_cpu_rate(self, key: str, usage: CpuUsage) -> CpuUsage:
        used = usage.usage_core_nano_seconds
        if usage.usage_nano_cores is not None or used is None:
            return usage
        last, rate = self._samples.get(key, (usage, None))
        seconds = usage.timestamp - last.timestamp
        if seconds >= (_MIN_FIRST_WINDOW_SECONDS if rate is None else _MIN_CPU_RATE_WINDOW_SECONDS):
            rate = max(int((used - (last.usage_core_nano_seconds or 0)) / seconds), 0)
            last = usage
        self._samples[key] = last, rate
        return replace(usage, usage_nano_cores=rate)


class HostUsageCollector(UsageCollector):
    """The usage collector for a real node, which measures this host."""

    def _build_node_usage(self, pods: tuple[tuple[Pod, PodSandboxStats], ...], now: float) -> NodeUsage:
        cpu = self._add_cpu_rate("", cgroups.cpu_usage("", now))
        return NodeUsage(
            cpu, machine.read_memory_usage(now), pods, machine.swap_usage(now), machine.read_pressure_stats()
        )


def sum_usage[U: (CpuUsage, MemoryUsage)](parts: Iterable[U | None]) -> U | None:
    """The sum of all parts that were measured, or None if no part was measured."""
    found = [each for each in parts if each is not None]
    if len(found) <= 1:
        return found[0] if found else None
    sums = {}
    for name in found[0].__struct_fields__:
        values = [value for each in found if (value := getattr(each, name)) is not None]
        sums[name] = sum(values) if values else None
    return replace(found[0], **{**sums, "timestamp": max(each.timestamp for each in found)})

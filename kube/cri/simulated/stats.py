"""The resource usage of simulated containers, as set by their annotations or measured for their processes."""

from collections.abc import Iterable, Mapping
from typing import TypeAlias

from kube.cri.interface import ContainerState, ContainerStatus, SandboxState
from kube.cri.simulated.behaviour import ContainerRunBehaviour
from kube.cri.simulated.pod import SimulatedContainer, SimulatedPod
from kube.cri.stats import CpuUsage, MemoryUsage, PodSandboxStats, RuntimeContainerStats
lazy from kube.cri.programs.running import ProcessUsage

UsageSource: TypeAlias = "ContainerRunBehaviour | ProcessUsage | None"


def measure_pods(pods: Mapping[str, SimulatedPod], now: float) -> tuple[PodSandboxStats, ...]:
    """Returns the statistics of the pods whose sandbox is ready. The keys of ``pods`` are their UIDs."""
    found = []
    for uid, pod in pods.items():
        if pod.sandbox.state is SandboxState.READY:
            sources = [(each.status, _find_usage_source(each)) for each in pod.containers]
            found.append(build_sandbox_stats(pod.sandbox.id, uid, sources, now))
    return tuple(found)


def _find_usage_source(container: SimulatedContainer) -> UsageSource:
    """A coroutine can't be measured, so it has no usage without an annotation."""
    behaviour, default = container.behaviour, container.default
    is_annotated = (
        behaviour.cpu_usage is not default.cpu_usage or behaviour.memory_usage is not default.memory_usage
    )
    return behaviour if container.program is None or is_annotated else container.program.usage


def build_sandbox_stats(
    sandbox_id: str,
    uid: str,
    containers: Iterable[tuple[ContainerStatus, UsageSource]],
    now: float,
) -> PodSandboxStats:
    """Returns a pod's statistics."""
    running = [
        _container_stats(status, source, now)
        for status, source in containers
        if status.state is ContainerState.RUNNING
    ]
    return PodSandboxStats(id=sandbox_id, uid=uid, process_count=len(running), containers=tuple(running))


def _container_stats(status: ContainerStatus, source: UsageSource, now: float) -> RuntimeContainerStats:
    if source is None:
        return RuntimeContainerStats(status.id, status.name, status.attempt)
    if isinstance(source, ContainerRunBehaviour):
        age = max(now - status.started_at, 0.0)
        cpu = CpuUsage(now, int(source.cpu_usage.integral(age)), int(source.cpu_usage.value_at(age)))
        memory = int(source.memory_usage.value_at(age))
    else:
        cpu = CpuUsage(source.time, int(source.cpu_seconds * 1e9))
        memory = source.memory_bytes
    return RuntimeContainerStats(
        id=status.id,
        name=status.name,
        attempt=status.attempt,
        cpu=cpu,
        memory=MemoryUsage(now, working_set_bytes=memory, usage_bytes=memory, rss_bytes=memory),
    )

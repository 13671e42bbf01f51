"""The resource usage of simulated containers, as set by their annotations."""

from collections.abc import Iterable

from kube.cri.interface import ContainerState, ContainerStatus
from kube.cri.simulated.behaviour import ContainerRunBehaviour
from kube.cri.stats import ContainerStats, CpuUsage, MemoryUsage, PodSandboxStats


def build_sandbox_stats(
    sandbox_id: str,
    uid: str,
    containers: Iterable[tuple[ContainerStatus, ContainerRunBehaviour | None]],
    now: float,
) -> PodSandboxStats:
    """Returns a pod's statistics."""
    running = [each for each in containers if each[0].state is ContainerState.RUNNING]
    return PodSandboxStats(
        id=sandbox_id,
        uid=uid,
        process_count=len(running),
        # ``behaviour`` is None if the container runs a real host program. Such a container reports no usage.
        containers=tuple(_container_stats(status, behaviour, now) for status, behaviour in running),
    )


def _container_stats(
    status: ContainerStatus, behaviour: ContainerRunBehaviour | None, now: float
) -> ContainerStats:
    if behaviour is None:
        return ContainerStats(status.id, status.name, status.attempt)
    age = max(now - status.started_at, 0.0)
    memory = int(behaviour.memory_usage.value_at(age))
    return ContainerStats(
        id=status.id,
        name=status.name,
        attempt=status.attempt,
        cpu=CpuUsage(now, int(behaviour.cpu_usage.integral(age)), int(behaviour.cpu_usage.value_at(age))),
        memory=MemoryUsage(now, working_set_bytes=memory, usage_bytes=memory, rss_bytes=memory),
    )

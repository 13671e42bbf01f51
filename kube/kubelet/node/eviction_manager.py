"""Watches the memory and the disk of a real node, and evicts pods when one of them runs out.

Semantics: pkg/kubelet/eviction/eviction_manager.go.
"""

import os
import sys
from collections.abc import Awaitable, Callable, Mapping
from pathlib import Path
from typing import Final

from kube.api.helpers.pods import is_phase_terminal
from kube.api.types.core_v1 import Pod
from kube.base.unpatched import asyncio
from kube.cri.disk_usage import measure_disk_usage
from kube.cri.interface import RuntimeServiceError
from kube.cri.stats import PodSandboxStats
from kube.kubelet import events
from kube.kubelet.containers.linux_resources import is_critical_pod
from kube.kubelet.host import PodWorkerHost
from kube.kubelet.node.container_manager import ContainerManager
from kube.kubelet.node.eviction import (
    INODES,
    MEMORY,
    STORAGE,
    SignalObservation,
    StarvedResource,
    eviction_message,
    find_starved_resources,
    rank_for_eviction,
)
from kube.kubelet.node.machine_info import read_meminfo, read_pid_usage
from kube.kubelet.node.state import NodeState
from kube.kubelet.node.storage_limits import PodDiskUsage, describe_exceeded_storage_limit, has_storage_limits

MONITORING_INTERVAL_SECONDS: Final = 10.0
PRESSURE_TRANSITION_PERIOD: Final = 300.0
"""How long a node condition remains set after the pressure has ended, in seconds."""


class EvictionManager:
    """Evicts pods under node pressure. ``free_images`` is a callback that removes unused images."""

    def __init__(
        self,
        state: NodeState,
        host: PodWorkerHost,
        manager: ContainerManager,
        free_images: Callable[[], Awaitable[object]],
    ) -> None:
        self._state = state
        self._host = host
        self._manager = manager
        self._free_images = free_images
        self._last_observed: dict[str, float] = {}
        """Maps each node pressure condition, such as MemoryPressure, to the time when it was last observed."""

    def start(self) -> None:
        self._host.start(self._run_eviction_loop(), "watch pressure")

    async def _run_eviction_loop(self) -> None:
        try:
            await self.synchronize()
        except (RuntimeServiceError, OSError) as error:
            self._host.log.warning("failed to measure node pressure", error=str(error))
        self._host.call_later(MONITORING_INTERVAL_SECONDS, self.start)

    async def synchronize(self) -> None:
        """Updates the pressure conditions and evicts pods if necessary. Raises RuntimeServiceError or OSError."""
        state, now = self._state, self._state.steady.now()
        found = await self._find_starved_resources()
        self._last_observed |= {each.condition: now for each in found}
        state.pressures = frozenset(
            name for name, seen in self._last_observed.items() if now - seen < PRESSURE_TRANSITION_PERIOD
        )
        if await self._enforce_storage_limits() or not found:
            return
        about, worst = events.build_node_reference(state.node), found[0]
        state.record_warning(about, events.EVICTION_THRESHOLD_MET, f"Attempting to reclaim {worst.resource}")
        if worst.resource in (STORAGE, INODES):
            await self._reclaim_disk_space()
            if not await self._find_starved_resources():
                return
        stats = await self._get_pod_stats()
        pods = [pod for pod in self._host.pods() if pod.metadata.uid in stats and not is_critical_pod(pod)]
        usage = {pod.metadata.uid: await self._measure_pod_usage(pod, stats, worst.resource) for pod in pods}
        totals = {uid: sum(each.values()) for uid, each in usage.items()}
        for pod in rank_for_eviction(pods, totals, worst.resource)[:1]:
            self._evict_pod(pod, eviction_message(worst, pod, usage[pod.metadata.uid]), is_disruption=True)

    async def _reclaim_disk_space(self) -> None:
        """Removes the sandboxes and files of terminated pods, then unused images. Raises RuntimeServiceError
        or OSError.
        """
        runtime = self._state.runtime
        sandboxes = await runtime.list_pod_sandboxes()
        for pod in self._host.pods():
            sandbox_id = sandboxes.get(pod.metadata.uid)
            if sandbox_id is not None and is_phase_terminal(pod.status.phase):
                await runtime.remove_pod_sandbox(sandbox_id)
                await self._manager.remove(pod)
        await self._free_images()

    async def _find_starved_resources(self) -> list[StarvedResource]:
        return find_starved_resources(await self._observe_signals(), self._state.config.eviction_hard)

    async def _observe_signals(self) -> dict[str, SignalObservation]:
        amounts, (running, most) = read_meminfo(), read_pid_usage()
        found = {
            "memory.available": SignalObservation(amounts["MemAvailable"], amounts["MemTotal"]),
            "pid.available": SignalObservation(most - running, most),
            **_observe_filesystem("nodefs", self._manager.root),
        }
        for each in (await self._state.images.image_fs_info()).image_filesystems[:1]:
            found |= _observe_filesystem("imagefs", Path(each.mountpoint))
        return found

    async def _enforce_storage_limits(self) -> bool:
        """Evicts pods that exceed their ephemeral storage limits, and returns whether it evicted any."""
        limited = [pod for pod in self._host.pods() if has_storage_limits(pod) and not is_critical_pod(pod)]
        stats, ended = await self._get_pod_stats() if limited else {}, False
        for pod in limited:
            if pod.metadata.uid in stats and (
                fault := describe_exceeded_storage_limit(
                    pod, await self._measure_pod_storage(pod, stats[pod.metadata.uid])
                )
            ):
                self._evict_pod(pod, fault)
                ended = True
        return ended

    async def _get_pod_stats(self) -> dict[str, PodSandboxStats]:
        """Returns the stats of pods that have running containers, keyed by pod UID."""
        return {
            each.uid: each for each in await self._state.runtime.list_pod_sandbox_stats() if each.containers
        }

    async def _measure_pod_usage(
        self, pod: Pod, stats: Mapping[str, PodSandboxStats], resource: str
    ) -> Mapping[str, int]:
        """Returns the pod's usage of a resource per container. Disk usage also has an entry for each volume."""
        own = stats[pod.metadata.uid]
        if resource == MEMORY:
            return {each.name: each.memory.working_set_bytes or 0 for each in own.containers if each.memory}
        if resource != STORAGE:
            return {}
        storage = await self._measure_pod_storage(pod, own)
        return {**{f"volume {name}": size for name, size in storage.volumes.items()}, **storage.containers}

    async def _measure_pod_storage(self, pod: Pod, stats: PodSandboxStats) -> PodDiskUsage:
        manager = self._manager
        volumes = {
            each.name: manager.pod_directory(pod.metadata.uid) / "volumes" / each.name
            for each in pod.spec.volumes
            if each.empty_dir is not None and each.empty_dir.medium != "Memory"
        }
        logs = {each.name: manager.log_directory(pod) / each.name for each in stats.containers}
        used = await asyncio.to_thread(
            lambda: {path: measure_disk_usage(path)[0] for path in (*volumes.values(), *logs.values())}
        )
        written = {
            each.name: each.writable_layer.used_bytes or 0 for each in stats.containers if each.writable_layer
        }
        return PodDiskUsage(
            {name: used[path] for name, path in volumes.items()},
            {name: used[path] + written.get(name, 0) for name, path in logs.items()},
        )

    def _evict_pod(self, pod: Pod, message: str, *, is_disruption: bool = False) -> None:
        self._state.record_warning(events.pod_reference(pod), events.EVICTED, message)
        self._host.evict(pod, events.EVICTED, message, message if is_disruption else "")


def _observe_filesystem(name: str, path: Path) -> dict[str, SignalObservation]:
    observed: dict[str, SignalObservation] = {}
    if sys.platform != "win32":
        found = os.statvfs(path)
        size = found.f_frsize
        observed[f"{name}.available"] = SignalObservation(found.f_bavail * size, found.f_blocks * size)
        if found.f_files:  # some file systems have no inode limit
            observed[f"{name}.inodesFree"] = SignalObservation(found.f_ffree, found.f_files)
    return observed

"""Adds the disk usage of volumes and logs to the statistics of real pods.

Semantics: ``makePodStorageStats`` of pkg/kubelet/stats/helper.go, and
pkg/kubelet/server/stats/volume_stat_calculator.go.
"""

from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Final

from msgspec.structs import asdict, replace

from kube.api.types.core_v1 import Pod, Volume
from kube.base.unpatched import asyncio
from kube.cri.disk_usage import measure_disk_usage
from kube.kubelet.node.container_manager import ContainerManager
from kube.kubelet.stats.machine import read_filesystem_stats
from kube.kubelet.stats.types import FsStats, PVCReference, Summary, VolumeStats
from kube.kubelet.volumes.manager import may_contain_secrets

_CACHE_SECONDS: Final = 60.0
"""How long a measurement is cached (the kubelet's volumeStatsAggPeriod)."""

Sizes = dict[Path, tuple[float, int, int]]


class PodDiskStats:
    """Measures the disk usage of pods. ``place`` returns a volume's path, given the pod UID and volume name."""

    def __init__(self, containers: ContainerManager, place: Callable[[str, str], Path | None]) -> None:
        self._containers = containers
        self._place = place
        self._sizes: Sizes = {}
        """Maps each directory to (time of measurement, bytes, inodes)."""

    async def add_to_summary(self, found: Summary, pods: Iterable[Pod], now: float) -> Summary:
        """Returns the summary with volume, log and ephemeral storage usage added. Raises OSError."""
        by_uid = {pod.metadata.uid: pod for pod in pods}
        return await asyncio.to_thread(self._add_disk_stats_to_summary, found, by_uid, now)

    def _add_disk_stats_to_summary(self, found: Summary, pods: dict[str, Pod], now: float) -> Summary:
        sizes: Sizes = {}

        def measure_directory(folder: Path) -> FsStats:
            known = self._sizes.get(folder)
            if known is None or now - known[0] >= _CACHE_SECONDS:
                known = (now, *measure_disk_usage(folder))
            sizes[folder] = known
            return replace(read_filesystem_stats(folder, now), used_bytes=known[1], inodes_used=known[2])

        completed = []
        for stats in found.pods:
            pod = pods[stats.pod_ref.uid]
            volumes = [(volume, measure_directory(folder)) for volume, folder in self._volume_paths(pod)]
            logs = self._containers.log_directory(pod)
            containers = [
                replace(
                    each, logs=measure_directory(logs / each.name) if (logs / each.name).is_dir() else None
                )
                for each in stats.containers
            ]
            parts = [part for each in containers for part in (each.rootfs, each.logs) if part is not None]
            parts += [
                part for volume, part in volumes if not _is_in_memory(volume) and not _pvc_name(pod, volume)
            ]
            completed.append(
                replace(
                    stats,
                    containers=tuple(containers),
                    volume=tuple(_build_volume_stats(pod, volume, part) for volume, part in volumes),
                    ephemeral_storage=None if found.node.fs is None else _sum_fs_usage(found.node.fs, parts),
                )
            )
        self._sizes = sizes
        return replace(found, pods=tuple(completed))

    def _volume_paths(self, pod: Pod) -> Iterator[tuple[Volume, Path]]:
        """Yields (volume, path) for each of the pod's volumes that has a directory."""
        containers, uid = self._containers, pod.metadata.uid
        for volume in pod.spec.volumes:
            folder = (
                containers.pod_tmpfs_directory(uid)
                if may_contain_secrets(volume)
                else containers.pod_directory(uid)
            )
            # Go through the node's mount namespace, because tmpfs volumes are visible only there.
            path: Path | None = containers.machine.to_host_path(folder.absolute()) / "volumes" / volume.name
            if _pvc_name(pod, volume):
                path = self._place(uid, volume.name)
            if path is not None and path.is_dir():
                yield volume, path


def _pvc_name(pod: Pod, volume: Volume) -> str:
    """Returns the name of the volume's PVC, or an empty string."""
    if volume.ephemeral is not None:
        return f"{pod.metadata.name}-{volume.name}"
    return "" if volume.persistent_volume_claim is None else volume.persistent_volume_claim.claim_name


def _build_volume_stats(pod: Pod, volume: Volume, part: FsStats) -> VolumeStats:
    claim = _pvc_name(pod, volume)
    reference = PVCReference(claim, pod.metadata.namespace) if claim else None
    return VolumeStats(**asdict(part), name=volume.name, pvc_ref=reference)


def _is_in_memory(volume: Volume) -> bool:
    return may_contain_secrets(volume) or (
        volume.empty_dir is not None and volume.empty_dir.medium == "Memory"
    )


def _sum_fs_usage(disk: FsStats, parts: list[FsStats]) -> FsStats:
    return replace(
        disk,
        used_bytes=sum(part.used_bytes or 0 for part in parts),
        inodes_used=sum(part.inodes_used or 0 for part in parts),
    )

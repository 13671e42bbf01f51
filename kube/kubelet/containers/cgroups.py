"""Creates pod cgroups, under which the runtime creates the container cgroups.

Follows pkg/kubelet/cm/cgroup_v1_manager_linux.go and cgroup_v2_manager_linux.go. In v1 each controller has
its own hierarchy, and in v2 all controllers share one.
"""

import os
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

from kube.cri.linux import LinuxContainerResources
from kube.kubelet.containers.linux_resources import MAX_SHARES, MIN_SHARES

CGROUP_MOUNT_PATH: Final = Path("/sys/fs/cgroup")
_CONTROLLERS: Final = ("cpu", "memory", "pids")


class CgroupManager:
    def __init__(self, mount: Path = CGROUP_MOUNT_PATH) -> None:
        self._mount = mount
        self.is_unified = (mount / "cgroup.controllers").exists()

    def create(self, path: str, resources: LinuxContainerResources) -> None:
        """Creates a cgroup and its parents, or updates its limits. ``path`` is relative to the root of each
        hierarchy. Raises OSError.
        """
        if self.is_unified:
            self._enable_controllers(path)
        for name, value in (_cgroup_v2_settings if self.is_unified else _cgroup_v1_settings)(
            resources
        ).items():
            controller, _, _ = name.partition(".")
            folder = self._mount / ("" if self.is_unified else controller) / path.lstrip("/")
            folder.mkdir(parents=True, exist_ok=True)
            (folder / name).write_text(value)

    def _enable_controllers(self, path: str) -> None:
        """Enables the controllers in every ancestor of ``path``, as cgroup v2 requires."""
        folder = self._mount
        for part in Path(path.lstrip("/")).parts:
            for controller in _CONTROLLERS:
                # A missing controller matters only if a limit needs it. ``create`` fails in that case.
                with suppress(OSError):
                    (folder / "cgroup.subtree_control").write_text(f"+{controller}")
            folder /= part
            folder.mkdir(exist_ok=True)

    def remove(self, path: str) -> None:
        """Removes a cgroup and its descendants, except those that still have processes."""
        for hierarchy in self._hierarchy_roots():
            for folder, _, _ in os.walk(hierarchy / path.lstrip("/"), topdown=False):
                with suppress(OSError):
                    Path(folder).rmdir()

    def _hierarchy_roots(self) -> Iterator[Path]:
        if self.is_unified:
            yield self._mount
        else:
            yield from (each for each in self._mount.iterdir() if each.is_dir() and not each.is_symlink())


def _cgroup_v1_settings(resources: LinuxContainerResources) -> Mapping[str, str]:
    return {
        "cpu.shares": str(resources.cpu_shares or MIN_SHARES),
        "cpu.cfs_period_us": str(resources.cpu_period or 100_000),
        "cpu.cfs_quota_us": str(resources.cpu_quota or -1),
        "memory.limit_in_bytes": str(resources.memory_limit_in_bytes or -1),
    }


def _cgroup_v2_settings(resources: LinuxContainerResources) -> Mapping[str, str]:
    shares = resources.cpu_shares or MIN_SHARES
    weight = 1 + (shares - MIN_SHARES) * 9999 // (MAX_SHARES - MIN_SHARES)
    return {
        "cpu.weight": str(weight),
        "cpu.max": f"{resources.cpu_quota or 'max'} {resources.cpu_period or 100_000}",
        "memory.max": str(resources.memory_limit_in_bytes or "max"),
    }

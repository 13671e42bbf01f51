"""Runs the ``launcher`` for its two other tasks: to try whether it may mount, and to mount restored volumes again."""

import os
import shutil
import subprocess
from collections.abc import Sequence
from functools import partial
from pathlib import Path

from kube.api.types.core_v1 import Pod
from kube.base.concurrency.offload import run_in_thread
from kube.base.process.child import communicate_or_kill, start_process
from kube.base.process.interpreter import can_start_python
from kube.base.unpatched import asyncio
from kube.cri.interface import ContainerConfig, Mount, RuntimeServiceError
from kube.cri.programs.directories import remove_tree
from kube.cri.programs.processes.api_access import build_launcher_command
from kube.cri.programs.processes.mount_plan import MountPlan, list_volumes
from kube.cri.programs.rule_mounts import list_rule_mounts
from kube.cri.programs.rules import ImageRule


class MountPlanner:
    def __init__(self) -> None:
        self._obstacle: str | None = None
        self._trying = asyncio.Lock()

    async def plan(
        self, rule: ImageRule, container: ContainerConfig, pod: Pod | None, pod_dir: Path
    ) -> MountPlan:
        """The first container with a volume tries a mount, because the result decides its arguments. Raises OSError."""
        unsupported = [] if pod is None else _list_unsupported_paths(pod, container)
        obstacle = await self._find_obstacle(rule, container, pod_dir, unsupported)
        copies: list[Mount] = []
        if obstacle and rule.mounts:
            copies = await run_in_thread(
                partial(_copy_read_only_mounts, rule, pod_dir / f"{container.name}.mounts")
            )
        return MountPlan(rule, container, obstacle, unsupported, copies)

    async def check(self, rule: ImageRule, container: ContainerConfig, pod: Pod, pod_dir: Path) -> None:
        """Raises RuntimeServiceError or OSError if the container must not start."""
        unsupported = _list_unsupported_paths(pod, container)
        obstacle = await self._find_obstacle(rule, container, pod_dir, unsupported)
        MountPlan(rule, container, obstacle, unsupported).refuse_exposed_files()

    async def _find_obstacle(
        self, rule: ImageRule, container: ContainerConfig, pod_dir: Path, unsupported: Sequence[str]
    ) -> str:
        if not rule.mount_volumes:
            return "the rule has mountVolumes: false"
        if rule.mounts or unsupported or list_volumes(container):
            async with self._trying:
                if self._obstacle is None:
                    self._obstacle = await _try_to_mount(pod_dir)
        return self._obstacle or ""


def _copy_read_only_mounts(rule: ImageRule, folder: Path) -> list[Mount]:
    """Without a mount, only a copy keeps the pod's writes from the user's files."""

    def select_cluster_files(parent: str, names: list[str]) -> list[str]:
        return [each for each in names if folder.resolve().is_relative_to(Path(parent).resolve() / each)]

    remove_tree(folder)
    mounts = list_rule_mounts(rule)
    for index, mount in enumerate(mounts):
        if mount.readonly:
            source = Path(mount.host_path)
            copy = folder / str(index) / source.name
            copy.parent.mkdir(parents=True)
            if source.is_dir():
                shutil.copytree(source, copy, ignore=select_cluster_files, ignore_dangling_symlinks=True)
            else:
                shutil.copy2(source, copy)
            mounts[index] = Mount(mount.container_path, str(copy), readonly=True)
    return mounts


def _list_unsupported_paths(pod: Pod, container: ContainerConfig) -> list[str]:
    """Returns the mount paths that the kubelet has left out, and at which the host has unrelated files."""
    host_paths = {each.name: Path(each.host_path.path) for each in pod.spec.volumes if each.host_path}
    provided = {Path(each.container_path) for each in container.mounts}
    specs = (*pod.spec.init_containers, *pod.spec.containers)
    mounts = (mount for spec in specs if spec.name == container.name for mount in spec.volume_mounts)
    paths = {Path("/", each.mount_path): host_paths.get(each.name) for each in mounts}
    return [
        path.as_posix()
        for path, source in paths.items()
        if path not in provided and path != source and os.path.exists(path)  # noqa: PTH110  # os.path.exists never raises
    ]


async def _try_to_mount(pod_dir: Path) -> str:
    if not build_launcher_command():
        return "that needs Linux" if can_start_python() else "a packaged application can't mount"
    if error := await _run_launcher("try", str(pod_dir)):
        return f"this machine denies mount namespaces ({error}): see kube doctor"
    return ""


async def remount(plan: MountPlan, pid: int) -> bool:
    """A bind mount keeps showing a deleted directory, even if its path exists again. Returns whether all are current."""
    try:
        return not await _run_launcher("remount", str(pid), *plan.prepare_arguments())
    except OSError, RuntimeServiceError:
        return False


async def _run_launcher(*arguments: str) -> str:
    """Returns its error message, or an empty string."""
    process = await start_process(
        *build_launcher_command(), *arguments, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE
    )
    _, errors = await communicate_or_kill(process)
    if not process.returncode:
        return ""
    return errors.decode(errors="replace").strip() or f"exit code {process.returncode}"

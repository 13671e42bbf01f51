"""The node's side of ``hook/limits.py``: decides which files and processes a container's Python code may touch."""

import os
import sys
from collections.abc import Iterable
from contextlib import suppress
from typing import Final

from kube.base.concurrency.offload import run_in_thread
from kube.cri.interface import Mount
from kube.cri.programs.control import Methods
from kube.cri.programs.output import ProgramOutput
from kube.cri.programs.processes import members
from kube.cri.programs.processes.outside_files import OutsideFiles
from kube.cri.programs.running import ContainerProcessOrTask, ProgramPod

_NOT_IN_VOLUME: Final = "NotInVolume"
_DEVICE_DIRS: Final = ("/dev", "/proc", "/sys")


class HookLimits:
    def __init__(
        self,
        pod: ProgramPod,
        program: ContainerProcessOrTask,
        mounts: Iterable[Mount],
        files: OutsideFiles,
        output: ProgramOutput,
    ) -> None:
        self._pod = pod
        self._program = program
        self._volumes = [each.host_path for each in mounts]
        self._files = files
        self._output = output

    @property
    def methods(self) -> Methods:
        methods = (self.describe_files, self.check_read, self.record_write, self.may_signal)
        return {each.__name__: each for each in methods}

    async def describe_files(self) -> tuple[list[str], bool]:
        """Returns the paths that don't belong to the root file system, and whether that is read-only."""
        spec = self._pod.spec
        containers = () if spec is None else (*spec.spec.init_containers, *spec.spec.containers)
        contexts = (each.security_context for each in containers if each.name == self._program.config.name)
        is_read_only = any(each is not None and each.read_only_root_filesystem for each in contexts)
        return [*_DEVICE_DIRS, *self._volumes], is_read_only

    async def check_read(self, path: str) -> str:
        """Returns why the container must not read a file, or an empty string."""
        if not self._files.is_of_other_container(path, self._program.mark):
            return ""
        container = self._program.config
        reason = (
            f"another container has written {path} outside of a volume, so on Kubernetes this one would not see it. "
            f"Keep the file in a volume, or in one of the writableMounts of the rule for {container.image}"
        )
        # The program may catch the error, or replace it with one of its own.
        self._pod.record_event(container.name, _NOT_IN_VOLUME, reason, True)
        self._output.warn_once((container.image, _NOT_IN_VOLUME), f"{container.image}: {reason}")
        return reason

    async def record_write(self, path: str, is_append: bool) -> None:
        self._files.record_write(path, self._program.mark, is_append=is_append)

    async def may_signal(self, pid: int) -> bool:
        """A negative ``pid`` is a process group."""
        spec = self._pod.spec
        if spec is not None and spec.spec.host_pid:
            return True
        is_shared = spec is not None and spec.spec.share_process_namespace
        programs = self._pod.programs.values() if is_shared else (self._program,)
        marks = [each.mark for each in programs if each.mark]
        found = await run_in_thread(lambda: members.find_members(marks))
        pids = {each for of_container in found.values() for each in of_container}
        return pid in pids or any(_is_in_group(each, -pid) for each in pids)


def _is_in_group(pid: int, group: int) -> bool:
    if sys.platform != "win32":
        with suppress(OSError):
            return os.getpgid(pid) == group
    return False

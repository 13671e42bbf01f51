"""Containers for a cluster that has chosen ``process`` by itself, and whose user may expect plain processes.

SIGTERM ends a program that has no handler for it. Linux drops such a signal if the program is a container's first
process, so each Ctrl-C would wait for the pods' whole grace period.

The user learns of a file that a program has written in its directory, because only a plain process would keep it.
"""

import re
import signal
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

from kube.cri.interface import ContainerState
from kube.cri.oci.host_root import find_written_file
from kube.cri.oci.records import ContainerRecord
from kube.cri.process.containers import HostProgramContainerManager


class AutomaticContainerManager(HostProgramContainerManager):
    def __init__(self, *arguments: Any, on_exit: Callable[[ContainerRecord], None], **options: Any) -> None:
        def report_exit(record: ContainerRecord) -> None:
            with suppress(OSError):  # the node has stopped, or the directory is not one of the host's
                self._report_discarded_file(record)
            on_exit(record)

        super().__init__(*arguments, on_exit=report_exit, **options)

    def _report_discarded_file(self, record: ContainerRecord) -> None:
        if file := find_written_file(self._machine.to_host_path(self.folder / record.status.id)):
            image, path = record.config.image, str(Path(record.process["cwd"], file))
            self._programs.output.warn_once(
                (image, "discarded"),
                f"{image}: the program has written {path!r}, but that change has ended with its container. "
                "To keep it, write to a volume, or to one of the rule's writableMounts.",
            )

    async def stop_container(self, container_id: str, timeout: float) -> None:  # noqa: ASYNC109  # defined by CRI
        if timeout > 0 and container_id not in self._stand_ins and self._would_miss_sigterm(container_id):
            await self.get_container(container_id).terminate()
        await super().stop_container(container_id, timeout)

    def _would_miss_sigterm(self, container_id: str) -> bool:
        container = self._containers.get(container_id)
        if container is None or container.state is not ContainerState.RUNNING:
            return False
        if container.has_stop_signal or container.record.stop_signal != "SIGTERM":
            return False
        try:
            process = self._machine.to_host_path(f"/proc/{container.record.pid}")
            status = (process / "status").read_text(errors="replace")
            # A process that waits in sigwait has the signal unblocked meanwhile, but still gets it.
            if "sigtimedwait" in (process / "wchan").read_text():
                return False
        except OSError:  # it has just exited
            return False
        masks = re.findall(r"(?m)^Sig(?:Blk|Ign|Cgt):\s*(\w+)", status)
        return not any(int(mask, 16) >> (signal.SIGTERM - 1) & 1 for mask in masks)

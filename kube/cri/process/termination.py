"""Lets SIGTERM end a program that has no handler for it, as it does on a simulated node.

Linux drops such a signal if the program is a container's first process. Each Ctrl-C would then wait for the
pods' whole grace period.
"""

import re
import signal

from kube.cri.interface import ContainerState
from kube.cri.process.containers import HostProgramContainerManager


class TerminatingContainerManager(HostProgramContainerManager):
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

"""Rotates the logs of containers when they become too large, and compresses the old files.

Semantics: pkg/kubelet/logs/container_log_manager.go.
"""

import gzip
import shutil
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from kube.base.unpatched import asyncio
from kube.cri.interface import ContainerState, RuntimeServiceError
from kube.kubelet.host import Host
from kube.kubelet.node.state import NodeState

CHECK_INTERVAL_SECONDS: Final = 10.0
MAX_SIZE: Final = 10 * 1024 * 1024
MAX_FILES: Final = 5
"""The maximum number of log files per container, including the active file."""


class LogRotator:
    def __init__(self, state: NodeState, host: Host, *, max_size: int = MAX_SIZE) -> None:
        self._state = state
        self._host = host
        self._max_size = max_size

    def start(self) -> None:
        self._host.start(self._run_rotation_loop(), "rotate logs")

    async def _run_rotation_loop(self) -> None:
        try:
            await self.rotate()
        except (RuntimeServiceError, OSError) as error:
            self._host.log.warning("logs could not be rotated", error=str(error))
        self._host.call_later(CHECK_INTERVAL_SECONDS, self.start)

    async def rotate(self) -> None:
        """Rotates every container log that has reached the maximum size. Raises RuntimeServiceError or OSError."""
        runtime = self._state.runtime
        for uid in await runtime.list_pod_sandboxes():
            for container in (await runtime.pod_status(uid)).containers:
                log = Path(container.log_path)
                is_written = container.state is ContainerState.RUNNING and container.log_path
                if is_written and _file_size(log) >= self._max_size:
                    await asyncio.to_thread(_compress_and_prune_logs, log)
                    moment = datetime.fromtimestamp(self._state.clock.now(), UTC).strftime("%Y%m%d-%H%M%S")
                    rotated = log.rename(f"{log}.{moment}")  # noqa: ASYNC240  # one short system call
                    try:
                        await runtime.reopen_container_log(container.id)
                    except RuntimeServiceError:
                        # undo the rotation, because the container still writes to the old file
                        rotated.rename(log)
                        raise


def _file_size(path: Path) -> int:
    return path.stat().st_size if path.exists() else 0


def _compress_and_prune_logs(log: Path) -> None:
    """Compresses rotated log files and deletes the oldest ones."""
    earlier = sorted(each for each in log.parent.glob(f"{log.name}.*") if each.suffix != ".tmp")
    # Leave room for two more files: the log that is about to be rotated, and the new log.
    surplus = max(0, len(earlier) - (MAX_FILES - 2))
    for path in earlier[:surplus]:
        path.unlink()
    for path in earlier[surplus:]:
        if path.suffix != ".gz":
            new = path.with_name(f"{path.name}.tmp")
            with path.open("rb") as source, gzip.open(new, "wb") as target:
                shutil.copyfileobj(source, target)
            new.rename(path.with_name(f"{path.name}.gz"))
            path.unlink()

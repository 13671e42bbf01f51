"""The kubelet server of a real node, which also serves log files and host statistics."""

import asyncio
from pathlib import Path

from kube.cri.streaming import StreamingService
from kube.kubelet.node.state import NodeState
from kube.kubelet.server.log_files import log_file
from kube.kubelet.server.streams import KubeletServer, Pods
from kube.kubelet.stats.host_pages import HostPages


class HostServer(KubeletServer):
    def __init__(
        self, node: NodeState, pods: Pods, streaming: StreamingService, stats: HostPages, logs: Path
    ) -> None:
        super().__init__(node, pods, streaming)
        self._stats = stats
        self._log_folder = logs

    async def _logs(self, path: str) -> tuple[str, bytes] | None:
        return await asyncio.to_thread(log_file, self._log_folder, path)

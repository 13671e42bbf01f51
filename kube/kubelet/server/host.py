"""The kubelet server of a real node, which also serves log files and host statistics."""

from pathlib import Path

from kube.base.unpatched import asyncio
from kube.cri.streaming import StreamingService
from kube.kubelet.node.state import NodeState
from kube.kubelet.server.log_files import read_log_path
from kube.kubelet.server.streams import KubeletServer, PodProvider
from kube.kubelet.stats.host_pages import RealNodeStatsHandler


class RealNodeKubeletServer(KubeletServer):
    def __init__(
        self,
        node: NodeState,
        pods: PodProvider,
        streaming: StreamingService,
        stats: RealNodeStatsHandler,
        logs: Path,
    ) -> None:
        super().__init__(node, pods, streaming)
        self._stats = stats
        self._log_folder = logs

    async def _serve_log_path(self, path: str) -> tuple[str, bytes] | None:
        return await asyncio.to_thread(read_log_path, self._log_folder, path)

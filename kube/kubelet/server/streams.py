"""Serves logs, exec, attach and port forwarding for a node's pods to the API server.

Semantics: pkg/kubelet/server, and the checks in pkg/kubelet/kubelet_pods.go. The in-process API server calls
these methods, and their errors are shown to users.
"""

import asyncio
from collections.abc import AsyncGenerator, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Final, Protocol

from kube.api.types.core_v1 import ContainerStatus, Pod, PodList, PodLogOptions
from kube.apimachinery.errors import bad_request
from kube.apimachinery.gofmt import quote
from kube.apimachinery.serializer import encode
from kube.base.on_demand import OnDemand
from kube.cri.interface import RuntimeServiceError
from kube.cri.streaming import Run, StreamingService, Terminal
from kube.kubelet.container import api_status
from kube.kubelet.containers.prober import Prober
from kube.kubelet.node.state import NodeState

if TYPE_CHECKING:
    from kube.kubelet.containers import logs
    from kube.kubelet.server import log_files
    from kube.kubelet.stats.pages import StatsPages
else:
    logs = OnDemand("kube.kubelet.containers.logs")
    log_files = OnDemand("kube.kubelet.server.log_files")

_WAITING: Final = {
    "ErrImagePull": "image can't be pulled",
    "ImagePullBackOff": "trying and failing to pull image",
}


class Pods(Protocol):
    """The pods of a node, with their newest status."""

    def pods(self) -> Iterable[Pod]: ...

    def find(self, namespace: str, name: str) -> Pod | None: ...

    def probers(self) -> Iterable[tuple[Pod, str, Prober]]:
        """Returns (pod, container ID, prober) for each active probe."""


class KubeletServer:
    """The kubelet server of a simulated node. ``HostServer`` adds log files and statistics for real nodes."""

    def __init__(self, node: NodeState, pods: Pods, streaming: StreamingService) -> None:
        self._node = node
        self._pods = pods
        self._streaming = streaming
        self._stats: StatsPages | None = None

    def container_logs(
        self, namespace: str, name: str, container: str, options: PodLogOptions
    ) -> AsyncGenerator[bytes, None]:
        """Returns the container's log as a stream of chunks. Raises a 400 ApiError if there is no log."""
        pod = self._pods.find(namespace, name)
        if pod is None:
            raise bad_request(f"pod {quote(name)} does not exist")
        container_id = log_container(pod, container, previous=options.previous)
        try:
            log = self._streaming.container_log(_without_scheme(container_id))
        except RuntimeServiceError:
            raise bad_request(f"unable to retrieve container logs for {container_id}") from None
        return logs.read_log(log, options, self._node.clock.now())

    def exec(self, namespace: str, name: str, container: str, command: Sequence[str]) -> Run:
        """Returns a function that runs the command on a client's terminal. Raises LookupError."""
        container_id = self._running(namespace, name, container)
        return lambda terminal: self._streaming.exec(container_id, command, terminal)

    def attach(self, namespace: str, name: str, container: str) -> Run:
        """Returns a function that attaches a client's terminal to the container's main process. Raises LookupError."""
        container_id = self._running(namespace, name, container)

        async def run(terminal: Terminal) -> int:
            await self._streaming.attach(container_id, terminal)
            return 0

        return run

    async def page(self, path: str, query: Mapping[str, Sequence[str]]) -> tuple[str, bytes] | None:
        """Returns the content type and body of a kubelet HTTP endpoint, or None for an unknown path. Raises
        RuntimeServiceError.
        """
        if path in ("/healthz", "/healthz/ping", "/healthz/syncloop"):
            return "text/plain; charset=utf-8", b"ok"
        if path.rstrip("/") in ("/pods", "/runningpods"):
            return "application/json", encode(PodList(items=tuple(self._pods.pods())))
        if path.startswith("/logs/"):
            return await self._logs(path.removeprefix("/logs/"))
        if path.startswith(("/metrics", "/stats/")):
            self._stats = self._stats or self._stats_pages()
            return await self._stats.page(path, query)
        return None

    def _stats_pages(self) -> "StatsPages":
        from kube.kubelet.stats.pages import StatsPages  # noqa: PLC0415  # a dozen modules that few clusters need

        return StatsPages(self._node, self._pods.pods, self._pods.probers)

    async def _logs(self, path: str) -> tuple[str, bytes] | None:
        return None if path else log_files.folder(())

    async def connect(
        self, namespace: str, name: str, port: int
    ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Connects to a pod's port. Raises OSError, or RuntimeServiceError if nothing is listening."""
        return await self._streaming.connect(self._uid(namespace, name), port)

    async def port_address(self, namespace: str, name: str, port: int) -> tuple[str, int]:
        """Returns the address at which this host can reach a pod's port. Raises RuntimeServiceError if
        nothing is listening.
        """
        return await self._streaming.port_address(self._uid(namespace, name), port)

    def _uid(self, namespace: str, name: str) -> str:
        """Returns the pod's UID. Raises RuntimeServiceError if the pod does not exist."""
        pod = self._pods.find(namespace, name)
        if pod is None:
            raise RuntimeServiceError("pod does not exist")
        return pod.metadata.uid

    def _running(self, namespace: str, name: str, container: str) -> str:
        """The id of a running container. Raises LookupError with upstream's message."""
        pod = self._pods.find(namespace, name)
        if pod is None:
            raise LookupError("pod does not exist")
        status = _status(pod, container)
        if status is None or status.state.running is None:
            raise LookupError(f"container not found ({quote(container)})")
        return _without_scheme(status.container_id)


def log_container(pod: Pod, name: str, *, previous: bool) -> str:
    """Returns the ID, including the scheme, of the container instance whose log was requested
    (``validateContainerLogStatus``). Raises a 400 ApiError.
    """
    who = f"container {quote(name)} in pod {quote(pod.metadata.name)}"
    status = _status(pod, name)
    if status is None:
        raise bad_request(f"{who} is not available")
    last, state = status.last_state.terminated, status.state
    if previous:
        if last is None or not last.container_id:
            raise bad_request(f"previous terminated {who} not found")
        return last.container_id
    if state.running is not None:
        return status.container_id
    if state.terminated is not None and state.terminated.container_id:
        return state.terminated.container_id
    if state.terminated is not None or last is not None:
        if last is None or not last.container_id:
            raise bad_request(f"{who} is terminated")
        return last.container_id
    raise bad_request(f"{who} is waiting to start{_why(status)}")


def _status(pod: Pod, container: str) -> ContainerStatus | None:
    status = pod.status
    containers = (*status.container_statuses, *status.init_container_statuses)
    return api_status((*containers, *status.ephemeral_container_statuses), container)


def _why(status: ContainerStatus) -> str:
    waiting = status.state.waiting
    if waiting is None:
        return " - no logs yet"
    return f": {_WAITING.get(waiting.reason, waiting.reason)}"


def _without_scheme(container_id: str) -> str:
    """Returns the runtime's container ID, such as ``1a2b`` for ``simulated://1a2b``."""
    return container_id.partition("://")[2]

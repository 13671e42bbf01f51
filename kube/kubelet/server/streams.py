"""Serves logs, exec, attach and port forwarding for a node's pods to the API server.

Semantics: pkg/kubelet/server, and the checks in pkg/kubelet/kubelet_pods.go. The in-process API server calls
these methods, and their errors are shown to users.
"""

from collections.abc import AsyncGenerator, Container, Iterable, Mapping, Sequence
from typing import Final, Protocol

from kube.api.helpers.pods import is_phase_terminal
from kube.api.types.core_v1 import ContainerState, ContainerStatus, Pod, PodList, PodLogOptions
from kube.apimachinery.errors import ApiError, bad_request
from kube.apimachinery.gofmt import quote
from kube.apimachinery.serializer import encode
from kube.base.unpatched import asyncio
from kube.cri.interface import RuntimeServiceError
from kube.cri.streaming import Run, StreamingService, Terminal
from kube.kubelet.container import all_containers, find_container_status
from kube.kubelet.containers.prober import ProbeState
from kube.kubelet.node.state import NodeState
from kube.kubelet.pods.container_status import CREATING, INITIALIZING
lazy from kube.cri.stats import RuntimeContainerStats
lazy from kube.kubelet.containers import logs
lazy from kube.kubelet.server import log_files
lazy from kube.kubelet.stats.pages import StatsHandler

_WAITING_REASON_MESSAGES: Final = frozendict(
    {
        "ErrImagePull": "image can't be pulled",
        "ImagePullBackOff": "trying and failing to pull image",
    }
)


class PodProvider(Protocol):
    """The pods of a node, with their newest status."""

    def pods(self) -> Iterable[Pod]: ...

    def find(self, namespace: str, name: str) -> Pod | None: ...

    def iter_container_probers(self) -> Iterable[tuple[Pod, str, ProbeState]]:
        """Returns (pod, container ID, prober) for each active probe."""


class KubeletServer:
    """The kubelet server of a simulated node. ``RealNodeKubeletServer`` adds log files and statistics for real nodes."""

    def __init__(self, node: NodeState, pods: PodProvider, streaming: StreamingService) -> None:
        self._node = node
        self._pods = pods
        self._streaming = streaming
        self._stats: StatsHandler | None = None

    def container_logs(
        self, namespace: str, name: str, container: str, options: PodLogOptions
    ) -> AsyncGenerator[bytes]:
        """Returns the container's log as a stream of chunks. Raises a 400 ApiError if there is no log."""
        pod = self._pods.find(namespace, name)
        if pod is None:
            raise bad_request(f"pod {quote(name)} does not exist")
        container_id = container_id_for_logs(pod, container, previous=options.previous)
        try:
            log = self._get_streaming(container_id).container_log(_strip_scheme(container_id))
        except RuntimeServiceError:
            status = _find_container_status(pod, container)
            if status is not None and status.state.waiting is not None and not options.previous:
                raise _build_waiting_error(pod, container, status.state) from None
            raise bad_request(f"unable to retrieve container logs for {container_id}") from None
        return logs.read_log(log, options, self._node.clock.now())

    def exec(self, namespace: str, name: str, container: str, command: Sequence[str]) -> Run:
        """Returns a function that runs the command on a client's terminal. Raises LookupError."""
        container_id = self._running_container_id(namespace, name, container)
        return lambda terminal: self._get_streaming(container_id).exec(
            _strip_scheme(container_id), command, terminal
        )

    def attach(self, namespace: str, name: str, container: str) -> Run:
        """Returns a function that attaches a client's terminal to the container's main process. Raises LookupError."""
        container_id = self._running_container_id(namespace, name, container)

        async def run(terminal: Terminal) -> int:
            await self._get_streaming(container_id).attach(_strip_scheme(container_id), terminal)
            return 0

        return run

    async def get_endpoint_content(
        self, path: str, query: Mapping[str, Sequence[str]]
    ) -> tuple[str, bytes] | None:
        """Returns the content type and body of a kubelet HTTP endpoint, or None for an unknown path. Raises
        RuntimeServiceError.
        """
        if path in ("/healthz", "/healthz/ping", "/healthz/syncloop"):
            return "text/plain; charset=utf-8", b"ok"
        if path.rstrip("/") in ("/pods", "/runningpods"):
            return "application/json", encode(PodList(items=tuple(self._pods.pods())))
        if path.startswith("/logs/"):
            return await self._serve_log_path(path.removeprefix("/logs/"))
        if path.startswith(("/metrics", "/stats/")):
            return await self._get_stats_handler().render_endpoint(path, query)
        return None

    async def measure_containers(
        self, pods: Container[tuple[str, str]]
    ) -> Iterable[tuple[Pod, Sequence[RuntimeContainerStats]]]:
        """Returns the running containers of the pods with these namespaces and names. Raises RuntimeServiceError."""
        return await self._get_stats_handler().measure_containers(pods)

    def _get_stats_handler(self) -> StatsHandler:
        if self._stats is None:
            self._stats = StatsHandler(self._node, self._pods.pods, self._pods.iter_container_probers)
        return self._stats

    async def _serve_log_path(self, path: str) -> tuple[str, bytes] | None:
        return None if path else log_files.render_directory_listing(())

    async def connect(
        self, namespace: str, name: str, port: int
    ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Connects to a pod's port. Raises OSError, or RuntimeServiceError if nothing is listening."""
        uid, streaming = self._locate_pod(namespace, name)
        return await streaming.connect(uid, port)

    async def resolve_pod_port_address(self, namespace: str, name: str, port: int) -> tuple[str, int]:
        """Returns the address at which this host can reach a pod's port. Raises RuntimeServiceError if
        nothing is listening.
        """
        uid, streaming = self._locate_pod(namespace, name)
        return await streaming.port_address(uid, port)

    def _get_streaming(self, container_id: str) -> StreamingService:
        guest = self._node.guest
        if guest is not None and container_id.startswith(f"{guest.runtime.name}://"):
            return guest.streams
        return self._streaming

    def _locate_pod(self, namespace: str, name: str) -> tuple[str, StreamingService]:
        """Returns the pod's UID and its runtime's streams. Raises RuntimeServiceError if the pod does not exist."""
        pod = self._pods.find(namespace, name)
        if pod is None:
            raise RuntimeServiceError("pod does not exist")
        statuses = (*pod.status.init_container_statuses, *pod.status.container_statuses)
        for each in statuses:
            if each.container_id:  # the rule for its image may have changed since
                return pod.metadata.uid, self._get_streaming(each.container_id)
        guest = self._node.guest
        if guest is not None and guest.accepts(pod):
            return pod.metadata.uid, guest.streams
        return pod.metadata.uid, self._streaming

    def _running_container_id(self, namespace: str, name: str, container: str) -> str:
        """The ID of a running container, with its scheme. Raises LookupError with upstream's message."""
        pod = self._pods.find(namespace, name)
        if pod is None:
            raise LookupError("pod does not exist")
        status = _find_container_status(pod, container)
        if status is None or status.state.running is None:
            raise LookupError(f"container not found ({quote(container)})")
        return status.container_id


def container_id_for_logs(pod: Pod, name: str, *, previous: bool) -> str:
    """Returns the ID, including the scheme, of the container instance whose log was requested
    (``validateContainerLogStatus``). Raises a 400 ApiError.
    """
    who = f"container {quote(name)} in pod {quote(pod.metadata.name)}"
    status = _find_container_status(pod, name)
    if status is None:
        # Upstream's kubelet has a status before it starts a container. This one saves that write.
        is_declared = any(each.name == name for each in all_containers(pod.spec))
        if is_declared and not is_phase_terminal(pod.status.phase):
            raise _build_waiting_error(pod, name, INITIALIZING if pod.spec.init_containers else CREATING)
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
    if last is not None and last.container_id:
        return last.container_id
    # Upstream also calls a waiting container terminated if its last run was lost, as each is by a restart here.
    if state.terminated is not None or (last is not None and is_phase_terminal(pod.status.phase)):
        raise bad_request(f"{who} is terminated")
    raise _build_waiting_error(pod, name, state)


def _find_container_status(pod: Pod, container: str) -> ContainerStatus | None:
    status = pod.status
    containers = (*status.container_statuses, *status.init_container_statuses)
    return find_container_status((*containers, *status.ephemeral_container_statuses), container)


def _build_waiting_error(pod: Pod, name: str, state: ContainerState) -> ApiError:
    message = f"container {quote(name)} in pod {quote(pod.metadata.name)} is waiting to start"
    if state.waiting is None:
        return bad_request(f"{message} - no logs yet")
    reason = state.waiting.reason
    return bad_request(f"{message}: {_WAITING_REASON_MESSAGES.get(reason, reason)}")


def _strip_scheme(container_id: str) -> str:
    """Returns the runtime's container ID, such as ``1a2b`` for ``simulated://1a2b``."""
    return container_id.partition("://")[2]

"""The API server's interface to kubelets (upstream: pkg/kubelet/client)."""

from asyncio import StreamReader, StreamWriter
from collections.abc import AsyncGenerator, Awaitable, Callable, Container, Iterable, Mapping, Sequence
from typing import Protocol

from kube.api.types.core_v1 import Pod, PodLogOptions
from kube.apiserver.http.messages import HttpResponse, text_response
from kube.cri.stats import RuntimeContainerStats
from kube.cri.streaming import Run

Connect = Callable[[int], Awaitable[tuple[StreamReader, StreamWriter]]]
"""Connects to a port of a pod."""


class KubeletStreamingAPI(Protocol):
    """The streaming operations of a kubelet. ``exec`` and ``attach`` raise LookupError if the container is
    not running.
    """

    def container_logs(
        self, namespace: str, name: str, container: str, options: PodLogOptions
    ) -> AsyncGenerator[bytes]:
        """Yields the container's log in chunks. Raises ApiError."""

    def exec(self, namespace: str, name: str, container: str, command: Sequence[str]) -> Run: ...

    def attach(self, namespace: str, name: str, container: str) -> Run: ...

    async def get_endpoint_content(
        self, path: str, query: Mapping[str, Sequence[str]]
    ) -> tuple[str, bytes] | None:
        """Returns the content type and body of a kubelet HTTP endpoint, or None if it does not exist. Raises
        RuntimeServiceError.
        """

    async def measure_containers(
        self, pods: Container[tuple[str, str]]
    ) -> Iterable[tuple[Pod, Sequence[RuntimeContainerStats]]]:
        """Returns the running containers of the pods with these namespaces and names. Raises RuntimeServiceError."""

    async def connect(self, namespace: str, name: str, port: int) -> tuple[StreamReader, StreamWriter]:
        """Connects to a pod's port. Raises OSError, or RuntimeServiceError if nothing is listening."""

    async def resolve_pod_port_address(self, namespace: str, name: str, port: int) -> tuple[str, int]:
        """Returns the address at which the API server can reach a pod's port. Raises RuntimeServiceError if
        nothing is listening.
        """


FindKubelet = Callable[[str], KubeletStreamingAPI | None]
"""Returns the kubelet of the named node, or None if it does not run in this process."""


def null_kubelet_finder(_: str) -> None:
    """A FindKubelet for an API server that has no nodes in its process."""


def reject_non_get_request(method: str, path: str) -> HttpResponse | None:
    """Returns a 405 response for a non-GET request to a kubelet's log or pod routes, otherwise None."""
    route = path.strip("/").partition("/")[0]
    if method == "GET" or route not in ("containerLogs", "logs", "pods", "runningpods"):
        return None
    response = text_response(405, "Method Not Allowed")
    response.headers += (("Allow", "GET"),)
    return response

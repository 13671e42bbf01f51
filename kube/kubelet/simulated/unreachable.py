"""Stands in for the kubelet of a simulated node that is powered off or partitioned."""

from asyncio import StreamReader, StreamWriter
from collections.abc import AsyncGenerator, Container, Mapping, Sequence
from typing import NoReturn

from kube.api.helpers.nodes import KUBELET_PORT
from kube.api.types.core_v1 import PodLogOptions
from kube.apimachinery.errors import ApiError, service_unavailable
from kube.cri.interface import RuntimeServiceError
from kube.cri.streaming import Run
from kube.kubelet.config import KubeletConfig


class UnreachableKubelet:
    """Raises the errors that an unreachable remote kubelet would cause. It never connects, because a
    simulated node's address may belong to a real machine.
    """

    def __init__(self, config: KubeletConfig) -> None:
        self._address = f"{config.node_ip}:{config.port or KUBELET_PORT}"

    @property
    def _dial_error(self) -> str:
        return f"dial tcp {self._address}: connect: no route to host"

    def container_logs(
        self,
        namespace: str,
        name: str,
        container: str,
        options: PodLogOptions,  # noqa: ARG002  # required by the interface
    ) -> AsyncGenerator[bytes]:
        url = f"https://{self._address}/containerLogs/{namespace}/{name}/{container}"
        raise ApiError(500, "", f'Get "{url}": {self._dial_error}')

    def exec(self, namespace: str, name: str, container: str, command: Sequence[str]) -> Run:  # noqa: ARG002  # required by the interface
        self._raise_dial_error()

    def attach(self, namespace: str, name: str, container: str) -> Run:  # noqa: ARG002  # required by the interface
        self._raise_dial_error()

    def _raise_dial_error(self) -> NoReturn:
        raise ApiError(500, "", f"error dialing backend: {self._dial_error}")

    async def get_endpoint_content(
        self,
        path: str,  # noqa: ARG002  # required by the interface
        query: Mapping[str, Sequence[str]],  # noqa: ARG002  # required by the interface
    ) -> tuple[str, bytes] | None:
        raise service_unavailable(f"error trying to reach service: {self._dial_error}")

    async def measure_containers(self, pods: Container[tuple[str, str]]) -> NoReturn:  # noqa: ARG002  # required by the interface
        raise RuntimeServiceError(self._dial_error)

    async def connect(self, namespace: str, name: str, port: int) -> tuple[StreamReader, StreamWriter]:  # noqa: ARG002  # required by the interface
        raise OSError(self._dial_error)

    async def resolve_pod_port_address(self, namespace: str, name: str, port: int) -> tuple[str, int]:  # noqa: ARG002  # required by the interface
        raise RuntimeServiceError(self._dial_error)

"""Provides pod logs, exec and port forwarding to in-process clients, without HTTP."""

from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing, suppress
from typing import Final

from multidict import CIMultiDict

from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.errors import internal_error, service_unavailable
from kube.apiserver.backend.interface import Backend
from kube.apiserver.endpoints.pods.kubelets import FindKubelet
from kube.apiserver.http.messages import HttpRequest
from kube.apiserver.registry.pods.streams import PodStream
from kube.base.concurrency.tasks import TaskOwner
from kube.base.streams import open_connection, write_and_drain, write_eof
from kube.base.unpatched import asyncio
from kube.client.interface import ApiRequest
from kube.cri.interface import RuntimeServiceError
lazy from kube.apiserver.endpoints.pods.remote_kubelets import RemoteKubelets

_READ_CHUNK_BYTES: Final = 32 * 1024


class LocalPodStreams:
    """Implements ``kube.sdk.pods.streams.PodStreams`` for one user, with the same authorization and
    admission as over HTTP. ``remote`` returns the client for kubelets in other processes.
    """

    def __init__(
        self,
        backend: Backend,
        user: UserInfo,
        find_kubelet: FindKubelet,
        remote: Callable[[], RemoteKubelets],
    ) -> None:
        self._backend = backend
        self._user = user
        self._find_kubelet = find_kubelet
        self._remote = remote

    async def logs(self, request: ApiRequest) -> AsyncGenerator[bytes]:
        found: PodStream | None = await self._backend.connect(request, self._user)
        if found is None:
            return
        if (kubelet := self._find_kubelet(found.node)) is None:
            pieces = await self._remote().container_logs(HttpRequest("GET", "", CIMultiDict()), found)
        else:
            pieces = kubelet.container_logs(found.namespace, found.name, found.container, found.options)
        async with aclosing(pieces):
            async for piece in pieces:
                yield piece

    async def exec(self, request: ApiRequest, stdin: bytes) -> tuple[int, bytes, bytes]:
        found: PodStream = await self._backend.connect(request, self._user)
        terminal = _BufferedTerminal(stdin)
        try:
            if (kubelet := self._find_kubelet(found.node)) is None:
                code = await self._remote().exec(found, terminal)
            else:
                run = kubelet.exec(found.namespace, found.name, found.container, found.options.command)
                code = await run(terminal)
        except (LookupError, OSError, RuntimeServiceError) as error:
            raise internal_error(f"error executing command in container: {error}") from None
        return code, bytes(terminal.stdout), bytes(terminal.stderr)

    async def forward_port(
        self, request: ApiRequest, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        found: PodStream = await self._backend.connect(request, self._user)
        [port] = found.options.ports
        try:
            if (kubelet := self._find_kubelet(found.node)) is None:
                address = await self._remote().ports.open_tunnel_to_pod_port(
                    found.node, found.namespace, found.name, port
                )
                from_pod, to_pod = await open_connection(*address)
            else:
                from_pod, to_pod = await kubelet.connect(found.namespace, found.name, port)
        except (OSError, RuntimeServiceError) as error:
            raise service_unavailable(f"error forwarding port {port} to pod {found.name}: {error}") from None
        try:
            async with TaskOwner("port-forward") as tasks:
                tasks.start(_copy_stream(reader, to_pod), name="send")
                await _copy_stream(from_pod, writer)
        finally:
            to_pod.close()


async def _copy_stream(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(OSError):  # one side has disconnected
        while piece := await reader.read(_READ_CHUNK_BYTES):
            await write_and_drain(writer, piece)
    with suppress(OSError):
        write_eof(writer)


class _BufferedTerminal:
    """A Terminal with fixed input that collects its output in memory."""

    is_tty = False

    def __init__(self, stdin: bytes) -> None:
        self.has_stdin = bool(stdin)
        self.stdout, self.stderr = bytearray(), bytearray()
        self._stdin = stdin

    async def read(self) -> bytes:
        data, self._stdin = self._stdin, b""
        return data

    async def write(self, data: bytes, *, error: bool = False) -> None:
        (self.stderr if error else self.stdout).extend(data)

    async def wait_for_resize(self) -> None:
        return None

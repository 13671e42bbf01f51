"""The channel over which ``kube program`` and the hook ask a simulated node for ports and addresses.

Each connection carries one line of JSON in each direction. A random token identifies the container, because every
user of the machine can connect. The token ends with the container.
"""

import json
import secrets
import socket
from collections.abc import Awaitable, Callable, Iterable, Mapping
from contextlib import closing, suppress
from typing import Any, Final

from kube.base.acceptor import close_servers
from kube.base.concurrency.tasks import TaskOwner
from kube.base.process import descriptors
from kube.base.process.forks import close_in_forks, close_listeners_in_forks
from kube.base.streams import open_connection
from kube.base.unpatched import asyncio
from kube.cri.interface import Mount
from kube.cri.programs.ports import LOOPBACK

CONTROL_VARIABLE: Final = "KUBE_PROGRAM_CONTROL"
"""``PORT:TOKEN``. It is not set in a real container, whose ports and addresses need no translation."""
MOUNTS_VARIABLE: Final = "KUBE_PROGRAM_MOUNTS"
"""The volumes' actual paths, where those differ from the pod's mount paths."""
DEFAULT_PORT: Final = 8000
"""The port of an application whose container declares none."""
DEFAULT_PORT_VARIABLE: Final = "KUBE_PROGRAM_PORT"
"""The first port that the container declares."""
INTERFACE_VARIABLE: Final = "KUBE_PROGRAM_INTERFACE"
_REQUEST_TIMEOUT_SECONDS: Final = 60.0
_MAX_IN_RESERVE: Final = 8
"""Running pods are still served when descriptors are short, but take only this many of the host's reserve."""
_ERRORS: Final = (LookupError, OSError, RuntimeError, TypeError, ValueError)

Methods = Mapping[str, Callable[..., Awaitable[object]]]


def build_mounts_variable(mounts: Iterable[Mount]) -> dict[str, str]:
    return {MOUNTS_VARIABLE: json.dumps({each.container_path: each.host_path for each in mounts})}


class ControlServer:
    def __init__(self) -> None:
        self.port = 0
        self._containers: dict[str, Methods] = {}
        self._server: asyncio.Server | None = None
        self._in_reserve: set[asyncio.StreamWriter] = set()
        self._starting = asyncio.Lock()
        self._tasks = TaskOwner("control of programs")

    async def register(self, methods: Methods) -> str:
        """Returns the value of ``CONTROL_VARIABLE``. The first call opens the socket. Raises OSError."""
        async with self._starting:
            self._server = self._server or await asyncio.start_server(self._accept, LOOPBACK, 0)
        close_listeners_in_forks(self._server)
        self.port = self._server.sockets[0].getsockname()[1]
        key = f"{self.port}:{secrets.token_hex(16)}"
        self._containers[key] = methods
        return key

    def unregister(self, key: str) -> None:
        self._containers.pop(key, None)

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        def close(_: object) -> None:
            self._in_reserve.discard(writer)
            writer.close()

        close_in_forks(writer.transport)
        is_in_reserve = descriptors.is_reserved(writer.get_extra_info("socket").fileno())
        if self._tasks.closed or (is_in_reserve and len(self._in_reserve) >= _MAX_IN_RESERVE):
            writer.close()
            return
        if is_in_reserve:
            self._in_reserve.add(writer)
        self._tasks.start(self._respond(reader, writer), name="request").add_done_callback(close)

    async def _respond(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            async with asyncio.timeout(_REQUEST_TIMEOUT_SECONDS):
                key, method, *arguments = json.loads(await reader.readline())
            if key not in self._containers:
                raise RuntimeError("the container has exited")
            response = [None, await self._containers[key][method](*arguments)]
        except _ERRORS as error:
            response = [[isinstance(error, kind) for kind in _ERRORS].index(True), str(error)]
        with suppress(OSError, RuntimeError):  # uvloop raises RuntimeError if the client has left
            writer.write(_encode(response))

    async def aclose(self) -> None:
        if self._server is not None:
            await close_servers([self._server])
        await self._tasks.aclose()


class ControlClient:
    """Both methods raise the built-in exception that the node has raised."""

    def __init__(self, key: str) -> None:
        self._key = key
        self._address = LOOPBACK, int(key.partition(":")[0])

    def call_blocking(self, *request: object) -> Any:
        with socket.create_connection(self._address, None) as connection, connection.makefile("rb") as file:
            connection.sendall(_encode([self._key, *request]))
            return _decode_response(file.readline())

    async def call(self, *request: object) -> Any:
        reader, writer = await open_connection(*self._address)
        with closing(writer):
            writer.write(_encode([self._key, *request]))
            return _decode_response(await reader.readline())


def _encode(message: object) -> bytes:
    return f"{json.dumps(message)}\n".encode()


def _decode_response(line: bytes) -> Any:
    if not line:
        raise ConnectionError("the cluster has stopped")
    error, result = json.loads(line)
    if error is not None:
        raise _ERRORS[error](result)
    return result

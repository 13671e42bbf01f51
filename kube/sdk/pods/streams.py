"""The client's interface to pod streams, and forwarding of a local port to a pod."""

import codecs
import shlex
import socket
from collections import deque
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing, asynccontextmanager, suppress
from subprocess import CalledProcessError, CompletedProcess
from types import AsyncGeneratorType
from typing import Any, Final, Protocol
from weakref import WeakKeyDictionary, ref

from kube.apimachinery.errors import ApiError
from kube.base.acceptor import ConnectionAcceptor
from kube.base.concurrency.tasks import TaskOwner, finish_despite_cancellation
from kube.base.logging import get_logger
from kube.base.unpatched import asyncio
from kube.client.errors import ClientClosedError
from kube.client.interface import ApiRequest
from kube.client.resumable import PendingCalls, ResumableCall

_CANCELLED_READS: Final[WeakKeyDictionary[asyncio.Task[Any], ref[asyncio.CancelledError]]] = (
    WeakKeyDictionary()
)


class PodStreams(Protocol):
    """Opens log, exec and port-forward streams. Each request's body holds the subresource's options. All
    methods raise ApiError.
    """

    def logs(self, request: ApiRequest) -> AsyncGenerator[bytes]:
        """Yields the log in chunks."""

    async def exec(self, request: ApiRequest, stdin: bytes) -> tuple[int, bytes, bytes]:
        """Runs a command, and returns its exit code, stdout and stderr."""

    async def forward_port(
        self, request: ApiRequest, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        """Forwards one connection to a pod's port until it closes. May also raise OSError."""


async def run_command(
    streams: PodStreams, request: ApiRequest, stdin: str | bytes, *, check: bool
) -> CompletedProcess[str]:
    """Runs a command in a pod. See ``Client.exec``."""
    code, *output = await streams.exec(request, stdin.encode() if isinstance(stdin, str) else stdin)
    stdout, stderr = (each.decode(errors="replace") for each in output)
    if check and code:
        error = CalledProcessError(code, shlex.join(request.body.command), stdout, stderr)
        error.add_note(stderr.rstrip())
        raise error
    return CompletedProcess(request.body.command, code, stdout, stderr)


class LogLines(AsyncGenerator[str]):
    """The lines of a log, without line breaks. A real generator would end when a timeout cancels a read."""

    # Quart streams a view's result only if inspect.isasyncgen accepts it. That calls isinstance with a type that
    # can't be subclassed, and a real generator that wraps this object would end at a timeout too.
    __class__: Any = AsyncGeneratorType

    def __init__(self, chunks: AsyncGenerator[bytes], pending: PendingCalls) -> None:
        self._batches = _split_lines(chunks)
        self._read = ResumableCall[list[str]](pending)
        self._lines: deque[str] = deque()
        self._is_reading = False
        self._is_closed = False

    async def asend(self, _: None, /) -> str:
        if self._is_reading:
            raise RuntimeError("a log can be read by only one task at a time")
        self._is_reading = True
        try:
            while not (self._lines or self._is_closed):
                self._lines.extend(await self._read.run(self._batches.__anext__))
        except ClientClosedError:
            if not self._is_closed:
                raise
        except asyncio.CancelledError as error:
            _release_frames_with_task(error)
            raise
        finally:
            self._is_reading = False
        if self._is_closed:
            raise StopAsyncIteration
        return self._lines.popleft()

    async def athrow(self, *error: Any) -> str:
        await self.aclose()
        return await super().athrow(*error)

    async def aclose(self) -> None:
        if not self._is_closed:
            self._is_closed = True
            await finish_despite_cancellation(self._close(), name="log")

    async def _close(self) -> None:
        await self._read.aclose()
        await self._batches.aclose()

    def __del__(self) -> None:
        # An `async for` that is cancelled does not close its iterator.
        self._read.cancel_soon()


def _release_frames_with_task(error: asyncio.CancelledError) -> None:
    """A cancelled task keeps its error, whose traceback would keep the log and its connection open.

    The log can't simply be closed, because another task may read on, as after ``asyncio.wait_for``.
    """
    if (task := asyncio.current_task()) is not None:
        if task not in _CANCELLED_READS:
            task.add_done_callback(_drop_traceback)
        _CANCELLED_READS[task] = ref(error)


def _drop_traceback(task: asyncio.Task[Any]) -> None:
    if (error := _CANCELLED_READS.pop(task)()) is not None:
        error.__traceback__ = None


async def _split_lines(chunks: AsyncGenerator[bytes]) -> AsyncGenerator[list[str]]:
    decode, rest = codecs.getincrementaldecoder("utf-8")("replace").decode, ""
    async with aclosing(chunks):
        async for chunk in chunks:
            *whole, rest = (rest + decode(chunk)).split("\n")
            yield whole
    if rest := rest + decode(b"", True):
        yield [rest]


@asynccontextmanager
async def forward_local_port(streams: PodStreams, request: ApiRequest, port: int) -> AsyncIterator[int]:
    """Forwards connections from a loopback port to the pod. Yields the local port number.

    If forwarding fails, the local connection is closed. The error is logged, and added as a note to any
    exception raised in the ``with`` block.
    """
    failure = ""

    async def forward_connection(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        nonlocal failure
        try:
            with suppress(OSError):  # one side has disconnected
                await streams.forward_port(request, reader, writer)
        except ApiError as error:
            failure = f"a connection could not be forwarded: {error}"
            get_logger(__name__).warning("port-forward failed", pod=request.name, error=str(error))

    def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        tasks.start(forward_connection(reader, writer), name=request.name).add_done_callback(
            lambda _: writer.close()
        )

    async with TaskOwner("port-forward") as tasks:
        acceptor = ConnectionAcceptor(lambda: asyncio.StreamReaderProtocol(asyncio.StreamReader(), accept))
        acceptor.serve(socket.create_server(("127.0.0.1", port)))
        try:
            yield acceptor.address[1]
        except Exception as error:
            if failure:
                error.add_note(failure)
            raise
        finally:
            await finish_despite_cancellation(acceptor.aclose(), name="port-forward")

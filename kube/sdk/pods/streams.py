"""The client's interface to pod streams, and forwarding of a local port to a pod."""

import asyncio
import codecs
import shlex
import socket
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing, asynccontextmanager, suppress
from subprocess import CalledProcessError, CompletedProcess
from typing import Protocol

from kube.apimachinery.errors import ApiError
from kube.base.acceptor import ConnectionAcceptor
from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import get_logger
from kube.client.interface import Request


class PodStreams(Protocol):
    """Opens log, exec and port-forward streams. Each request's body holds the subresource's options. All
    methods raise ApiError.
    """

    def logs(self, request: Request) -> AsyncGenerator[bytes, None]:
        """Yields the log in chunks."""

    async def exec(self, request: Request, stdin: bytes) -> tuple[int, bytes, bytes]:
        """Runs a command, and returns its exit code, stdout and stderr."""

    async def forward_port(
        self, request: Request, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        """Forwards one connection to a pod's port until it closes. May also raise OSError."""


async def run_command(
    streams: PodStreams, request: Request, stdin: str | bytes, *, check: bool
) -> CompletedProcess[str]:
    """Runs a command in a pod. See ``Client.exec``."""
    code, *output = await streams.exec(request, stdin.encode() if isinstance(stdin, str) else stdin)
    stdout, stderr = (each.decode(errors="replace") for each in output)
    if check and code:
        error = CalledProcessError(code, shlex.join(request.body.command), stdout, stderr)
        error.add_note(stderr.rstrip())
        raise error
    return CompletedProcess(request.body.command, code, stdout, stderr)


async def iter_lines(pieces: AsyncGenerator[bytes, None]) -> AsyncGenerator[str, None]:
    """Splits a stream of byte chunks into lines without line breaks."""
    decode, rest = codecs.getincrementaldecoder("utf-8")("replace").decode, ""
    async with aclosing(pieces):
        async for piece in pieces:
            *whole, rest = (rest + decode(piece)).split("\n")
            for line in whole:
                yield line
    if rest := rest + decode(b"", True):
        yield rest


@asynccontextmanager
async def forward_local_port(streams: PodStreams, request: Request, port: int) -> AsyncIterator[int]:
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
            await acceptor.aclose()

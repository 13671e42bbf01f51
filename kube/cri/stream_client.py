"""A client for ``exec``, ``attach`` and ``port-forward``, used with the streaming servers of container
runtimes and remote kubelets.

Follows k8s.io/cri-streaming/pkg/streaming. The client uses SPDY, because the runtimes' WebSocket protocol has
no way to signal the end of stdin.
"""

import json
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager, suppress
from typing import Any, Final
from urllib.parse import urlsplit

from kube.apimachinery.meta.struct import EMPTY_MAP
from kube.base.concurrency.tasks import TaskOwner, wait_for_task
from kube.base.outgoing.bodies import read_at_most
from kube.base.streams import open_connection, write_and_drain
from kube.base.unpatched import asyncio
from kube.base.wire.channels import Channel, SpdyChannels, TcpPipe
from kube.cri.interface import RuntimeServiceError
from kube.cri.streaming import Terminal

REMOTE_COMMAND_PROTOCOL: Final = "v4.channel.k8s.io"
PORT_FORWARD_PROTOCOL: Final = "portforward.k8s.io"
_CONNECT_SECONDS: Final = 30.0
_MAX_ERROR_BODY: Final = 16 * 1024


Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]
Dial = Callable[[str, int], Awaitable[Streams]]
"""Connects to a host and port."""


@asynccontextmanager
async def open_spdy_channels(
    url: str, protocol: str, headers: Mapping[str, str] = EMPTY_MAP, dial: Dial = open_connection
) -> AsyncIterator[SpdyChannels]:
    """Upgrades a connection to ``url`` to SPDY and yields its channels. Raises OSError, or
    RuntimeServiceError with the server's message if the upgrade is rejected. For ``https``, ``dial`` must set
    up TLS.
    """
    parts = urlsplit(url)
    port = parts.port or (443 if parts.scheme == "https" else 80)
    target = parts.path + (f"?{parts.query}" if parts.query else "")
    fields = {
        "Host": parts.netloc,
        "Connection": "Upgrade",
        "Upgrade": "SPDY/3.1",
        "X-Stream-Protocol-Version": protocol,
        **headers,
    }
    async with asyncio.timeout(_CONNECT_SECONDS):
        reader, writer = await dial(parts.hostname or "", port)
    try:
        lines = "".join(f"{name}: {value}\r\n" for name, value in fields.items())
        writer.write(f"POST {target} HTTP/1.1\r\n{lines}\r\n".encode())
        async with asyncio.timeout(_CONNECT_SECONDS):
            await _read_upgrade_response(reader)
        channels = SpdyChannels(TcpPipe(reader, writer))
        async with TaskOwner("streams") as tasks:
            tasks.start(_run_receive_loop(channels), name="receive")
            yield channels
    finally:
        writer.close()


async def _read_upgrade_response(reader: asyncio.StreamReader) -> None:
    """Reads the response to the upgrade request. Raises RuntimeServiceError unless the status is 101."""
    try:
        head = await reader.readuntil(b"\r\n\r\n")
    except asyncio.IncompleteReadError, asyncio.LimitOverrunError:
        raise RuntimeServiceError("the streaming server did not send an HTTP response") from None
    status = head.split(b"\r\n", 1)[0].decode("latin-1").partition(" ")[2]
    if not status.startswith("101"):
        text = (await read_at_most(reader, await _body_size(head, reader))).decode("utf-8", "replace").strip()
        raise RuntimeServiceError(f"unable to upgrade connection: {text or status}")


async def _body_size(head: bytes, reader: asyncio.StreamReader) -> int:
    """Returns how many bytes of an error response's body to read. Reading until EOF could hang, because the
    server may keep the connection open.
    """
    size = _MAX_ERROR_BODY
    if length := re.search(rb"(?i)\ncontent-length: *(\d{1,9})", head):
        size = int(length[1])
    elif re.search(rb"(?i)\ntransfer-encoding: *chunked", head):
        first = re.match(rb"[0-9a-fA-F]+", await reader.readline())
        size = int(first[0], 16) if first else 0
    return min(size, _MAX_ERROR_BODY)


async def _run_receive_loop(channels: SpdyChannels) -> None:
    with suppress(ConnectionError):
        await channels.run()


async def run_remote_command(channels: SpdyChannels, terminal: Terminal) -> int:
    """Connects the terminal to a command or container until it exits, and returns the exit code.

    Raises ConnectionError, or RuntimeServiceError with the server's message if the command could not run.
    """
    error = await channels.open_channel({"streamtype": "error"})
    lost: list[BaseException] = []

    def on_task_error(_: object, why: BaseException) -> None:
        lost.append(why)
        error.feed_eof()

    async with TaskOwner("command", on_error=on_task_error) as tasks:
        typed = await channels.open_channel({"streamtype": "stdin"}) if terminal.has_stdin else None
        outputs = []
        stream_names = ("stdout",) if terminal.is_tty else ("stdout", "stderr")
        for name in stream_names:
            printed = await channels.open_channel({"streamtype": name})
            outputs.append(
                tasks.start(_copy_to_terminal(printed, terminal, error=name == "stderr"), name=name)
            )
        if terminal.is_tty:
            sizes = await channels.open_channel({"streamtype": "resize"})
            tasks.start(_copy_to_channel(lambda: _next_resize_message(terminal), sizes), name="resize")
        if typed is not None:  # send stdin last, as a large input could block opening other channels
            tasks.start(_copy_to_channel(terminal.read, typed), name="stdin")
        status = await read_all(error)
        for output in outputs:
            await wait_for_task(output)
    if lost:
        raise lost[0]
    return parse_exit_code(status)


async def _copy_to_channel(read: Callable[[], Awaitable[bytes]], channel: Channel) -> None:
    with suppress(ConnectionError):
        while piece := await read():
            await channel.write(piece)
        await channel.close()


async def _copy_to_terminal(channel: Channel, terminal: Terminal, *, error: bool) -> None:
    while piece := await channel.read():
        await terminal.write(piece, error=error)


async def _next_resize_message(terminal: Terminal) -> bytes:
    size = await terminal.wait_for_resize()
    return b"" if size is None else json.dumps({"Width": size[0], "Height": size[1]}).encode()


async def read_all(channel: Channel) -> bytes:
    found = b""
    while piece := await channel.read():
        found += piece
    return found


def parse_exit_code(status: bytes) -> int:
    """Returns the exit code from the server's final status message. Raises RuntimeServiceError.

    >>> parse_exit_code(b'{"status": "Success"}')
    0
    """
    try:
        found: dict[str, Any] = json.loads(status)
        if found["status"] == "Success":
            return 0
        if found.get("reason") == "NonZeroExitCode":
            causes = found["details"]["causes"]
            return next(int(cause["message"]) for cause in causes if cause["reason"] == "ExitCode")
        raise RuntimeServiceError(found["message"])
    except ValueError, KeyError, TypeError, StopIteration:
        text = status.decode("utf-8", "replace")
        raise RuntimeServiceError(text or "the connection to the container was lost") from None


async def forward_port(
    channels: SpdyChannels, port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> None:
    """Relays bytes between the streams and a pod's port until the pod closes the connection.

    Raises ConnectionError, or RuntimeServiceError with the server's message if nothing listens on the port.
    """
    headers = {"port": str(port), "requestid": "0"}
    error = await channels.open_channel({"streamtype": "error", **headers})
    data = await channels.open_channel({"streamtype": "data", **headers})
    await error.close()
    async with TaskOwner("port-forward") as tasks:
        tasks.start(_copy_to_channel(lambda: reader.read(32 * 1024), data), name="send")
        while piece := await data.read():
            await write_and_drain(writer, piece)
        if text := await read_all(error):
            raise RuntimeServiceError(text.decode("utf-8", "replace"))

"""Multiplexes several byte streams (channels) over one upgraded connection.

One interface covers two protocols: SPDY/3.1, in which the client opens channels with headers, and Kubernetes'
WebSocket protocols, in which each message starts with a channel number.
"""

from base64 import b64decode, b64encode
from collections import deque
from collections.abc import Awaitable, Callable, Iterable, Mapping
from typing import Final, Protocol

lazy from aiohttp import web

from kube.base.streams import write_and_drain
from kube.base.unpatched import asyncio
from kube.base.wire.spdy import (
    DataFrameChunk,
    GoAway,
    Ping,
    RstStreamFrame,
    SpdyFrameParser,
    SpdyFrameWriter,
    StreamAccepted,
    StreamOpened,
)

MAX_UNREAD_BYTES: Final = 64 * 1024
"""The maximum number of unread bytes per channel. Above it, reading from the connection pauses."""
MAX_CHANNELS: Final = 500
"""The maximum number of open channels per client."""
_CHUNK_BYTES: Final = 32 * 1024
_CLOSE_CHANNEL_SIGNAL: Final = 255
"""The first byte of a message that closes a channel (``v5.channel.k8s.io``)."""

Send = Callable[[bytes, bool], Awaitable[None]]
"""A function that sends a chunk. The second argument marks the last chunk."""


class Channel:
    """One multiplexed byte stream. ``headers`` are the SPDY headers that it was opened with, in lower case."""

    def __init__(self, number: int, send: Send, headers: Mapping[str, str] = frozendict()) -> None:
        self.number = number
        self.headers = headers
        self._send = send
        self._chunks: deque[bytes] = deque()
        self._size = 0
        self._is_ended = False
        self._is_closed = False
        self._arrived = asyncio.Event()
        self._taken = asyncio.Event()
        self._paused: asyncio.ReadTransport | None = None

    async def read(self) -> bytes:
        """Returns the next chunk from the peer, or b"" at EOF."""
        while not self._chunks:
            if self._is_ended:
                return b""
            self._arrived.clear()
            await self._arrived.wait()
        piece = self._chunks.popleft()
        self._size -= len(piece)
        self._taken.set()
        if self._size <= MAX_UNREAD_BYTES:
            self._resume_transport()
        return piece

    async def write(self, data: bytes) -> None:
        """Writes data, blocking while the peer is slow. Raises ConnectionError if the peer has disconnected."""
        for start in range(0, len(data), _CHUNK_BYTES):
            await self._send(data[start : start + _CHUNK_BYTES], False)

    async def close(self) -> None:
        """Sends EOF to the peer. Idempotent."""
        if not self._is_closed:
            self._is_closed = True
            await self._send(b"", True)

    async def feed_received_data(self, data: bytes) -> None:
        """Buffers a chunk from the peer, and blocks while the buffer is full."""
        self._append(data)
        while self._size > MAX_UNREAD_BYTES and not self._is_ended:
            self._taken.clear()
            await self._taken.wait()

    def feed_without_waiting(self, data: bytes, transport: asyncio.ReadTransport) -> None:
        """Buffers a chunk from the peer, and pauses the transport while the buffer is full."""
        self._append(data)
        if self._size > MAX_UNREAD_BYTES and not transport.is_closing():
            transport.pause_reading()
            self._paused = transport

    def _append(self, data: bytes) -> None:
        if data and not self._is_ended:
            self._chunks.append(data)
            self._size += len(data)
            self._arrived.set()

    def _resume_transport(self) -> None:
        transport, self._paused = self._paused, None
        if transport is not None and not transport.is_closing():
            transport.resume_reading()

    def feed_eof(self) -> None:
        """Marks the end of the peer's data. Reads return b"" once the buffer is empty."""
        self._is_ended = True
        self._arrived.set()
        self._taken.set()
        self._resume_transport()


class SpdyTransport(Protocol):
    """The transport under SPDY: a TCP connection or a WebSocket."""

    async def read(self) -> bytes:
        """Returns the next chunk, or b"" if the peer has disconnected."""

    async def write(self, data: bytes) -> None:
        """Sends data to the peer. Raises ConnectionError if the peer has disconnected."""


class TcpPipe:
    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader = reader
        self._writer = writer

    async def read(self) -> bytes:
        return await self._reader.read(MAX_UNREAD_BYTES)

    async def write(self, data: bytes) -> None:
        await write_and_drain(self._writer, data)


class SpdyChannels:
    """Either side of a SPDY connection. ``opened`` is called for each channel that the peer opens, and
    returns False to reject it.
    """

    def __init__(self, pipe: SpdyTransport, opened: Callable[[Channel], bool] = lambda _: False) -> None:
        self._pipe = pipe
        self._opened = opened
        self._parser = SpdyFrameParser()
        self._writer = SpdyFrameWriter()
        self._channels: dict[int, Channel] = {}
        self._last = 0
        self._opening: dict[int, asyncio.Future[None]] = {}

    async def run(self) -> None:
        """Receive until the peer disconnects. Raises ConnectionError."""
        try:
            while data := await self._pipe.read():
                for event in self._parser.receive(data):
                    if isinstance(event, GoAway):
                        return
                    await self._handle_event(event)
        finally:
            for channel in self._channels.values():
                channel.feed_eof()
            for number in tuple(self._opening):
                self._complete_channel_open(number, ConnectionResetError("the connection was closed"))

    async def open_channel(self, headers: Mapping[str, str]) -> Channel:
        """Opens a channel as the client and waits for the server to accept it. `run` must be running. Raises
        ConnectionError.
        """
        number = self._last = (self._last + 1) | 1
        channel = self._channels[number] = self._create_channel(number, headers)
        answer = self._opening[number] = asyncio.get_running_loop().create_future()
        await self._pipe.write(self._writer.syn_stream_frame(number, headers))
        await answer
        return channel

    def _complete_channel_open(self, number: int, error: ConnectionError | None = None) -> None:
        answer = self._opening.pop(number, None)
        if answer is None or answer.done():
            return
        if error is None:
            answer.set_result(None)
        else:
            answer.set_exception(error)

    async def _handle_event(
        self, event: StreamOpened | StreamAccepted | DataFrameChunk | RstStreamFrame | Ping
    ) -> None:
        match event:
            case StreamOpened(number, headers):
                await self._accept_channel(number, headers)
            case StreamAccepted(number):
                self._complete_channel_open(number)
            case DataFrameChunk(number, data, last):
                channel = self._channels.get(number)
                if channel is not None:
                    await channel.feed_received_data(data)
                    if last:
                        channel.feed_eof()
            case RstStreamFrame(number):
                channel = self._channels.pop(number, None)
                if channel is not None:
                    channel.feed_eof()
                self._complete_channel_open(
                    number, ConnectionRefusedError("the server has refused a channel")
                )
            case Ping(number):
                await self._pipe.write(self._writer.ping_frame(number))

    def _create_channel(self, number: int, headers: Mapping[str, str]) -> Channel:
        async def send_data_frame(data: bytes, last: bool) -> None:  # `last` marks the final chunk
            if number in self._channels:
                await self._pipe.write(self._writer.data_frame(number, data, last=last))

        return Channel(number, send_data_frame, headers)

    async def _accept_channel(self, number: int, headers: Mapping[str, str]) -> None:
        channel = self._create_channel(number, headers)
        self._last = max(self._last, number)
        if len(self._channels) >= MAX_CHANNELS or number in self._channels or not self._opened(channel):
            await self._pipe.write(self._writer.rst_stream_frame(number, 3))
            return
        self._channels[number] = channel
        await self._pipe.write(self._writer.syn_reply_frame(number))

    def remove_channel(self, channel: Channel) -> None:
        """Free a channel that both sides have closed."""
        self._channels.pop(channel.number, None)

    async def go_away(self) -> None:
        """Closes all channels and sends a GOAWAY frame."""
        for channel in tuple(self._channels.values()):
            await channel.close()
        await self._pipe.write(self._writer.goaway_frame(self._last))


class WebSocketChannels:
    """Multiplexes a fixed set of numbered channels, such as stdin and stdout, over one WebSocket. It uses
    Kubernetes' channel subprotocols.
    """

    def __init__(self, socket: web.WebSocketResponse, protocol: str, numbers: Iterable[int]) -> None:
        self._socket = socket
        self._is_binary = not protocol.startswith(("base64.", "v4.base64."))
        self._has_close = protocol.startswith("v5.")
        self.channels = {number: self._create_channel(number) for number in numbers}

    def _create_channel(self, number: int) -> Channel:
        async def send(data: bytes, last: bool) -> None:  # `last` marks the final chunk
            # The last call only signals EOF, which WebSocket clients don't expect.
            if not last:
                await self.send(number, data)

        return Channel(number, send)

    async def send(self, number: int, data: bytes) -> None:
        if self._is_binary:
            await self._socket.send_bytes(bytes((number,)) + data)
        else:
            await self._socket.send_str(f"{number}{b64encode(data).decode()}")

    async def run(self, transport: asyncio.ReadTransport | None = None) -> None:
        """Receives messages until the client disconnects or violates the protocol.

        aiohttp drops its queued messages at a disconnect. With ``transport``, none are left in that queue.
        """
        try:
            async for message in self._socket:
                data = message.data.encode() if isinstance(message.data, str) else message.data
                if not data:
                    continue
                if self._has_close and data[0] == _CLOSE_CHANNEL_SIGNAL:
                    if len(data) != 2 or data[1] not in self.channels:
                        return
                    self.channels[data[1]].feed_eof()
                    continue
                channel = self.channels.get(data[0] if self._is_binary else data[0] - ord("0"))
                if channel is None:
                    continue
                payload = data[1:] if self._is_binary else b64decode(data[1:])
                if transport is None:
                    await channel.feed_received_data(payload)
                else:
                    channel.feed_without_waiting(payload, transport)
        except ValueError:  # invalid base64
            return
        finally:
            for channel in self.channels.values():
                channel.feed_eof()

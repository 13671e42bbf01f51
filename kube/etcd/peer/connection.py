"""A connection to a peer. It splits the received bytes into frames, and passes them to a ``ConnectionEventHandler``."""

from collections.abc import Callable
from typing import Protocol, cast

from kube.base.process.forks import close_in_forks
from kube.base.unpatched import asyncio
from kube.base.wire.transports import close_transport
from kube.etcd.peer.frames import (
    MAX_FRAME_BYTES,
    MAX_HANDSHAKE_FRAME_BYTES,
    PREAMBLE,
    FrameDecoder,
    FrameError,
    FrameKind,
    encode_frame,
)
from kube.store.codec import CodecError

HIGH_WATER = 4 << 20
"""``drain`` blocks while the write buffer exceeds this many bytes."""


class ProtocolError(Exception):
    """The peer violated the protocol. Its connection is closed."""


class ConnectionEventHandler(Protocol):
    def on_open(self, connection: PeerConnection) -> None: ...

    def on_frame(self, connection: PeerConnection, kind: FrameKind, payload: bytes) -> None:
        """Raises ProtocolError or CodecError for an invalid frame."""
        ...

    def on_close(self, connection: PeerConnection, why: str) -> None:
        """Called once when the connection closes. ``why`` is a one-line reason for the log."""
        ...


class PeerConnection(asyncio.Protocol):
    """A framed peer connection. ``heard`` is when data was last received, and ``violated`` is true if the
    peer broke the protocol.

    The ``ConnectionEventHandler`` receives no more callbacks after ``on_close``.
    """

    def __init__(self, owner: ConnectionEventHandler, now: Callable[[], float], *, accepted: bool) -> None:
        """``accepted`` is true for an inbound connection, on which the peer sends first."""
        self.heard = now()
        self.address = ""
        self.violated = False
        self._owner = owner
        self._now = now
        self._accepted = accepted
        limit = MAX_HANDSHAKE_FRAME_BYTES if accepted else MAX_FRAME_BYTES
        self._decoder = FrameDecoder(preamble=accepted, limit=limit)
        self._transport: asyncio.Transport | None = None
        self._writable: asyncio.Future[None] | None = None
        self._ended: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._why = ""
        self._is_closed = False

    # ---- asyncio.Protocol

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", close_in_forks(transport))
        self._transport.set_write_buffer_limits(HIGH_WATER)
        name = transport.get_extra_info("peername")
        if isinstance(name, tuple):
            self.address = f"{name[0]}:{name[1]}"
        self.heard = self._now()
        if not self._accepted:
            self._transport.write(PREAMBLE)
        self._owner.on_open(self)

    def data_received(self, data: bytes) -> None:
        self.heard = self._now()
        try:
            for kind, payload in self._decoder.feed(data):
                if self._is_closed or self._why:
                    return
                self._owner.on_frame(self, kind, payload)
        except (FrameError, ProtocolError, CodecError) as error:
            self.violated = True
            self.abort(str(error))

    def pause_writing(self) -> None:
        self._writable = asyncio.get_running_loop().create_future()

    def resume_writing(self) -> None:
        if self._writable is not None and not self._writable.done():
            self._writable.set_result(None)
        self._writable = None

    def connection_lost(self, exc: Exception | None) -> None:
        self._mark_closed(
            self._why or (str(exc) or type(exc).__name__ if exc is not None else "closed by the peer")
        )

    def _mark_closed(self, why: str) -> None:
        if self._is_closed:
            return
        self._is_closed = True
        self.resume_writing()
        if not self._ended.done():
            self._ended.set_result(None)
        self._owner.on_close(self, why)

    # ---- methods that the ConnectionEventHandler calls

    @property
    def is_open(self) -> bool:
        return self._transport is not None and not self._is_closed and not self._why

    @property
    def buffered_bytes(self) -> int:
        """The number of bytes in the write buffer."""
        return 0 if self._transport is None else self._transport.get_write_buffer_size()

    def allow_large_frames(self) -> None:
        """Raises the frame size limit to ``MAX_FRAME_BYTES``. Call this once the peer has identified itself."""
        self._decoder.limit = MAX_FRAME_BYTES

    def send(self, kind: FrameKind, payload: bytes = b"") -> None:
        if self._transport is not None and self.is_open:
            self._transport.write(encode_frame(kind, payload))

    async def drain(self) -> None:
        """Waits until the write buffer has drained or the connection is closed."""
        if self._writable is not None:
            await self._writable

    async def wait_closed(self) -> None:
        """Wait until the connection and its socket are closed."""
        await asyncio.shield(self._ended)

    def close(self, why: str) -> None:
        """Close the connection after everything has been sent."""
        if self.is_open:
            self._why = why
            close_transport(self._transport)

    def abort(self, why: str) -> None:
        """Close the connection immediately."""
        if self._transport is not None and not self._is_closed:
            self._why = self._why or why
            self._transport.abort()

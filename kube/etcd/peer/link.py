"""The outbound connection to a peer, which reconnects whenever it is lost."""

import random
import ssl
from collections.abc import Callable

import msgspec

from kube.base.backoff import Backoff, BackoffState
from kube.base.clock import Clock
from kube.base.logging import get_logger
from kube.base.unpatched import asyncio
from kube.etcd.peer.connection import PeerConnection, ProtocolError
from kube.etcd.peer.frames import FrameKind
from kube.etcd.peer.handshake import HandshakeRejection, Hello, RejectionReason
from kube.etcd.urls import split_url
from kube.store.codec import CodecError

MAX_BUFFERED = 32 << 20
"""The maximum bytes buffered for a slow peer. Beyond this, messages are dropped and Raft is notified."""
CONNECT_TIMEOUT = 2.0
"""The timeout in seconds for connecting, including TLS and the handshake."""
RECONNECT = Backoff(initial=0.02, cap=0.5, jitter=0.5)

_encode = msgspec.msgpack.Encoder().encode
_decode_refusal = msgspec.msgpack.Decoder(HandshakeRejection).decode


def decode_rejection(payload: bytes) -> HandshakeRejection:
    """Decodes a peer's rejection of the handshake. Raises CodecError if the payload is malformed."""
    try:
        return _decode_refusal(payload)
    except msgspec.DecodeError as error:
        raise CodecError(f"malformed refusal: {error}") from None


class HandshakeRejectedError(Exception):
    """The peer rejected the handshake."""

    def __init__(self, refusal: HandshakeRejection) -> None:
        super().__init__(f"refused: {refusal.detail}")
        self.refusal = refusal


class OutboundConnection:
    """The dialing side of a peer connection. Implements ConnectionEventHandler."""

    def __init__(self, hello: Hello, wanted: FrameKind) -> None:
        """After the handshake, the peer may send only frames of the kind ``wanted``."""
        self._hello = hello
        self._wanted = wanted
        loop = asyncio.get_running_loop()
        self._welcome: asyncio.Future[None] = loop.create_future()
        self.answer: asyncio.Future[bytes] = loop.create_future()
        """The payload of the first frame after the handshake."""
        self.why = ""
        """The reason why the connection closed."""

    def on_open(self, connection: PeerConnection) -> None:
        connection.send(FrameKind.HELLO, _encode(self._hello))

    def on_frame(self, _: PeerConnection, kind: FrameKind, payload: bytes) -> None:
        if self._welcome.done():
            if kind is not self._wanted:
                raise ProtocolError(f"{kind.name} instead of {self._wanted.name}")
            if not self.answer.done():
                self.answer.set_result(payload)
        elif kind is FrameKind.REFUSAL:
            self._finish_handshake(HandshakeRejectedError(decode_rejection(payload)))
        elif kind is FrameKind.WELCOME:
            self._finish_handshake(None)
        else:
            raise ProtocolError(f"the peer sent {kind.name} instead of a handshake response")

    def on_close(self, _: PeerConnection, why: str) -> None:
        self.why = why
        self._finish_handshake(ConnectionError(why))
        if not self.answer.done():
            self.answer.set_exception(ConnectionError(why))
            self.answer.exception()  # mark the exception as retrieved

    def _finish_handshake(self, error: Exception | None) -> None:
        if self._welcome.done():
            return
        if error is None:
            self._welcome.set_result(None)
        else:
            self._welcome.set_exception(error)

    async def connect(self, url: str, tls: ssl.SSLContext | None, now: Callable[[], float]) -> PeerConnection:
        """Connects and performs the handshake. Raises OSError, TimeoutError or HandshakeRejectedError."""
        secure, host, port = split_url(url)
        if secure and tls is None:
            raise ConnectionError(f"{url} needs TLS, but this member has no peer certificate")
        connection: PeerConnection | None = None
        try:
            async with asyncio.timeout(CONNECT_TIMEOUT):
                _, connection = await asyncio.get_running_loop().create_connection(
                    lambda: PeerConnection(self, now, accepted=False),
                    host,
                    port,
                    ssl=tls if secure else None,
                )
                await self._welcome
        except UnicodeError as error:  # the host name is invalid
            raise ConnectionError(f"{host!r} is not a valid host: {error}") from None
        except BaseException:
            if connection is not None:
                connection.abort("the handshake failed")
                await connection.wait_closed()
            if not self._welcome.done():
                self._welcome.cancel()
            elif not self._welcome.cancelled():
                self._welcome.exception()  # mark the exception as retrieved
            raise
        return connection


class PeerLink:
    """A reconnecting link to one peer, which tries ``urls`` in rotation. ``since`` is when the current
    connection was made, or None.
    """

    def __init__(
        self,
        peer: int,
        urls: tuple[str, ...],
        *,
        tls: ssl.SSLContext | None,
        clock: Clock,
        rng: random.Random,
        hello: Callable[[], Hello],
        disconnected: Callable[[], None],
        removed: Callable[[], None],
    ) -> None:
        """``removed`` is called when the peer says that this member was removed from the cluster."""
        self.peer = peer
        self.urls = urls
        self.url = urls[0]
        """The URL of the last connection."""
        self.since: float | None = None
        self._tls = tls
        self._clock = clock
        self._hello = hello
        self._disconnected = disconnected
        self._removed = removed
        self._backoff = BackoffState(RECONNECT, rng)
        self._connection: PeerConnection | None = None
        self._lost: asyncio.Future[None] | None = None
        self._last_warning = ""
        self._log = get_logger(__name__).bind(peer=f"{peer:x}")

    # ---- sending

    def send(self, payload: bytes) -> bool:
        """Sends a MESSAGES frame. Returns False if there is no connection or its buffer is full."""
        connection = self._connection
        if connection is None or not connection.is_open or connection.buffered_bytes > MAX_BUFFERED:
            return False
        connection.send(FrameKind.MESSAGES, payload)
        return True

    def ping(self) -> None:
        if self._connection is not None:
            self._connection.send(FrameKind.PING)

    @property
    def last_received_at(self) -> float | None:
        """The time when data was last received from the peer, or None if it is not connected."""
        return None if self._connection is None else self._connection.heard

    def abort_connection(self, why: str) -> None:
        """Aborts the current connection, which triggers a reconnect."""
        if self._connection is not None:
            self._connection.abort(why)

    # ---- reconnecting

    async def maintain_connection(self) -> None:
        attempt = 0
        while True:
            url = self.urls[attempt % len(self.urls)]
            attempt += 1
            try:
                await self._run_connection(url)
            except HandshakeRejectedError as error:
                self._handle_rejection(url, error)
            except OSError as error:
                self._log_warning_once(f"cannot connect to {url}: {_describe_os_error(error)}")
            await self._clock.sleep(self._backoff.next())

    async def _run_connection(self, url: str) -> None:
        """Connects and waits until the connection closes. Raises OSError or HandshakeRejectedError."""
        dialled = OutboundConnection(self._hello(), FrameKind.PONG)
        connection = await dialled.connect(url, self._tls, self._clock.monotonic)
        if not connection.is_open:
            return
        self._connection, self.url = connection, url
        self.since = self._clock.monotonic()
        self._backoff.reset()
        self._last_warning = ""
        self._log.info("connected", url=url)
        try:
            await connection.wait_closed()
        finally:
            connection.abort("this member closed it")
            self._connection = self.since = None
            self._log_warning_once(f"lost the connection: {dialled.why}")
            self._disconnected()
            await connection.wait_closed()

    def _handle_rejection(self, url: str, error: HandshakeRejectedError) -> None:
        self._log_warning_once(f"{url} {error}")
        if error.refusal.reason is RejectionReason.REMOVED:
            self._removed()

    def _log_warning_once(self, what: str) -> None:
        """Logs a warning, unless it repeats the previous warning."""
        if what != self._last_warning:
            self._last_warning = what
            self._log.warning(what)


def _describe_os_error(error: OSError) -> str:
    if isinstance(error, TimeoutError):
        return f"no response within {CONNECT_TIMEOUT:g} s"
    return error.strerror or str(error) or type(error).__name__

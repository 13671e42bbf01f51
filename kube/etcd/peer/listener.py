"""Accepts connections from other members and handles their handshakes, messages and snapshots.

An error closes only the affected connection and logs one line.
"""

import errno
import ssl
from collections.abc import Callable
from typing import Protocol

import msgspec

from kube.base.acceptor import ConnectionAcceptor
from kube.base.clock import Clock
from kube.base.logging import get_logger
from kube.etcd.peer.connection import PeerConnection, ProtocolError
from kube.etcd.peer.frames import FrameKind
from kube.etcd.peer.handshake import (
    HandshakeRejection,
    Hello,
    MembersResponse,
    PeerConnectionPurpose,
    PeerHandshakePolicy,
)
from kube.etcd.peer.messages import PeerMessage, decode_messages
from kube.etcd.urls import split_url
from kube.store.codec import CodecError, SnapshotDecoder
from kube.store.raft.messages import InstallSnapshot

HANDSHAKE_TIMEOUT = 2.0
"""How many seconds a peer has to complete the handshake."""
WARNING_INTERVAL = 30.0
MAX_DISTINCT_WARNINGS = 100
"""The maximum number of distinct warnings per ``WARNING_INTERVAL`` seconds, so that unauthenticated clients
can't flood the log.
"""

_encode = msgspec.msgpack.Encoder().encode
_decode_hello = msgspec.msgpack.Decoder(Hello).decode


class SnapshotHeader(msgspec.Struct, frozen=True, array_like=True):
    """The fields of an InstallSnapshot, except for the snapshot itself, which follows in chunks."""

    to: int
    from_: int
    term: int


_decode_header = msgspec.msgpack.Decoder(SnapshotHeader).decode


class PeerListenError(Exception):
    """Listening on a peer URL failed."""


class InboundConnectionHandler(Protocol):
    """The callbacks through which the listener reports inbound connections."""

    def get_peer_admission_policy(self) -> PeerHandshakePolicy: ...

    def check_duplicate_member(self, hello: Hello) -> HandshakeRejection | None:
        """Returns a rejection if another process is already connected as the same member, otherwise None."""
        ...

    def build_members_response(self, hello: Hello) -> MembersResponse: ...

    def on_handshake_complete(self, incoming: InboundConnection) -> None:
        """Called when the handshake is complete. May raise ProtocolError to reject the connection."""
        ...

    def deliver(self, incoming: InboundConnection, messages: list[PeerMessage]) -> None: ...

    def install_snapshot(self, message: InstallSnapshot) -> bool:
        """Delivers a snapshot. Returns False if the member can't accept it now."""
        ...

    def on_connection_closed(self, incoming: InboundConnection, why: str) -> None:
        """Called when a connection ends after its handshake."""
        ...


class InboundConnection:
    """The accepting side of a peer connection. Implements ConnectionEventHandler. ``hello`` is None before the handshake."""

    def __init__(
        self,
        receiver: InboundConnectionHandler,
        strangers: _FailedHandshakeLogger,
        accepted: Callable[[InboundConnection], None],
        forget: Callable[[InboundConnection], None],
    ) -> None:
        self.hello: Hello | None = None
        self.connection: PeerConnection | None = None
        self._receiver = receiver
        self._strangers = strangers
        self._accepted = accepted
        self._forget = forget
        self._header: SnapshotHeader | None = None
        self._decoder = SnapshotDecoder()
        self._log = get_logger(__name__)

    def on_open(self, connection: PeerConnection) -> None:
        self.connection = connection
        self._accepted(self)

    def on_frame(self, connection: PeerConnection, kind: FrameKind, payload: bytes) -> None:
        hello = self.hello
        if hello is None:
            if kind is not FrameKind.HELLO:
                raise ProtocolError(f"the peer sent {kind.name} before the handshake")
            self._handle_hello(connection, payload)
        elif kind is FrameKind.PING:
            connection.send(FrameKind.PONG)
        elif hello.channel is PeerConnectionPurpose.MESSAGES and kind is FrameKind.MESSAGES:
            self._receiver.deliver(self, self._check_sender_and_recipient(hello, decode_messages(payload)))
        elif hello.channel is PeerConnectionPurpose.SNAPSHOT and kind in _SNAPSHOT_FRAMES:
            self._handle_snapshot_frame(connection, kind, payload)
        else:
            raise ProtocolError(f"the peer sent {kind.name} on a connection for {hello.channel.value}")

    def on_close(self, connection: PeerConnection, why: str) -> None:
        self._forget(self)
        if self.hello is None:
            self._strangers.log_closed_connection(connection.address, why)
            return
        if self.hello.channel is not PeerConnectionPurpose.MEMBERS:
            say = self._log.warning if connection.violated else self._log.info
            peer, channel = f"{self.hello.from_:x}", self.hello.channel.value
            say("a peer's connection was closed", peer=peer, channel=channel, why=why)
        self._receiver.on_connection_closed(self, why)

    # ---- handshake

    def _handle_hello(self, connection: PeerConnection, payload: bytes) -> None:
        try:
            hello = _decode_hello(payload)
        except msgspec.DecodeError as error:
            raise CodecError(f"malformed handshake: {error}") from None
        admission = self._receiver.get_peer_admission_policy()
        refusal = admission.check_hello(hello) or self._receiver.check_duplicate_member(hello)
        if refusal is not None:
            self._reject_handshake(connection, refusal)
            return
        if hello.channel is PeerConnectionPurpose.MEMBERS:
            self.hello = hello
            connection.send(FrameKind.WELCOME)
            connection.send(FrameKind.MEMBERS, _encode(self._receiver.build_members_response(hello)))
            connection.close("answered")
            return
        self.hello = hello
        self._receiver.on_handshake_complete(self)
        connection.allow_large_frames()
        connection.send(FrameKind.WELCOME)

    def _reject_handshake(self, connection: PeerConnection, refusal: HandshakeRejection) -> None:
        connection.send(FrameKind.REFUSAL, _encode(refusal))
        connection.close(f"refused: {refusal.detail}")

    # ---- messages

    @staticmethod
    def _check_sender_and_recipient(hello: Hello, messages: list[PeerMessage]) -> list[PeerMessage]:
        """Raises ProtocolError if a message's sender or recipient does not match the handshake."""
        for message in messages:
            if message.from_ != hello.from_ or message.to != hello.to:
                raise ProtocolError(
                    f"a message from {message.from_:x} to {message.to:x} came on the connection of another "
                    "member"
                )
        return messages

    def _handle_snapshot_frame(self, connection: PeerConnection, kind: FrameKind, payload: bytes) -> None:
        if kind is FrameKind.SNAPSHOT:
            if self._header is not None:
                raise ProtocolError("a snapshot began before the previous one was complete")
            try:
                self._header = _decode_header(payload)
            except msgspec.DecodeError as error:
                raise CodecError(f"malformed snapshot: {error}") from None
        elif self._header is None:
            raise ProtocolError("a snapshot chunk arrived before its header")
        elif kind is FrameKind.CHUNK:
            self._decoder.feed(payload)
        else:
            header, snapshot = self._header, self._decoder.finish()
            self._header, self._decoder = None, SnapshotDecoder()
            message = InstallSnapshot(header.to, header.from_, header.term, snapshot)
            assert self.hello is not None
            self._check_sender_and_recipient(self.hello, [message])
            if not self._receiver.install_snapshot(message):
                raise ProtocolError("this member cannot accept a snapshot now")
            connection.send(FrameKind.RECEIVED)


_SNAPSHOT_FRAMES = (FrameKind.SNAPSHOT, FrameKind.CHUNK, FrameKind.END)


class _FailedHandshakeLogger:
    """Logs connections that close before their handshake. Identical warnings are logged once per
    ``WARNING_INTERVAL`` seconds.
    """

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self._said: dict[tuple[str, str], float] = {}
        self._log = get_logger(__name__)

    def log_closed_connection(self, by: str, why: str) -> None:
        now = self._now()
        self._said = {what: at for what, at in self._said.items() if now - at < WARNING_INTERVAL}
        what = (by.rpartition(":")[0], why)
        if what not in self._said and len(self._said) < MAX_DISTINCT_WARNINGS:
            self._said[what] = now
            self._log.warning("a connection to the peer port was closed", by=by, why=why)


class PeerListener:
    """Listens on the peer URLs of one member. ``close_idle_connections`` must be called about twice a second."""

    def __init__(self, receiver: InboundConnectionHandler, clock: Clock, tls: ssl.SSLContext | None) -> None:
        self._receiver = receiver
        self._clock = clock
        self._tls = tls
        self._acceptors: list[ConnectionAcceptor] = []
        self._incoming: dict[InboundConnection, None] = {}
        self._closed = False
        self._strangers = _FailedHandshakeLogger(clock.monotonic)

    async def listen(self, urls: tuple[str, ...]) -> tuple[str, ...]:
        """Starts listening and returns the URLs with port 0 replaced by the actual port. Raises ListenError."""
        return tuple([await self._listen_on_url(url) for url in urls])

    async def _listen_on_url(self, url: str) -> str:
        secure, host, port = split_url(url)
        if secure and self._tls is None:
            raise PeerListenError(
                f"{url} needs TLS: give --peer-cert-file, --peer-key-file, --peer-trusted-ca-file"
            )
        acceptor = ConnectionAcceptor(
            self._accept, self._tls if secure else None, handshake_timeout=HANDSHAKE_TIMEOUT
        )
        try:
            await acceptor.listen(host, port)
        except OSError as error:
            raise PeerListenError(
                f"cannot listen for peers on {url}: {_describe_listen_error(error)}"
            ) from None
        self._acceptors.append(acceptor)
        return url if port else f"{url.rpartition(':')[0]}:{acceptor.address[1]}"

    def _accept(self) -> PeerConnection:
        incoming = InboundConnection(
            self._receiver, self._strangers, self._register_connection, self._unregister_connection
        )
        return PeerConnection(incoming, self._clock.monotonic, accepted=True)

    def _register_connection(self, incoming: InboundConnection) -> None:
        self._incoming[incoming] = None
        if self._closed and incoming.connection is not None:
            incoming.connection.abort("this member is stopping")

    def _unregister_connection(self, incoming: InboundConnection) -> None:
        self._incoming.pop(incoming, None)

    # ---- timeouts

    def close_idle_connections(self, timeout: float) -> None:
        """Closes connections that missed the handshake timeout or have been silent for ``timeout`` seconds."""
        now = self._clock.monotonic()
        for incoming in tuple(self._incoming):
            connection = incoming.connection
            if connection is None:
                continue
            limit = HANDSHAKE_TIMEOUT if incoming.hello is None else timeout
            if now - connection.heard > limit:
                connection.abort(f"no message came for {limit:g} s")

    async def aclose(self) -> None:
        self._closed = True
        for acceptor in self._acceptors:
            await acceptor.aclose()
        for incoming in tuple(self._incoming):
            if incoming.connection is not None:
                incoming.connection.abort("this member is stopping")
                await incoming.connection.wait_closed()


def _describe_listen_error(error: OSError) -> str:
    if error.errno == errno.EADDRINUSE:
        return "the port is in use"
    return error.strerror or str(error)

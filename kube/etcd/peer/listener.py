"""Accepts connections from other members and handles their handshakes, messages and snapshots.

An error closes only the affected connection and logs one line.
"""

import errno
import ssl
from collections.abc import Callable
from typing import Protocol

import msgspec

from kube.base.acceptor import Acceptor
from kube.base.clock import Clock
from kube.base.logging import get_logger
from kube.etcd.peer.connection import Connection, ProtocolError
from kube.etcd.peer.frames import FrameKind
from kube.etcd.peer.handshake import Admission, Channel, Hello, Members, Refusal
from kube.etcd.peer.messages import PeerMessage, decode_messages
from kube.etcd.urls import address_of
from kube.store.codec import CodecError, SnapshotDecoder
from kube.store.raft.messages import InstallSnapshot

HANDSHAKE_TIMEOUT = 2.0
"""How many seconds a peer has to complete the handshake."""
REPEAT = 30.0
MAX_SAID = 100
"""The maximum number of distinct warnings per ``REPEAT`` seconds, so that unauthenticated clients can't flood
the log.
"""

_encode = msgspec.msgpack.Encoder().encode
_decode_hello = msgspec.msgpack.Decoder(Hello).decode


class SnapshotHeader(msgspec.Struct, frozen=True, array_like=True):
    """The fields of an InstallSnapshot, except for the snapshot itself, which follows in chunks."""

    to: int
    from_: int
    term: int


_decode_header = msgspec.msgpack.Decoder(SnapshotHeader).decode


class ListenError(Exception):
    """Listening on a peer URL failed."""


class Receiver(Protocol):
    """The callbacks through which the listener reports inbound connections."""

    def admission(self) -> Admission: ...

    def rival(self, hello: Hello) -> Refusal | None:
        """Returns a rejection if another process is already connected as the same member, otherwise None."""
        ...

    def members(self, hello: Hello) -> Members: ...

    def admitted(self, incoming: "Incoming") -> None:
        """Called when the handshake is complete. May raise ProtocolError to reject the connection."""
        ...

    def deliver(self, incoming: "Incoming", messages: list[PeerMessage]) -> None: ...

    def install(self, message: InstallSnapshot) -> bool:
        """Delivers a snapshot. Returns False if the member can't accept it now."""
        ...

    def ended(self, incoming: "Incoming", why: str) -> None:
        """Called when a connection ends after its handshake."""
        ...


class Incoming:
    """The accepting side of a peer connection. Implements ConnectionOwner. ``hello`` is None before the handshake."""

    def __init__(
        self,
        receiver: Receiver,
        strangers: "_Strangers",
        accepted: Callable[["Incoming"], None],
        forget: Callable[["Incoming"], None],
    ) -> None:
        self.hello: Hello | None = None
        self.connection: Connection | None = None
        self._receiver = receiver
        self._strangers = strangers
        self._accepted = accepted
        self._forget = forget
        self._header: SnapshotHeader | None = None
        self._decoder = SnapshotDecoder()
        self._log = get_logger(__name__)

    def opened(self, connection: Connection) -> None:
        self.connection = connection
        self._accepted(self)

    def received(self, connection: Connection, kind: FrameKind, payload: bytes) -> None:
        hello = self.hello
        if hello is None:
            if kind is not FrameKind.HELLO:
                raise ProtocolError(f"the peer sent {kind.name} before the handshake")
            self._greet(connection, payload)
        elif kind is FrameKind.PING:
            connection.send(FrameKind.PONG)
        elif hello.channel is Channel.MESSAGES and kind is FrameKind.MESSAGES:
            self._receiver.deliver(self, self._checked(hello, decode_messages(payload)))
        elif hello.channel is Channel.SNAPSHOT and kind in _SNAPSHOT_FRAMES:
            self._take_snapshot(connection, kind, payload)
        else:
            raise ProtocolError(f"the peer sent {kind.name} on a connection for {hello.channel.value}")

    def closed(self, connection: Connection, why: str) -> None:
        self._forget(self)
        if self.hello is None:
            self._strangers.closed(connection.address, why)
            return
        if self.hello.channel is not Channel.MEMBERS:
            say = self._log.warning if connection.violated else self._log.info
            peer, channel = f"{self.hello.from_:x}", self.hello.channel.value
            say("a peer's connection was closed", peer=peer, channel=channel, why=why)
        self._receiver.ended(self, why)

    # ---- handshake

    def _greet(self, connection: Connection, payload: bytes) -> None:
        try:
            hello = _decode_hello(payload)
        except msgspec.DecodeError as error:
            raise CodecError(f"malformed handshake: {error}") from None
        admission = self._receiver.admission()
        refusal = admission.refusal(hello) or self._receiver.rival(hello)
        if refusal is not None:
            self._refuse(connection, refusal)
            return
        if hello.channel is Channel.MEMBERS:
            self.hello = hello
            connection.send(FrameKind.WELCOME)
            connection.send(FrameKind.MEMBERS, _encode(self._receiver.members(hello)))
            connection.close("answered")
            return
        self.hello = hello
        self._receiver.admitted(self)
        connection.admit()
        connection.send(FrameKind.WELCOME)

    def _refuse(self, connection: Connection, refusal: Refusal) -> None:
        connection.send(FrameKind.REFUSAL, _encode(refusal))
        connection.close(f"refused: {refusal.detail}")

    # ---- messages

    @staticmethod
    def _checked(hello: Hello, messages: list[PeerMessage]) -> list[PeerMessage]:
        """Raises ProtocolError if a message's sender or recipient does not match the handshake."""
        for message in messages:
            if message.from_ != hello.from_ or message.to != hello.to:
                raise ProtocolError(
                    f"a message from {message.from_:x} to {message.to:x} came on the connection of another "
                    "member"
                )
        return messages

    def _take_snapshot(self, connection: Connection, kind: FrameKind, payload: bytes) -> None:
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
            self._checked(self.hello, [message])
            if not self._receiver.install(message):
                raise ProtocolError("this member cannot accept a snapshot now")
            connection.send(FrameKind.RECEIVED)


_SNAPSHOT_FRAMES = (FrameKind.SNAPSHOT, FrameKind.CHUNK, FrameKind.END)


class _Strangers:
    """Logs connections that close before their handshake. Identical warnings are logged once per ``REPEAT`` seconds."""

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self._said: dict[tuple[str, str], float] = {}
        self._log = get_logger(__name__)

    def closed(self, by: str, why: str) -> None:
        now = self._now()
        self._said = {what: at for what, at in self._said.items() if now - at < REPEAT}
        what = (by.rpartition(":")[0], why)
        if what not in self._said and len(self._said) < MAX_SAID:
            self._said[what] = now
            self._log.warning("a connection to the peer port was closed", by=by, why=why)


class Listener:
    """Listens on the peer URLs of one member. ``sweep`` must be called about twice a second."""

    def __init__(self, receiver: Receiver, clock: Clock, tls: ssl.SSLContext | None) -> None:
        self._receiver = receiver
        self._clock = clock
        self._tls = tls
        self._acceptors: list[Acceptor] = []
        self._incoming: dict[Incoming, None] = {}
        self._closed = False
        self._strangers = _Strangers(clock.monotonic)

    async def listen(self, urls: tuple[str, ...]) -> tuple[str, ...]:
        """Starts listening and returns the URLs with port 0 replaced by the actual port. Raises ListenError."""
        return tuple([await self._listen(url) for url in urls])

    async def _listen(self, url: str) -> str:
        secure, host, port = address_of(url)
        if secure and self._tls is None:
            raise ListenError(
                f"{url} needs TLS: give --peer-cert-file, --peer-key-file, --peer-trusted-ca-file"
            )
        acceptor = Acceptor(self._accept, self._tls if secure else None, handshake_timeout=HANDSHAKE_TIMEOUT)
        try:
            await acceptor.listen(host, port)
        except OSError as error:
            raise ListenError(f"cannot listen for peers on {url}: {_why(error)}") from None
        self._acceptors.append(acceptor)
        return url if port else f"{url.rpartition(':')[0]}:{acceptor.address[1]}"

    def _accept(self) -> Connection:
        incoming = Incoming(self._receiver, self._strangers, self._accepted, self._forget)
        return Connection(incoming, self._clock.monotonic, accepted=True)

    def _accepted(self, incoming: Incoming) -> None:
        self._incoming[incoming] = None
        if self._closed and incoming.connection is not None:
            incoming.connection.fail("this member is stopping")

    def _forget(self, incoming: Incoming) -> None:
        self._incoming.pop(incoming, None)

    # ---- timeouts

    def sweep(self, timeout: float) -> None:
        """Closes connections that missed the handshake timeout or have been silent for ``timeout`` seconds."""
        now = self._clock.monotonic()
        for incoming in tuple(self._incoming):
            connection = incoming.connection
            if connection is None:
                continue
            limit = HANDSHAKE_TIMEOUT if incoming.hello is None else timeout
            if now - connection.heard > limit:
                connection.fail(f"no message came for {limit:g} s")

    async def aclose(self) -> None:
        self._closed = True
        for acceptor in self._acceptors:
            await acceptor.aclose()
        for incoming in tuple(self._incoming):
            if incoming.connection is not None:
                incoming.connection.fail("this member is stopping")
                await incoming.connection.ended()


def _why(error: OSError) -> str:
    if error.errno == errno.EADDRINUSE:
        return "the port is in use"
    return error.strerror or str(error)

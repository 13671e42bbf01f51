"""The network between members over TCP or TLS, for raft's messages, forwarded proposals and snapshots.

A member keeps one outbound connection to each peer for sending, and accepts one inbound connection from each
for receiving. Pings twice a second detect broken connections that the OS does not report. Each snapshot uses
a separate connection.
"""

import random
import ssl
from collections.abc import Callable, Sequence
from functools import partial

import msgspec

from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import get_logger
from kube.base.unpatched import asyncio
from kube.etcd.peer.connection import PeerConnection, ProtocolError
from kube.etcd.peer.frames import FrameKind
from kube.etcd.peer.handshake import (
    HandshakeRejection,
    Hello,
    MembersResponse,
    PeerConnectionPurpose,
    PeerHandshakePolicy,
    RejectionReason,
)
from kube.etcd.peer.link import HandshakeRejectedError, OutboundConnection, PeerLink
from kube.etcd.peer.listener import InboundConnection, PeerListener, SnapshotHeader
from kube.etcd.peer.messages import Encoder, PeerMessage
from kube.etcd.peer.network import NonRaftMessage, PeerDisconnected
from kube.etcd.tls import TLSFiles
from kube.store.administration import MemberInfo
from kube.store.codec import CodecError, encode_snapshot
from kube.store.membership import MemberTable
from kube.store.raft.messages import InstallSnapshot, Message
from kube.store.transport import Delivery, Inbox, PeerUnreachable, SnapshotDeliveryReport

KEEP_ALIVE = 0.5
"""The ping interval in seconds."""
SILENCE = 2.0
"""The seconds of silence after which a connection counts as broken."""
LIVENESS_WINDOW = 2 * KEEP_ALIVE
"""A peer process counts as alive if it has sent data within this many seconds."""
SNAPSHOT_TIMEOUT = 60.0
"""How many seconds a peer may take to accept a snapshot chunk or to acknowledge the snapshot."""

_encode = msgspec.msgpack.Encoder().encode


class TCPNetwork:
    """Implements ``PeerNetwork`` for one member."""

    def __init__(
        self,
        *,
        cluster: int,
        member: int,
        clock: Clock,
        rng: random.Random,
        tls: TLSFiles | None = None,
        applied: Callable[[], int] = lambda: 0,
        removed: Callable[[], None] = lambda: None,
        fresh: bool = False,
    ) -> None:
        """Must be called on a running event loop. Raises AddressError if the ``tls`` files are unusable.

        - ``applied``: returns the index of the last applied log entry.
        - ``removed``: is called when a peer reports that this member was removed from the cluster.
        - ``fresh``: true if this member has never run before.
        """
        self.cluster = cluster
        self.member = member
        self._clock = clock
        self._rng = rng
        self.applied = applied
        self._fresh = fresh
        self._process = rng.getrandbits(63) + 1
        self._incarnations: dict[int, int] = {}
        self._on_removed = removed
        self._client_tls: ssl.SSLContext | None = None if tls is None else tls.client_context()
        self._tasks = TaskOwner("peers")
        self._listener = PeerListener(self, clock, None if tls is None else tls.server_context())
        self._table = MemberTable()
        self._inbox: Callable[[Delivery | NonRaftMessage | PeerDisconnected], bool] | None = None
        self._links: dict[int, PeerLink] = {}
        self._link_tasks: dict[int, asyncio.Task[None]] = {}
        self._snapshots: dict[int, asyncio.Task[None]] = {}
        """The tasks that are sending snapshots, keyed by recipient."""
        self._inbound: dict[int, InboundConnection] = {}
        """The inbound connection from each peer."""
        self._log = get_logger(__name__)
        self._tasks.start(self._keep_alive(), name="keep-alive")

    # ---- PeerNetwork

    async def listen(self, urls: tuple[str, ...]) -> tuple[str, ...]:
        """Starts listening and returns the URLs with port 0 replaced by the actual port. Raises ListenError."""
        return await self._listener.listen(urls)

    def attach(self, member: int, inbox: Inbox) -> None:
        if member != self.member:
            raise ValueError(f"member {member:x} does not run in this process, {self.member:x} does")
        self._inbox = inbox  # type: ignore[assignment]  # also accepts NonRaftMessage

    def detach(self, member: int) -> None:
        if member == self.member:
            self._inbox = None

    def set_members(self, table: MemberTable) -> None:
        self._table = table
        wanted = {each.id: each for each in table.members if each.id != self.member}
        for peer in [peer for peer in self._links if peer not in wanted]:
            self._remove_link(peer)
        for peer, info in wanted.items():
            link = self._links.get(peer)
            if link is None:
                self._add_link(info)
            elif link.urls != info.peer_urls:
                link.urls = info.peer_urls
                link.abort_connection("its URLs have changed")
        for peer in table.removed:
            incoming = self._inbound.get(peer)
            if incoming is not None and incoming.connection is not None:
                incoming.connection.close("it was removed from the cluster")

    def send(self, messages: Sequence[Message]) -> None:
        """Sends each peer its messages in as few frames as possible. Failures are reported to Raft and not retried."""
        by_peer: dict[int, list[PeerMessage]] = {}
        for message in messages:
            if type(message) is InstallSnapshot:
                self._send_snapshot(message)
            else:
                by_peer.setdefault(message.to, []).append(message)
        encoder = Encoder()
        for peer, batch in by_peer.items():
            link = self._links.get(peer)
            if link is None or link.since is None or not all(map(link.send, encoder.encode(batch))):
                self._deliver_to_inbox(PeerUnreachable(peer))

    def send_message(self, message: NonRaftMessage) -> bool:
        link = self._links.get(message.to)
        return link is not None and all(map(link.send, Encoder().encode([message])))

    def active_since(self, peer: int) -> float | None:
        link = self._links.get(peer)
        return None if link is None else link.since

    async def aclose(self) -> None:
        self._inbox = None
        await self._listener.aclose()
        await self._tasks.aclose()

    # ---- links

    def _add_link(self, info: MemberInfo) -> None:
        if self._tasks.closed:
            return
        peer = info.id
        link = PeerLink(
            peer,
            info.peer_urls,
            tls=self._client_tls,
            clock=self._clock,
            rng=random.Random(self._rng.getrandbits(64)),
            hello=partial(self._build_hello, peer, PeerConnectionPurpose.MESSAGES),
            disconnected=partial(self._report_disconnect, peer),
            removed=self._on_removed,
        )
        self._links[peer] = link
        self._link_tasks[peer] = self._tasks.start(link.maintain_connection(), name=f"link-{peer:x}")

    def _remove_link(self, peer: int) -> None:
        del self._links[peer]
        self._link_tasks.pop(peer).cancel()
        snapshot = self._snapshots.pop(peer, None)
        if snapshot is not None:
            snapshot.cancel()

    def _build_hello(self, peer: int, channel: PeerConnectionPurpose) -> Hello:
        urls = next((each.peer_urls for each in self._table.members if each.id == self.member), ())
        return Hello(self.cluster, self.member, peer, channel, urls, self.applied(), process=self._process)

    def _report_disconnect(self, peer: int) -> None:
        self._deliver_to_inbox(PeerDisconnected(peer))

    def _deliver_to_inbox(self, delivery: Delivery | NonRaftMessage | PeerDisconnected) -> bool:
        return self._inbox is not None and self._inbox(delivery)

    async def _keep_alive(self) -> None:
        while True:
            await self._clock.sleep(KEEP_ALIVE)
            now = self._clock.monotonic()
            for link in self._links.values():
                heard = link.last_received_at
                if heard is not None and now - heard > SILENCE:
                    link.abort_connection(f"no message came for {SILENCE:g} s")
                else:
                    link.ping()
            self._listener.close_idle_connections(SILENCE)

    # ---- incoming connections (listener.InboundConnectionHandler)

    def get_peer_admission_policy(self) -> PeerHandshakePolicy:
        ids = tuple(each.id for each in self._table.members)
        return PeerHandshakePolicy(self.cluster, self.member, ids, self._table.removed, self.applied())

    def check_duplicate_member(self, hello: Hello) -> HandshakeRejection | None:
        """Rejects a second process that claims to be an already connected member.

        Without this check, the two processes would keep replacing each other's connection. The first process
        wins for as long as it keeps sending data.
        """
        incoming = self._inbound.get(hello.from_)
        if incoming is None or incoming.hello is None or incoming.connection is None:
            return None
        connection, other = incoming.connection, incoming.hello.process
        if hello.process in {0, other} or not other or not connection.is_open:
            return None
        if self._clock.monotonic() - connection.heard > LIVENESS_WINDOW:
            return None
        return HandshakeRejection(
            RejectionReason.TWICE,
            f"two processes are member {hello.from_:x}, and the other one is connected from {connection.address}: "
            "stop one of them, and never start a member from a copy of its data directory",
        )

    def build_members_response(self, hello: Hello) -> MembersResponse:
        known = 0
        is_ours = hello.cluster == self.cluster and any(
            each.id == hello.from_ for each in self._table.members
        )
        if hello.incarnation and self._fresh and is_ours:
            known = self._incarnations.setdefault(hello.from_, hello.incarnation)
        return MembersResponse(self.cluster, self._table.members, self._table.removed, known)

    def on_handshake_complete(self, incoming: InboundConnection) -> None:
        hello = incoming.hello
        assert hello is not None
        if hello.channel is not PeerConnectionPurpose.MESSAGES:
            return
        older = self._inbound.get(hello.from_)
        self._inbound[hello.from_] = incoming
        if older is not None and older.connection is not None:
            # Close the older connection, or its messages could arrive out of order.
            older.connection.abort("the member opened a newer one")
            self._report_disconnect(hello.from_)
        if hello.from_ not in self._links and hello.urls:
            # This unknown peer may be the leader, so connect back. A leader sends the new member list only
            # after it gets a response.
            self._add_link(MemberInfo(hello.from_, peer_urls=hello.urls))

    def deliver(self, incoming: InboundConnection, messages: list[PeerMessage]) -> None:
        inbox = self._inbox
        if inbox is None or incoming.hello is None or self._inbound.get(incoming.hello.from_) is not incoming:
            return
        for message in messages:
            inbox(message)

    def install_snapshot(self, message: InstallSnapshot) -> bool:
        return self._deliver_to_inbox(message)

    def on_connection_closed(self, incoming: InboundConnection, why: str) -> None:  # noqa: ARG002  # the reason has already been logged
        hello = incoming.hello
        if hello is not None and self._inbound.get(hello.from_) is incoming:
            del self._inbound[hello.from_]
            self._report_disconnect(hello.from_)

    # ---- snapshots

    def _send_snapshot(self, message: InstallSnapshot) -> None:
        running = self._snapshots.get(message.to)
        if (
            (running is not None and not running.done())
            or message.to not in self._links
            or self._tasks.closed
        ):
            self._deliver_to_inbox(SnapshotDeliveryReport(message.to, False))
            return
        name = f"snapshot-{message.to:x}"
        self._snapshots[message.to] = self._tasks.start(self._stream_snapshot(message), name=name)

    async def _stream_snapshot(self, message: InstallSnapshot) -> None:
        delivered = False
        try:
            await self._transfer_snapshot(message)
            delivered = True
            self._log.info("snapshot sent", peer=f"{message.to:x}", index=message.snapshot.index)
        except (OSError, HandshakeRejectedError, ProtocolError, CodecError) as error:
            self._log.warning(
                "snapshot could not be sent", peer=f"{message.to:x}", why=str(error) or type(error).__name__
            )
        finally:
            self._deliver_to_inbox(SnapshotDeliveryReport(message.to, delivered))

    async def _transfer_snapshot(self, message: InstallSnapshot) -> None:
        """Sends a snapshot on a new connection. Raises OSError or HandshakeRejectedError."""
        url = self._links[message.to].url
        dialled = OutboundConnection(
            self._build_hello(message.to, PeerConnectionPurpose.SNAPSHOT), FrameKind.RECEIVED
        )
        connection = await dialled.connect(url, self._client_tls, self._clock.monotonic)
        try:
            await self._send_snapshot_chunks(connection, message)
            async with asyncio.timeout(SNAPSHOT_TIMEOUT):
                await dialled.answer
        finally:
            connection.close("the snapshot is sent")
            await connection.wait_closed()

    async def _send_snapshot_chunks(self, connection: PeerConnection, message: InstallSnapshot) -> None:
        """Sends one chunk per event loop iteration, and only as fast as the peer accepts them."""
        header = SnapshotHeader(message.to, message.from_, message.term)
        connection.send(FrameKind.SNAPSHOT, _encode(header))
        for piece in encode_snapshot(message.snapshot):
            connection.send(FrameKind.CHUNK, piece)
            async with asyncio.timeout(SNAPSHOT_TIMEOUT):
                await connection.drain()
            await asyncio.sleep(0)
            if not connection.is_open:
                return
        connection.send(FrameKind.END)

"""Bootstraps a member, either in a new store or in a running store that it was added to.

A member must never restart with an empty log, because it would lose entries that it has acknowledged. So a
member without a data directory sends its peers a random number (its "incarnation") at each start. If a peer
remembers a different number, the member refuses to start, like etcd's "has already been bootstrapped".
"""

import random
import ssl
from collections.abc import Callable, Iterable, Mapping

import msgspec

from kube.base.clock import Clock
from kube.base.unpatched import asyncio
from kube.etcd.member.standalone import initial_snapshot
from kube.etcd.peer.frames import FrameKind
from kube.etcd.peer.handshake import Hello, MembersResponse, PeerConnectionPurpose, RejectionReason
from kube.etcd.peer.link import CONNECT_TIMEOUT, HandshakeRejectedError, OutboundConnection
from kube.etcd.urls import EtcdAddressError
from kube.store.administration import MemberInfo
from kube.store.membership import MemberTable, build_initial_members, cluster_id, compute_member_id
from kube.store.raft.messages import RaftSnapshot

RETRY_INTERVAL = 0.2
"""Seconds to wait before retrying a member that did not respond."""

_REJECTION_MESSAGES: Mapping[RejectionReason, str] = {
    RejectionReason.CLUSTER: "{url} belongs to another cluster: {detail}",
    RejectionReason.UNKNOWN: "{url} was started with another --initial-cluster: {detail}",
}
_decode_members = msgspec.msgpack.Decoder(MembersResponse).decode


class MemberBootstrapState(msgspec.Struct, frozen=True):
    """The IDs and the initial Raft snapshot with which a member starts. The snapshot holds the member list if
    the store is new, and is empty if the member joins an existing store.
    """

    cluster_id: int
    member: int
    snapshot: RaftSnapshot


class BootstrapError(Exception):
    """The member can't start. The message says why and what to do."""


class InitialClusterFlags(msgspec.Struct, frozen=True, kw_only=True):
    """The values of etcd's flags for the initial cluster. ``members`` maps names to peer URLs."""

    name: str
    members: Mapping[str, tuple[str, ...]]
    token: str
    advertised: tuple[str, ...]

    def validate(self) -> None:
        """Raises AddressError unless this member is listed with its advertised URLs."""
        own = self.members.get(self.name)
        if own is None:
            names = ", ".join(self.members)
            raise EtcdAddressError(
                f"--initial-cluster has no member {self.name!r}: it has {names}; see --name"
            )
        if own != self.advertised:
            raise EtcdAddressError(
                f"--initial-cluster has {','.join(own)} for {self.name}, but --initial-advertise-peer-urls "
                f"has {','.join(self.advertised)}: they must be the same"
            )

    @property
    def other_urls(self) -> tuple[str, ...]:
        return tuple(url for name, urls in self.members.items() if name != self.name for url in urls)


def bootstrap_new_cluster(cluster: InitialClusterFlags) -> MemberBootstrapState:
    """Prepare a member of a new store. Raises AddressError."""
    cluster.validate()
    members = build_initial_members(cluster.members, cluster.token)
    snapshot = initial_snapshot(MemberTable(members))
    own = compute_member_id(cluster.members[cluster.name], cluster.token)
    return MemberBootstrapState(cluster_id(each.id for each in members), own, snapshot)


class MemberTableClient:
    """Queries other members for the member table before the peer network is running."""

    def __init__(self, tls: ssl.SSLContext | None, clock: Clock) -> None:
        self._tls = tls
        self._clock = clock

    async def fetch_members(self, url: str, hello: Hello) -> MembersResponse:
        """Requests the member table from one peer. Raises OSError or HandshakeRejectedError."""
        dialled = OutboundConnection(hello, FrameKind.MEMBERS)
        connection = await dialled.connect(url, self._tls, self._clock.monotonic)
        try:
            async with asyncio.timeout(CONNECT_TIMEOUT):
                return _decode_members(await dialled.answer)
        except msgspec.DecodeError as error:
            raise ConnectionError(f"malformed list of members: {error}") from None
        finally:
            connection.abort("answered")
            await connection.wait_closed()

    async def fetch_matching_members(
        self, urls: Iterable[str], wanted: Callable[[MembersResponse], bool]
    ) -> MembersResponse | None:
        """Asks each URL for the member list, and returns the first response for which ``wanted`` is true. If
        there is no such response, returns the last one, or None if no member responds.

        Several members are tried, because a lagging member may have an outdated list.
        """
        found: MembersResponse | None = None
        for url in urls:
            try:
                # Omit the cluster ID. Peers restored from a backup have a new ID, and would reject the old
                # one.
                found = await self.fetch_members(url, Hello(0, 0, 0, PeerConnectionPurpose.MEMBERS))
            except OSError, HandshakeRejectedError:
                continue
            if wanted(found):
                return found
        return found


async def check_not_bootstrapped(
    new: MemberBootstrapState, cluster: InitialClusterFlags, asker: MemberTableClient
) -> None:
    """Asks the peers whether this member has been started before, and raises BootstrapError if so."""

    def was_started_before(response: MembersResponse) -> bool:
        started = any(each.id == new.member and each.name for each in response.members)
        return started or new.member in response.removed

    found = await asker.fetch_matching_members(cluster.other_urls, was_started_before)
    if found is not None and was_started_before(found):
        raise BootstrapError(_already_started_message(cluster.name, new.member))


async def join_existing_cluster(
    cluster: InitialClusterFlags, asker: MemberTableClient
) -> MemberBootstrapState:
    """Prepares a member that was added to a running store. Raises AddressError or BootstrapError."""
    cluster.validate()
    if not cluster.other_urls:
        raise EtcdAddressError("--initial-cluster has no other member that this one could join")

    def find_own_entries(response: MembersResponse) -> list[MemberInfo]:
        return [each for each in response.members if each.peer_urls == cluster.advertised]

    found = await asker.fetch_matching_members(
        cluster.other_urls, lambda response: bool(find_own_entries(response))
    )
    if found is None:
        raise BootstrapError(
            f"none of {', '.join(cluster.other_urls)} answers, and only the running members know the "
            "current list of members"
        )
    own = find_own_entries(found)
    if not own:
        raise BootstrapError(
            f"no member with the peer URLs {','.join(cluster.advertised)} belongs to the cluster: "
            f"add it first (etcdctl member add {cluster.name} --peer-urls={','.join(cluster.advertised)})"
        )
    if own[0].name:
        raise BootstrapError(_already_started_message(cluster.name, own[0].id))
    return MemberBootstrapState(found.cluster, own[0].id, RaftSnapshot())


def _already_started_message(name: str, member: int) -> str:
    return (
        f"member {name} ({member:x}) was started before, and its data is not here: "
        f"remove it (etcdctl member remove {member:x}) and add it as a new one"
    )


async def announce_member_incarnation(
    new: MemberBootstrapState,
    name: str,
    others: Iterable[MemberInfo],
    asker: MemberTableClient,
    *,
    clock: Clock,
    rng: random.Random,
    waiting: Callable[[str], None],
) -> None:
    """Raises BootstrapError if this member has run before and lost its in-memory data.

    Waits for every peer to respond. ``waiting`` is called once with the URL of each peer that is not up yet.
    """
    # Each run sends the peers a new random number.
    incarnation = rng.getrandbits(63) or 1
    hello = Hello(new.cluster_id, new.member, 0, PeerConnectionPurpose.MEMBERS, incarnation=incarnation)
    for other in others:
        response = await _fetch_members_with_retry(asker, other.peer_urls[0], hello, clock, waiting)
        # A peer remembers the first number, so a different one shows an earlier run.
        if response.known != incarnation:
            raise BootstrapError(
                f"member {name} ({new.member:x}) was started before, and the data that it kept in memory is "
                "lost: stop all members and start them again, or give each a --data-dir"
            )


async def _fetch_members_with_retry(
    asker: MemberTableClient, url: str, hello: Hello, clock: Clock, waiting: Callable[[str], None]
) -> MembersResponse:
    """Retries until the peer responds. Raises BootstrapError if the peer rejects this member."""
    said = False
    while True:
        try:
            return await asker.fetch_members(url, hello)
        except HandshakeRejectedError as error:
            why = _REJECTION_MESSAGES.get(error.refusal.reason, "{url} rejects this member: {detail}")
            raise BootstrapError(why.format(url=url, detail=error.refusal.detail)) from None
        except OSError:
            if not said:
                waiting(url)
                said = True
        await clock.sleep(RETRY_INTERVAL)

"""The peer handshake, in which the dialing member identifies itself and is accepted or rejected."""

from enum import Enum

import msgspec

from kube.store.administration import MemberInfo


class PeerConnectionPurpose(Enum):
    """The purpose of a connection."""

    MESSAGES = "messages"
    SNAPSHOT = "snapshot"
    MEMBERS = "members"
    """The connection asks for the list of members. A valid certificate is enough for this, because a joining
    member has no ID yet.
    """


class Hello(msgspec.Struct, frozen=True, array_like=True):
    """The first message from the dialing member.

    - ``cluster``, ``to``: the IDs of the cluster and the receiver. They may be 0 in a MEMBERS request.
    - ``urls``: the sender's peer URLs.
    - ``applied``: the sender's applied index. A receiver with a lower index may not know yet that the
      sender is a member.
    - ``incarnation``: a random number if the member keeps its data only in memory, otherwise 0.
    - ``process``: a random ID of the sending process, or 0.
    """

    cluster: int
    from_: int
    to: int
    channel: PeerConnectionPurpose
    urls: tuple[str, ...] = ()
    applied: int = 0
    incarnation: int = 0
    process: int = 0


class RejectionReason(Enum):
    CLUSTER = "cluster"
    MEMBER = "member"
    UNKNOWN = "unknown"
    REMOVED = "removed"
    TWICE = "twice"
    MALFORMED = "malformed"


class HandshakeRejection(msgspec.Struct, frozen=True, array_like=True):
    """A rejected handshake. ``detail`` is a one-line explanation for the dialing member's log."""

    reason: RejectionReason
    detail: str


class MembersResponse(msgspec.Struct, frozen=True, array_like=True):
    """The response to a request for the member list."""

    cluster: int
    members: tuple[MemberInfo, ...]
    removed: tuple[int, ...] = ()
    known: int = 0
    """The first ``Hello.incarnation`` that the responder received from the requester. If the requester has
    just sent a different number, it has run before.

    0 if the responder has restarted and may have forgotten the number.
    """


class PeerHandshakePolicy(msgspec.Struct, frozen=True):
    """Decides whether to accept a peer's connection, based on what this member knows about the cluster."""

    cluster: int
    member: int
    members: tuple[int, ...]
    removed: tuple[int, ...]
    applied: int

    def check_hello(self, hello: Hello) -> HandshakeRejection | None:
        """Returns the reason to reject the connection, or None.

        An unknown sender is accepted if it has applied more of the Raft log than this member, because the
        entry that adds the sender may not have arrived here yet.
        """
        if hello.channel is PeerConnectionPurpose.MEMBERS and not hello.cluster:
            return None
        if hello.cluster != self.cluster:
            return HandshakeRejection(
                RejectionReason.CLUSTER,
                f"its cluster id is {hello.cluster:x}, the one here is {self.cluster:x}",
            )
        if hello.from_ in self.removed:
            return HandshakeRejection(
                RejectionReason.REMOVED, f"member {hello.from_:x} was removed from the cluster"
            )
        if hello.to not in {0, self.member}:
            return HandshakeRejection(
                RejectionReason.MEMBER, f"it looks for member {hello.to:x}, this is {self.member:x}"
            )
        if hello.from_ not in self.members and hello.applied <= self.applied:
            return HandshakeRejection(
                RejectionReason.UNKNOWN, f"member {hello.from_:x} does not belong to the cluster"
            )
        return None

"""The network interface for a member that runs in its own process.

``peer.tcp`` implements it over TCP, and the simulation has its own implementation.
"""

from typing import Protocol, TypeAlias

import msgspec

from kube.etcd.peer.messages import Answer, Forward, Forwarded, Question
from kube.store.membership import MemberTable
from kube.store.transport import RaftTransport


class PeerDisconnected(msgspec.Struct, frozen=True):
    """A connection with ``peer`` has closed. Recent messages in either direction may have been lost."""

    peer: int


NonRaftMessage: TypeAlias = Forward | Forwarded | Question | Answer


class PeerNetwork(RaftTransport, Protocol):
    """A Transport between store members. Messages on one connection are delivered in order.

    Besides Raft messages, a member also receives ``NonRaftMessage`` and ``PeerDisconnected`` messages.
    """

    def send_message(self, message: NonRaftMessage) -> bool:
        """Sends a non-Raft message. Returns False if the message was dropped."""
        ...

    def set_members(self, table: MemberTable) -> None:
        """Sets the peers and their addresses, and closes the connections to members that are not listed."""
        ...

    def active_since(self, peer: int) -> float | None:
        """Returns when the current connection to ``peer`` was made, or None if it is not connected."""
        ...

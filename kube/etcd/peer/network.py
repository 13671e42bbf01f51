"""The network for a member that runs in its own process: a transport that knows the others' addresses.

``peer.tcp`` implements it over TCP, and a simulation has its own implementation.
"""

from typing import Protocol, TypeAlias

import msgspec

from kube.etcd.peer.messages import Answer, Forward, Forwarded, Question
from kube.store.membership import MemberTable
from kube.store.transport import Transport


class PeerDisconnected(msgspec.Struct, frozen=True):
    """A connection with ``peer`` has ended. The last messages in both directions may be lost."""

    peer: int


Talk: TypeAlias = Forward | Forwarded | Question | Answer


class PeerNetwork(Transport, Protocol):
    """A Transport that delivers in order between two members until a connection ends.

    An inbox also receives ``Talk`` and PeerDisconnected.
    """

    def say(self, message: Talk) -> bool:
        """False if the message was not sent and never will be."""
        ...

    def use(self, table: MemberTable) -> None:
        """Set the other members and their addresses. Connections with all others end."""
        ...

    def active_since(self, peer: int) -> float | None:
        """The time at which the current connection to ``peer`` was made, or None if there is none."""
        ...

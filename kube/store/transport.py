"""The transport protocol for Raft messages between members, and its in-process implementation.

A transport never blocks or raises, but it may lose, delay and reorder messages. It tells the sender about any
loss that it detects. It also reports whether each snapshot was delivered, because Raft waits for that report.
"""

from collections.abc import Callable, Sequence
from typing import Protocol, TypeAlias

import msgspec

from kube.store.raft.messages import InstallSnapshot, Message


class PeerUnreachable(msgspec.Struct, frozen=True):
    """A message to ``peer`` was not delivered."""

    peer: int


class SnapshotDeliveryReport(msgspec.Struct, frozen=True):
    """Reports whether a snapshot was delivered to ``peer``."""

    peer: int
    delivered: bool


Delivery: TypeAlias = Message | PeerUnreachable | SnapshotDeliveryReport
Inbox: TypeAlias = Callable[[Delivery], bool]
"""Accepts a message without blocking. Returns False if the inbox is full."""


class RaftTransport(Protocol):
    def attach(self, member: int, inbox: Inbox) -> None:
        """Delivers future messages for ``member`` to ``inbox``."""
        ...

    def detach(self, member: int) -> None: ...

    def send(self, messages: Sequence[Message]) -> None:
        """Sends the messages. Any state that they depend on must already be in stable storage."""
        ...


class InProcessTransport:
    """Connects members of one process. Messages and their entries are passed by reference."""

    def __init__(self) -> None:
        self._inboxes: dict[int, Inbox] = {}

    def attach(self, member: int, inbox: Inbox) -> None:
        self._inboxes[member] = inbox

    def detach(self, member: int) -> None:
        self._inboxes.pop(member, None)

    def send(self, messages: Sequence[Message]) -> None:
        inboxes = self._inboxes
        for message in messages:
            inbox = inboxes.get(message.to)
            if inbox is None or not inbox(message):
                lost = type(message) is InstallSnapshot
                report = SnapshotDeliveryReport(message.to, False) if lost else PeerUnreachable(message.to)
                self._report_to_sender(message.from_, report)
            elif type(message) is InstallSnapshot:
                self._report_to_sender(message.from_, SnapshotDeliveryReport(message.to, True))

    def _report_to_sender(self, sender: int, report: PeerUnreachable | SnapshotDeliveryReport) -> None:
        inbox = self._inboxes.get(sender)
        if inbox is not None:
            inbox(report)

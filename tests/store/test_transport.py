"""Messages within a process are passed by reference, and their sender is told about lost ones."""

from kube.store.raft.messages import AppendEntries, Entry, Heartbeat, InstallSnapshot, RaftSnapshot
from kube.store.transport import Delivery, InProcessTransport, PeerUnreachable, SnapshotDeliveryReport


class Box:
    def __init__(self, *, takes: bool = True) -> None:
        self.messages: list[Delivery] = []
        self.takes = takes

    def __call__(self, message: Delivery) -> bool:
        if self.takes:
            self.messages.append(message)
        return self.takes


def test_messages_arrive_by_reference_and_in_order() -> None:
    transport = InProcessTransport()
    one, two = Box(), Box()
    transport.attach(1, one)
    transport.attach(2, two)
    append = AppendEntries(2, 1, 1, 0, 0, (Entry(1, 1, b"x"),), 0)
    heartbeat = Heartbeat(2, 1, 1, 0)
    transport.send([append, heartbeat])
    assert two.messages[0] is append
    assert two.messages[1] is heartbeat
    assert one.messages == []


def test_the_sender_is_notified_of_lost_messages() -> None:
    transport = InProcessTransport()
    one, full = Box(), Box(takes=False)
    transport.attach(1, one)
    transport.attach(2, full)
    transport.send([Heartbeat(2, 1, 1, 0), Heartbeat(3, 1, 1, 0)])
    assert one.messages == [PeerUnreachable(2), PeerUnreachable(3)]


def test_the_sender_is_notified_of_the_result_of_every_snapshot() -> None:
    transport = InProcessTransport()
    one, two = Box(), Box()
    transport.attach(1, one)
    transport.attach(2, two)
    transport.send([InstallSnapshot(2, 1, 1, RaftSnapshot())])
    transport.detach(2)
    transport.send([InstallSnapshot(2, 1, 1, RaftSnapshot())])
    assert one.messages == [SnapshotDeliveryReport(2, True), SnapshotDeliveryReport(2, False)]


def test_reports_for_a_stopped_sender_are_dropped() -> None:
    transport = InProcessTransport()
    two = Box()
    transport.attach(2, two)
    transport.send([Heartbeat(3, 1, 1, 0), InstallSnapshot(2, 1, 1, RaftSnapshot())])
    assert two.messages == [InstallSnapshot(2, 1, 1, RaftSnapshot())]

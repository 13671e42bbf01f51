"""One stream of a connection: its windows, and its queue of data to send."""

from collections import deque
from typing import Protocol

from kube.etcd.server.http2.frames import ErrorCode


class Receiver(Protocol):
    """The receiver of a stream's frames. The connection calls it directly, so it must not block."""

    def data(self, payload: bytes, *, ended: bool) -> None:
        """A part of the body. It counts against the stream's window until ``Connection.consumed`` is called for it."""
        ...

    def reset(self, code: ErrorCode) -> None:
        """The stream has ended: the peer has reset it, or the connection is lost. This is the last call."""
        ...

    def drained(self) -> None:
        """Some of the queued data has been sent."""
        ...


class Stream:
    """``queued``: bytes that wait for a window or for the transport. ``trailers``: headers that follow the
    queue and end the stream.
    """

    __slots__ = (
        "ended",
        "id",
        "offset",
        "queue",
        "queued",
        "receive_window",
        "receiver",
        "remote_closed",
        "send_window",
        "trailers",
        "unconsumed",
    )

    def __init__(self, id_: int, send_window: int, receive_window: int) -> None:
        self.id = id_
        self.send_window = send_window
        self.receive_window = receive_window
        self.unconsumed = 0
        """Bytes that the receiver has processed, but for which the peer has no new window yet."""
        self.receiver: Receiver | None = None
        self.remote_closed = False
        self.ended = False
        """Nothing can be sent any more."""
        self.queue: deque[bytes] = deque()
        self.offset = 0
        """Bytes of the queue's first piece that have been sent."""
        self.queued = 0
        self.trailers: bytes | None = None

    def take(self, most: int) -> bytes:
        """The next bytes of the queue: at most ``most``, from one piece."""
        piece, start = self.queue[0], self.offset
        end = start + most
        if end >= len(piece):
            self.queue.popleft()
            self.offset = 0
            taken = piece[start:] if start else piece
        else:
            self.offset = end
            taken = piece[start:end]
        self.queued -= len(taken)
        return taken

"""One HTTP/2 stream, with its flow control windows and its queue of data to send."""

from collections import deque
from typing import Protocol

from kube.base.wire.http2.frames import ErrorCode


class StreamReceiver(Protocol):
    """The receiver of a stream's frames. The connection calls it directly, so it must not block."""

    def on_data(self, payload: bytes, *, ended: bool) -> None:
        """Receives part of the request body. The bytes count against the stream's flow control window until
        they are passed to ``Http2Session.acknowledge_data``, and against the connection's budget until the stream
        ends or they are passed to ``release_request_bytes``.
        """
        ...

    def on_reset(self, code: ErrorCode) -> None:
        """Called when either side resets the stream, or the connection is lost. No further calls follow."""
        ...

    def on_drained(self) -> None:
        """Called when some of the queued data has been sent."""
        ...


class Stream:
    """An HTTP/2 stream. ``queued`` is the number of bytes waiting to be sent. ``trailers`` are sent once the
    queue is empty, and end the stream. If they are empty, a DATA frame ends it.

    Only the session writes these fields.
    """

    __slots__ = (
        "acknowledged",
        "ended",
        "has_response",
        "id",
        "offset",
        "queue",
        "queued",
        "receive_window",
        "receiver",
        "remote_closed",
        "request_bytes",
        "reserved",
        "response_bytes",
        "send_window",
        "trailers",
        "unconsumed",
        "work",
    )

    def __init__(self, id_: int, send_window: int, receive_window: int) -> None:
        self.id = id_
        self.send_window = send_window
        self.receive_window = receive_window
        self.unconsumed = 0
        """The number of received bytes that have been processed, but not yet credited back to the peer with a
        WINDOW_UPDATE frame.
        """
        self.acknowledged = 0
        """The number of sent bytes that the peer has credited back."""
        self.has_response = False
        self.receiver: StreamReceiver | None = None
        self.remote_closed = False
        self.ended = False
        """True once nothing more can be sent on the stream."""
        self.queue: deque[bytes] = deque()
        self.offset = 0
        """The number of bytes already sent from the queue's first chunk."""
        self.queued = 0
        self.trailers: bytes | None = None
        # These are the stream's shares of the connection's budget. ``response_bytes`` excludes the queue.
        self.request_bytes = 0
        self.reserved = 0
        self.response_bytes = 0
        self.work = 0

    def pop_queued_bytes(self, most: int) -> bytes:
        """Removes and returns up to ``most`` bytes from the queue's first chunk."""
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

"""What one connection may cost the server, in memory and in work.

The whole cluster shares one event loop and one heap. A separate limit for each kind of frame can't protect them, because
such limits multiply: 1,000 streams may each carry 300 KiB of headers, and each SETTINGS frame visits all of them. So
every frame and every held byte is charged to one budget, which is small until the client has authenticated.

Work is a token bucket, whose unit is the handling of one small frame. Time refills it, and so does progress: a response
returns what its request cost, and data pays for the frames that acknowledge it. A busy client is thus never limited.
"""

from typing import Final

from msgspec import Struct

STREAM_WORK: Final = 10
RESPONSE_CREDIT: Final = 8
"""Pays for the frames that accompany a request, such as priorities, pings and the reset that ends a watch."""
MESSAGE_CREDIT: Final = 3
"""A client may acknowledge each write, however short, with two window updates and a ping."""
DATA_BYTES_PER_CREDIT: Final = 256
STREAMS_PER_WORK: Final = 4
"""How many streams can be visited for one unit."""
SETTINGS_WORK: Final = 4

_STREAM_BYTES: Final = 2048
_HEADER_COPIES: Final = 4
"""A header is held as bytes and as strings, in objects that are larger than their content."""


class Allowance(Struct, frozen=True, kw_only=True):
    request_bytes: int
    """The memory of open requests, with their headers and bodies. Further requests are refused."""
    response_bytes: int
    """The memory of responses that the client has not read. Further requests wait."""
    work: int
    """The size of the bucket. It bounds how long one read from the socket can block the event loop."""
    work_per_second: int


UNAUTHENTICATED: Final = Allowance(
    request_bytes=16 << 20, response_bytes=4 << 20, work=20_000, work_per_second=1_000
)
"""This has room for 1,000 ordinary requests, which a new client may send before the first has been authenticated."""
AUTHENTICATED: Final = Allowance(
    request_bytes=128 << 20, response_bytes=8 << 20, work=50_000, work_per_second=50_000
)


class Budget:
    """The account of one connection. Its session changes the numbers directly, because it does so for each frame."""

    __slots__ = ("_refilled_at", "allowance", "requests", "reserved", "responses", "work")

    def __init__(self, now: float) -> None:
        self.allowance = UNAUTHENTICATED
        self.work: float = self.allowance.work
        """The work that is left. The last frame can make it negative."""
        self.requests = 0
        """The bytes that requests hold."""
        self.reserved = 0
        """The bytes of the large bodies that the client was allowed to send."""
        self.responses = 0
        """The bytes that responses hold."""
        self._refilled_at = now

    def raise_to(self, allowance: Allowance) -> None:
        self.allowance = allowance
        self.work = allowance.work

    def refill(self, now: float) -> None:
        earned = (now - self._refilled_at) * self.allowance.work_per_second
        self.work = min(self.work + earned, self.allowance.work)
        self._refilled_at = now

    def can_reserve(self, size: int) -> bool:
        """Large bodies get a quarter of the requests' memory. The rest is for what a client may send unasked."""
        return not self.reserved or self.reserved + size <= self.allowance.request_bytes // 4

    def has_room_for_unasked_data(self) -> bool:
        """Most of the memory is kept for headers, which flow control can't hold back."""
        return self.requests <= self.allowance.request_bytes // 4


def weigh_headers(encoded_bytes: int, field_count: int, decoded_bytes: int) -> tuple[int, int]:
    """Returns the work of decoding a request's headers, and the memory that their stream holds."""
    work = field_count + encoded_bytes // 32 + decoded_bytes // 128
    return work, _STREAM_BYTES + _HEADER_COPIES * decoded_bytes

"""The configurable limits of an HTTP/2 connection."""

from msgspec import Struct

from kube.base.wire.http2.budget import AUTHENTICATED, Allowance


class Http2Limits(Struct, frozen=True, kw_only=True):
    """The limits imposed on a peer. Windows and ``max_header_list`` are in bytes. ``min_ping_interval`` is in
    seconds (etcd's --grpc-keepalive-min-time). With None, only the connection's budget limits pings.
    """

    max_concurrent_streams: int = 10_000
    stream_window: int = 65_536
    connection_window: int = 4_194_304
    max_header_list: int = 65_536
    min_ping_interval: float | None = 5.0
    resets_unfinished_requests: bool = True
    """Whether a response that precedes the end of its request resets the stream. curl and httpx then lose it."""
    authenticated: Allowance = AUTHENTICATED
    """The budget of a connection after ``Http2Session.trust``."""

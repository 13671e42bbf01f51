"""The asyncio protocol for a client connection, which passes bytes to an ``Http2Session`` or a
``SingleRequestHTTPProtocol``.

Like etcd, the client port serves both gRPC and plain HTTP requests for health, version and metrics.
"""

import ssl
from collections.abc import Callable
from functools import partial
from typing import Final, cast

from kube.base.unpatched import asyncio
from kube.base.wire.http2.connection import Http2Session
from kube.base.wire.http2.frames import PREFACE
from kube.base.wire.http2.limits import Http2Limits
from kube.base.wire.pages import SingleRequestHTTPProtocol
from kube.base.wire.read_pacer import ReadPacer
from kube.base.wire.transports import close_transport
from kube.etcd.server.calls import GrpcDispatcher
from kube.etcd.server.page_router import HttpEndpointRouter

_HTTP1_METHODS: Final = (b"GET ", b"HEAD", b"POST", b"PUT ", b"DELE", b"OPTI")


class ServerProtocol(asyncio.Protocol):
    """One client connection. ``came`` is called when it is established (after any TLS handshake), and
    ``gone`` when it closes.
    """

    def __init__(
        self,
        dispatcher: GrpcDispatcher | None,
        pages: HttpEndpointRouter,
        limits: Http2Limits,
        came: Callable[[ServerProtocol], None],
        gone: Callable[[ServerProtocol], None],
    ) -> None:
        """Without a ``dispatcher``, the connection serves only HTTP/1 pages and no gRPC."""
        self._loop = asyncio.get_running_loop()
        self._dispatcher = dispatcher
        self._pages = pages
        self._limits = limits
        self._on_connect = came
        self._on_disconnect = gone
        self._transport: asyncio.Transport | None = None
        self._pacer: ReadPacer
        self._http2: Http2Session | None = None
        self._http1: SingleRequestHTTPProtocol | None = None
        self._first = b""
        self._flushing: asyncio.Handle | None = None
        self.since = self.last_received = self._loop.time()
        """Event loop times. ``since`` is when the connection was made. ``last_received`` is when data last
        arrived. ``pinged`` is when the unanswered ping, if any, was sent.
        """
        self.pinged: float | None = None

    # ---- asyncio.Protocol

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)  # uvloop uses its own classes
        self._pacer = ReadPacer(self._transport)
        self._on_connect(self)
        socket: ssl.SSLObject | None = transport.get_extra_info("ssl_object")
        if socket is not None and socket.selected_alpn_protocol() == "h2":
            self._start_http2()

    def data_received(self, data: bytes) -> None:
        self.last_received = self._loop.time()
        self.pinged = None
        if self._http2 is not None:
            self._receive_frames(self._http2, data)
        elif self._http1 is not None:
            self._http1.data_received(data)
        else:
            self._detect_protocol(self._first + data)

    def eof_received(self) -> bool:
        return False

    def pause_writing(self) -> None:
        """Stops sending and reading, because the client is reading too slowly."""
        if self._http2 is not None:
            self._http2.pause_writing()
        self._pacer.set_blocked(is_blocked=True)

    def resume_writing(self) -> None:
        self._pacer.set_blocked(is_blocked=False)
        if self._http2 is not None:
            self._http2.resume_writing()
            self._flush()

    def connection_lost(self, exc: Exception | None) -> None:
        self._pacer.close()
        if self._flushing is not None:
            self._flushing.cancel()
        if self._http2 is not None:
            self._http2.on_transport_lost()
        if self._http1 is not None:
            self._http1.connection_lost(exc)
        self._transport = None
        self._on_disconnect(self)

    # ---- methods for the server

    @property
    def has_http2_preface(self) -> bool:
        """Whether the client has sent the HTTP/2 preface. Always false for an HTTP/1 connection."""
        return self._http2 is not None and self._http2.greeted

    def ping(self) -> None:
        """Sends a keepalive ping. Closes the connection if it is not using HTTP/2."""
        if self._http2 is None:
            self.abort()
            return
        self.pinged = self._loop.time()
        self._http2.ping()

    def shut_down(self) -> None:
        """Close the connection when its calls have ended."""
        if self._http2 is not None:
            self._http2.shut_down()
            self._flush()
        else:
            close_transport(self._transport)

    def abort(self) -> None:
        if self._transport is not None:
            self._transport.abort()

    # ---- internals

    def _detect_protocol(self, data: bytes) -> None:
        assert self._transport is not None
        if len(data) < 4:
            self._first = data
            return
        self._first = b""
        if data[:4] in _HTTP1_METHODS or self._dispatcher is None:
            self._http1 = SingleRequestHTTPProtocol(self._pages.handle_request)
            self._http1.connection_made(self._transport)
            self._http1.data_received(data)
        elif data[:4] == PREFACE[:4]:
            self._receive_frames(self._start_http2(), data)
        else:
            self._transport.abort()

    def _start_http2(self) -> Http2Session:
        if self._dispatcher is None:
            raise RuntimeError("this port serves only HTTP/1")
        opened = self._dispatcher.make_stream_handler()
        connection = self._http2 = Http2Session(self._schedule_flush, self._loop.time, self._limits, opened)
        connection.start()
        return connection

    def _receive_frames(self, connection: Http2Session, data: bytes) -> None:
        connection.receive(data)
        self._flush()
        if connection.is_throttled:
            self._pacer.pause(partial(self._receive_frames, connection, b""))

    def _schedule_flush(self) -> None:
        """Schedules a flush, so that all output from this loop iteration is written together."""
        if self._flushing is None:
            self._flushing = self._loop.call_soon(self._flush)

    def _flush(self) -> None:
        if self._flushing is not None:
            self._flushing.cancel()
            self._flushing = None
        connection, transport = self._http2, self._transport
        if connection is None or transport is None:
            return
        if connection.unwritten and not transport.is_closing():
            transport.write(connection.take_output())
            connection.wake_next_waiter()
        if connection.has_failed and transport.get_write_buffer_size():
            transport.abort()  # closing would wait for a client that does not read
        elif connection.closed:
            close_transport(transport)

"""Accepts connections, and guarantees that none are leaked on shutdown.

When an asyncio server closes, connections that are still in their TLS handshake or were just accepted stay
open. This module avoids that leak by giving each such connection a task that closes it.
"""

import encodings.idna  # noqa: F401  # or else getaddrinfo would import it in a worker thread
import errno
import socket
import ssl
import weakref
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final, cast

from kube.base.concurrency.checkpoints import QUEUE, checkpoint
from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import get_logger
from kube.base.process import descriptors
from kube.base.process.forks import close_in_forks
from kube.base.unpatched import asyncio
from kube.base.wire.client_certificates import ClientCAs, get_client_cas

ONE_ITERATION_SECONDS: Final = 1e-6
"""A sleep this short lets the event loop handle pending socket events once."""

PLAIN_CONNECT_ITERATIONS: Final = 4
"""How many event loop iterations it takes to set up an accepted non-TLS connection. Shutdown waits this long,
because uvloop never calls ``connection_lost`` if the setup is cancelled earlier.
"""

WARNING_INTERVAL_SECONDS: Final = 10.0
"""The minimum interval in seconds between identical warnings about rejected connections."""

_CLIENT_CERT_ERROR_REASONS: Final = ("CERTIFICATE_VERIFY_FAILED", "PEER_DID_NOT_RETURN_A_CERTIFICATE")
"""OpenSSL's error reasons for an invalid or missing client certificate."""
_REJECTED_CERT_ADVICE: Final = (
    "give the client a valid certificate from this server's CA, such as the one in the cluster's current kubeconfig;"
    " a client with a token must send no certificate"
)
"""The advice to log when a client certificate is rejected. The client itself gets no 401 response, because
Python's ssl module aborts the handshake.
"""

_PLAIN_HTTP_STARTS: Final = (b"GET /", b"HEAD ", b"POST ", b"PUT /", b"OPTIO", b"PATCH", b"DELET")
_PLAIN_HTTP_RESPONSE: Final = (
    b"HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n"
)
"""The response of Go's server."""
_EMPTY_CLIENT_HELLO: Final = bytes.fromhex("1603010004 01000000")
_ACCEPTS_PER_ITERATION: Final = 32
_ACCEPT_RETRY_SECONDS: Final = 0.05
_HANDSHAKE_COST_MICROSECONDS: Final = 1000
_PEEK_INTERVAL_SECONDS: Final = 0.005

log = get_logger(__name__)


class _AcceptTrackingSocket(socket.socket):
    """A listening socket that remembers accepted connections until a task takes them over. Otherwise a
    cancelled ``sock_accept`` would leak them.
    """

    def __init__(self, listening: socket.socket) -> None:
        super().__init__(listening.family, listening.type, fileno=listening.detach())
        self.setblocking(False)
        self.address = close_in_forks(self).getsockname()
        """A forked child can still read this, to make its own client."""
        self.accepted: dict[socket.socket, None] = {}

    def accept(self) -> tuple[socket.socket, Any]:
        connected, client = super().accept()
        self.accepted[connected] = None
        return connected, client


class _AlertingContext:
    """Takes the place of an SSLContext for one connection, and sends OpenSSL's alert if the handshake fails. asyncio
    and uvloop would close the connection without it.
    """

    # uvloop checks with isinstance. A subclass would create an OpenSSL context for each connection.
    __class__: Any = ssl.SSLContext

    def __init__(self, context: ssl.SSLContext, connected: socket.socket) -> None:
        self._context = context
        self._connected = connected

    def wrap_bio(self, incoming: ssl.MemoryBIO, outgoing: ssl.MemoryBIO, **options: Any) -> ssl.SSLObject:
        wrapped = self._context.wrap_bio(incoming, outgoing, **options)
        # A strong reference would be a cycle, which keeps the connection's buffers until the next collection.
        vars(wrapped)["do_handshake"] = partial(self._do_handshake, weakref.proxy(wrapped), outgoing)
        return wrapped

    def _do_handshake(self, wrapped: ssl.SSLObject, outgoing: ssl.MemoryBIO) -> None:
        try:
            ssl.SSLObject.do_handshake(wrapped)
        except ssl.SSLError as error:
            if error.errno == ssl.SSL_ERROR_SSL:
                with suppress(OSError):  # the client may be gone
                    self._connected.send(outgoing.read())
            raise


async def _can_send_alerts(context: ssl.SSLContext, seconds: float) -> bool:
    """Tries ``_AlertingContext`` on a private connection, because it relies on internals of Python and uvloop."""
    try:
        client, server = socket.socketpair()
        with client:
            client.send(_EMPTY_CLIENT_HELLO)
            alerting: Any = _AlertingContext(context, server)
            try:
                await asyncio.get_running_loop().connect_accepted_socket(
                    asyncio.Protocol, server, ssl=alerting, ssl_handshake_timeout=seconds
                )
            except TypeError, AttributeError:  # the loop may not have taken over the socket
                server.close()
                raise
    except ssl.SSLError:  # OpenSSL has seen the message
        return True
    except Exception as error:  # noqa: BLE001  # changed internals can raise anything
        log.warning("failed TLS handshakes will end without an alert", error=repr(error))
    return False


class _IssuerCheck(asyncio.Protocol):
    """Passes a connection on to the server's protocol, unless a foreign CA has signed the client's certificate."""

    def __init__(
        self, cas: ClientCAs, make: Callable[[], asyncio.Protocol], on_refusal: Callable[[], None]
    ) -> None:
        self._cas = cas
        self._make = make
        self._on_refusal = on_refusal

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        if self._cas.accept(transport):
            protocol = self._make()
            transport.set_protocol(protocol)
            protocol.connection_made(transport)
        else:
            self._on_refusal()
            cast("asyncio.Transport", transport).abort()


class ConnectionAcceptor:
    def __init__(
        self,
        make: Callable[[], asyncio.Protocol],
        tls: ssl.SSLContext | None = None,
        *,
        handshake_timeout: float = 10.0,
        shutdown_timeout: float = 0.5,
        choose_tls: Callable[[socket.socket], ssl.SSLContext] | None = None,
    ) -> None:
        """The ``make`` callback creates the asyncio protocol for each connection. With TLS, the protocol gets
        its connection after the handshake.

        ``handshake_timeout`` and ``shutdown_timeout`` limit the TLS handshake and the TLS shutdown, in
        seconds. ``choose_tls`` returns the context for an accepted socket, which must have the client CAs of ``tls``.
        """
        self._protocol_factory = make
        self._choose_tls = choose_tls
        self._client_cas = None if tls is None else get_client_cas(tls)
        self._options: dict[str, Any] = {}
        if tls is not None:
            self._options = {
                "ssl": tls,
                "ssl_handshake_timeout": handshake_timeout,
                "ssl_shutdown_timeout": shutdown_timeout,
            }
        self._listeners: list[_AcceptTrackingSocket] = []
        self._accepting = TaskOwner("acceptor")
        self._connecting = TaskOwner("handshakes")
        self._sends_alerts: bool | None = None
        self._alert_trial = asyncio.Lock()
        self._last_warned: dict[str, float] = {}

    @property
    def address(self) -> tuple[str, int]:
        """The listening host and port, or ("", 0) before ``listen`` and after ``aclose``."""
        if not self._listeners:
            return "", 0
        host, port = self._listeners[0].address[:2]
        return host, port

    @property
    def listening_sockets(self) -> tuple[socket.socket, ...]:
        return tuple(self._listeners)

    async def listen(self, host: str | None, port: int, *, backlog: int = 1024) -> None:
        """Listen on all addresses of the host. Port 0 picks a free port. Raises OSError."""
        found = await asyncio.get_running_loop().getaddrinfo(
            host, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE
        )
        missing = None
        for family, _, _, _, address in found:
            try:
                self.serve(socket.create_server(address, family=family, backlog=backlog))
            except OSError as error:
                if error.errno not in (errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT):
                    await self.aclose()
                    raise
                # Skip an unavailable address. For example, localhost can resolve to ::1 on a host without
                # IPv6.
                missing = error
        if missing is not None and not self._listeners:
            raise missing

    def serve(self, listening: socket.socket) -> None:
        """Accept connections from a listening socket."""
        listener = _AcceptTrackingSocket(listening)
        self._listeners.append(listener)
        self._accepting.start(self._accept_connections(listener), name="accept")

    async def aclose(self) -> None:
        """Stops accepting connections. After this returns, no protocol gets a new connection. Idempotent."""
        if not self._listeners:
            return
        await asyncio.sleep(ONE_ITERATION_SECONDS)  # accept the clients that have already connected
        loop = asyncio.get_running_loop()
        if isinstance(loop, asyncio.SelectorEventLoop):
            # asyncio's sock_accept logs an error if a client connects in the iteration that cancels it.
            for listener in self._listeners:
                if listener.fileno() >= 0:
                    loop.remove_reader(listener.fileno())
        await self._accepting.aclose()
        for _ in range(PLAIN_CONNECT_ITERATIONS):
            await asyncio.sleep(0)
        await self._connecting.aclose()
        await asyncio.sleep(0)  # let connections with a cancelled handshake close
        for listener in self._listeners:
            for connected in (*listener.accepted, listener):
                connected.close()
        self._listeners.clear()

    async def _accept_connections(self, listener: _AcceptTrackingSocket) -> None:
        accepted = 0
        while True:
            try:
                connected, client = await _accept(listener)
            except ConnectionAbortedError:  # on macOS, the connection was reset while in the backlog
                continue
            except OSError as error:
                if listener.fileno() < 0:
                    raise
                # The process has no free file descriptor, or on Windows, a client has reset its connection.
                self._log_throttled_warning(
                    "a connection could not be accepted, trying again", error=str(error)
                )
                await asyncio.sleep(_ACCEPT_RETRY_SECONDS)
                continue
            close_in_forks(connected)
            listener.accepted[connected] = None  # Windows' default loop doesn't call the socket's accept
            # asyncio does this only where Python detects a socket's protocol, which is on Linux.
            with suppress(OSError):  # a Unix socket
                connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if descriptors.are_file_descriptors_scarce():
                listener.accepted.pop(connected, None)
                connected.close()
                self._log_throttled_warning(
                    "too many open files: rejecting connections until some are closed",
                    remedy=f"raise the limit of {descriptors.get_open_file_limit()} with ulimit -n",
                )
            else:
                self._connecting.start(
                    self._start_accepted_connection(listener, connected, client), name="connect"
                )
            accepted += 1
            if not accepted % _ACCEPTS_PER_ITERATION:
                await asyncio.sleep(0)

    async def _start_accepted_connection(
        self, listener: _AcceptTrackingSocket, connected: socket.socket, client: Any
    ) -> None:
        loop = asyncio.get_running_loop()
        is_answered = bool(self._options) and await self._answer_plain_http(connected)
        if self._options and not is_answered:
            if self._sends_alerts is None:
                await self._try_alerts()
            await checkpoint(_HANDSHAKE_COST_MICROSECONDS, "handshakes")
            QUEUE.set("requests")  # the connection's tasks inherit this context
        listener.accepted.pop(connected, None)
        if is_answered:
            connected.close()
            return
        options = dict(self._options)
        if self._choose_tls is not None:
            options["ssl"] = self._choose_tls(connected)
        if self._sends_alerts:
            options["ssl"] = _AlertingContext(options["ssl"], connected)
        make = self._protocol_factory
        if self._client_cas is not None:
            on_refusal = partial(self._report_refused_certificate, client, "its CA is not a client CA")
            make = partial(_IssuerCheck, self._client_cas, make, on_refusal)
        try:
            await loop.connect_accepted_socket(make, connected, **options)
        except OSError as error:
            if getattr(error, "reason", None) in _CLIENT_CERT_ERROR_REASONS:
                self._report_refused_certificate(
                    client, getattr(error, "verify_message", "") or "it has none"
                )
            else:
                log.debug("TLS handshake failed", client=client, error=str(error))

    def _report_refused_certificate(self, client: Any, why: str) -> None:
        where = f"{client[0]}:{client[1]}" if isinstance(client, tuple) else str(client)
        self._log_throttled_warning(
            "a client's certificate is refused", client=where, why=why, remedy=_REJECTED_CERT_ADVICE
        )

    async def _try_alerts(self) -> None:
        async with self._alert_trial:
            if self._sends_alerts is None:
                options = self._options
                self._sends_alerts = await _can_send_alerts(options["ssl"], options["ssl_handshake_timeout"])

    async def _answer_plain_http(self, connected: socket.socket) -> bool:
        """Responds with 400 if the client speaks HTTP to this TLS port. Returns False if the TLS handshake should
        begin, and True if the connection should be closed.
        """
        loop = asyncio.get_running_loop()
        connected.setblocking(False)
        try:
            async with asyncio.timeout(self._options["ssl_handshake_timeout"]):
                if await _peek(connected, 5) not in _PLAIN_HTTP_STARTS:
                    return False
                await loop.sock_sendall(connected, _PLAIN_HTTP_RESPONSE)
                connected.shutdown(socket.SHUT_WR)
                # Closing with unread data would reset the connection, and the client could lose the response.
                while await loop.sock_recv(connected, 1 << 16):
                    await checkpoint()
        except OSError as error:  # includes TimeoutError
            log.debug("connection ended before a TLS handshake", error=str(error))
        return True

    def _log_throttled_warning(self, what: str, **fields: str) -> None:
        now = asyncio.get_running_loop().time()
        if now - self._last_warned.get(what, float("-inf")) >= WARNING_INTERVAL_SECONDS:
            self._last_warned[what] = now
            log.warning(what, **fields)


async def close_servers(servers: Sequence[asyncio.Server]) -> None:
    """Stops listening, and returns when each accepted plain connection has reached its protocol.

    ``Server.close`` alone abandons a connection that was accepted in the same iteration.
    """
    loop = asyncio.get_running_loop()
    try:
        if isinstance(loop, asyncio.SelectorEventLoop):
            for server in servers:
                for listener in server.sockets:
                    loop.remove_reader(listener.fileno())
            await asyncio.sleep(0)
    finally:
        for server in servers:
            server.close()
    for _ in range(PLAIN_CONNECT_ITERATIONS):
        await asyncio.sleep(0)


async def _accept(listener: socket.socket) -> tuple[socket.socket, Any]:
    """Uvloop's ``sock_accept`` takes one connection per iteration. On a busy loop, the others would time out."""
    with suppress(BlockingIOError):
        connected, client = listener.accept()
        connected.setblocking(False)
        return connected, client
    loop = asyncio.get_running_loop()
    proactor = getattr(loop, "_proactor", None)
    if proactor is None:
        return await loop.sock_accept(listener)
    # On Windows' default loop, sock_accept leaks a connection that arrives just before a cancellation.
    accepting: asyncio.Future[tuple[socket.socket, Any]] = proactor.accept(listener)
    try:
        return await accepting
    except asyncio.CancelledError:
        if not accepting.cancelled() and accepting.exception() is None:
            accepting.result()[0].close()
        raise


async def _peek(connected: socket.socket, size: int) -> bytes:
    """Waits for data, and returns up to ``size`` bytes without consuming them."""
    loop, readable = asyncio.get_running_loop(), asyncio.Event()
    while True:
        with suppress(BlockingIOError):
            return connected.recv(size, socket.MSG_PEEK)
        try:
            loop.add_reader(connected.fileno(), readable.set)
        except NotImplementedError:  # the default event loop on Windows
            await asyncio.sleep(_PEEK_INTERVAL_SECONDS)
            continue
        try:
            await readable.wait()
        finally:
            loop.remove_reader(connected.fileno())
        readable.clear()

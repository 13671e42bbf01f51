"""Pools of HTTP connections, direct or through a proxy. This module is slow to import, because aiohttp takes 0.2 s."""

import encodings.idna  # noqa: F401  # or else getaddrinfo would import it in a worker thread
import selectors
import socket
import ssl
from base64 import b64encode
from collections.abc import Awaitable, Callable, Iterable, Mapping
from contextlib import suppress
from functools import partial
from typing import Any, Final, cast
from urllib.parse import unquote, urlsplit
from weakref import WeakSet

import aiohttp
from yarl import URL
lazy import aiohttp_socks as socks

from kube.base.outgoing.errors import format_connection_error
from kube.base.process.forks import close_in_forks
from kube.base.unpatched import asyncio

FAILURES: Final = (aiohttp.ClientError, OSError)
"""The exceptions raised by a request that gets no complete response. TimeoutError is a subclass of OSError."""
_SOCKS_PORT: Final = 1080
_SELECTOR: Final = getattr(selectors, "PollSelector", selectors.SelectSelector)
_KEEPALIVE: Final = (("TCP_KEEPIDLE", 30), ("TCP_KEEPALIVE", 30), ("TCP_KEEPINTVL", 5), ("TCP_KEEPCNT", 3))
"""TCP keepalive options that detect a dead peer after 45 seconds, as client-go does. TCP_KEEPALIVE is the
macOS name for TCP_KEEPIDLE.
"""


class SocksError(aiohttp.ClientError):
    """A SOCKS proxy failed to connect. ``error_code`` is the proxy's reply code (RFC 1928, section 6), if any."""

    def __init__(self, error: Exception) -> None:
        super().__init__(str(error))
        self.error_code: int | None = getattr(error, "error_code", None)


class _WriteFailedError(Exception):
    """Carries an error past aiohttp, which would repeat a PUT or DELETE that may have taken effect."""


async def _send_once(
    request: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType
) -> aiohttp.ClientResponse:
    try:
        return await send(request)
    except (aiohttp.ClientOSError, aiohttp.ServerDisconnectedError) as error:
        raise _WriteFailedError(error) from None


async def _check_response(
    raise_for_status: Callable[[aiohttp.ClientResponse], Awaitable[None]] | None,
    response: aiohttp.ClientResponse,
) -> None:
    """Runs as the last step of a request. After it, aiohttp assumes that a WebSocket's connection is still open."""
    if raise_for_status is not None:
        await raise_for_status(response)
    is_websocket = response.status == 101 and response.headers.get("Upgrade", "").lower() == "websocket"
    if is_websocket and (response.connection is None or response.connection.transport is None):
        response.close()
        raise aiohttp.ServerDisconnectedError


class _CheckingConnector(aiohttp.TCPConnector):
    """Skips the idle connections that the server has closed, even if the event loop has not noticed that yet."""

    def __init__(self, *arguments: Any, **keywords: Any) -> None:
        super().__init__(*arguments, **keywords)
        self._used: WeakSet[Any] = WeakSet()

    async def connect(
        self, req: aiohttp.ClientRequest, *arguments: Any, **keywords: Any
    ) -> aiohttp.connector.Connection:
        while True:
            connection = await super().connect(req, *arguments, **keywords)
            if connection.protocol not in self._used:
                close_in_forks(connection.transport)
            loop = asyncio.get_running_loop()
            connection.add_callback(partial(loop.call_soon, _abort_if_closing, connection.transport))  # type: ignore[arg-type]  # the result is ignored
            # aiohttp repeats a GET, and a new connection may be readable because of TLS session tickets.
            if req.method == "GET" or connection.protocol not in self._used or _is_idle(connection):
                self._used.add(connection.protocol)
                return connection
            connection.close()


def _abort_if_closing(transport: asyncio.Transport | None) -> None:
    """After a cancelled request, asyncio would keep the socket until the server confirms the end of the TLS
    session, even beyond the close of the pool.
    """
    with suppress(AttributeError):  # some versions of Python raise this if the transport was closed twice
        if transport is not None and transport.is_closing():
            transport.abort()


def _is_idle(connection: aiohttp.connector.Connection) -> bool:
    """Between requests, a server sends something only to end the connection."""
    raw = connection.transport.get_extra_info("socket") if connection.transport else None
    if raw is None or raw.fileno() < 0:
        return False
    with _SELECTOR() as selector:
        selector.register(raw.fileno(), selectors.EVENT_READ)
        return not selector.select(0)


class ConnectionPool:
    """An HTTP connection pool. It does not repeat writes, follow redirects, store cookies or read ``.netrc``.

    ``pool`` holds extra arguments for aiohttp's connectors, and ``options`` are passed to aiohttp's sessions.
    """

    def __init__(self, pool: Mapping[str, Any] | None = None, **options: Any) -> None:
        self._pool = {"limit": 0, "socket_factory": _socket_with_keepalive, **(pool or {})}
        self._options = {
            **options,
            "raise_for_status": partial(_check_response, options.get("raise_for_status")),
        }
        self._sessions: dict[tuple[str, str], aiohttp.ClientSession] = {}
        """One session per SOCKS proxy URL and partition. The URL "" handles direct connections and HTTP proxies."""
        self._socks_errors: tuple[type[Exception], ...] = ()

    async def request(
        self,
        method: str,
        url: URL,
        *,
        proxy: str,
        headers: Iterable[tuple[str, str]],
        partition: str = "",
        **options: Any,
    ) -> aiohttp.ClientResponse:
        """Returns the response without reading its body. Raises one of ``FAILURES``.

        ``proxy`` is a validated URL, or "" for no proxy. ``options``, such as ``ssl`` and ``data``, are
        passed to aiohttp. Only requests of the same ``partition`` share connections.
        """
        session, route = self._prepare_request(url, proxy, headers, partition)
        if method in ("PUT", "DELETE"):
            route["middlewares"] = (_send_once,)
        return await self._translate_errors(
            session.request(method, url, allow_redirects=False, **route, **options)
        )

    async def open_websocket(
        self, url: URL, *, proxy: str, headers: Iterable[tuple[str, str]], **options: Any
    ) -> aiohttp.ClientWebSocketResponse:
        """Opens a WebSocket. The arguments and errors are the same as for ``request``."""
        session, route = self._prepare_request(url, proxy, headers)
        opened = await self._translate_errors(session.ws_connect(url, **route, **options))
        return cast("aiohttp.ClientWebSocketResponse", opened)

    async def aclose(self) -> None:
        while self._sessions:
            await self._sessions.popitem()[1].close()
            for _ in range(2):  # one iteration aborts a released connection, and the next closes its socket
                await asyncio.sleep(0)

    async def _translate_errors[T](self, request: Awaitable[T]) -> T:
        try:
            return await request
        except _WriteFailedError as failed:
            raise failed.args[0] from failed.args[0].__cause__
        except self._socks_errors as error:
            raise SocksError(error) from error.__cause__ or error

    def _prepare_request(
        self, url: URL, proxy: str, headers: Iterable[tuple[str, str]], partition: str = ""
    ) -> tuple[aiohttp.ClientSession, dict[str, Any]]:
        """Return the session, and aiohttp's arguments for the headers and the proxy."""
        route: dict[str, Any] = {"headers": list(headers)}
        if not proxy or proxy.startswith("socks"):
            return self._get_session(proxy, partition), route
        parts = urlsplit(proxy)
        # Keep the credentials out of the URL, because aiohttp includes it in error messages.
        route["proxy"] = f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}"
        if parts.username is not None:
            login = unquote(f"{parts.username}:{parts.password or ''}").encode()
            header = "Proxy-Authorization", f"Basic {b64encode(login).decode()}"
            route.setdefault("proxy_headers" if url.scheme == "https" else "headers", []).append(header)
        return self._get_session("", partition), route

    def _get_session(self, socks_proxy: str, partition: str) -> aiohttp.ClientSession:
        key = socks_proxy, partition
        if key not in self._sessions:
            self._sessions[key] = aiohttp.ClientSession(
                connector=self._create_socks_connector(socks_proxy)
                if socks_proxy
                else _CheckingConnector(**self._pool),
                cookie_jar=aiohttp.DummyCookieJar(),
                trust_env=False,
                **self._options,
            )
        return self._sessions[key]

    def _create_socks_connector(self, socks_proxy: str) -> aiohttp.TCPConnector:
        self._socks_errors = socks.ProxyError, socks.ProxyConnectionError, socks.ProxyTimeoutError
        parts = urlsplit(socks_proxy)
        cls = type("SocksConnector", (_CheckingConnector, socks.ProxyConnector), {})
        connector: aiohttp.TCPConnector = cls(
            parts.hostname or "",
            parts.port or _SOCKS_PORT,
            username=unquote(parts.username or "") or None,
            password=unquote(parts.password or "") or None,
            rdns=True,  # let the proxy resolve names, as Go does
            **self._pool,
        )
        return connector


def create_plain_session(**options: Any) -> aiohttp.ClientSession:
    """Returns a session with aiohttp's defaults, whose connections no forked child keeps open."""
    connector = aiohttp.TCPConnector(
        socket_factory=lambda address: close_in_forks(socket.socket(*address[:3]))
    )
    return aiohttp.ClientSession(connector=connector, **options)


def _socket_with_keepalive(address: aiohttp.AddrInfoType) -> socket.socket:
    """Creates a socket with TCP keepalive, which detects dead peers and stops NATs and load balancers from
    dropping idle connections.
    """
    made = close_in_forks(socket.socket(*address[:3]))
    made.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for name, value in _KEEPALIVE:
        if hasattr(socket, name):
            with suppress(OSError):  # without this option, a dead peer is only detected later
                made.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)
    return made


def format_request_error(error: Exception) -> str:
    """Formats one of ``FAILURES`` with the wording of Go's HTTP client."""
    if isinstance(error.__cause__, ssl.SSLError):
        return format_connection_error(error.__cause__, "")
    if isinstance(error, aiohttp.ClientConnectorError):
        step = "proxyconnect tcp: " if isinstance(error, aiohttp.ClientProxyConnectionError) else ""
        return step + format_connection_error(error.os_error, f"{error.host}:{error.port}")
    if isinstance(error, aiohttp.ServerDisconnectedError):
        return "EOF"
    if isinstance(error, aiohttp.ClientPayloadError):
        return "unexpected EOF"
    if isinstance(error, aiohttp.ClientHttpProxyError):
        return f"the proxy responded with {error.status} {error.message}"
    if isinstance(error, aiohttp.ClientResponseError):
        return "net/http: HTTP/1.x transport connection broken: malformed HTTP response"
    if isinstance(error, TimeoutError):
        return "i/o timeout"
    if isinstance(error, OSError) and not isinstance(error, socket.gaierror):
        return format_connection_error(error, "")
    return str(error) or type(error).__name__

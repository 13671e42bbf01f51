"""Pools of HTTP connections over aiohttp, direct or through a proxy. Importing aiohttp takes 0.2 s."""

import socket
import ssl
from base64 import b64encode
from collections.abc import Awaitable, Iterable, Mapping
from contextlib import suppress
from typing import Any, Final, TypeVar, cast
from urllib.parse import unquote, urlsplit

import aiohttp
from yarl import URL

from kube.base.outgoing.errors import connection_text

T = TypeVar("T")

FAILURES: Final = (aiohttp.ClientError, OSError)
"""The exceptions of a request that gets no whole answer. A TimeoutError is an OSError."""
_SOCKS_PORT: Final = 1080
_KEEPALIVE: Final = (("TCP_KEEPIDLE", 30), ("TCP_KEEPALIVE", 30), ("TCP_KEEPINTVL", 5), ("TCP_KEEPCNT", 3))
"""A dead peer is detected after 45 seconds, as by client-go's pings. TCP_KEEPALIVE is macOS' name for TCP_KEEPIDLE."""


class SocksError(aiohttp.ClientError):
    """A SOCKS proxy has made no connection. ``error_code`` is its reply (RFC 1928, section 6), if it has sent one."""

    def __init__(self, error: Exception) -> None:
        super().__init__(str(error))
        self.error_code: int | None = getattr(error, "error_code", None)


class Connections:
    """Keeps connections open for further requests. No redirect is followed, no cookie kept and no ``.netrc`` read.

    ``pool`` has further arguments for aiohttp's connectors, and ``options`` for its sessions.
    """

    def __init__(self, pool: Mapping[str, Any] | None = None, **options: Any) -> None:
        self._pool = {"limit": 0, "socket_factory": _socket_with_keepalive, **(pool or {})}
        self._options = options
        self._sessions: dict[str, aiohttp.ClientSession] = {}
        """By SOCKS proxy. The one for "" makes direct connections and those through HTTP proxies."""
        self._socks_errors: tuple[type[Exception], ...] = ()

    async def request(
        self, method: str, url: URL, *, proxy: str, headers: Iterable[tuple[str, str]], **options: Any
    ) -> aiohttp.ClientResponse:
        """Return the answer, whose body is not read yet. Raises one of FAILURES.

        ``proxy`` is a checked URL, or "" for none. ``options`` are aiohttp's, such as ``ssl`` and ``data``.
        """
        session, route = self._route(url, proxy, headers)
        return await self._made(session.request(method, url, allow_redirects=False, **route, **options))

    async def websocket(
        self, url: URL, *, proxy: str, headers: Iterable[tuple[str, str]], **options: Any
    ) -> aiohttp.ClientWebSocketResponse:
        """Like ``request``."""
        session, route = self._route(url, proxy, headers)
        opened = await self._made(session.ws_connect(url, **route, **options))
        return cast("aiohttp.ClientWebSocketResponse", opened)

    async def aclose(self) -> None:
        while self._sessions:
            await self._sessions.popitem()[1].close()

    async def _made(self, request: Awaitable[T]) -> T:
        try:
            return await request
        except self._socks_errors as error:
            raise SocksError(error) from error.__cause__ or error

    def _route(
        self, url: URL, proxy: str, headers: Iterable[tuple[str, str]]
    ) -> tuple[aiohttp.ClientSession, dict[str, Any]]:
        """Return the session, and aiohttp's arguments for the headers and the proxy."""
        route: dict[str, Any] = {"headers": list(headers)}
        if not proxy or proxy.startswith("socks"):
            return self._session(proxy), route
        parts = urlsplit(proxy)
        # The login stays out of the URL, which aiohttp's errors show.
        route["proxy"] = f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}"
        if parts.username is not None:
            login = unquote(f"{parts.username}:{parts.password or ''}").encode()
            header = "Proxy-Authorization", f"Basic {b64encode(login).decode()}"
            route.setdefault("proxy_headers" if url.scheme == "https" else "headers", []).append(header)
        return self._session(""), route

    def _session(self, socks_proxy: str) -> aiohttp.ClientSession:
        if socks_proxy not in self._sessions:
            self._sessions[socks_proxy] = aiohttp.ClientSession(
                connector=self._through(socks_proxy) if socks_proxy else aiohttp.TCPConnector(**self._pool),
                cookie_jar=aiohttp.DummyCookieJar(),
                trust_env=False,
                **self._options,
            )
        return self._sessions[socks_proxy]

    def _through(self, socks_proxy: str) -> aiohttp.TCPConnector:
        import aiohttp_socks as socks  # noqa: PLC0415  # few need it

        self._socks_errors = socks.ProxyError, socks.ProxyConnectionError, socks.ProxyTimeoutError
        parts = urlsplit(socks_proxy)
        connector: aiohttp.TCPConnector = socks.ProxyConnector(
            parts.hostname or "",
            parts.port or _SOCKS_PORT,
            username=unquote(parts.username or "") or None,
            password=unquote(parts.password or "") or None,
            rdns=True,  # the proxy resolves names, as it does for Go's programs
            **self._pool,
        )
        return connector


def _socket_with_keepalive(address: aiohttp.AddrInfoType) -> socket.socket:
    """Probes keep an idle connection in the tables of NATs and load balancers, and detect a peer that has vanished."""
    made = socket.socket(*address[:3])
    made.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for name, value in _KEEPALIVE:
        if hasattr(socket, name):
            with suppress(OSError):  # the system's default is slower, but works
                made.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)
    return made


def failure_text(error: Exception) -> str:
    """Return one of FAILURES in the words of Go's HTTP client."""
    if isinstance(error.__cause__, ssl.SSLError):
        return connection_text(error.__cause__, "")
    if isinstance(error, aiohttp.ClientConnectorError):
        step = "proxyconnect tcp: " if isinstance(error, aiohttp.ClientProxyConnectionError) else ""
        return step + connection_text(error.os_error, f"{error.host}:{error.port}")
    if isinstance(error, aiohttp.ServerDisconnectedError):
        return "EOF"
    if isinstance(error, aiohttp.ClientPayloadError):
        return "unexpected EOF"
    if isinstance(error, aiohttp.ClientHttpProxyError):
        return f"the proxy answered {error.status} {error.message}"
    if isinstance(error, aiohttp.ClientResponseError):
        return "net/http: HTTP/1.x transport connection broken: malformed HTTP response"
    if isinstance(error, TimeoutError):
        return "i/o timeout"
    if isinstance(error, OSError) and not isinstance(error, socket.gaierror):
        return connection_text(error, "")
    return str(error) or type(error).__name__

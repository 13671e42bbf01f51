"""Sends HTTP requests to registries, token services and blob storage, and handles redirects, retries and
errors.

Error messages match containerd's (core/remotes/docker).
"""

import os
import ssl
import string
from asyncio import to_thread
from collections.abc import Mapping
from contextlib import suppress
from email.utils import mktime_tz, parsedate_tz
from typing import Final
from urllib.parse import quote

import aiohttp
import msgspec
from yarl import URL

from kube.base.backoff import Backoff
from kube.base.clock import Clock, get_non_jumping_clock
from kube.base.outgoing.bodies import read_at_most
from kube.base.outgoing.connections import FAILURES, ConnectionPool, SocksError, format_request_error
from kube.base.outgoing.proxy import proxy_url_from_environment
from kube.base.text import escape_for_terminal
from kube.base.version import VERSION
from kube.base.wire import pem
from kube.cri.images.documents import ImageError
from kube.cri.registries import RegistrySettings, is_loopback_registry

Origin = tuple[str, str | None, int | None]
"""Scheme, host and port."""

MAX_REDIRECTS: Final = 10
_RETRIES: Final = 4
_RETRY_BACKOFF: Final = Backoff(0.05, 1.0)
_MAX_RETRY_WAIT: Final = 60.0
"""The total seconds that one request may spend waiting between retries. The kubelet's back-off handles longer waits."""
_RETRYABLE_STATUS_CODES: Final = frozenset({408, 429, 500, 502, 503, 504})
_TIMEOUT: Final = aiohttp.ClientTimeout(total=None, sock_connect=30, sock_read=60)
_PLAIN_HTTP_SSL_ERRORS: Final = ("wrong version number", "record layer failure", "packet length too long")
"""The errors that various OpenSSL versions report when a server responds with plain HTTP."""
_MAX_ERROR_BODY_BYTES: Final = 64 * 1024
_MAX_MESSAGE_LENGTH: Final = 500
"""The maximum number of characters of a server's error text to include in a message."""


class NetworkError(ImageError):
    """The registry is unreachable, possibly only temporarily."""


class NoResponseError(NetworkError):
    """The server accepted the connection but sent no HTTP response."""


class RegistryHTTPClient:
    """The HTTP client for one pull. ``plain`` lists origins that may be used without TLS, in addition to
    those in ``settings``.
    """

    def __init__(self, settings: RegistrySettings, plain: frozenset[Origin], clock: Clock) -> None:
        self._settings = settings
        self._plain = plain
        self._clock = clock
        self._contexts: dict[bool, ssl.SSLContext] = {}
        self._connections = ConnectionPool(
            timeout=_TIMEOUT,
            auto_decompress=False,  # digests cover the bytes as sent
            headers={"User-Agent": f"kube-actors/{VERSION}", "Accept-Encoding": "identity"},
        )

    async def aclose(self) -> None:
        await self._connections.aclose()

    async def send(
        self,
        method: str,
        url: URL,
        headers: Mapping[str, str],
        logins: Mapping[Origin, str],
        *,
        form: Mapping[str, str] | None = None,
        retry: bool = True,
    ) -> aiohttp.ClientResponse:
        """Sends a request with retries and returns the final response, whatever its status. Raises
        ImageError.

        ``logins`` maps each origin to its ``Authorization`` header. After a redirect, only the new origin's
        header is sent.
        """
        last, patience = 0, _MAX_RETRY_WAIT
        for attempt in range(_RETRIES if retry else 0):
            pause = _RETRY_BACKOFF.delay(attempt)
            with suppress(NoResponseError):
                response = await self._follow_redirects(method, url, headers, logins, form)
                asked = self._parse_retry_after(response)
                pause = max(pause, asked)
                is_lasting = last == response.status >= 500 and not asked
                if response.status not in _RETRYABLE_STATUS_CODES or is_lasting or pause > patience:
                    return response
                response.release()
                last = response.status
            patience -= pause
            await self._clock.sleep(pause)
        return await self._follow_redirects(method, url, headers, logins, form)

    async def error_from_response(self, response: aiohttp.ClientResponse) -> ImageError:
        """Returns the error for an unexpected status, with the server's explanation."""
        # Omit the query string, because storage service URLs carry signatures in it.
        message = (
            f"unexpected status from {response.method} request to {response.url.with_query(None)}: "
            f"{response.status} {response.reason}"
        )
        if explanation := await _read_error_message(response):
            message += f" - Server message: {explanation}"
        if seconds := self._parse_retry_after(response):
            message += f" (retry after {seconds:.0f} s)"
        return ImageError(message)

    def _parse_retry_after(self, response: aiohttp.ClientResponse) -> float:
        """Returns the Retry-After delay in seconds, or 0. The header holds either a number or a date."""
        text = response.headers.get("Retry-After", "").strip()
        if text.isdecimal():
            return float(text)
        with suppress(ValueError, OverflowError):
            if (date := parsedate_tz(text)) is not None:
                return max(0.0, mktime_tz(date) - get_non_jumping_clock(self._clock).now())
        return 0.0

    async def _follow_redirects(
        self,
        method: str,
        url: URL,
        headers: Mapping[str, str],
        logins: Mapping[Origin, str],
        form: Mapping[str, str] | None,
    ) -> aiohttp.ClientResponse:
        for _ in range(MAX_REDIRECTS):
            login = logins.get(get_url_origin(url))
            sent = {**headers, "Authorization": login} if login else headers
            response = await self._send_once(method, url, sent, form)
            location = response.headers.get("Location", "")
            if response.status not in {301, 302, 303, 307, 308} or not location:
                return response
            response.release()
            following = url.join(parse_url_verbatim(location))
            if form is not None and (
                response.status < 307 or get_url_origin(following) != get_url_origin(url)
            ):
                # Drop the POST body. It holds a refresh token, which must not reach another origin.
                method, form = "GET", None
            url = following
        raise ImageError(f"stopped after {MAX_REDIRECTS} redirects")

    async def _send_once(
        self, method: str, url: URL, headers: Mapping[str, str], form: Mapping[str, str] | None
    ) -> aiohttp.ClientResponse:
        allowed = "https", self._settings.scheme(url.raw_authority)
        if url.scheme not in allowed and get_url_origin(url) not in self._plain:
            raise ImageError(f"refusing to send a request without TLS to {url.with_query(None)}")
        failed = f'failed to do request: {method.capitalize()} "{url.with_query(None)}"'
        try:
            proxy = proxy_url_from_environment(str(url), os.environ)
            is_secure = url.scheme == "https" or proxy.startswith("https:")
            tls = (
                await self._get_tls_context(is_local=is_loopback_registry(url.host or ""))
                if is_secure
                else True
            )
            return await self._connections.request(
                method, url, proxy=proxy, headers=headers.items(), ssl=tls, data=form
            )
        except (*FAILURES, ValueError) as error:
            text = format_request_error(error)
            raise _classify_error(error)(f"{failed}: {text}{_tls_error_hint(text)}") from None

    async def _get_tls_context(self, *, is_local: bool) -> ssl.SSLContext:
        """Returns the TLS context. As in containerd, certificates are not verified for loopback
        registries.
        """
        if is_local not in self._contexts:
            # Use a thread, because loading the system's CA certificates is slow.
            self._contexts[is_local] = await to_thread(pem.create_client_tls_context, insecure=is_local)
        return self._contexts[is_local]


def get_url_origin(url: URL) -> Origin:
    return url.scheme, url.host, url.port


def parse_url_verbatim(address: str) -> URL:
    """Parses a URL from a server without normalizing its percent-escapes, which would break signed URLs.
    Raises ImageError.
    """
    try:
        url = URL(quote(address, safe=string.punctuation, errors="surrogateescape"), encoded=True)
        get_url_origin(url)  # raises if the host or port is invalid
    except ValueError as error:
        raise ImageError(f"the server has sent an invalid URL: {error}") from None
    return url


class _RegistryErrorEntry(msgspec.Struct):
    code: str = ""
    message: str = ""


class _RegistryErrorBody(msgspec.Struct):
    """The body of an error response. Docker Hub's token service sends ``details`` instead of the standard
    ``errors`` list.
    """

    errors: list[_RegistryErrorEntry] = []
    details: str = ""


async def _read_error_message(response: aiohttp.ClientResponse) -> str:
    """Returns the response's error text as one line, or an empty string if the body is not a registry JSON error."""
    try:
        body = msgspec.json.decode(
            await read_at_most(response.content, _MAX_ERROR_BODY_BYTES), type=_RegistryErrorBody
        )
    except (msgspec.DecodeError, UnicodeDecodeError, *FAILURES):
        return ""
    faults = (
        ": ".join(filter(None, (each.code.lower().replace("_", " "), each.message))) for each in body.errors
    )
    text = "; ".join(faults) or body.details
    return escape_for_terminal(" ".join(text[:_MAX_MESSAGE_LENGTH].split()))


def _classify_error(error: Exception) -> type[ImageError]:
    if isinstance(error, ValueError) or isinstance(error.__cause__, ssl.SSLCertVerificationError):
        return ImageError  # the proxy, host or certificate is invalid
    if isinstance(
        error, aiohttp.ClientConnectorError | aiohttp.ClientHttpProxyError | TimeoutError | SocksError
    ):
        return NetworkError
    return NoResponseError


def _tls_error_hint(failure: str) -> str:
    if failure.endswith("unknown authority"):
        return "; add the CA to the system's trust store, or name its file in SSL_CERT_FILE"
    if failure.endswith(_PLAIN_HTTP_SSL_ERRORS):
        return "; if the registry has no TLS, name it with --plain-http, or with plain_http= of Cluster"
    return ""

"""The HTTP client for external servers: webhooks, extension API servers and identity providers.

If a server hangs, redirects or sends too much data, the caller gets an OutgoingRequestError. Other requests
are unaffected.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from importlib import import_module
from typing import Any, Final
from urllib.parse import urljoin, urlsplit

from msgspec.structs import replace
lazy import aiohttp

from kube.apimachinery.netip import join_host_port
from kube.apiserver.webhook.addresses import is_ip_address
from kube.apiserver.webhook.errors import (
    DEADLINE_EXCEEDED_MESSAGE,
    InvalidTLSConfigError,
    OutgoingRequestError,
)
from kube.apiserver.webhook.in_process import DOMAIN, Handlers
from kube.apiserver.webhook.same_name import connect_with_retry
from kube.apiserver.webhook.services import ServiceResolver
from kube.apiserver.webhook.target import (
    HTTPS_PORT,
    Headers,
    Target,
    WebhookResponse,
    filter_forwarded_headers,
)
from kube.apiserver.webhook.tls import TlsContextCache
from kube.base.metrics import Metrics
from kube.base.streams import open_connection
from kube.base.unpatched import asyncio
from kube.client.http.metrics import RestMetrics
lazy from kube.apiserver.webhook.transport import WebhookTransport

_MAX_PORT: Final = 65535
MAX_RESPONSE_BYTES: Final = 1024 * 1024
"""The maximum size of a response. It is large enough for an admission review, a user with thousands of
groups, or a discovery document.
"""
_REDIRECT_KEEPS_METHOD: Final = frozendict({301: False, 302: False, 303: False, 307: True, 308: True})
"""Maps each redirect status to whether it preserves the method and body."""
_MAX_REDIRECTS: Final = 10
OVERDUE_SECONDS: Final = 0.5
"""A request counts as overdue after this many seconds without a response. This is less than the shortest
webhook timeout.
"""


class WebhookClient:
    """Sends requests to external servers, without forwarding the credentials of API clients.

    With ``Target.is_guarded``, a host name is refused if it resolves to a forbidden address (see
    ``addresses.py``).
    """

    def __init__(
        self,
        services: ServiceResolver,
        metrics: Metrics | None = None,
        get_handlers: Callable[[], Handlers] = dict,
    ) -> None:
        self._get_handlers = get_handlers
        self._metrics = RestMetrics(metrics or Metrics())
        self.services = services
        self._contexts = TlsContextCache()
        self._transport: WebhookTransport | None = None
        self._library: Any = None
        self._in_flight: list[tuple[str, float]] = []
        """The description and start time (event loop time) of each in-flight request."""

    @property
    def has_pending_requests(self) -> bool:
        return bool(self._in_flight)

    @property
    def overdue_requests(self) -> list[str]:
        """Descriptions of the requests whose response is overdue, such as ``Post "https://…"``."""
        now = asyncio.get_running_loop().time()
        return [subject for subject, began in self._in_flight if now - began >= OVERDUE_SECONDS]

    async def request(
        self,
        target: Target,
        method: str,
        *,
        path: str = "",
        headers: Headers = (),
        body: bytes = b"",
        seconds: float,
        limit: int = MAX_RESPONSE_BYTES,
    ) -> WebhookResponse:
        """Returns the complete response, whatever its status. `path` is appended to the target's path and may
        have a query.

        Raises OutgoingRequestError if no response arrives within `seconds` or the body exceeds `limit` bytes.
        """
        host, _, route = target.url.removeprefix("https://").partition("/")
        if host.endswith(DOMAIN):
            with self._track_and_wrap_errors(target, method, path):
                async with asyncio.timeout(seconds):
                    return await self._call_in_process(host, f"/{route}", body)
        self._import_transport()
        with self._track_and_wrap_errors(target, method, path):
            async with (
                asyncio.timeout(seconds),
                await self._send_with_redirects(target, method, path, tuple(headers), body) as response,
            ):
                parts = []
                async for part in response.content.iter_any():
                    limit -= len(part)
                    if limit < 0:
                        raise OutgoingRequestError("the response is too large")
                    parts.append(part)
                return WebhookResponse(response.status, response.headers, b"".join(parts))

    async def _call_in_process(self, host: str, path: str, body: bytes) -> WebhookResponse:
        replicas = self._get_handlers().get(host)
        if not replicas:
            raise OutgoingRequestError(
                f"the Operator {host.removesuffix(DOMAIN)} is not running in the cluster's process: "
                "start it, or delete the webhook configurations of that name"
            )
        status, response = await replicas[-1](path, body)
        if status != 200:
            raise OutgoingRequestError(response.decode())
        return WebhookResponse(status, {}, response)

    async def open(
        self, target: Target, method: str, *, path: str = "", headers: Headers = (), body: bytes = b""
    ) -> aiohttp.ClientResponse:
        """Returns a streaming response with no time or size limit. The caller must close it.

        Raises OutgoingRequestError if the request fails.
        """
        self._import_transport()
        with self._track_and_wrap_errors(target, method, path):
            return await self._send(target, method, path, headers, body)

    async def connect(self, target: Target) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Opens a raw connection on which the caller speaks HTTP itself (`kube.apiserver.http.forward`).

        Raises OutgoingRequestError if the connection fails.
        """
        self._import_transport()
        with self._track_and_wrap_errors(target, "GET", ""):
            url, _, name = await self._resolve_target(target)
            parts = urlsplit(url)
            port = parts.port or HTTPS_PORT
            host = parts.hostname or ""
            if not is_ip_address(host):
                host = (await self._library.AddressFilteringDNSResolver().resolve(host, port))[0]["host"]
            trust = replace(target.trust, server_name=target.trust.server_name or name)
            tls = await self._contexts.get(trust)
            return await connect_with_retry(
                partial(open_connection, host, port, ssl=tls, server_hostname=trust.server_name)
            )

    async def aclose(self) -> None:
        transport, self._transport = self._transport, None
        if transport is not None:
            await transport.aclose()

    def _import_transport(self) -> None:
        """Most clusters call no other server, and aiohttp is slow to import."""
        self._library = self._library or import_module("kube.apiserver.webhook.transport")

    async def _send_with_redirects(
        self, target: Target, method: str, path: str, headers: Headers, body: bytes
    ) -> aiohttp.ClientResponse:
        """Sends a request and follows redirects as Go's client does. Redirects from an untrusted target
        (``is_guarded``) are not followed.
        """
        for _ in range(_MAX_REDIRECTS):
            response = await self._send(target, method, path, headers, body)
            location = response.headers.get("Location")
            if target.is_guarded or response.status not in _REDIRECT_KEEPS_METHOD or not location:
                return response
            response.close()
            target, path = _redirect_target(target, urljoin(target.url + path, location)), ""
            if not _REDIRECT_KEEPS_METHOD[response.status]:
                method, body = "GET", b""
        raise OutgoingRequestError(f"stopped after {_MAX_REDIRECTS} redirects")

    async def _send(
        self, target: Target, method: str, path: str, headers: Headers, body: bytes
    ) -> aiohttp.ClientResponse:
        """Sends one request without following redirects. Raises TimeoutError or one of ``transport.FAILURES``."""
        url, host, name = await self._resolve_target(target)
        trust = target.trust
        if not trust.server_name:
            # Connections are pooled per TLS context. Use one context per server name, so that a connection is
            # never reused for another name.
            trust = replace(trust, server_name=name)
        tls = await self._contexts.get(trust)
        if self._transport is None:
            self._transport = self._library.WebhookTransport()
        sent = (*filter_forwarded_headers(headers), *target.headers, ("Host", host))
        with self._metrics.measure_request(method, host) as attempt:
            send = partial(
                self._transport.send,
                method,
                url + path,
                headers=sent,
                body=body,
                tls=tls,
                server_name=trust.server_name,
                is_guarded=target.is_guarded,
            )
            response: aiohttp.ClientResponse = await connect_with_retry(send)
            attempt.code = response.status
        return response

    async def _resolve_target(self, target: Target) -> tuple[str, str, str]:
        """Returns the URL to connect to, the Host header, and the name expected in the server's certificate."""
        service = target.service
        if service is None:
            parts = urlsplit(target.url)
            schemes = ("https",) if target.is_guarded else ("https", "http")
            if parts.scheme not in schemes or not parts.hostname:
                raise OutgoingRequestError("the URL must have the form https://host[:port][/path]")
            host = parts.netloc.rpartition("@")[2]
            port = host.rpartition(":")[2]
            # Check the port here, because API validation accepts out-of-range ports, as it does upstream.
            if port.isdecimal() and int(port) > _MAX_PORT:
                raise OutgoingRequestError(f"dial tcp: address {port}: invalid port")
            return target.url, host, parts.hostname
        address = await self.services.resolve(service.namespace, service.name, service.port)
        url = f"https://{join_host_port(address.host, address.port)}{target.path}"
        return url, f"{service.host}:{service.port}", service.host

    @contextmanager
    def _track_and_wrap_errors(self, target: Target, method: str, path: str) -> Iterator[None]:
        """Tracks the request, and converts any failure to an OutgoingRequestError that starts with the method
        and URL.
        """
        subject = f'{method.capitalize()} "{target.display_url}{path}"'
        entry = subject, asyncio.get_running_loop().time()
        self._in_flight.append(entry)
        try:
            yield
        except TimeoutError:
            raise OutgoingRequestError(f"{subject}: {DEADLINE_EXCEEDED_MESSAGE}") from None
        except InvalidTLSConfigError:
            raise
        except OutgoingRequestError as error:
            raise OutgoingRequestError(f"{subject}: {error}") from error
        except getattr(self._library, "FAILURES", ()) as error:  # a call in process needs no library
            raise OutgoingRequestError(f"{subject}: {self._library.format_failure(error)}") from error
        finally:
            self._in_flight.remove(entry)


def _redirect_target(target: Target, url: str) -> Target:
    """Returns the target with a new URL. A redirect to another origin drops the credentials and the expected
    server name.
    """
    if urlsplit(url)[:2] == urlsplit(target.url)[:2]:
        return replace(target, url=url)
    return replace(target, url=url, headers=(), trust=replace(target.trust, server_name=""))

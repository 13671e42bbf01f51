"""The aiohttp-based HTTP/1.1 transport for external servers. It is imported only when such a server is called."""

import os
import ssl
from io import BytesIO
from typing import Any, Final

import aiohttp
import yarl

from kube.apimachinery.errors import ApiError
from kube.apiserver.webhook.addresses import ForbiddenAddressError
from kube.apiserver.webhook.errors import OutgoingRequestError
from kube.apiserver.webhook.resolver import AddressFilteringDNSResolver
from kube.apiserver.webhook.target import Headers
from kube.base.outgoing import connections
from kube.base.outgoing.proxy import proxy_url_from_environment
from kube.base.version import KUBERNETES_GIT_VERSION

_LARGE_BODY: Final = 1 << 20
"""Bodies larger than this many bytes are passed to aiohttp as a stream, because it warns about large
``bytes`` bodies.
"""
KEEPALIVE_SECONDS: Final = 4.0
"""The idle connection timeout. It is shorter than common server timeouts (5 s in Node.js), so that a server
does not close a connection just as it is being reused.
"""
CONNECT_SECONDS: Final = 30.0

FAILURES: Final = (*connections.FAILURES, ApiError, OutgoingRequestError, ValueError)
"""The exceptions that a failed request can raise. ApiError comes from resolving a Service's endpoints, and
ValueError from an invalid host or an invalid proxy environment variable.
"""


class WebhookTransport:
    """Pools connections. It does not follow redirects, store cookies or decompress responses."""

    def __init__(self) -> None:
        # Requests to user-chosen addresses get their own pool, which checks each IP address. In a shared
        # pool, they could reuse an unchecked connection.
        self._guarded, self._others = _create_pool(resolver=AddressFilteringDNSResolver()), _create_pool()

    async def send(
        self,
        method: str,
        url: str,
        *,
        headers: Headers,
        body: bytes,
        tls: ssl.SSLContext,
        server_name: str,
        is_guarded: bool,
    ) -> aiohttp.ClientResponse:
        """Returns the response without reading its body. Raises one of ``FAILURES``.

        Requests with ``is_guarded`` bypass the proxy, because a proxy would resolve the host name without
        checking for forbidden addresses.
        """
        return await (self._guarded if is_guarded else self._others).request(
            method,
            yarl.URL(url, encoded=True),
            data=BytesIO(body) if len(body) > _LARGE_BODY else body or None,
            headers=headers,
            ssl=tls,
            server_hostname=server_name if url.startswith("https:") else None,
            proxy="" if is_guarded else proxy_url_from_environment(url, os.environ),
        )

    async def aclose(self) -> None:
        await self._guarded.aclose()
        await self._others.aclose()


def _create_pool(**pool: Any) -> connections.ConnectionPool:
    return connections.ConnectionPool(
        {"use_dns_cache": False, "keepalive_timeout": KEEPALIVE_SECONDS, **pool},
        auto_decompress=False,
        timeout=aiohttp.ClientTimeout(total=None, sock_connect=CONNECT_SECONDS),
        headers={"User-Agent": f"kube-apiserver/{KUBERNETES_GIT_VERSION}", "Accept-Encoding": "identity"},
    )


def format_failure(error: Exception) -> str:
    """Formats the exception from a failed request, worded like Go's HTTP client."""
    cause = error.__cause__
    if isinstance(error, aiohttp.ClientConnectorError) and isinstance(cause, ForbiddenAddressError):
        return f"dial tcp: {cause.strerror}"
    return connections.format_request_error(error)

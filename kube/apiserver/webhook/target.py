"""Types for the external servers that the API server is configured to call, and for their responses."""

import posixpath
from collections.abc import Iterable, Mapping
from typing import Final
from urllib.parse import quote, unquote_to_bytes, urlsplit

from msgspec import Struct

from kube.apiserver.webhook.tls import TlsConfig
lazy from kube.api.types.admissionregistration_v1 import WebhookClientConfig
lazy from kube.api.types.apiextensions_v1 import WebhookClientConfig as ConversionConfig

HTTPS_PORT: Final = 443

Headers = Iterable[tuple[str, str]]

_UNFORWARDED_HEADERS: Final = frozenset(
    (
        *("authorization", "cookie", "host", "content-length", "accept-encoding"),
        *("connection", "keep-alive", "proxy-authorization", "proxy-connection", "te", "trailer"),
        *("transfer-encoding", "upgrade"),
    )
)
"""Headers that are not forwarded: the caller's credentials and hop-by-hop headers."""


class ServiceReference(Struct, frozen=True):
    namespace: str
    name: str
    port: int = HTTPS_PORT

    @property
    def host(self) -> str:
        """The name that the server's certificate must have."""
        return f"{self.name}.{self.namespace}.svc"


class Target(Struct, frozen=True, kw_only=True):
    """An external server, identified by a URL or by a Service."""

    url: str = ""
    """The server's URL, in the form `https://host[:port][/path]`."""
    service: ServiceReference | None = None
    path: str = ""
    """The URL path, used only together with ``service``."""
    trust: TlsConfig = TlsConfig()
    headers: tuple[tuple[str, str], ...] = ()
    """Headers to send with every request, such as credentials for this server."""
    is_guarded: bool = True
    """Whether the target is untrusted, because it comes from an API object rather than the administrator's
    configuration. If so, its resolved IP is checked, and plain HTTP, redirects and proxies are not allowed.
    """

    @property
    def display_url(self) -> str:
        """The URL to display in messages."""
        if self.service is None:
            return self.url
        return f"https://{self.service.host}:{self.service.port}{self.path}"


class WebhookResponse(Struct, frozen=True):
    status: int
    headers: Mapping[str, str]
    """Header lookups are case-insensitive."""
    body: bytes


def filter_forwarded_headers(headers: Headers) -> list[tuple[str, str]]:
    """Returns the headers of a client's request that may be forwarded to other servers."""
    return [(name, value) for name, value in headers if name.lower() not in _UNFORWARDED_HEADERS]


def target_from_config(config: WebhookClientConfig | ConversionConfig) -> Target:
    trust = TlsConfig(ca=config.ca_bundle)
    if config.service is None:
        return Target(url=normalize_url(config.url or ""), trust=trust)
    service = config.service
    path = _clean_path(service.path or "")
    port = HTTPS_PORT if service.port is None else service.port
    return Target(service=ServiceReference(service.namespace, service.name, port), path=path, trust=trust)


def normalize_url(url: str) -> str:
    """Normalizes a URL as client-go does, removing empty segments, dot segments and a trailing slash from the path."""
    try:
        parts = urlsplit(url)
    except ValueError:
        return url  # the request will fail and report the error
    return parts._replace(path=_clean_path(parts.path)).geturl()


def _clean_path(path: str) -> str:
    return quote(posixpath.normpath(b"/" + unquote_to_bytes(path).lstrip(b"/")), safe="/$&+,:;=@")

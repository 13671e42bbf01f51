"""The servers that administrators name for the API server to ask, and their answers."""

import posixpath
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Final
from urllib.parse import quote, unquote_to_bytes, urlsplit

from msgspec import Struct

from kube.apiserver.webhook.tls import Trust

if TYPE_CHECKING:
    from kube.api.types.admissionregistration_v1 import WebhookClientConfig
    from kube.api.types.apiextensions_v1 import WebhookClientConfig as ConversionConfig

HTTPS_PORT: Final = 443

Headers = Iterable[tuple[str, str]]

_DROPPED: Final = frozenset(
    (
        *("authorization", "cookie", "host", "content-length", "accept-encoding"),
        *("connection", "keep-alive", "proxy-authorization", "proxy-connection", "te", "trailer"),
        *("transfer-encoding", "upgrade"),
    )
)
"""Header fields that are the caller's credentials, or belong to its own connection."""


class ServiceReference(Struct, frozen=True):
    namespace: str
    name: str
    port: int = HTTPS_PORT

    @property
    def host(self) -> str:
        """The name that the server's certificate must have."""
        return f"{self.name}.{self.namespace}.svc"


class Target(Struct, frozen=True, kw_only=True):
    """A server by its URL or by its Service."""

    url: str = ""
    """`https://host[:port][/path]`."""
    service: ServiceReference | None = None
    path: str = ""
    """The path at a Service."""
    trust: Trust = Trust()
    headers: tuple[tuple[str, str], ...] = ()
    """Sent with each request, for example credentials that this server gave out."""
    is_guarded: bool = True
    """Whether users of the cluster may have chosen the address. One from the administrator's flags and files may be
    plain HTTP, lead to this host and redirect, and is reached through the environment's proxy.
    """

    @property
    def shown(self) -> str:
        """The URL for messages."""
        if self.service is None:
            return self.url
        return f"https://{self.service.host}:{self.service.port}{self.path}"


class Answer(Struct, frozen=True):
    status: int
    headers: Mapping[str, str]
    """The names can be asked for in any case."""
    body: bytes


def passed_on(headers: Headers) -> list[tuple[str, str]]:
    """The fields of a client's request that other servers may see."""
    return [(name, value) for name, value in headers if name.lower() not in _DROPPED]


def target_of(config: "WebhookClientConfig | ConversionConfig") -> Target:
    trust = Trust(ca=config.ca_bundle)
    if config.service is None:
        return Target(url=clean_url(config.url or ""), trust=trust)
    service = config.service
    path = _clean_path(service.path or "")
    port = HTTPS_PORT if service.port is None else service.port
    return Target(service=ServiceReference(service.namespace, service.name, port), path=path, trust=trust)


def clean_url(url: str) -> str:
    """The URL as client-go sends it: its path has no empty segments, dot segments or final slash."""
    try:
        parts = urlsplit(url)
    except ValueError:
        return url  # the request fails, and says why
    return parts._replace(path=_clean_path(parts.path)).geturl()


def _clean_path(path: str) -> str:
    return quote(posixpath.normpath(b"/" + unquote_to_bytes(path).lstrip(b"/")), safe="/$&+,:;=@")

"""Parses etcd URLs: ``etcd://host:port[,host:port][/prefix]``."""

from typing import Any, Final
from urllib.parse import unquote

from msgspec import Struct

from kube.base.durations import Seconds, convert_duration_fields
from kube.base.settings import check_fields, string_to_tuple, warn_about_field

SCHEME: Final = "etcd://"
UNIX: Final = "unix://"
DEFAULT_PORT: Final = 2379
REQUEST_TIMEOUT: Final = 5.0


class EtcdURLError(ValueError):
    """An etcd URL or its certificates are invalid."""


class Etcd3Config(Struct, frozen=True, kw_only=True):
    """The connection settings for etcd. Setting any of the certificate or key files enables TLS."""

    endpoints: tuple[str, ...]
    """The ``host:port`` or ``unix:/path`` addresses of one etcd cluster's members."""
    prefix: bytes = b""
    """A prefix that is prepended to every key."""
    ca_file: str = ""
    """The path of a PEM file with the CAs that verify etcd's certificate."""
    cert_file: str = ""
    """The path of a PEM file with the client certificate."""
    key_file: str = ""
    """The path of a PEM file with the client certificate's key."""
    user: str = ""
    """The user name for etcd's authentication, or an empty string for no authentication."""
    password: str = ""
    """The password of ``user``."""
    request_timeout: Seconds = REQUEST_TIMEOUT
    """The timeout of a request, in seconds."""

    def __post_init__(self) -> None:
        convert_duration_fields(self, "request_timeout")
        check_fields(self, endpoints=string_to_tuple)
        if not self.endpoints:
            raise ValueError("Etcd3Config: endpoints needs at least one HOST:PORT")
        if self.request_timeout <= 0:
            raise ValueError(
                f"Etcd3Config: request_timeout must be greater than 0, not {self.request_timeout}"
            )
        for name, needed in (("key_file", "cert_file"), ("password", "user")):
            if getattr(self, name) and not getattr(self, needed):
                warn_about_field(self, name, f"it is ignored without {needed}")

    @property
    def is_secure(self) -> bool:
        """Whether the connections use TLS."""
        return bool(self.ca_file or self.cert_file)


def parse_url(url: str, *, ca_file: str = "", cert_file: str = "", key_file: str = "") -> Etcd3Config:
    """Parses ``etcd://[user:password@]host[:port][,host[:port]…][/prefix]``. The path, including its leading
    slash, is the key prefix.

    ``unix:///path`` names a local socket. Raises EtcdURLError.
    """
    if bool(cert_file) != bool(key_file):
        raise EtcdURLError("a client certificate and its key must be given together")
    files: dict[str, Any] = {"ca_file": ca_file, "cert_file": cert_file, "key_file": key_file}
    if url.startswith(UNIX):
        return Etcd3Config(endpoints=(f"unix:{url.removeprefix(UNIX)}",), **files)
    if not url.startswith(SCHEME):
        raise EtcdURLError(f"{url!r} is not the URL of a store: write etcd://HOST:PORT[,HOST:PORT]")
    if "?" in url or "#" in url:
        raise EtcdURLError(
            f"{url!r} has a query or a fragment, which an etcd:// URL can't have: certificates are given as "
            "flags"
        )
    authority, slash, path = url.removeprefix(SCHEME).partition("/")
    login, _, hosts = authority.rpartition("@")
    user, _, password = login.partition(":")
    return Etcd3Config(
        endpoints=tuple(_parse_endpoint(host, url) for host in hosts.split(",")),
        prefix=(slash + path).rstrip("/").encode(),
        user=unquote(user),
        password=unquote(password),
        **files,
    )


def _parse_endpoint(host: str, url: str) -> str:
    name, port = host, str(DEFAULT_PORT)
    if not host.endswith("]") and ":" in host:
        name, _, port = host.rpartition(":")
    if not name or not (port.isdecimal() and 0 < int(port) < 65536):
        raise EtcdURLError(f"{host!r} in {url!r} is not HOST:PORT")
    if ":" in name and not (name.startswith("[") and name.endswith("]")):
        raise EtcdURLError(f"{host!r} in {url!r}: write an IPv6 address in brackets")
    return f"{name}:{port}"

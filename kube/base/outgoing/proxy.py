"""Selects the proxy for a request. This module does no I/O.

The behavior follows golang.org/x/net/http/httpproxy, which kubectl, the API server and containerd use.
"""

import contextlib
import ipaddress
import re
from collections.abc import Iterator, Mapping
from typing import Final
from urllib.parse import urlsplit

SCHEMES: Final = ("http", "https", "socks5", "socks5h")
_PORTS: Final = frozendict({"http": 80, "https": 443})


class ProxyError(ValueError):
    """A proxy URL is invalid."""


def proxy_url_from_environment(url: str, environ: Mapping[str, str]) -> str:
    """Returns the proxy URL for requests to ``url``, or "" for a direct connection. Raises ProxyError if the
    URL is invalid.

    The scheme of ``url`` decides between ``HTTPS_PROXY`` and ``HTTP_PROXY``, and ``NO_PROXY`` lists
    exceptions; lower-case names work too. Loopback addresses and ``localhost`` never use a proxy.
    """
    target = urlsplit(url)
    name = f"{target.scheme}_proxy"
    value = _get_env_var(environ, name)
    port = target.port or _PORTS[target.scheme]
    if name == "http_proxy" and environ.get("REQUEST_METHOD"):
        return ""  # in a CGI script, HTTP_PROXY can be set by the request's "Proxy" header
    if not value or _should_bypass_proxy(target.hostname or "", port, _get_env_var(environ, "no_proxy")):
        return ""
    return validate_proxy_url(value if "://" in value else f"http://{value}", name.upper())


def validate_proxy_url(url: str, origin: str) -> str:
    """Validates and returns a proxy URL. Raises ProxyError with ``origin`` in the message."""
    shown = re.sub("//.*@", "//", url)  # strip the credentials
    try:
        parts = urlsplit(url)
        parts.port  # noqa: B018  # raises for an invalid port
    except ValueError as error:
        raise ProxyError(f"invalid {origin} {shown!r}: {error}") from None
    if parts.scheme not in SCHEMES:
        raise ProxyError(
            f'invalid {origin} {shown!r}: unsupported scheme "{parts.scheme}", must be http, https, or socks5'
        )
    if not parts.hostname:
        raise ProxyError(f"invalid {origin} {shown!r}: it has no host")
    return url


def _get_env_var(environ: Mapping[str, str], name: str) -> str:
    return (environ.get(name.upper()) or environ.get(name) or "").strip()


def _should_bypass_proxy(host: str, port: int, exceptions: str) -> bool:
    listed = [each.strip().lower() for each in exceptions.split(",") if each.strip()]
    if host == "localhost" or "*" in listed:
        return True
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        names = (f".{host}", f".{host}:{port}")
        return any(name.endswith(f".{each.lstrip('*.')}") for each in listed for name in names)
    return (
        address.is_loopback
        or not {host, f"{host}:{port}", f"[{host}]:{port}"}.isdisjoint(listed)
        or any(address in network for network in _parse_cidrs(listed))
    )


def _parse_cidrs(listed: list[str]) -> Iterator[ipaddress.IPv4Network | ipaddress.IPv6Network]:
    for each in listed:
        if "/" in each:
            with contextlib.suppress(ValueError):
                yield ipaddress.ip_network(each, strict=False)

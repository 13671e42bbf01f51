"""Parses the URLs in etcd's flags ``--listen-peer-urls``, ``--listen-client-urls`` and ``--initial-cluster``."""

from collections.abc import Iterable
from typing import NamedTuple
from urllib.parse import urlsplit

from kube.store.errors import BadMemberURLsError


class EtcdAddressError(ValueError):
    """A URL, member list or TLS file is invalid."""


class Address(NamedTuple):
    """The parts of a URL. In a listen URL, ``port`` 0 selects a free port."""

    secure: bool
    host: str
    port: int


def parse_urls(text: str) -> tuple[str, ...]:
    """Parses comma-separated ``http://host:port`` or ``https://host:port`` URLs and returns them sorted.
    Raises AddressError.
    """
    return tuple(sorted(validate_url(each.strip()) for each in text.split(",")))


def validate_url(url: str) -> str:
    """Validates a URL and returns it without a trailing slash. Raises AddressError."""
    try:
        parts = urlsplit(url)
    except ValueError as error:  # invalid brackets or reserved characters in the host
        raise EtcdAddressError(f"{url!r} is not a URL: {error}") from None
    if parts.scheme not in {"http", "https"}:
        raise EtcdAddressError(f"{url!r} is not a URL: write http://HOST:PORT or https://HOST:PORT")
    try:
        port = parts.port
    except ValueError:
        port = None
    if not parts.hostname or port is None:
        raise EtcdAddressError(f"{url!r} has no HOST:PORT")
    try:
        parts.hostname.encode("idna")  # the same check as in a DNS lookup
    except UnicodeError:
        raise EtcdAddressError(f"{url!r} has a host that is neither an address nor a name") from None
    if parts.path not in {"", "/"} or parts.query or parts.fragment or "@" in parts.netloc:
        raise EtcdAddressError(f"{url!r} must have only a scheme, a host and a port")
    return f"{parts.scheme}://{parts.netloc}"


def split_url(url: str) -> Address:
    """Splits a URL that ``validate_url`` or ``parse_urls`` has already validated."""
    parts = urlsplit(url)
    assert parts.hostname is not None
    assert parts.port is not None
    return Address(parts.scheme == "https", parts.hostname, parts.port)


def validate_member_urls(urls: Iterable[str]) -> tuple[str, ...]:
    """Validates and sorts the peer URLs of a member that is added or updated. Raises BadMemberURLsError."""
    try:
        checked = tuple(sorted(map(validate_url, urls)))
    except EtcdAddressError:
        raise BadMemberURLsError from None
    if not checked:
        raise BadMemberURLsError
    return checked


def parse_initial_cluster(text: str) -> dict[str, tuple[str, ...]]:
    """Parses ``name=url,name=url,…`` into a map from name to sorted URLs. A name may be repeated. Raises
    AddressError.
    """
    found: dict[str, list[str]] = {}
    for part in text.split(","):
        name, equals, url = part.strip().partition("=")
        if not equals or not name:
            raise EtcdAddressError(f"{part.strip()!r} in the initial cluster is not NAME=URL")
        found.setdefault(name, []).append(validate_url(url))
    urls = [url for each in found.values() for url in each]
    twice = next((url for url in urls if urls.count(url) > 1), None)
    if twice is not None:
        raise EtcdAddressError(f"the initial cluster has {twice} twice")
    return {name: tuple(sorted(each)) for name, each in found.items()}

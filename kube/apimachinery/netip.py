"""Parses IP addresses and networks like Go's `net/netip`, with the same error messages.

Python's `ipaddress` does the parsing, since it accepts the same input as Go. This module adds Go's error
messages.
"""

import re
from collections.abc import Callable
from ipaddress import IPv4Address, IPv6Address, ip_address
from string import hexdigits
from typing import Final, NamedTuple

from kube.apimachinery.gofmt import quote
from kube.base.cache import memoize

Address = IPv4Address | IPv6Address
_IPV6_GROUP_COUNT: Final = 8
_PREFIX_LENGTH_RE: Final = re.compile("[0-9]|[1-9][0-9]*")


class AddressError(ValueError):
    """Raised for an invalid IP address or network. The message matches that of `net/netip`."""


class Prefix(NamedTuple):
    """A network in CIDR notation. The address keeps its host bits."""

    address: Address
    bits: int

    def __str__(self) -> str:
        return f"{self.address}/{self.bits}"

    def masked(self) -> Prefix:
        host_bits = self.address.max_prefixlen - self.bits
        return Prefix(type(self.address)(int(self.address) >> host_bits << host_bits), self.bits)

    def contains(self, address: Address) -> bool:
        if address.version != self.address.version:
            return False
        return (int(address) ^ int(self.address)) >> (address.max_prefixlen - self.bits) == 0

    def contains_prefix(self, other: Prefix) -> bool:
        return self.bits <= other.bits and self.contains(other.address)


@memoize(4096)
def parse_address(text: str) -> Address:
    """Parses like `netip.ParseAddr`, but drops an IPv6 zone (`%eth0`). Raises AddressError."""
    address, percent, zone = text.partition("%")
    try:
        parsed = ip_address(address)
    except ValueError:
        parsed = None
    if parsed is None or (percent and (not zone or parsed.version == 4)):
        raise AddressError(_address_error_message(text))
    return parsed


@memoize(4096)
def parse_prefix(text: str) -> Prefix:
    """Parses like `netip.ParsePrefix`. Raises AddressError."""
    address, slash, bits = text.rpartition("/")
    if not slash:
        raise _prefix_error(text, "no '/'")
    try:
        parsed = parse_address(address)
    except AddressError as error:
        raise _prefix_error(text, str(error)) from None
    if "%" in address:
        raise _prefix_error(text, "IPv6 zones cannot be present in a prefix")
    if not _PREFIX_LENGTH_RE.fullmatch(bits) or len(bits) > 18:
        raise _prefix_error(text, f"bad bits after slash: {quote(bits)}")
    if int(bits) > parsed.max_prefixlen:
        raise _prefix_error(text, "prefix length out of range")
    return Prefix(parsed, int(bits))


def _prefix_error(text: str, message: str) -> AddressError:
    return AddressError(f"netip.ParsePrefix({quote(text)}): {message}")


def _address_error_message(text: str) -> str:
    """Returns Go's error message for an invalid address, which describes the leftmost problem."""
    first = next((char for char in text if char in ".:%"), "")
    fault = _DIAGNOSERS[first](text)
    where = f" (at {quote(fault.at)})" if fault.at else ""
    return f"ParseAddr({quote(text)}): {fault.message}{where}"


class _IPParseFailure(NamedTuple):
    message: str
    at: str = ""
    """The rest of the input, starting at the error."""


def _diagnose_ipv4(text: str) -> _IPParseFailure:
    fields, digits = 0, ""
    for index, char in enumerate(text):
        if "0" <= char <= "9":
            if digits == "0":
                return _IPParseFailure("IPv4 field has octet with leading zero")
            digits += char
            if int(digits) > 255:
                return _IPParseFailure("IPv4 field has value >255")
        elif char != ".":
            return _IPParseFailure("unexpected character", text[index:])
        elif not digits or index == len(text) - 1:
            return _IPParseFailure("IPv4 field must have at least one digit", text[index:])
        elif fields == 3:
            return _IPParseFailure("IPv4 address too long")
        else:
            fields, digits = fields + 1, ""
    return _IPParseFailure("IPv4 address too short") if fields < 3 else _NO_PARSE_FAILURE


def _diagnose_ipv6(text: str) -> _IPParseFailure:
    rest, percent, zone = text.partition("%")
    if percent and not zone:
        return _IPParseFailure("zone must be a non-empty string")
    groups, ellipsis = 0, rest.startswith("::")
    rest = rest[2:] if ellipsis else rest
    while groups < _IPV6_GROUP_COUNT:
        digits = len(rest) - len(rest.lstrip(hexdigits))
        if digits > 4:
            return _IPParseFailure("each group must have 4 or less digits", rest)
        if not digits:
            return _IPParseFailure("each colon-separated field must have at least one digit", rest)
        if rest[digits : digits + 1] == ".":
            if (fault := _diagnose_embedded_ipv4(rest, groups, ellipsis)) is not _NO_PARSE_FAILURE:
                return fault
            groups, rest = groups + 2, ""
            break
        groups, rest = groups + 1, rest[digits:]
        if not rest:
            break
        if rest[0] != ":":
            return _IPParseFailure("unexpected character, want colon", rest)
        if len(rest) == 1:
            return _IPParseFailure("colon must be followed by more characters", rest)
        rest = rest[1:]
        if rest[0] == ":":
            if ellipsis:
                return _IPParseFailure("multiple :: in address", rest)
            ellipsis, rest = True, rest[1:]
            if not rest:
                break
    if rest:
        return _IPParseFailure("trailing garbage after address", rest)
    if groups < _IPV6_GROUP_COUNT:
        return _IPParseFailure("address string too short")
    return _IPParseFailure("the :: must expand to at least one field of zeros")


def _diagnose_embedded_ipv4(rest: str, groups: int, ellipsis: bool) -> _IPParseFailure:
    """Returns the problem with `rest`, the IPv4 address embedded at the end of an IPv6 address."""
    if not ellipsis and groups != _IPV6_GROUP_COUNT - 2:
        return _IPParseFailure("embedded IPv4 address must replace the final 2 fields of the address", rest)
    if groups + 2 > _IPV6_GROUP_COUNT:
        return _IPParseFailure("too many hex fields to fit an embedded IPv4 at the end of the address", rest)
    return _diagnose_ipv4(rest)


_NO_PARSE_FAILURE: Final = _IPParseFailure("")
_DIAGNOSERS: Final[dict[str, Callable[[str], _IPParseFailure]]] = {
    ".": _diagnose_ipv4,
    ":": _diagnose_ipv6,
    "%": lambda _: _IPParseFailure("missing IPv6 address"),
    "": lambda _: _IPParseFailure("unable to parse IP"),
}
"""Maps the first separator in an invalid address to the function that explains the parse error."""


def join_host_port(host: str, port: int) -> str:
    """Returns ``host:port``, with an IPv6 address in brackets, like Go's ``net.JoinHostPort``."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"

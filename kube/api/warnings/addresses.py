"""Warnings about non-canonical IP addresses and CIDRs (k8s.io/apimachinery/pkg/util/validation, ip.go)."""

from ipaddress import IPv4Address, IPv6Address, ip_network

from kube.api.validation.checks import is_canonical_ipv4, parse_ip
from kube.api.validation_base.field import Field
from kube.apimachinery.gofmt import quote
from kube.base.cache import memoize


def _unmap_ipv4(address: IPv4Address | IPv6Address) -> IPv4Address | IPv6Address:
    mapped = address.ipv4_mapped if isinstance(address, IPv6Address) else None
    return address if mapped is None else mapped


def ip_warning(text: str) -> str:
    """Returns the warning for a non-canonical IP address, or an empty string."""
    if is_canonical_ipv4(text):
        return ""
    address = parse_ip(text)
    if address is None:
        return ""
    plain = str(_unmap_ipv4(address))
    if plain == text:
        return ""
    if isinstance(_unmap_ipv4(address), IPv4Address):
        return f"non-standard IP address {quote(text)} is invalid: use {quote(plain)}"
    return f"IPv6 address {quote(text)} should be in RFC 5952 canonical format ({quote(plain)})"


def warn_about_ip(text: str, field: Field) -> None:
    if odd := ip_warning(text):
        field.warn(odd)


@memoize(4096)
def _cidr_warnings(text: str) -> tuple[str, ...]:
    prefix, _, length = text.partition("/")
    address = parse_ip(prefix)
    if address is None or not length.isdecimal():
        return ()
    bits = int(length)
    plain = _unmap_ipv4(address)
    if plain is not address:
        bits -= 96
    if not 0 <= bits <= plain.max_prefixlen:
        return ()
    network = str(ip_network((plain, bits), strict=False))
    found = []
    if not network.startswith(f"{plain}/"):
        alone = f"{plain}/{plain.max_prefixlen}"
        found.append(
            f"CIDR value {quote(text)} is ambiguous in this context "
            f"(should be {quote(network)} or {quote(alone)}?)"
        )
    written = f"{plain}/{bits}"
    if written == text:
        return tuple(found)
    if isinstance(plain, IPv4Address) or len(length) != len(str(bits)):
        found.append(f"non-standard CIDR value {quote(text)} is invalid: use {quote(network)}")
    elif not found:
        found.append(
            f"IPv6 CIDR value {quote(text)} should be in RFC 5952 canonical format ({quote(written)})"
        )
    return tuple(found)


def warn_about_cidr(text: str, field: Field) -> None:
    for odd in _cidr_warnings(text):
        field.warn(odd)

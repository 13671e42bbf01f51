"""IP addresses and networks: `cidr('10.0.0.0/8').containsIP('10.1.2.3')`.

The behavior follows ip.go and cidr.go in k8s.io/apiserver/pkg/cel/library.
"""

from dataclasses import dataclass
from ipaddress import IPv6Address
from typing import Any, ClassVar, Final

from kube.apimachinery import netip
from kube.apimachinery.gofmt import quote
from kube.cel.errors import EvaluationError, NoSuchOverloadError
from kube.cel.functions import Overload
from kube.cel.library import costs
from kube.cel.types import BOOL, INT, STRING, Type, opaque_type

IP: Final = opaque_type("net.IP")
CIDR: Final = opaque_type("net.CIDR")


@dataclass(frozen=True, slots=True)
class Ip:
    cel_type: ClassVar[Type] = IP
    address: netip.Address


@dataclass(frozen=True, slots=True)
class Cidr:
    cel_type: ClassVar[Type] = CIDR
    prefix: netip.Prefix


def _parse_ip(text: str) -> Ip:
    try:
        address = netip.parse_address(text)
    except netip.AddressError as error:
        message = f"IP Address {quote(text)} parse error during conversion from string: {error}"
        raise EvaluationError(message) from None
    if "%" in text:
        raise EvaluationError(f"IP address {quote(text)} with zone value is not allowed")
    _reject_ipv4_mapped(address, text)
    return Ip(address)


def _reject_ipv4_mapped(address: netip.Address, text: str) -> None:
    if isinstance(address, IPv6Address) and address.ipv4_mapped:
        raise EvaluationError(f"IPv4-mapped IPv6 address {quote(text)} is not allowed")


def _parse_cidr(text: str) -> Cidr:
    prefix = "network address parse error during conversion from string: "
    try:
        parsed = netip.parse_prefix(text)
        _reject_ipv4_mapped(parsed.address, text)
    except netip.AddressError as error:
        raise EvaluationError(f"{prefix}{prefix}{error}") from None
    except EvaluationError as error:
        raise EvaluationError(f"{prefix}{error}") from None
    return Cidr(parsed)


def _is_ip(text: str) -> bool:
    try:
        _parse_ip(text)
    except EvaluationError:
        return False
    return True


def _is_cidr(text: str) -> bool:
    try:
        _parse_cidr(text)
    except EvaluationError:
        return False
    return True


def _is_link_local_multicast(ip: Ip) -> bool:
    octets = ip.address.packed
    return (
        octets[:3] == b"\xe0\x00\x00"
        if ip.address.version == 4
        else octets[0] == 0xFF and octets[1] & 0x0F == 2
    )


def _is_global_unicast(ip: Ip) -> bool:
    address = ip.address
    special = address.is_unspecified or address.is_loopback or address.is_multicast or address.is_link_local
    return not special and address.packed != b"\xff\xff\xff\xff"


def _contains_ip(cidr: Cidr, ip: Ip) -> bool:
    return cidr.prefix.contains(ip.address)


def _contains_ip_string(cidr: Cidr, text: str) -> bool:
    try:
        return _contains_ip(cidr, _parse_ip(text))
    except EvaluationError:
        raise NoSuchOverloadError from None  # the same error as upstream


def _contains_cidr(cidr: Cidr, other: Cidr) -> bool:
    return cidr.prefix.contains_prefix(other.prefix)


def _build_predicate_overload(name: str, check: Any) -> Overload:
    words = "".join(f"_{char.lower()}" if char.isupper() else char for char in name)
    return Overload(name, f"ip_{words}", (IP,), BOOL, check, member=True)


_STRING_ARGUMENT: Final = (STRING,)

FUNCTIONS: Final = (
    Overload("ip", "string_to_ip", _STRING_ARGUMENT, IP, _parse_ip, **costs.STRING_SCAN_COST),
    Overload("isIP", "is_ip", _STRING_ARGUMENT, BOOL, _is_ip, **costs.STRING_SCAN_COST),
    Overload(
        "ip.isCanonical",
        "ip_is_canonical",
        _STRING_ARGUMENT,
        BOOL,
        lambda text: str(_parse_ip(text).address) == text,
        **costs.DOUBLE_STRING_SCAN_COST,
    ),
    Overload("string", "ip_to_string", (IP,), STRING, lambda ip: str(ip.address)),
    Overload("family", "ip_family", (IP,), INT, lambda ip: ip.address.version, member=True),
    _build_predicate_overload("isUnspecified", lambda ip: ip.address.is_unspecified),
    _build_predicate_overload("isLoopback", lambda ip: ip.address.is_loopback),
    _build_predicate_overload("isLinkLocalMulticast", _is_link_local_multicast),
    _build_predicate_overload("isLinkLocalUnicast", lambda ip: ip.address.is_link_local),
    _build_predicate_overload("isGlobalUnicast", _is_global_unicast),
    Overload("cidr", "string_to_cidr", _STRING_ARGUMENT, CIDR, _parse_cidr, **costs.STRING_SCAN_COST),
    Overload("isCIDR", "is_cidr", _STRING_ARGUMENT, BOOL, _is_cidr, **costs.STRING_SCAN_COST),
    Overload("string", "cidr_to_string", (CIDR,), STRING, lambda cidr: str(cidr.prefix)),
    Overload("ip", "cidr_ip", (CIDR,), IP, lambda cidr: Ip(cidr.prefix.address), member=True),
    Overload("prefixLength", "cidr_prefix_length", (CIDR,), INT, lambda cidr: cidr.prefix.bits, member=True),
    Overload("masked", "cidr_masked", (CIDR,), CIDR, lambda cidr: Cidr(cidr.prefix.masked()), member=True),
    Overload(
        "containsIP",
        "cidr_contains_ip_string",
        (CIDR, STRING),
        BOOL,
        _contains_ip_string,
        member=True,
        **costs.CONTAINS_IP,
    ),
    Overload(
        "containsIP", "cidr_contains_ip_ip", (CIDR, IP), BOOL, _contains_ip, member=True, **costs.CONTAINS_IP
    ),
    Overload(
        "containsCIDR",
        "cidr_contains_cidr_string",
        (CIDR, STRING),
        BOOL,
        lambda cidr, text: _contains_cidr(cidr, _parse_cidr(text)),
        member=True,
        **costs.CONTAINS_CIDR,
    ),
    Overload(
        "containsCIDR",
        "cidr_contains_cidr",
        (CIDR, CIDR),
        BOOL,
        _contains_cidr,
        member=True,
        **costs.CONTAINS_CIDR,
    ),
)

"""Validators for ports, paths and IP addresses, shared by many kinds."""

import ipaddress
import re
from collections.abc import Callable, Iterable
from typing import Any, Final

from kube.api.validation_base.field import Field
from kube.apimachinery import names
from kube.apimachinery.gofmt import quote
from kube.base.cache import memoize

Validator = Callable[[Any, Field], None]

NOT_POSITIVE: Final = "must be greater than zero"
NOT_INTEGER: Final = "must be an integer"
INVALID_FILE_MODE_MESSAGE: Final = "must be a number between 0 and 0777 (octal), both inclusive"
MAX_INT32: Final = 2**31 - 1

_CACHE_SIZE: Final = 16384


def validate_port_number_or_name(port: int | str, field: Field) -> None:
    if isinstance(port, str):
        field.check(port, names.check_port_name)
    elif not 1 <= port <= 65535:
        field.check(port, names.check_port_number)


def validate_no_backsteps(target: str, field: Field) -> None:
    """Rejects a path that has a ``..`` element."""
    if ".." in target and ".." in target.split("/"):
        field.report_invalid(target, "must not contain '..'")


def validate_local_descending_path(target: str, field: Field) -> None:
    """Requires a relative path without ``..`` elements."""
    if target.startswith("/"):
        field.report_invalid(target, "must be a relative path")
    validate_no_backsteps(target, field)


def validate_local_non_reserved_path(target: str, field: Field) -> None:
    """Requires a relative path that has no ``..`` element and does not start with ``..``. Volumes reserve
    that prefix for internal files.
    """
    validate_local_descending_path(target, field)
    if target.startswith("..") and not target.startswith("../"):
        field.report_invalid(target, "must not start with '..'")


def get_service_name_validator(field: Field) -> Callable[..., Any]:
    """Returns the validator for Service names, which depends on a feature gate."""
    return (
        names.name_is_dns_label
        if "RelaxedServiceNameValidation" in field.features
        else names.name_is_dns1035_label
    )


def validate_file_mode(mode: int | None, field: Field) -> None:
    if mode is not None and not 0 <= mode <= 0o777:
        field.report_invalid(mode, INVALID_FILE_MODE_MESSAGE)


# IP address validation, which follows upstream's StrictIPCIDRValidation.

_NOT_AN_IP: Final = "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)"
_NOT_A_CIDR: Final = "must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)"
_LEADING_ZEROS: Final = re.compile(r"(?<![0-9a-fA-F:])0+(?=[0-9])")

_IPV4_OCTET_PATTERN: Final = "(?:25[0-5]|2[0-4][0-9]|1[0-9]{2}|[1-9]?[0-9])"
_PLAIN_IPV4: Final = re.compile(rf"(?:{_IPV4_OCTET_PATTERN}\.){{3}}{_IPV4_OCTET_PATTERN}", re.ASCII)

IPAddress = ipaddress.IPv4Address | ipaddress.IPv6Address


def is_canonical_ipv4(text: str) -> bool:
    """Returns whether the string is a canonical IPv4 address. This is faster than parsing it."""
    return _PLAIN_IPV4.fullmatch(text) is not None


@memoize(_CACHE_SIZE)
def parse_ip(text: str) -> IPAddress | None:
    """Parses an IP address, allowing leading zeros in octets. Returns None if it is invalid."""
    if "%" in text:
        return None
    try:
        return ipaddress.ip_address(_LEADING_ZEROS.sub("", text) if "." in text else text)
    except ValueError:
        return None


def parse_cidr(text: str) -> ipaddress.IPv4Network | ipaddress.IPv6Network | None:
    """Parses a CIDR, allowing leading zeros and host bits. Returns None if it is invalid."""
    address, _, length = text.partition("/")
    try:
        return ipaddress.ip_network(f"{parse_ip(address)}/{length}", strict=False)
    except ValueError:
        return None


def normalize_ips(texts: Iterable[str]) -> tuple[str, ...]:
    """Returns the addresses in canonical form, skipping invalid ones."""
    return tuple([str(ip) for text in texts if (ip := text if is_canonical_ipv4(text) else parse_ip(text))])


def is_ipv6(text: str) -> bool:
    address = parse_ip(text)
    return isinstance(address, ipaddress.IPv6Address) and address.ipv4_mapped is None


def ip_validation_errors(text: str) -> tuple[str, ...]:
    if is_canonical_ipv4(text):
        return ()
    address = parse_ip(text)
    if address is None:
        return (_NOT_AN_IP,)
    if isinstance(address, ipaddress.IPv6Address) and address.ipv4_mapped is not None:
        return ("must not be an IPv4-mapped IPv6 address",)
    if "." in text and _LEADING_ZEROS.search(text):
        return ("must not have leading 0s",)
    return ()


@memoize(_CACHE_SIZE)
def cidr_errors(text: str) -> tuple[str, ...]:
    prefix, slash, length = text.partition("/")
    address = parse_ip(prefix)
    if address is None or not slash or not length.isascii() or not length.isdigit():
        return (_NOT_A_CIDR,)
    if int(length) > address.max_prefixlen:
        return (_NOT_A_CIDR,)
    if (len(length) > 1 and length[0] == "0") or ("." in prefix and _LEADING_ZEROS.search(prefix)):
        return ("must not have leading 0s in IP or prefix length",)
    if isinstance(address, ipaddress.IPv6Address) and address.ipv4_mapped is not None:
        return ("must not have an IPv4-mapped IPv6 address",)
    if int(address) & ((1 << (address.max_prefixlen - int(length))) - 1):
        return ("must not have bits set beyond the prefix length",)
    return ()


def make_legacy_ip_validator(field: Field) -> Callable[[str], tuple[str, ...]]:
    """Returns the validator for legacy IP fields. Without the StrictIPCIDRValidation feature gate, any
    parsable address is accepted.
    """
    if "StrictIPCIDRValidation" in field.features:
        return ip_validation_errors
    return lambda text: () if parse_ip(text) else (_NOT_AN_IP,)


def make_legacy_cidr_validator(field: Field) -> Callable[[str], tuple[str, ...]]:
    if "StrictIPCIDRValidation" in field.features:
        return cidr_errors
    return lambda text: (_NOT_A_CIDR,) if _NOT_A_CIDR in cidr_errors(text) else ()


@memoize(_CACHE_SIZE)
def strict_ip_errors(text: str) -> tuple[str, ...]:
    """Validates an IP address and returns the errors. The address must be in canonical form, as newer API
    fields require.
    """
    return ip_validation_errors(text) or _non_canonical_errors(text, str(parse_ip(text)))


def strict_cidr_errors(text: str) -> tuple[str, ...]:
    return cidr_errors(text) or _non_canonical_errors(text, str(ipaddress.ip_network(text)))


def _non_canonical_errors(text: str, printed: str) -> tuple[str, ...]:
    return () if text == printed else (f"must be in canonical form ({quote(printed)})",)


def is_dual_stack(addresses: Iterable[str]) -> bool:
    """Returns whether the addresses or CIDRs, which must be valid, include both IPv4 and IPv6."""
    return len({is_ipv6(address.partition("/")[0]) for address in addresses}) == 2


def validate_non_special_ip(text: str, field: Field) -> None:
    """Rejects unspecified, loopback and link-local addresses, which cannot be endpoints."""
    address = parse_ip(text)
    if address is None:
        field.report_invalid(text, "must be a valid IP address")
        return
    if address.is_unspecified:
        field.report_invalid(text, f"may not be unspecified ({text})")
    if address.is_loopback:
        field.report_invalid(text, "may not be in the loopback range (127.0.0.0/8, ::1/128)")
    if address.is_link_local:
        field.report_invalid(text, "may not be in the link-local range (169.254.0.0/16, fe80::/10)")
    if any(address in network for network in _LINK_LOCAL_MULTICAST if network.version == address.version):
        field.report_invalid(text, "may not be in the link-local multicast range (224.0.0.0/24, ff02::/10)")


_LINK_LOCAL_MULTICAST: Final = (ipaddress.ip_network("224.0.0.0/24"), ipaddress.ip_network("ff02::/16"))

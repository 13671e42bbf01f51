"""Restricts the IP addresses that a host name may resolve to.

The host name in a webhook URL must not resolve to this host or to a cloud metadata server, because both trust
their callers. Loopback and link-local addresses are allowed only if the URL contains the literal address or
`localhost`.
"""

from ipaddress import IPv4Address, IPv6Address, ip_address


class ForbiddenAddressError(OSError):
    """A host name resolved to a forbidden address."""


def is_local_or_unspecified(address: str) -> bool:
    """Returns whether an address is loopback, link-local or unspecified."""
    found: IPv4Address | IPv6Address = ip_address(address.partition("%")[0])
    if isinstance(found, IPv6Address) and found.ipv4_mapped is not None:
        found = found.ipv4_mapped
    return found.is_loopback or found.is_link_local or found.is_unspecified


def is_ip_address(host: str) -> bool:
    """Returns whether ``host`` is an IP address rather than a name."""
    try:
        ip_address(host.partition("%")[0])
    except ValueError:
        return False
    return True


def is_localhost_name(host: str) -> bool:
    """Returns whether a name is reserved for the loopback address (RFC 6761, section 6.3)."""
    host = host.rstrip(".").lower()
    return host == "localhost" or host.endswith(".localhost")

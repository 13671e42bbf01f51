"""Resolves the host names of external servers. Rejects names other than localhost that resolve to a loopback,
link-local or unspecified address.
"""

import socket
from collections.abc import Iterable

from aiohttp.abc import AbstractResolver, ResolveResult

from kube.apiserver.webhook.addresses import ForbiddenAddressError, is_local_or_unspecified, is_localhost_name
from kube.base.unpatched import asyncio


class AddressFilteringDNSResolver(AbstractResolver):
    """A DNS resolver that rejects forbidden addresses. The client connects to exactly the addresses checked
    here, so a second DNS lookup can't bypass the check.
    """

    async def resolve(
        self, host: str, port: int = 0, family: socket.AddressFamily = socket.AF_INET
    ) -> list[ResolveResult]:
        """Returns the host's addresses. Raises OSError if the lookup fails or an address is forbidden."""
        loop = asyncio.get_running_loop()
        found = await loop.getaddrinfo(host, port, family=family, type=socket.SOCK_STREAM)
        return require_allowed_addresses(
            host, [(kind, str(where[0]), port) for kind, _, _, _, where in found]
        )

    async def close(self) -> None:
        pass


def require_allowed_addresses(host: str, found: Iterable[tuple[int, str, int]]) -> list[ResolveResult]:
    """Converts resolved addresses to aiohttp's format. Raises ForbiddenAddressError if ``host`` resolves to a
    local address, unless ``host`` is localhost.
    """
    results: list[ResolveResult] = []
    for family, address, port in found:
        if not is_localhost_name(host) and is_local_or_unspecified(address):
            raise ForbiddenAddressError(
                0, f"{host} resolves to {address}, which is allowed only as a literal IP in the URL"
            )
        results.append(
            {
                "hostname": host,
                "host": address,
                "port": port,
                "family": family,
                "proto": socket.IPPROTO_TCP,
                "flags": socket.AI_NUMERICHOST,
            }
        )
    return results

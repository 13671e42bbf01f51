"""Allocates pod IP addresses from a single CIDR."""

import ipaddress
from collections.abc import Collection
from typing import Final

from kube.cri.interface import RuntimeServiceError

RESERVED: Final = 2
"""The number of reserved leading addresses, which are the network address and the gateway."""


class AddressPool:
    """A pool of pod IPs, which is empty until `set_range` is called."""

    def __init__(self) -> None:
        self._prefix = 0
        self._size = 0
        self._next = RESERVED
        self._free: list[int] | None = None
        self._is_ipv6 = False
        self._reserved: set[int] | None = None

    def set_range(self, pod_cidr: str) -> None:
        """Sets the pool's CIDR. Raises RuntimeServiceError if it is invalid."""
        try:
            network = ipaddress.ip_network(pod_cidr)
        except ValueError as error:
            raise RuntimeServiceError(f"the pod CIDR is invalid: {error}") from None
        self._prefix = int(network.network_address)
        self._size = network.num_addresses - 1  # excludes the IPv4 broadcast address
        self._is_ipv6 = network.version == 6

    @property
    def has_range(self) -> bool:
        return self._size > 0

    def mark_allocated(self, addresses: Collection[str]) -> None:
        """Marks addresses as in use, for example after a restart. Pass the newest address last."""
        taken = [int(ipaddress.ip_address(address)) - self._prefix for address in addresses]
        if taken:
            self._next = max(taken) + 1
            unused = [number for number in range(RESERVED, self._next) if number not in taken]
            # Allocation continues after the newest address.
            self._free = [number for number in unused if number > taken[-1]]
            self._free += [number for number in unused if number < taken[-1]]

    def reserve(self, address: str) -> None:
        """Keeps an address from being allocated until it is released. The address may be outside the CIDR,
        and the CIDR need not be set yet.
        """
        if self._reserved is None:
            self._reserved = set()
        self._reserved.add(int(ipaddress.ip_address(address)))

    def allocate(self) -> str:
        """Allocates an address, reusing released addresses only after all others have been used. Raises
        RuntimeServiceError.
        """
        if not self._size:
            raise RuntimeServiceError("the node has no pod CIDR")
        while self._reserved and self._prefix + self._next in self._reserved:
            self._next += 1
        if self._next < self._size:
            number = self._next
            self._next += 1
        elif self._free:
            number = self._free.pop(0)
        else:
            raise RuntimeServiceError("no IP addresses available in the node's pod CIDR")
        address = self._prefix + number
        if self._is_ipv6:
            return str(ipaddress.IPv6Address(address))
        return f"{address >> 24}.{address >> 16 & 255}.{address >> 8 & 255}.{address & 255}"

    def release(self, ip: str) -> None:
        address = int(ipaddress.ip_address(ip))
        if self._reserved and address in self._reserved:
            self._reserved.remove(address)
            if not RESERVED <= address - self._prefix < min(self._next, self._size):
                return
        if self._free is None:
            self._free = []
        self._free.append(address - self._prefix)

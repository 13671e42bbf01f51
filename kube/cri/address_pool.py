"""The addresses of a node's pods, in one range."""

import ipaddress
from collections.abc import Collection
from typing import Final

from kube.cri.interface import RuntimeServiceError

RESERVED: Final = 2
"""The addresses of the network itself and its gateway."""


class AddressPool:
    """Has no addresses until `set_range`."""

    def __init__(self) -> None:
        self._prefix = 0
        self._size = 0
        self._next = RESERVED
        self._free: list[int] | None = None
        self._is_ipv6 = False
        self._reserved: set[int] | None = None

    def set_range(self, pod_cidr: str) -> None:
        """Raises RuntimeServiceError."""
        try:
            network = ipaddress.ip_network(pod_cidr)
        except ValueError as error:
            raise RuntimeServiceError(f"the pod CIDR is invalid: {error}") from None
        self._prefix = int(network.network_address)
        self._size = network.num_addresses - 1  # the last one is IPv4's broadcast address
        self._is_ipv6 = network.version == 6

    @property
    def has_range(self) -> bool:
        return self._size > 0

    def occupy(self, addresses: Collection[str]) -> None:
        """Mark the addresses that were taken before this process has started. The last one is the newest."""
        taken = [int(ipaddress.ip_address(address)) - self._prefix for address in addresses]
        if taken:
            self._next = max(taken) + 1
            unused = [number for number in range(RESERVED, self._next) if number not in taken]
            self._free = [number for number in unused if number > taken[-1]]
            self._free += [number for number in unused if number < taken[-1]]

    def reserve(self, address: str) -> None:
        """Skip an address until it is given back. It may be outside of the range, and that may be set later."""
        if self._reserved is None:
            self._reserved = set()
        self._reserved.add(int(ipaddress.ip_address(address)))

    def take(self) -> str:
        """Returns a new address, and a released one only when all have been used. Raises RuntimeServiceError."""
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

    def give_back(self, ip: str) -> None:
        address = int(ipaddress.ip_address(ip))
        if self._reserved and address in self._reserved:
            self._reserved.remove(address)
            if not RESERVED <= address - self._prefix < min(self._next, self._size):
                return
        if self._free is None:
            self._free = []
        self._free.append(address - self._prefix)

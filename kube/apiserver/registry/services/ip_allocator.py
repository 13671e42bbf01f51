"""Cluster IPs. Each is allocated by creating its IPAddress, so two API servers can't allocate the same one.

Source of the semantics: pkg/registry/core/service/ipallocator (cidrallocator.go, ipallocator.go); KEP-1880, and
KEP-3070 (the lower part of a range is used automatically only when the upper part is full).
"""

from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, ip_network
from typing import Final

from kube.api.types.core_v1 import Service
from kube.api.types.networking_v1 import ServiceCIDR
from kube.api.validation.checks import parse_cidr, parse_ip
from kube.apimachinery.errors import ApiError, is_already_exists
from kube.apimachinery.gofmt import quote
from kube.apiserver.registry.context import Context
from kube.apiserver.registry.services.ip_addresses import family_of, ip_address, name_of
from kube.apiserver.registry.services.number_allocator import FULL, AllocationError, Span
from kube.apiserver.registry.store import Store
from kube.apiserver.storage.errors import StorageError
from kube.apiserver.storage.interface import Storage
from kube.store.errors import StoreError

ALLOCATED: Final = "provided IP is already allocated"
OUT_OF_NETWORK: Final = "the provided network does not match the current range"

_Spans = dict[str, list[Span]]
"""By IP family."""


class InvalidAddressError(AllocationError):
    """The IPAddress would be invalid, because its Service has no name."""

    def __init__(self, ip: str) -> None:
        super().__init__(
            f"IPAddress.networking.k8s.io {quote(ip)} is invalid: spec.parentRef.name: Required value"
        )


class IPAllocator:
    """``default``: the networks of the ServiceCIDR `kubernetes`, which some clusters don't store, with a comma between them.

    ``prepare`` waits until all stored Services have their IPAddresses, which earlier releases did not write.
    """

    def __init__(
        self, default: str, addresses: Store, ranges: Storage, prepare: Callable[[], Awaitable[None]] | None
    ) -> None:
        self._default = {family_of(cidr): cidr for cidr in default.split(",")}
        self.families = tuple(self._default)
        """The cluster's IP families, the primary one first."""
        self._addresses = addresses
        self.ranges = ranges
        self._prepare = prepare

    async def take(self, ctx: Context, service: Service, ip: str) -> None:
        """Allocate this IP to a Service. Raises AllocationError, ApiError."""
        await self._prepared()
        if not _contains(await self._spans(), ip):
            raise AllocationError(OUT_OF_NETWORK)
        if not await self.write(ctx, service, ip):
            raise AllocationError(ALLOCATED)

    async def next(self, ctx: Context, service: Service, family: str) -> str:
        """Allocate any free IP of a family to a Service. Raises AllocationError, ApiError."""
        await self._prepared()
        addresses = self._addresses
        address = IPv4Address if family == "IPv4" else IPv6Address
        for span in (await self._spans())[family]:
            for number in span.search(ctx.chance):
                ip = str(address(number))
                if addresses.storage.peek(addresses.unchecked_key("", ip)) is not None:
                    continue
                if await self.write(ctx, service, ip):
                    return ip
        raise AllocationError(FULL)

    async def release(self, ip: str) -> None:
        """Does not raise. If the store can't be reached, the repair of IPAddresses follows."""
        with suppress(StorageError, StoreError, ApiError):
            await self._addresses.storage.delete(self._addresses.unchecked_key("", name_of(ip)))

    async def try_take(self, ip: str) -> None:
        """What a dry run does instead of ``take``. Raises AllocationError."""
        if not _contains(await self._spans(), ip):
            valid = self._default.get(family_of(ip), "")
            raise AllocationError(
                f"the provided IP ({ip}) is not in the valid range. The range of valid IPs is {valid}"
            )

    def example(self, family: str) -> str:
        """What a dry run shows instead of a free IP."""
        return self._default[family].partition("/")[0]

    async def _prepared(self) -> None:
        """Raises ApiError."""
        if self._prepare is not None:
            await self._prepare()
        await self._addresses.storage.start()

    async def write(self, ctx: Context, service: Service, ip: str) -> bool:
        """Create the IPAddress. Returns False if there is one. Raises InvalidAddressError, ApiError."""
        if not service.metadata.name:
            raise InvalidAddressError(ip)
        wanted = ip_address(ip, service, ctx.now)
        try:
            await self._addresses.add(ctx, wanted)
        except ApiError as error:
            if is_already_exists(error):
                return False
            raise
        return True

    def covers(self, ip: str) -> bool:
        """Whether any range has this IP, usable or not, as far as the cache of ranges knows."""
        cidrs = {
            *self._default.values(),
            *(cidr for entry in self.ranges.peek_all() for cidr in entry.object.spec.cidrs),
        }
        return _contains(_spans_of(cidrs), ip)

    async def _spans(self) -> _Spans:
        """The addresses of the usable ranges, the default one first. Raises ApiError."""
        await self.ranges.start()
        memo = self.ranges.memo
        if IPAllocator not in memo:
            usable = dict.fromkeys(self._default.values(), True)
            stored = [entry.object for entry in self.ranges.peek_all()]
            for found in sorted(stored, key=_is_usable):
                usable.update(dict.fromkeys(found.spec.cidrs, _is_usable(found)))
            memo[IPAllocator] = _spans_of(cidr for cidr, is_usable in usable.items() if is_usable)
        spans: _Spans = memo[IPAllocator]
        return spans


def _spans_of(cidrs: Iterable[str]) -> _Spans:
    """Leaves out invalid ranges."""
    spans: _Spans = {"IPv4": [], "IPv6": []}
    for network in map(parse_cidr, cidrs):
        if network is not None:
            spans[f"IPv{network.version}"].append(addresses_in(str(network)))
    return spans


def _contains(spans: _Spans, ip: str) -> bool:
    address = parse_ip(ip)
    return address is not None and any(
        span.first <= int(address) <= span.last for span in spans[f"IPv{address.version}"]
    )


def addresses_in(cidr: str) -> Span:
    """The addresses of a network. Its lower part has a sixteenth of them, at least 16 and at most 256 (KEP-3070)."""
    network = ip_network(cidr)
    first, last = int(network.network_address) + 1, int(network.broadcast_address) - (network.version == 4)
    size = last - first + 1
    return Span(first, last, 0 if size < 16 else min(max(16, size // 16), 256))


def _is_usable(found: ServiceCIDR) -> bool:
    """A range without a Ready condition is usable."""
    states = [each.status for each in found.status.conditions if each.type == "Ready"]
    return found.metadata.deletion_timestamp is None and states in ([], ["True"])

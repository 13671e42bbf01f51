"""Allocates cluster IPs by creating IPAddress objects, so that two API servers cannot allocate the same IP.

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
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.services.ip_addresses import build_ip_address, ip_address_name, ip_family
from kube.apiserver.registry.services.number_allocator import RANGE_FULL_MESSAGE, AllocationError, NumberRange
from kube.apiserver.registry.store import RegistryStore
from kube.apiserver.storage.errors import StorageError
from kube.apiserver.storage.interface import Storage
from kube.store.errors import StoreError

IP_ALLOCATED_MESSAGE: Final = "provided IP is already allocated"
IP_OUT_OF_RANGE_MESSAGE: Final = "the provided network does not match the current range"

RangesByFamily = dict[str, list[NumberRange]]
"""Maps each IP family to its address ranges."""


class InvalidAddressError(AllocationError):
    """An IPAddress cannot be created, because the Service that it must refer to has no name."""

    def __init__(self, ip: str) -> None:
        super().__init__(
            f"IPAddress.networking.k8s.io {quote(ip)} is invalid: spec.parentRef.name: Required value"
        )


class IPAllocator:
    """Allocates the cluster IPs of Services."""

    uses_ip_address_objects = True

    def __init__(
        self,
        default: str,
        addresses: RegistryStore,
        ranges: Storage,
        prepare: Callable[[], Awaitable[None]] | None,
    ) -> None:
        self._default = {ip_family(cidr): cidr for cidr in default.split(",")}
        """The default Service CIDR of each IP family. It needs no ServiceCIDR object."""
        self.families = tuple(self._default)
        """The cluster's IP families, the primary one first."""
        self._addresses = addresses
        self.ranges = ranges
        self._prepare = prepare
        """Waits until every existing Service has its IPAddress objects."""

    async def allocate(self, ctx: RequestContext, service: Service, ip: str) -> None:
        """Allocate this IP to a Service. Raises AllocationError, ApiError."""
        await self._wait_until_ready()
        if not _ranges_contain(await self._usable_ranges(), ip):
            raise AllocationError(IP_OUT_OF_RANGE_MESSAGE)
        if not await self.try_reserve(ctx, service, ip):
            raise AllocationError(IP_ALLOCATED_MESSAGE)

    async def allocate_next(self, ctx: RequestContext, service: Service, family: str) -> str:
        """Allocate any free IP of a family to a Service. Raises AllocationError, ApiError."""
        await self._wait_until_ready()
        addresses = self._addresses
        address = IPv4Address if family == "IPv4" else IPv6Address
        for span in (await self._usable_ranges())[family]:
            for number in span.iter_candidates(ctx.chance):
                ip = str(address(number))
                if (
                    addresses.storage.get_cached_entry(addresses.storage_key_without_validation("", ip))
                    is not None
                ):
                    continue
                if await self.try_reserve(ctx, service, ip):
                    return ip
        raise AllocationError(RANGE_FULL_MESSAGE)

    async def release(self, ip: str) -> None:
        """Deletes the IPAddress, ignoring errors. If the store is unreachable, the repair controller cleans
        it up later.
        """
        with suppress(StorageError, StoreError, ApiError):
            await self._addresses.storage.delete(
                self._addresses.storage_key_without_validation("", ip_address_name(ip))
            )

    async def dry_run_allocate(self, ip: str) -> None:
        """The dry-run version of ``allocate``, which only checks that the IP is in range. Raises AllocationError."""
        if not _ranges_contain(await self._usable_ranges(), ip):
            valid = self._default.get(ip_family(ip), "")
            raise AllocationError(
                f"the provided IP ({ip}) is not in the valid range. The range of valid IPs is {valid}"
            )

    def placeholder_ip(self, family: str) -> str:
        """Returns the placeholder IP that a dry run shows instead of allocating an address."""
        return self._default[family].partition("/")[0]

    async def _wait_until_ready(self) -> None:
        """Waits until all Services have their IPAddresses and the IPAddress cache has synced. Raises ApiError."""
        if self._prepare is not None:
            await self._prepare()
        await self._addresses.storage.start()

    async def try_reserve(self, ctx: RequestContext, service: Service, ip: str) -> bool:
        """Reserves the IP by creating its IPAddress. Returns False if it already exists. Raises InvalidAddressError or ApiError."""
        if not service.metadata.name:
            raise InvalidAddressError(ip)
        wanted = build_ip_address(ip, service, ctx.now)
        try:
            await self._addresses.add(ctx, wanted)
        except ApiError as error:
            if is_already_exists(error):
                return False
            raise
        return True

    def is_in_any_range(self, ip: str) -> bool:
        """Returns whether the IP is in any cached ServiceCIDR, including those that are not ready or are
        being deleted.
        """
        cidrs = {
            *self._default.values(),
            *(cidr for entry in self.ranges.peek_all() for cidr in entry.object.spec.cidrs),
        }
        return _ranges_contain(ranges_by_family(cidrs), ip)

    async def _usable_ranges(self) -> RangesByFamily:
        """Returns the address ranges available for allocation, starting with the default range. Raises ApiError."""
        await self.ranges.start()
        memo = self.ranges.memoized_results
        if IPAllocator not in memo:
            usable = dict.fromkeys(self._default.values(), True)
            stored = [entry.object for entry in self.ranges.peek_all()]
            for found in sorted(stored, key=_is_service_cidr_usable):
                usable.update(dict.fromkeys(found.spec.cidrs, _is_service_cidr_usable(found)))
            memo[IPAllocator] = ranges_by_family(cidr for cidr, is_usable in usable.items() if is_usable)
        spans: RangesByFamily = memo[IPAllocator]
        return spans


def ranges_by_family(cidrs: Iterable[str]) -> RangesByFamily:
    """Converts CIDRs to address ranges by IP family, skipping invalid CIDRs."""
    spans: RangesByFamily = {"IPv4": [], "IPv6": []}
    for network in map(parse_cidr, cidrs):
        if network is not None:
            spans[f"IPv{network.version}"].append(cidr_to_range(str(network)))
    return spans


def _ranges_contain(spans: RangesByFamily, ip: str) -> bool:
    address = parse_ip(ip)
    return address is not None and any(
        span.first <= int(address) <= span.last for span in spans[f"IPv{address.version}"]
    )


def cidr_to_range(cidr: str) -> NumberRange:
    """Returns a CIDR's usable addresses. The lowest 1/16 of them (16 to 256 addresses) are set aside for
    explicit requests, and are assigned automatically only when all others are taken (KEP-3070).
    """
    network = ip_network(cidr)
    first, last = int(network.network_address) + 1, int(network.broadcast_address) - (network.version == 4)
    size = last - first + 1
    return NumberRange(first, last, 0 if size < 16 else min(max(16, size // 16), 256))


def _is_service_cidr_usable(found: ServiceCIDR) -> bool:
    """Returns whether IPs can be allocated from a ServiceCIDR. A missing Ready condition counts as ready."""
    states = [each.status for each in found.status.conditions if each.type == "Ready"]
    return found.metadata.deletion_timestamp is None and states in ([], ["True"])

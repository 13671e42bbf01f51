"""Allocates cluster IPs without IPAddress objects, as Kubernetes 1.33 does with MultiCIDRServiceAllocator off."""

import asyncio
from collections.abc import Sequence

from kube.api.types.core_v1 import Service
from kube.apimachinery.errors import ApiError
from kube.apiserver.registry.context import Context
from kube.apiserver.registry.services.ip_addresses import cluster_ips, ip_address_name
from kube.apiserver.registry.services.ip_allocator import IPAllocator, RangesByFamily, ranges_by_family
from kube.apiserver.registry.store import Store
from kube.apiserver.storage.interface import CACHE_SYNC_LIST_OPTIONS, Storage, StoredEvent, WatchOptions


class LegacyIPAllocator(IPAllocator):
    """The Service IP allocator for when the MultiCIDRServiceAllocator gate is off. It uses only the default
    ranges, and learns the allocated IPs by watching Services.

    Two API servers can allocate the same IP if they do so within milliseconds of each other.
    """

    uses_ip_address_objects = False

    def __init__(self, default: str, addresses: Store, ranges: Storage, services: Storage) -> None:
        super().__init__(default, addresses, ranges, None)
        self._services = services
        self._allocated: set[str] = set()
        self._is_watching = False
        self._starting = asyncio.Lock()

    async def allocate(self, ctx: Context, service: Service, ip: str) -> None:
        await self.dry_run_allocate(ip)  # raises upstream's error if the IP is out of range
        await super().allocate(ctx, service, ip)

    async def try_reserve(self, ctx: Context, service: Service, ip: str) -> bool:  # noqa: ARG002  # required by the base class
        is_free = ip_address_name(ip) not in self._allocated
        self._allocated.add(ip_address_name(ip))
        return is_free

    async def release(self, ip: str) -> None:
        self._allocated.discard(ip_address_name(ip))

    async def _usable_ranges(self) -> RangesByFamily:
        return ranges_by_family(self._default.values())

    async def _wait_until_ready(self) -> None:
        async with self._starting:
            if not self._is_watching:
                self._allocated.clear()
                await self._services.watch(WatchOptions(), self)
                self._is_watching = True
        await self._services.get_list(CACHE_SYNC_LIST_OPTIONS)

    def deliver(self, events: Sequence[StoredEvent]) -> bool:
        for event in events:
            is_deleted = event.type == "DELETED"
            before = event.entry if is_deleted else event.prev_entry
            if before is not None:
                self._allocated.difference_update(map(ip_address_name, cluster_ips(before.object)))
            if not is_deleted:
                self._allocated.update(map(ip_address_name, cluster_ips(event.entry.object)))
        return True

    def closed(self, error: ApiError | None) -> None:  # noqa: ARG002  # required by the EventSink protocol
        self._is_watching = False

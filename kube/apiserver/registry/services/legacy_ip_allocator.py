"""Allocates cluster IPs without IPAddress objects, as Kubernetes 1.33 does with MultiCIDRServiceAllocator off."""

from collections.abc import Sequence

from kube.api.types.core_v1 import Service
from kube.apimachinery.errors import ApiError
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.services.ip_addresses import cluster_ips, ip_address_name
from kube.apiserver.registry.services.ip_allocator import IPAllocator, RangesByFamily, ranges_by_family
from kube.apiserver.registry.store import RegistryStore
from kube.apiserver.storage.interface import CACHE_SYNC_LIST_OPTIONS, Storage, StoredEvent, WatchOptions


class _ClusterIPTracker:
    """A watch sink that tracks the cluster IPs of all stored Services."""

    def __init__(self, *, is_watching: bool = False) -> None:
        self.allocated: set[str] = set()
        self.is_watching = is_watching

    def deliver(self, events: Sequence[StoredEvent]) -> bool:
        for event in events:
            is_deleted = event.type == "DELETED"
            before = event.entry if is_deleted else event.prev_entry
            if before is not None:
                self.allocated.difference_update(map(ip_address_name, cluster_ips(before.object)))
            if not is_deleted:
                self.allocated.update(map(ip_address_name, cluster_ips(event.entry.object)))
        return True

    def closed(self, error: ApiError | None) -> None:  # noqa: ARG002  # required by the EventSink protocol
        self.is_watching = False


class LegacyIPAllocator(IPAllocator):
    """The Service IP allocator for when the MultiCIDRServiceAllocator gate is off. It uses only the default
    ranges, and learns the allocated IPs by watching Services.

    Two API servers can allocate the same IP if they do so within milliseconds of each other.
    """

    uses_ip_address_objects = False

    def __init__(self, default: str, addresses: RegistryStore, ranges: Storage, services: Storage) -> None:
        super().__init__(default, addresses, ranges, None)
        self._services = services
        self._tracker = _ClusterIPTracker()

    async def allocate(self, ctx: RequestContext, service: Service, ip: str) -> None:
        await self.dry_run_allocate(ip)  # raises upstream's error if the IP is out of range
        await super().allocate(ctx, service, ip)

    async def try_reserve(self, ctx: RequestContext, service: Service, ip: str) -> bool:  # noqa: ARG002  # required by the base class
        is_free = ip_address_name(ip) not in self._tracker.allocated
        self._tracker.allocated.add(ip_address_name(ip))
        return is_free

    async def release(self, ip: str) -> None:
        self._tracker.allocated.discard(ip_address_name(ip))

    async def _usable_ranges(self) -> RangesByFamily:
        return ranges_by_family(self._default.values())

    async def _wait_until_ready(self) -> None:
        before = self._tracker
        if not before.is_watching:
            tracker = _ClusterIPTracker(is_watching=True)
            watch = await self._services.watch(WatchOptions(), tracker)
            if self._tracker is not before:  # a concurrent request already started the watch
                watch.cancel()
            else:
                self._tracker = tracker
        await self._services.get_list(CACHE_SYNC_LIST_OPTIONS)

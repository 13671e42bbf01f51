"""Allocates and releases the cluster IPs and node ports of Services.

Source of the semantics: pkg/registry/core/service/{ipallocator,portallocator}; KEP-3668 (the lower part of the node
ports is used automatically only when the upper part is full).
"""

from collections.abc import Sequence
from typing import Final

import msgspec

from kube.api.helpers.services import DEFAULT_CIDR
from kube.api.types.core_v1 import Service
from kube.apimachinery.errors import ApiError
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.services.ip_allocator import IPAllocator
from kube.apiserver.registry.services.number_allocator import AllocationError, NumberAllocator, NumberRange
from kube.apiserver.storage.interface import CACHE_SYNC_LIST_OPTIONS, Storage, StoredEvent, WatchOptions

PORT_ALLOCATED_MESSAGE: Final = "provided port is already allocated"
_FIRST_DRY_RUN_PORT: Final = 32769
"""The first of the placeholder node ports that a dry run returns, as in upstream. A dry run allocates no real ports."""


class ServiceIPAndPortRanges(msgspec.Struct, frozen=True):
    """The ``--service-cluster-ip-range`` and ``--service-node-port-range`` settings. The port range is inclusive."""

    cluster_ips: str = DEFAULT_CIDR
    first_node_port: int = 30000
    last_node_port: int = 32767


def _static_allocation_band_size(size: int) -> int:
    """Returns how many ports at the bottom of the node port range are set aside for explicit requests
    (KEP-3668). They are assigned automatically only when all others are taken.
    """
    return 0 if size < 32 else min(max(16, size // 32), 128)


class _NodePortTracker:
    """A watch sink that tracks the node ports of all stored Services, including those written by other API servers."""

    def __init__(self, allocator: NumberAllocator) -> None:
        self._allocator = allocator
        self._held: dict[int, int] = {}
        self.ended = False

    def mark_tracked_ports_in_use(self) -> None:
        """Makes the allocator treat the node ports of all stored Services as in use."""
        self._allocator.held = self._held

    def deliver(self, events: Sequence[StoredEvent]) -> bool:
        held = self._held
        for event in events:
            gone = event.type == "DELETED"
            before = event.entry if gone else event.prev_entry
            if not gone:
                for port in list_service_node_ports(event.entry.object):
                    held[port] = held.get(port, 0) + 1
                    self._allocator.unreserve(port)
            if before is None:
                continue
            for port in list_service_node_ports(before.object):
                held[port] -= 1
                if not held[port]:
                    del held[port]
        return True

    def closed(self, error: ApiError | None) -> None:  # noqa: ARG002  # required by the EventSink protocol
        self.ended = True


class ServiceAllocator:
    """Allocates the cluster IPs and node ports of a cluster.

    Several API servers may write Services. Each server watches all Services, and waits for its watch to catch
    up before it allocates a node port. Two servers can still allocate the same port, but only if they do so
    within milliseconds of each other.
    """

    def __init__(self, ranges: ServiceIPAndPortRanges, ips: IPAllocator, services: Storage) -> None:
        self.ips = ips
        self._services = services
        self._ports_text = f"{ranges.first_node_port}-{ranges.last_node_port}"
        count = ranges.last_node_port - ranges.first_node_port + 1
        self.ports = NumberAllocator(
            NumberRange(ranges.first_node_port, ranges.last_node_port, _static_allocation_band_size(count))
        )
        self._held: _NodePortTracker | None = None

    async def load_ports(self) -> None:
        """Wait until the node ports of all stored services are known. Raises ApiError."""
        if self._held is not None and not self._held.ended:
            await self._services.get_list(CACHE_SYNC_LIST_OPTIONS)
            return
        held = _NodePortTracker(self.ports)
        watch = await self._services.watch(WatchOptions(), held)
        if self._held is None or self._held.ended:
            self._held = held
            held.mark_tracked_ports_in_use()
        else:  # a concurrent request already started the watch
            watch.cancel()

    def port_out_of_range_error(self) -> AllocationError:
        return AllocationError(
            f"provided port is not in the valid range. The range of valid ports is {self._ports_text}"
        )


class AllocationTransaction:
    """The cluster IPs and node ports allocated for one Service write, so that they can be released if the
    write fails.
    """

    def __init__(self, allocator: ServiceAllocator, ctx: RequestContext, service: Service) -> None:
        self._allocator = allocator
        self._ctx = ctx
        self._service = service
        self._ips: list[str] = []
        self._ports: list[int] = []

    async def allocate_ip(self, ip: str) -> None:
        """Allocates the requested cluster IP. Raises AllocationError or ApiError."""
        if self._ctx.dry_run:
            await self._allocator.ips.dry_run_allocate(ip)
            return
        await self._allocator.ips.allocate(self._ctx, self._service, ip)
        self._ips.append(ip)

    async def allocate_next_ip(self, family: str) -> str:
        """Allocates and returns a free cluster IP of this family. Raises AllocationError or ApiError."""
        if self._ctx.dry_run:
            return self._allocator.ips.placeholder_ip(family)
        ip = await self._allocator.ips.allocate_next(self._ctx, self._service, family)
        self._ips.append(ip)
        return ip

    def allocate_port(self, port: int) -> None:
        """Allocates the requested node port. Raises AllocationError."""
        ports, now = self._allocator.ports, self._ctx.now
        if self._ctx.dry_run:
            if port in self._ports or not ports.is_free(port, now):
                raise AllocationError(PORT_ALLOCATED_MESSAGE)
        elif port not in ports:
            raise self._allocator.port_out_of_range_error()
        elif not ports.reserve(port, now):
            raise AllocationError(PORT_ALLOCATED_MESSAGE)
        self._ports.append(port)

    def allocate_next_port(self) -> int:
        """Allocates and returns a free node port. Raises AllocationError."""
        if self._ctx.dry_run:
            port = max(self._ports) + 1 if self._ports else _FIRST_DRY_RUN_PORT
        else:
            port = self._allocator.ports.reserve_next(self._ctx.chance, self._ctx.now)
        self._ports.append(port)
        return port

    async def rollback(self) -> None:
        """Releases the allocations after the Service write has failed."""
        if not self._ctx.dry_run:
            for port in self._ports:
                self._allocator.ports.unreserve(port)
        for ip in self._ips:
            await self._allocator.ips.release(ip)


def list_service_node_ports(service: Service) -> list[int]:
    """The node ports of a service, including the one for health checks."""
    found = dict.fromkeys(port.node_port for port in service.spec.ports if port.node_port)
    if service.spec.health_check_node_port:
        found[service.spec.health_check_node_port] = None
    return list(found)

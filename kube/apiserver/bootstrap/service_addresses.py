"""Ensures that every cluster IP has an IPAddress object. One can be missing after an interrupted request, a
manual deletion or an upgrade.

Unlike upstream, this controller scans everything only at startup, and then checks only what changes.
"""

import contextvars
from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import islice
from typing import Final

from kube.api.types.core_v1 import Service
from kube.api.types.events_v1 import Event
from kube.api.types.networking_v1 import IPAddress
from kube.apimachinery.errors import ApiError, is_service_unavailable
from kube.apimachinery.meta.v1 import ObjectMeta, Preconditions
from kube.apimachinery.time import micro_time_from_unix_seconds, to_seconds
from kube.apiserver.authentication.interface import loopback_user
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.services import ip_repair
from kube.apiserver.registry.services.ip_addresses import (
    address_refers_to_service,
    cluster_ips,
    has_allocator_labels,
    ip_address_name,
    is_managed_by_allocator,
    service_owns_address,
)
from kube.apiserver.registry.services.ip_allocator import IPAllocator
from kube.apiserver.registry.store import RegistryStore
from kube.apiserver.storage.errors import PreconditionError, StorageError, StorageKeyNotFoundError
from kube.apiserver.storage.interface import CACHE_SYNC_LIST_OPTIONS, StorageWatch, StoredEvent, WatchOptions
from kube.base.chance import SeededRandom
from kube.base.clock import Clock
from kube.base.concurrency.checkpoints import checkpoint
from kube.base.concurrency.tasks import TaskOwner
from kube.base.concurrency.timers import Timer, TimerScheduler
from kube.base.logging import get_logger
from kube.base.unpatched import asyncio
from kube.client.events import WARNING, EventNameGenerator, build_object_reference
from kube.client.typed import TypedClient
from kube.store.errors import StoreError

_REPORTING_CONTROLLER: Final = "ipallocator-repair-controller"
_WATCH_CHANGES_ONLY: Final = WatchOptions(send_initial_events=False)
_REPAIR_BATCH_SIZE: Final = 500
"""The number of Services repaired concurrently."""
GRACE_SECONDS: Final = 60.0
"""An IPAddress without a Service is kept this long, because the request that created it may still store the Service."""
_RETRY_SECONDS: Final = 1.0


class _CallbackWatchSink:
    """A watch sink that passes each event to a callback."""

    def __init__(self, take: Callable[[StoredEvent], None], ended: Callable[[], None]) -> None:
        self._take = take
        self._ended = ended

    def deliver(self, events: Sequence[StoredEvent]) -> bool:
        for event in events:
            self._take(event)
        return True

    def closed(self, error: ApiError | None) -> None:  # noqa: ARG002  # required by the EventSink protocol
        self._ended()


class IPAddressRepairController:
    """The IPAddress repair controller. ``client`` is used to write Events. All methods may raise ApiError,
    StorageError or StoreError.
    """

    def __init__(
        self,
        services: RegistryStore,
        addresses: RegistryStore,
        ips: IPAllocator,
        client: TypedClient,
        *,
        tasks: TaskOwner,
        clock: Clock,
        chance: SeededRandom,
        is_alone: bool,
    ) -> None:
        """``is_alone`` means that no other API server uses the store."""
        self._services = services
        self._addresses = addresses
        self._ips = ips
        self._client = client
        self._tasks = tasks
        self._clock = clock
        self._rng = chance
        self._is_alone = is_alone
        self._names = EventNameGenerator(chance)
        self._timers = TimerScheduler(clock, tasks)
        self._watches: list[StorageWatch] = []
        self._complete = asyncio.Event()
        self._was_complete = False
        self._lock = asyncio.Lock()
        self._due: dict[tuple[str, str], None] = {}
        """The (namespace, name) of Services that may be missing an IPAddress."""
        self._orphaned_since: dict[str, float] = {}
        """Maps each IPAddress that has no stored Service to the Unix time since which it has been orphaned."""
        self._worker: asyncio.Task[None] | None = None
        self._leak_timer: Timer | None = None

    async def start_or_retry_in_background(self) -> None:
        """Like ``start``, but retries in the background instead of raising if stored objects cannot be read."""
        if not self._ips.uses_ip_address_objects:
            return
        try:
            await self.start()
        except ApiError, StorageError:
            self._ensure_repair_worker()

    async def start(self) -> None:
        """Waits until every stored Service has its IPAddresses."""
        if self._complete.is_set():
            return
        async with self._lock:
            if self._complete.is_set():
                return
            try:
                await self._initial_sync()
            except BaseException:
                self._stop_watches()
                raise

    async def _initial_sync(self) -> None:
        for store, take in (
            (self._services, self._on_service_event),
            (self._addresses, self._on_ip_address_event),
        ):
            self._watches.append(
                await store.storage.watch(
                    _WATCH_CHANGES_ONLY, _CallbackWatchSink(take, self._on_watch_closed)
                )
            )
        for entry in self._services.storage.peek_all():
            await checkpoint(8)
            self._enqueue_if_inconsistent(entry.object)
            if not all(map(self._ips.is_in_any_range, cluster_ips(entry.object))):
                self._due[entry.object.metadata.namespace, entry.object.metadata.name] = None
        # Record no Warning events during the first scan, because Services written by an earlier release are
        # expected to lack IPAddresses.
        await self._repair_queued_service_ips(warns=self._was_complete)
        for entry in self._addresses.storage.peek_all():
            meta = entry.object.metadata
            if is_managed_by_allocator(entry.object) and not service_owns_address(
                self._get_parent_service(entry.object), entry.object
            ):
                # A request may still be creating this address's Service, so allow a grace period. The
                # exception is the startup of the only API server.
                is_left_over = self._is_alone and not self._was_complete
                self._orphaned_since[meta.name] = 0.0 if is_left_over else to_seconds(meta.creation_timestamp)
        await self._delete_leaked_addresses()
        self._complete.set()
        self._was_complete = True

    def _stop_watches(self) -> None:
        self._complete.clear()
        while self._watches:
            self._watches.pop().cancel()

    def _on_watch_closed(self) -> None:
        """Restarts both watches, because changes may have been missed."""
        self._stop_watches()
        self._ensure_repair_worker()

    # -- event handlers

    def _on_service_event(self, event: StoredEvent) -> None:
        before = event.entry if event.type == "DELETED" else event.prev_entry
        held = () if before is None else cluster_ips(before.object)
        present = () if event.type == "DELETED" else cluster_ips(event.entry.object)
        if held == present:
            return
        if present:
            self._enqueue_if_inconsistent(event.entry.object)
        for ip in held:
            if ip not in present and self._get_cached_address(ip) is not None:
                self._schedule_leak_check(ip_address_name(ip))

    def _on_ip_address_event(self, event: StoredEvent) -> None:
        address: IPAddress = event.entry.object
        parent = self._get_parent_service(address)
        if event.type == "DELETED":
            self._orphaned_since.pop(address.metadata.name, None)
        if parent is not None and service_owns_address(parent, address):
            self._enqueue_if_inconsistent(parent)
        elif event.type != "DELETED" and is_managed_by_allocator(address):
            self._schedule_leak_check(address.metadata.name)

    def _enqueue_if_inconsistent(self, service: Service) -> None:
        for ip in cluster_ips(service):
            address = self._get_cached_address(ip)
            if (
                address is None
                or not address_refers_to_service(address, service)
                or not has_allocator_labels(address)
            ):
                self._due[service.metadata.namespace, service.metadata.name] = None
                self._ensure_repair_worker()
            elif self._orphaned_since:
                self._orphaned_since.pop(address.metadata.name, None)

    def _schedule_leak_check(self, name: str) -> None:
        """Schedules a check that deletes the IPAddress if it still has no Service after the grace period."""
        self._orphaned_since[name] = self._clock.now()
        if self._leak_timer is None:
            self._leak_timer = self._timers.call_later(GRACE_SECONDS, self._ensure_repair_worker)

    # -- worker

    def _ensure_repair_worker(self) -> None:
        is_busy = self._worker is not None and not self._worker.done()
        if not is_busy and not self._tasks.closed:
            # The current request may be tied to a leader's Lease. Use an empty context, so that the worker's
            # writes don't fail when that Lease is lost.
            self._worker = contextvars.Context().run(self._start_worker)

    def _start_worker(self) -> asyncio.Task[None]:
        return self._tasks.start(self._run_worker(), name="addresses of services")

    async def _run_worker(self) -> None:
        logged = ""
        while True:
            try:
                await self.start()
                async with self._lock:
                    await self._repair_queued_service_ips(warns=True)
                    await self._delete_leaked_addresses()
            except (ApiError, StorageError, StoreError) as error:
                if isinstance(error, ApiError) and is_service_unavailable(error):
                    return  # the server is shutting down
                if str(error) != logged:
                    logged = str(error)
                    get_logger(__name__).info("IPAddresses of Services are not up to date", error=logged)
                await self._clock.sleep(_RETRY_SECONDS)
            else:
                if self._complete.is_set() and not self._due:
                    return

    async def _repair_queued_service_ips(self, *, warns: bool) -> None:
        """Creates the missing IPAddresses of queued Services. If ``warns`` is true, records a Warning event
        for each.
        """
        if self._due:
            await self._wait_for_caches()
        while self._due:
            keys = tuple(islice(self._due, _REPAIR_BATCH_SIZE))
            for key in keys:
                del self._due[key]  # dequeue before the repair, so that a change during it requeues the key
            try:
                await asyncio.gather(*(self._repair_service(*key, warns=warns) for key in keys))
            except BaseException:
                self._due.update(dict.fromkeys(keys))
                raise

    async def _wait_for_caches(self) -> None:
        """Wait until the caches have the store's latest state."""
        for storage in (self._ips.ranges, self._services.storage, self._addresses.storage):
            await storage.get_list(CACHE_SYNC_LIST_OPTIONS)

    async def _repair_service(self, namespace: str, name: str, *, warns: bool) -> None:
        entry = self._services.storage.get_cached_entry(
            self._services.storage_key_without_validation(namespace, name)
        )
        if entry is None:
            return
        service: Service = entry.object
        for ip in cluster_ips(service):
            address = self._get_cached_address(ip)
            parent = None if address is None else self._get_parent_service(address)
            fault = ip_repair.diagnose_service_ip(
                service, ip, address, parent, in_range=self._ips.is_in_any_range(ip)
            )
            if fault is None:
                continue
            if fault.step == "write":
                if address is not None:
                    await self._delete_address(address)
                await self._ips.try_reserve(self._build_context(), service, ip)
            if warns or fault.step == "report":
                await self._record_event(fault, service)

    async def _delete_leaked_addresses(self) -> None:
        """Deletes IPAddresses that have had no Service for longer than the grace period."""
        limit = self._clock.now() - GRACE_SECONDS
        late = [name for name, since in self._orphaned_since.items() if since <= limit]
        if late:
            await self._wait_for_caches()
        for name in late:
            address = self._get_cached_address(name)
            fault = (
                None
                if address is None
                else ip_repair.diagnose_ip_address(address, self._get_parent_service(address))
            )
            if address is not None and fault is not None:
                await self._delete_address(address)
                await self._record_event(fault, address)
            self._orphaned_since.pop(name, None)
        if self._leak_timer is not None:
            self._leak_timer.cancel()
            self._leak_timer = None
        if self._orphaned_since:
            self._leak_timer = self._timers.call_later(
                min(self._orphaned_since.values()) - limit, self._ensure_repair_worker
            )

    def _get_cached_address(self, ip: str) -> IPAddress | None:
        entry = self._addresses.storage.get_cached_entry(
            self._addresses.storage_key_without_validation("", ip_address_name(ip))
        )
        return None if entry is None else entry.object

    def _get_parent_service(self, address: IPAddress) -> Service | None:
        of = address.spec.parent_ref
        if of is None or of.group or of.resource != "services":
            return None
        entry = self._services.storage.get_cached_entry(
            self._services.storage_key_without_validation(of.namespace, of.name)
        )
        return None if entry is None else entry.object

    async def _delete_address(self, address: IPAddress) -> None:
        meta = address.metadata
        with suppress(
            StorageKeyNotFoundError, PreconditionError
        ):  # already deleted or recreated by another request
            key = self._addresses.storage_key_without_validation("", meta.name)
            await self._addresses.storage.delete(key, preconditions=Preconditions(uid=meta.uid))

    def _build_context(self) -> RequestContext:
        resource, now = self._addresses.resource, self._clock.now()
        return RequestContext(user=loopback_user(), resource=resource, now=now, chance=self._rng)

    async def _record_event(self, fault: ip_repair.RepairAction, regarding: Service | IPAddress) -> None:
        if not fault.reason:
            return
        reference, now = build_object_reference(regarding), self._clock.now()
        name = self._names.next(reference.name, now)
        event = Event(
            metadata=ObjectMeta(name=name, namespace=reference.namespace or "default"),
            event_time=micro_time_from_unix_seconds(now),
            reporting_controller=_REPORTING_CONTROLLER,
            reporting_instance=_REPORTING_CONTROLLER,
            action="ClusterIPAllocation" if isinstance(regarding, Service) else "IPAddressAllocation",
            reason=fault.reason,
            regarding=reference,
            note=fault.note,
            type=WARNING,
        )
        try:
            await self._client.create(event)
        except ApiError as error:  # for example, the namespace is being deleted
            get_logger(__name__).debug("event not written", reason=fault.reason, error=str(error))

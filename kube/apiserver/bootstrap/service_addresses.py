"""Ensures that every cluster IP has an IPAddress object, and repairs inconsistencies left by interrupted
requests, users or earlier releases.

Unlike upstream's repair loop, this controller scans everything only at startup, and afterwards checks only
what a change may have broken.
"""

import asyncio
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
from kube.apimachinery.time import micro_from_seconds, to_seconds
from kube.apiserver.authentication.interface import loopback
from kube.apiserver.registry.context import Context
from kube.apiserver.registry.services import ip_repair
from kube.apiserver.registry.services.ip_addresses import (
    addresses_of,
    has_address,
    has_labels,
    is_managed,
    name_of,
    refers_to,
)
from kube.apiserver.registry.services.ip_allocator import IPAllocator
from kube.apiserver.registry.store import Store
from kube.apiserver.storage.errors import KeyNotFoundError, PreconditionError, StorageError
from kube.apiserver.storage.interface import ListOptions, Selection, StorageWatch, StoredEvent, WatchOptions
from kube.base.chance import Chance
from kube.base.checkpoints import checkpoint
from kube.base.clock import Clock
from kube.base.logging import get_logger
from kube.base.tasks import TaskOwner
from kube.base.timers import Timer, Timers
from kube.client.events import WARNING, EventNames, reference_to
from kube.client.typed import TypedClient
from kube.store.errors import StoreError

_SOURCE: Final = "ipallocator-repair-controller"
_CHANGES: Final = WatchOptions(send_initial_events=False)
_UP_TO_DATE: Final = ListOptions(selection=Selection(namespace="-", name="-"))
"""List options that match nothing. The list returns once the cache has reached the store's latest revision."""
_BATCH: Final = 500
"""The number of Services repaired concurrently."""
GRACE_SECONDS: Final = 60.0
"""How long a request may take to store the Service after creating its IPAddress."""
_RETRY_SECONDS: Final = 1.0


class _Sink:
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


class ServiceAddresses:
    """The IPAddress repair controller. ``client`` is used to write Events. All methods may raise ApiError,
    StorageError or StoreError.
    """

    def __init__(
        self,
        services: Store,
        addresses: Store,
        ips: IPAllocator,
        client: TypedClient,
        *,
        tasks: TaskOwner,
        clock: Clock,
        chance: Chance,
        is_alone: bool,
    ) -> None:
        """``is_alone`` means that no other API server uses the store."""
        self._services = services
        self._addresses = addresses
        self._ips = ips
        self._client = client
        self._tasks = tasks
        self._clock = clock
        self._chance = chance
        self._is_alone = is_alone
        self._names = EventNames(chance)
        self._timers = Timers(clock, tasks)
        self._watches: list[StorageWatch] = []
        self._complete = asyncio.Event()
        self._was_complete = False
        self._turn = asyncio.Lock()
        self._due: dict[tuple[str, str], None] = {}
        """The (namespace, name) of Services that may be missing an IPAddress."""
        self._doubtful: dict[str, float] = {}
        """Maps each IPAddress that has no stored Service to the Unix time since which it has been orphaned."""
        self._worker: asyncio.Task[None] | None = None
        self._later: Timer | None = None

    async def try_start(self) -> None:
        """Like ``start``, but retries in the background instead of raising if stored objects cannot be read."""
        try:
            await self.start()
        except (ApiError, StorageError):
            self._wake()

    async def start(self) -> None:
        """Waits until every stored Service has its IPAddresses."""
        if self._complete.is_set():
            return
        async with self._turn:
            if self._complete.is_set():
                return
            try:
                await self._begin()
            except BaseException:
                self._end()
                raise

    async def _begin(self) -> None:
        for store, take in ((self._services, self._on_service), (self._addresses, self._on_address)):
            self._watches.append(await store.storage.watch(_CHANGES, _Sink(take, self._closed)))
        for entry in self._services.storage.peek_all():
            await checkpoint(8)
            self._check(entry.object)
            if not all(map(self._ips.covers, addresses_of(entry.object))):
                self._due[entry.object.metadata.namespace, entry.object.metadata.name] = None
        # On the first pass, Services without IPAddresses come from earlier releases, so no warnings are
        # recorded.
        await self._repair(warns=self._was_complete)
        for entry in self._addresses.storage.peek_all():
            meta = entry.object.metadata
            if is_managed(entry.object) and not has_address(self._parent(entry.object), entry.object):
                # A sole API server has served no requests yet, so no request can be about to write the
                # Service.
                is_left_over = self._is_alone and not self._was_complete
                self._doubtful[meta.name] = 0.0 if is_left_over else to_seconds(meta.creation_timestamp)
        await self._collect_leaked()
        self._complete.set()
        self._was_complete = True

    def _end(self) -> None:
        self._complete.clear()
        while self._watches:
            self._watches.pop().cancel()

    def _closed(self) -> None:
        """Restarts both watches, because changes may have been missed."""
        self._end()
        self._wake()

    # -- event handlers

    def _on_service(self, event: StoredEvent) -> None:
        before = event.entry if event.type == "DELETED" else event.prev_entry
        held = () if before is None else addresses_of(before.object)
        present = () if event.type == "DELETED" else addresses_of(event.entry.object)
        if held == present:
            return
        if present:
            self._check(event.entry.object)
        for ip in held:
            if ip not in present and self._peek(ip) is not None:
                self._doubt(name_of(ip))

    def _on_address(self, event: StoredEvent) -> None:
        address: IPAddress = event.entry.object
        parent = self._parent(address)
        if event.type == "DELETED":
            self._doubtful.pop(address.metadata.name, None)
        if parent is not None and has_address(parent, address):
            self._check(parent)
        elif event.type != "DELETED" and is_managed(address):
            self._doubt(address.metadata.name)

    def _check(self, service: Service) -> None:
        for ip in addresses_of(service):
            address = self._peek(ip)
            if address is None or not refers_to(address, service) or not has_labels(address):
                self._due[service.metadata.namespace, service.metadata.name] = None
                self._wake()
            elif self._doubtful:
                self._doubtful.pop(address.metadata.name, None)

    def _doubt(self, name: str) -> None:
        """Schedules a recheck of a possibly leaked IPAddress for when the request that created it must have
        finished.
        """
        self._doubtful[name] = self._clock.now()
        if self._later is None:
            self._later = self._timers.after(GRACE_SECONDS, self._wake)

    # -- worker

    def _wake(self) -> None:
        is_busy = self._worker is not None and not self._worker.done()
        if not is_busy and not self._tasks.closed:
            # Use a fresh context, so the worker is tied neither to the triggering client nor to a leader that
            # may lose its Lease.
            self._worker = contextvars.Context().run(self._start_work)

    def _start_work(self) -> asyncio.Task[None]:
        return self._tasks.start(self._work(), name="addresses of services")

    async def _work(self) -> None:
        logged = ""
        while True:
            try:
                await self.start()
                async with self._turn:
                    await self._repair(warns=True)
                    await self._collect_leaked()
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

    async def _repair(self, *, warns: bool) -> None:
        """Creates the missing IPAddresses of queued Services. If ``warns`` is true, records a Warning event
        for each.
        """
        if self._due:
            await self._catch_up()
        while self._due:
            keys = tuple(islice(self._due, _BATCH))
            for key in keys:
                del self._due[key]  # remove first, so that a concurrent change requeues it
            try:
                await asyncio.gather(*(self._examine(*key, warns=warns) for key in keys))
            except BaseException:
                self._due.update(dict.fromkeys(keys))
                raise

    async def _catch_up(self) -> None:
        """Wait until the caches have the store's latest state."""
        for storage in (self._ips.ranges, self._services.storage, self._addresses.storage):
            await storage.get_list(_UP_TO_DATE)

    async def _examine(self, namespace: str, name: str, *, warns: bool) -> None:
        entry = self._services.storage.peek(self._services.unchecked_key(namespace, name))
        if entry is None:
            return
        service: Service = entry.object
        for ip in addresses_of(service):
            address = self._peek(ip)
            parent = None if address is None else self._parent(address)
            fault = ip_repair.fault_of_service(service, ip, address, parent, in_range=self._ips.covers(ip))
            if fault is None:
                continue
            if fault.step == "write":
                if address is not None:
                    await self._delete(address)
                await self._ips.write(self._context(), service, ip)
            if warns or fault.step == "report":
                await self._record(fault, service)

    async def _collect_leaked(self) -> None:
        """Deletes IPAddresses that have had no Service for longer than the grace period."""
        limit = self._clock.now() - GRACE_SECONDS
        late = [name for name, since in self._doubtful.items() if since <= limit]
        if late:
            await self._catch_up()
        for name in late:
            address = self._peek(name)
            fault = None if address is None else ip_repair.fault_of_address(address, self._parent(address))
            if address is not None and fault is not None:
                await self._delete(address)
                await self._record(fault, address)
            self._doubtful.pop(name, None)
        if self._later is not None:
            self._later.cancel()
            self._later = None
        if self._doubtful:
            self._later = self._timers.after(min(self._doubtful.values()) - limit, self._wake)

    def _peek(self, ip: str) -> IPAddress | None:
        entry = self._addresses.storage.peek(self._addresses.unchecked_key("", name_of(ip)))
        return None if entry is None else entry.object

    def _parent(self, address: IPAddress) -> Service | None:
        of = address.spec.parent_ref
        if of is None or of.group or of.resource != "services":
            return None
        entry = self._services.storage.peek(self._services.unchecked_key(of.namespace, of.name))
        return None if entry is None else entry.object

    async def _delete(self, address: IPAddress) -> None:
        meta = address.metadata
        with suppress(KeyNotFoundError, PreconditionError):  # a concurrent request has changed it
            key = self._addresses.unchecked_key("", meta.name)
            await self._addresses.storage.delete(key, preconditions=Preconditions(uid=meta.uid))

    def _context(self) -> Context:
        resource, now = self._addresses.resource, self._clock.now()
        return Context(user=loopback(), resource=resource, now=now, chance=self._chance)

    async def _record(self, fault: ip_repair.Fault, regarding: Service | IPAddress) -> None:
        if not fault.reason:
            return
        reference, now = reference_to(regarding), self._clock.now()
        name = self._names.next(reference.name, now)
        event = Event(
            metadata=ObjectMeta(name=name, namespace=reference.namespace or "default"),
            event_time=micro_from_seconds(now),
            reporting_controller=_SOURCE,
            reporting_instance=_SOURCE,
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

"""Expires objects with a TTL (Events) through shared etcd leases.

An object may outlive its TTL by 5%, up to one minute. Upstream does the same in
k8s.io/apiserver/pkg/storage/etcd3/lease_manager.go.

Unlike upstream, the oldest objects are deleted early if there are too many.
"""

from collections import deque
from typing import Final

import msgspec

from kube.base.clock import Clock
from kube.base.logging import get_logger
from kube.base.unpatched import asyncio
from kube.store.errors import LeaseNotFoundError, StoreError
from kube.store.kv import LeaseOperations

log = get_logger(__name__)

REUSE_SECONDS: Final = 60
LEASE_REUSE_TTL_FRACTION: Final = 0.05
MAX_OBJECTS: Final = 1000
"""The maximum number of objects per lease, so that an expiry does not delete too many keys at the same time."""
MAX_OBJECTS_WITH_TTL: Final = 50_000
"""The maximum number of objects with a TTL that one API server keeps. Each uses a little over a kilobyte."""


class _GrantedLease(msgspec.Struct):
    """A lease that the store has granted. ``objects`` is the number of attached keys, which is only an
    estimate until ``counted`` is True.
    """

    id: int
    ends: float
    objects: int
    counted: bool = False


class LeaseManager:
    """Assigns etcd leases to objects that have a TTL. Objects that expire at about the same time share a
    lease.
    """

    def __init__(
        self, leases: LeaseOperations, clock: Clock, *, max_expiring: int = MAX_OBJECTS_WITH_TTL
    ) -> None:
        self._leases = leases
        self._clock = clock
        self._max_expiring = max_expiring
        self._held: deque[_GrantedLease] = deque()
        """The granted leases, oldest first. New objects are attached to the newest lease."""
        self._objects = 0
        """The total number of objects in all leases."""
        self._granting = asyncio.Lock()

    async def get_lease(self, ttl: int) -> int:
        """Returns the ID of a lease for an object that should expire in ``ttl`` seconds."""
        found = self._try_reuse_lease(ttl)
        if found:
            return found
        async with self._granting:  # concurrent callers share the lease that the first caller obtains
            found = self._try_reuse_lease(ttl)
            if found:
                return found
            now = self._clock.monotonic()
            granted = await self._leases.grant(int(ttl + _lease_reuse_seconds(ttl)))
            self._held.append(_GrantedLease(granted.id, now + granted.ttl, 1))
            self._objects += 1
            try:
                await self._revoke_leases_over_object_limit(now)
            except StoreError as error:
                log.debug(
                    "could not free space for objects that expire", error=str(error)
                )  # revocation is retried when the next lease is granted
            return granted.id

    def _try_reuse_lease(self, ttl: int) -> int:
        """Assigns an object to the newest lease and returns the lease's ID. Returns 0 if that lease is full,
        or expires too early or too late for ``ttl``.
        """
        if not self._held:
            return 0
        last, ends = self._held[-1], self._clock.monotonic() + ttl
        if last.objects >= MAX_OBJECTS or not ends <= last.ends <= ends + _lease_reuse_seconds(ttl):
            return 0
        last.objects += 1
        self._objects += 1
        return last.id

    async def _revoke_leases_over_object_limit(self, now: float) -> None:
        """Drops expired leases, then revokes the oldest leases until the number of objects is within the
        limit.

        The two newest leases are always kept, because in-flight writes may use them.
        """
        held = self._held
        while len(held) > 2 and held[0].ends < now:
            self._objects -= held.popleft().objects
        for lease in tuple(held)[:-2]:
            if self._objects <= self._max_expiring:
                return
            if not lease.counted:
                objects = await self._count_keys_attached_to_lease(lease.id)
                self._objects += objects - lease.objects
                lease.objects, lease.counted = objects, True
        while len(held) > 2 and self._objects > self._max_expiring:
            await self._revoke(held[0].id)
            self._objects -= held.popleft().objects

    async def _count_keys_attached_to_lease(self, lease: int) -> int:
        """Returns how many objects are still attached to the lease. Later writes may have moved some to
        another lease.
        """
        try:
            return len((await self._leases.time_to_live(lease, keys=True)).keys)
        except LeaseNotFoundError:
            return 0

    async def _revoke(self, lease: int) -> None:
        try:
            await self._leases.revoke(lease)
        except LeaseNotFoundError:
            log.debug("lease expired", lease=lease)


def _lease_reuse_seconds(ttl: int) -> float:
    """Returns how many seconds a store lease may be reused for new objects. An object can outlive its TTL by
    this much.
    """
    return min(LEASE_REUSE_TTL_FRACTION * ttl, REUSE_SECONDS)

"""The leases of one replica: their keys and, at the leader, the times when they expire.

Grants, attachments and revocations come from the log and are the same on every replica. Only the leader
measures time, like etcd's primary lessor. A new leader gives every lease its full TTL again, so that an
election never shortens a lease. (etcd does the same unless its experimental checkpoints are enabled.)
"""

import heapq
import math
from collections.abc import Callable

import msgspec
from msgspec import Struct, field

from kube.store.errors import LeaseExistsError, LeaseNotFoundError, LeaseTTLTooLargeError

MAX_TTL = 9_000_000_000
"""In seconds: etcd's MaxLeaseTTL."""
REVOKE_RETRY = 3.0
"""An expired lease that still exists after this many seconds is reported again (expiredLeaseRetryInterval)."""
_SPARE = 1024
"""The number of outdated entries that the heap may contain in any case."""


def least_ttl(election_timeout: float) -> int:
    """The minimum TTL in seconds: one and a half election timeouts, as in etcd."""
    return math.ceil(1.5 * election_timeout)


class LeaseSnapshot(msgspec.Struct, frozen=True):
    id: int
    ttl: int


class Lease(Struct):
    """``ttl`` is in seconds. ``deadline`` is a time on the leader's monotonic clock, and infinite elsewhere.
    ``due`` is the time at which the leader checks the lease next.
    """

    id: int
    ttl: int
    deadline: float = math.inf
    due: float = math.inf
    keys: dict[bytes, None] = field(default_factory=dict)


class Lessor:
    """``now`` reads a monotonic clock in seconds; only the leader uses it."""

    def __init__(self, now: Callable[[], float], min_ttl: int = 1) -> None:
        self._now = now
        self.min_ttl = min_ttl
        self.primary = False
        self._leases: dict[int, Lease] = {}
        self._due: list[tuple[float, int]] = []
        """A heap with each lease's ``due`` and id.

        A renewal does not change the entry, so the leader may check a lease too early and then postpones it.
        The entry of a revoked lease is ignored, even if the id is granted again."""

    def __len__(self) -> int:
        return len(self._leases)

    # ---- from the log

    def check_grant(self, lease: int, ttl: int) -> None:
        """Raises LeaseExistsError, LeaseTTLTooLargeError, and LeaseNotFoundError for the id 0."""
        if lease == 0:
            raise LeaseNotFoundError(lease)
        if ttl > MAX_TTL:
            raise LeaseTTLTooLargeError(ttl)
        if lease in self._leases:
            raise LeaseExistsError(lease)

    def grant(self, lease: int, ttl: int) -> Lease:
        """Raises the same errors as ``check_grant``."""
        self.check_grant(lease, ttl)
        granted = self._leases[lease] = Lease(lease, max(ttl, self.min_ttl))
        if self.primary:
            self._schedule(granted)
        return granted

    def revoke(self, lease: int) -> list[bytes]:
        """Remove the lease. Returns its sorted keys, which the caller deletes. Raises LeaseNotFoundError."""
        keys = sorted(self.get(lease).keys)
        del self._leases[lease]
        return keys

    def attach(self, lease: int, key: bytes) -> None:
        self._leases[lease].keys[key] = None

    def detach(self, lease: int, key: bytes) -> None:
        held = self._leases.get(lease)
        if held is not None:
            held.keys.pop(key, None)

    # ---- reads

    def get(self, lease: int) -> Lease:
        """Raises LeaseNotFoundError."""
        found = self._leases.get(lease)
        if found is None:
            raise LeaseNotFoundError(lease)
        return found

    def __contains__(self, lease: int) -> bool:
        return lease in self._leases

    def ids(self) -> tuple[int, ...]:
        return tuple(sorted(self._leases))

    def remaining(self, lease: int) -> float:
        """The remaining seconds, at least 0. Raises LeaseNotFoundError."""
        found = self.get(lease)
        return max(0.0, found.deadline - self._now()) if self.primary else float(found.ttl)

    # ---- expiry, at the leader

    def promote(self, extend: float = 0.0) -> None:
        """Start to measure time as the new leader, with the full TTL for every lease.

        ``extend`` adds seconds to each, for the election during which no leader could accept keep-alives.
        """
        self.primary = True
        self._due = []
        for lease in self._leases.values():
            self._schedule(lease, extend)

    def demote(self) -> None:
        self.primary = False
        self._due = []
        for lease in self._leases.values():
            lease.deadline = math.inf

    def renew(self, lease: int) -> int:
        """Returns the granted TTL. Raises LeaseNotFoundError, also if the lease has expired."""
        found = self.get(lease)
        now = self._now()
        if found.deadline <= now:
            raise LeaseNotFoundError(lease)
        found.deadline = now + found.ttl
        return found.ttl

    def expire(self, limit: int = 1000) -> list[int]:
        """At most ``limit`` expired leases, which have to be revoked through the log."""
        if not self._due:
            return []
        now = self._now()
        expired: list[int] = []
        due = self._due
        while due and due[0][0] <= now and len(expired) < limit:
            at, lease = heapq.heappop(due)
            found = self._leases.get(lease)
            if found is None or found.due != at:
                continue
            if found.deadline > now:
                found.due = found.deadline
            else:
                expired.append(lease)
                found.due = now + REVOKE_RETRY
            heapq.heappush(due, (found.due, lease))
        return expired

    def due_in(self) -> float:
        """The seconds until ``expire`` may find a lease, or infinity if no lease can expire."""
        return max(0.0, self._due[0][0] - self._now()) if self._due else math.inf

    def _schedule(self, lease: Lease, extend: float = 0.0) -> None:
        lease.due = lease.deadline = self._now() + lease.ttl + extend
        heapq.heappush(self._due, (lease.due, lease.id))
        if len(self._due) > 2 * len(self._leases) + _SPARE:
            self._due = [(each.due, each.id) for each in self._leases.values()]
            heapq.heapify(self._due)

    # ---- snapshots

    def snapshot(self) -> tuple[LeaseSnapshot, ...]:
        return tuple(LeaseSnapshot(lease.id, lease.ttl) for lease in self._leases.values())

    def restore(self, leases: tuple[LeaseSnapshot, ...]) -> None:
        """Restore the leases. The caller must attach their keys again."""
        self._leases = {lease.id: Lease(lease.id, lease.ttl) for lease in leases}
        self._due = []
        self.primary = False

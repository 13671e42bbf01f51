"""Tracks one replica's leases: their attached keys and, on the leader, their expiry times.

Grants, attachments and revocations come from the log and are identical on every replica. Only the leader
tracks expiry, like etcd's primary lessor. A new leader resets every lease to its full TTL, so an election
never shortens a lease. (etcd does the same unless its experimental checkpoints are enabled.)
"""

import heapq
import math
from collections.abc import Callable

import msgspec
from msgspec import Struct, field

from kube.store.errors import LeaseExistsError, LeaseNotFoundError, LeaseTTLTooLargeError

MAX_TTL = 9_000_000_000
"""The maximum TTL in seconds (etcd's MaxLeaseTTL)."""
REVOKE_RETRY = 3.0
"""Seconds to wait before trying again to revoke an expired lease (etcd's expiredLeaseRetryInterval)."""
_STALE_HEAP_SLACK = 1024
"""The heap of lease deadlines is not rebuilt until it has more than this many obsolete entries."""


def minimum_lease_ttl(election_timeout: float) -> int:
    """Returns the minimum lease TTL in seconds: 1.5 election timeouts, as in etcd."""
    return math.ceil(1.5 * election_timeout)


class LeaseSnapshot(msgspec.Struct, frozen=True):
    id: int
    ttl: int


class Lease(Struct):
    """A lease with a ``ttl`` in seconds.

    ``deadline`` is its expiry time on the leader's monotonic clock, or infinity on a follower. ``due`` is
    when the leader next checks whether it has expired.
    """

    id: int
    ttl: int
    deadline: float = math.inf
    due: float = math.inf
    keys: dict[bytes, None] = field(default_factory=dict)


class Lessor:
    """Manages the leases of one replica. ``now`` returns monotonic time in seconds and is used only on the leader."""

    def __init__(self, now: Callable[[], float], min_ttl: int = 1) -> None:
        self._now = now
        self.min_ttl = min_ttl
        self.primary = False
        self._leases: dict[int, Lease] = {}
        self._due: list[tuple[float, int]] = []
        """A heap of (time of the next expiry check, lease ID) pairs.

        Renewing or revoking a lease does not update the heap. When an entry comes due, it is rescheduled if
        the lease was renewed, and ignored if the lease was revoked.
        """

    def __len__(self) -> int:
        return len(self._leases)

    # ---- operations applied from the log

    def check_can_grant(self, lease: int, ttl: int) -> None:
        """Raises LeaseExistsError if the ID is taken, LeaseTTLTooLargeError if the TTL is too large, or
        LeaseNotFoundError if the ID is 0.
        """
        if lease == 0:
            raise LeaseNotFoundError(lease)
        if ttl > MAX_TTL:
            raise LeaseTTLTooLargeError(ttl)
        if lease in self._leases:
            raise LeaseExistsError(lease)

    def grant(self, lease: int, ttl: int) -> Lease:
        """Raises the same errors as ``check_can_grant``."""
        self.check_can_grant(lease, ttl)
        granted = self._leases[lease] = Lease(lease, max(ttl, self.min_ttl))
        if self.primary:
            self._schedule_expiry(granted)
        return granted

    def revoke(self, lease: int) -> list[bytes]:
        """Removes the lease and returns its sorted keys, which the caller must delete. Raises LeaseNotFoundError."""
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
        """Raises LeaseNotFoundError if the lease does not exist."""
        found = self._leases.get(lease)
        if found is None:
            raise LeaseNotFoundError(lease)
        return found

    def __contains__(self, lease: int) -> bool:
        return lease in self._leases

    def ids(self) -> tuple[int, ...]:
        return tuple(sorted(self._leases))

    def remaining_ttl(self, lease: int) -> float:
        """Returns the lease's remaining TTL in seconds, never negative. Raises LeaseNotFoundError."""
        found = self.get(lease)
        return max(0.0, found.deadline - self._now()) if self.primary else float(found.ttl)

    # ---- expiry (leader only)

    def promote(self, extend: float = 0.0) -> None:
        """Starts tracking expiry on becoming leader, and resets every lease to its full TTL.

        ``extend`` seconds are added to each lease, because clients could not renew their leases during the
        election.
        """
        self.primary = True
        self._due = []
        for lease in self._leases.values():
            self._schedule_expiry(lease, extend)

    def demote(self) -> None:
        self.primary = False
        self._due = []
        for lease in self._leases.values():
            lease.deadline = math.inf

    def renew(self, lease: int) -> int:
        """Renews the lease and returns its granted TTL. Raises LeaseNotFoundError if it does not exist or has
        expired.
        """
        found = self.get(lease)
        now = self._now()
        if found.deadline <= now:
            raise LeaseNotFoundError(lease)
        found.deadline = now + found.ttl
        return found.ttl

    def collect_expired(self, limit: int = 1000) -> list[int]:
        """Returns up to ``limit`` expired leases, which the caller must revoke through the log."""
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

    def seconds_until_next_check(self) -> float:
        """Returns the seconds until the next lease may expire, or infinity if no lease can expire."""
        return max(0.0, self._due[0][0] - self._now()) if self._due else math.inf

    def _schedule_expiry(self, lease: Lease, extend: float = 0.0) -> None:
        lease.due = lease.deadline = self._now() + lease.ttl + extend
        heapq.heappush(self._due, (lease.due, lease.id))
        if len(self._due) > 2 * len(self._leases) + _STALE_HEAP_SLACK:
            self._due = [(each.due, each.id) for each in self._leases.values()]
            heapq.heapify(self._due)

    # ---- snapshots

    def snapshot(self) -> tuple[LeaseSnapshot, ...]:
        return tuple(LeaseSnapshot(lease.id, lease.ttl) for lease in self._leases.values())

    def restore(self, leases: tuple[LeaseSnapshot, ...]) -> None:
        """Restores the leases from a snapshot. The caller must reattach their keys."""
        self._leases = {lease.id: Lease(lease.id, lease.ttl) for lease in leases}
        self._due = []
        self.primary = False

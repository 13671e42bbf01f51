"""The state and decisions of one leader election candidate, without any I/O.

Modelled on client-go's ``tools/leaderelection`` with a ``coordination.k8s.io/v1`` Lease. Timestamps in the
Lease are never compared with a clock. Instead, a candidate uses its own clock to measure how long ago it saw
the Lease change.
"""

import math
from collections.abc import Container
from typing import Final

from msgspec import Struct

from kube.api.types.coordination_v1 import Lease, LeaseSpec
from kube.apimachinery.time import micro_time_from_unix_seconds
from kube.base.durations import Seconds, convert_duration_fields
from kube.base.settings import check_fields

JITTER: Final = 1.2


class ElectionConfig(Struct, frozen=True):
    """Leader election timings. A leader that can't renew its Lease stops leading before another candidate can
    take over.
    """

    lease_duration: Seconds = 15.0
    """The seconds without a renewal after which a candidate takes over the Lease."""
    renew_deadline: Seconds = 10.0
    """A leader stops leading this many seconds after its last successful renewal began."""
    retry_period: Seconds = 2.0
    """The seconds between attempts to acquire or renew the Lease."""
    release_on_cancel: bool = True
    """Whether a leader that shuts down releases the Lease, so that another candidate need not wait."""

    def __post_init__(self) -> None:
        convert_duration_fields(self, "lease_duration", "renew_deadline", "retry_period")
        check_fields(self)
        if not self.lease_duration + self.renew_deadline + self.retry_period < 1 << 31:
            raise ValueError("leaseDuration, renewDeadline and retryPeriod must be finite numbers of seconds")
        if self.lease_duration <= self.renew_deadline:
            raise ValueError("leaseDuration must be greater than renewDeadline")
        if self.renew_deadline <= JITTER * self.retry_period:
            raise ValueError(f"renewDeadline must be greater than retryPeriod*JitterFactor ({JITTER})")
        if self.lease_duration < 1 or self.renew_deadline <= 0 or self.retry_period <= 0:
            raise ValueError("leaseDuration, renewDeadline and retryPeriod must be greater than zero")


class LeaseCandidateState:
    """One candidate's view of the Lease. ``now`` arguments are wall-clock times that are written to the
    Lease. ``elapsed`` arguments are monotonic times that drive decisions.
    """

    def __init__(
        self,
        identity: str,
        config: ElectionConfig,
        predecessors: Container[str] = (),
        *,
        has_deadline: bool = True,
    ) -> None:
        """``predecessors`` are the identities of exited processes, whose Lease may be taken over immediately.

        Without ``has_deadline``, a leader leads until it sees that the Lease has another holder.
        """
        if not identity:
            raise ValueError("Lock identity is empty")
        self.identity = identity
        self.lease: Lease | None = None
        self.leads_until = 0.0
        """The monotonic time until which this candidate is certain to be the only leader, or 0 if it is not
        the leader.
        """
        self._config = config
        self._predecessors = predecessors
        self._seen_at = 0.0
        self._term = config.renew_deadline if has_deadline else math.inf

    @property
    def leader(self) -> str:
        """The last observed holder of the Lease, or an empty string."""
        return (self.lease.spec.holder_identity or "") if self.lease is not None else ""

    @property
    def is_leader(self) -> bool:
        return self.leader == self.identity

    @property
    def expires_at(self) -> float:
        """The monotonic time at which the Lease expires unless it is renewed."""
        duration = (self.lease.spec.lease_duration_seconds or 0) if self.lease is not None else 0
        return self._seen_at + duration

    def is_lease_valid(self, elapsed: float) -> bool:
        """Returns whether the Lease is still valid, as far as this candidate knows."""
        return self.expires_at > elapsed

    def record_lease_read(self, lease: Lease, elapsed: float) -> None:
        """Records a Lease that was read from the server. If it has changed, it counts as renewed now."""
        if self.lease is None or self.lease.spec != lease.spec:
            self._seen_at = elapsed
        self.lease = lease
        if not self.is_leader:
            self.leads_until = 0.0

    def record_lease_write(self, lease: Lease, began: float) -> None:
        """Records a successful write of the Lease. ``began`` is when the request was sent."""
        self.lease = lease
        self._seen_at = began
        # Count from `began`, so that a slow response can't extend the leadership.
        self.leads_until = began + self._term if self.is_leader else 0.0

    def can_acquire(self, elapsed: float) -> bool:
        leader = self.leader
        return (
            not leader
            or leader == self.identity
            or leader in self._predecessors
            or not self.is_lease_valid(elapsed)
        )

    def build_acquired_lease_spec(self, now: float) -> LeaseSpec:
        """Returns the spec that acquires or renews the Lease. A renewal keeps the acquire time, and a
        takeover increments the transition count.
        """
        moment = micro_time_from_unix_seconds(now)
        seen = self.lease.spec if self.lease is not None else None
        acquired, transitions = moment, 0
        if seen is not None and self.is_leader:
            acquired, transitions = seen.acquire_time or moment, seen.lease_transitions or 0
        elif seen is not None:
            transitions = (seen.lease_transitions or 0) + 1
        return LeaseSpec(
            holder_identity=self.identity,
            lease_duration_seconds=math.ceil(self._config.lease_duration),
            acquire_time=acquired,
            renew_time=moment,
            lease_transitions=transitions,
        )

    def build_released_lease_spec(self, now: float) -> LeaseSpec:
        """Returns the spec that releases the Lease, so that another candidate can acquire it immediately."""
        moment = micro_time_from_unix_seconds(now)
        seen = self.lease.spec if self.lease is not None else LeaseSpec()
        return LeaseSpec(
            holder_identity="",
            lease_duration_seconds=1,
            acquire_time=moment,
            renew_time=moment,
            lease_transitions=seen.lease_transitions or 0,
        )

"""Checks that a lease lasts at least its granted time after its last renewal, and not much longer when there
are no faults.
"""

from collections.abc import Mapping, Sequence

from kube.store.config import StoreConfig
from kube.store.errors import StoreError
from kube.store.lease import REVOKE_RETRY
from kube.store.requests import LeaseGrantRequest, LeaseRevokeRequest
from tests.simulation.store.checkers.replay import Replay
from tests.simulation.store.checkers.violation import ViolationError
from tests.simulation.store.history import History, KeepAlive

TICKS = 5
"""The ticks within which a leader notices an expired lease and the members agree to revoke it."""


def overtime(config: StoreConfig) -> float:
    """How many seconds a lease may outlive its granted time if there are no faults and no renewals.

    An earlier request may still be in flight. The leader may have just been elected, which adds an election.
    Its first attempt to revoke the lease may be lost.
    """
    election = config.tick * config.election_ticks
    return config.request_timeout + election + REVOKE_RETRY + TICKS * config.tick


def check_gone(leases: Mapping[int, int], *, since: float, now: float, overtime: float) -> None:
    """``leases`` has the granted seconds of the leases that still exist, by id. Since the time ``since``,
    there has been one leader and no renewal.

    Raises ViolationError.
    """
    for lease, ttl in leases.items():
        if now - since > ttl + overtime:
            raise ViolationError(
                "a lease that is not renewed ends",
                f"lease {lease} of {ttl} s exists at {now:.3f}, not renewed since {since:.3f}",
            )


def check_leases(history: History, replay: Replay, times: Sequence[float], *, fastest: float) -> None:
    """``times`` has the time of each entry of the log. ``fastest`` is the highest rate of a member's clock.

    Raises ViolationError.
    """
    asked = {op.request.id for op in history.operations if isinstance(op.request, LeaseRevokeRequest)}
    renewed: dict[int, list[tuple[float, float]]] = {}
    for operation in history.operations:
        if isinstance(operation.request, (LeaseGrantRequest, KeepAlive)) and operation.answered:
            renewed.setdefault(operation.request.id, []).append((operation.begin, operation.end))
    for index, request in enumerate(replay.requests):
        if not isinstance(request, LeaseRevokeRequest) or isinstance(replay.answers[index], StoreError):
            continue
        lease, at = request.id, times[index]
        begins = [begin for begin, end in renewed.get(lease, ()) if end < at]
        if lease in asked or not begins:
            continue
        ttl = replay.states[index - 1].leases[lease]
        if at - max(begins) < ttl / fastest:
            raise ViolationError(
                "a lease lasts as long as it was granted for",
                f"lease {lease} of {ttl} s ended at {at:.3f}, renewed at {max(begins):.3f}",
            )

"""Exponential back-off per key. The caller passes in all times, as seconds on a single clock.

Follows client-go's ``flowcontrol.Backoff`` as the kubelet uses it. The delay doubles up to the maximum. It
resets after a period without failures: twice the maximum for image pulls, and 600 s for containers.
"""

from typing import Final

INITIAL_DELAY_SECONDS: Final = 10.0
MAX_DELAY_SECONDS: Final = 300.0
RESTART_BACKOFF_RESET: Final = 600.0
"""A container's back-off resets after this many seconds without a restart."""


class PerKeyBackoff:
    """Keeps a separate back-off delay for each key. A delay resets after ``forgotten`` seconds without a
    failure. ``forgotten`` defaults to twice the maximum delay.
    """

    def __init__(
        self,
        initial: float = INITIAL_DELAY_SECONDS,
        maximum: float = MAX_DELAY_SECONDS,
        *,
        forgotten: float | None = None,
    ) -> None:
        self._initial = min(initial, maximum)
        self._max = maximum
        self._forgotten = maximum * 2 if forgotten is None else forgotten
        self._entries: dict[str, tuple[float, float]] = {}

    def get(self, key: str) -> float:
        """Returns the current delay in seconds, or 0 for an unknown key."""
        entry = self._entries.get(key)
        return entry[0] if entry is not None else 0.0

    def next(self, key: str, event_time: float, now: float) -> None:
        """Doubles the delay, up to the maximum. Call this when retrying an operation that failed at
        ``event_time``.
        """
        entry = self._entries.get(key)
        if entry is None or self._has_expired(event_time, entry[1]):
            self._entries[key] = (self._initial, now)
        else:
            self._entries[key] = (min(entry[0] * 2, self._max), now)

    def next_attempt_time(self, key: str, event_time: float) -> float:
        """Returns the time of the next attempt after a failure at ``event_time``. It may be in the past."""
        entry = self._entries.get(key)
        if entry is None or self._has_expired(event_time, entry[1]):
            return event_time
        return event_time + entry[0]

    def retry_time_after_last_attempt(self, key: str, now: float) -> float:
        """Returns when the next attempt is allowed: the time of the previous attempt plus the back-off, or
        ``now`` if there is no back-off.
        """
        entry = self._entries.get(key)
        if entry is None or self._has_expired(now, entry[1]):
            return now
        return entry[1] + entry[0]

    def _has_expired(self, event_time: float, last_update: float) -> bool:
        return event_time - last_update > self._forgotten

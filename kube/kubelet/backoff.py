"""Exponential back-off per key. Pure; times are seconds on one clock.

Semantics: client-go's ``flowcontrol.Backoff`` as the kubelet uses it. The delay doubles up to the maximum. It
starts over after a time without failures: twice the maximum for pulls, and 600 s for containers.
"""

from typing import Final

INITIAL: Final = 10.0
MAX: Final = 300.0
RESTARTS_FORGOTTEN: Final = 600.0
"""Seconds without a restart after which a container's back-off starts over."""


class Backoff:
    """``forgotten``: the seconds without a failure after which a key starts over, by default twice the maximum."""

    def __init__(
        self, initial: float = INITIAL, maximum: float = MAX, *, forgotten: float | None = None
    ) -> None:
        self._initial = min(initial, maximum)
        self._max = maximum
        self._forgotten = maximum * 2 if forgotten is None else forgotten
        self._entries: dict[str, tuple[float, float]] = {}

    def get(self, key: str) -> float:
        """The current delay in seconds, 0 if there is none."""
        entry = self._entries.get(key)
        return entry[0] if entry is not None else 0.0

    def next(self, key: str, event_time: float, now: float) -> None:
        """Raise the delay: something that failed at ``event_time`` is tried again now."""
        entry = self._entries.get(key)
        if entry is None or self._expired(event_time, entry[1]):
            self._entries[key] = (self._initial, now)
        else:
            self._entries[key] = (min(entry[0] * 2, self._max), now)

    def due(self, key: str, event_time: float) -> float:
        """The time of the next try after a failure at ``event_time``. It may have passed."""
        entry = self._entries.get(key)
        if entry is None or self._expired(event_time, entry[1]):
            return event_time
        return event_time + entry[0]

    def due_since_update(self, key: str, now: float) -> float:
        """Like ``due``, but counted from the last try."""
        entry = self._entries.get(key)
        if entry is None or self._expired(now, entry[1]):
            return now
        return entry[1] + entry[0]

    def _expired(self, event_time: float, last_update: float) -> bool:
        return event_time - last_update > self._forgotten

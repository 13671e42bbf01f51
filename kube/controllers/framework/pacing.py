"""Rate-limits the reconciles of objects with many pods. Each reconcile scans all of an owner's pods, so
reconciling after every pod change would take quadratic time. Changes during the delay are batched.
"""

from collections.abc import Iterator
from math import inf
from typing import Final

from kube.controllers.framework.interface import Now, Result

DELAY_PER_POD: Final = 2e-5
"""The delay in seconds for each pod that a reconcile scanned."""

MIN_PODS_TO_THROTTLE: Final = 50
"""Owners with fewer pods are not delayed."""


class ReconcileThrottle:
    """Tracks the earliest time at which each work queue key may be reconciled again. The delay is cancelled
    if the object's version (usually its generation) changes.
    """

    def __init__(self, monotonic: Now, *, pace: float = DELAY_PER_POD, longest: float = inf) -> None:
        """``pace`` is the delay per pod, and ``longest`` is the maximum delay, both in seconds."""
        self._monotonic = monotonic
        self._pace = pace
        self._longest = longest
        self._delays: dict[str, tuple[float, int | str]] = {}

    def defer_if_throttled(self, key: str, version: int | str) -> Result | None:
        """Returns a Result that defers the reconcile if the key is still delayed, and otherwise None."""
        until, seen = self._delays.get(key, (0.0, -1))
        left = until - self._monotonic() if seen == version else 0.0
        return Result(left, deferred=True) if left > 0 else None

    def set_reconcile_delay(self, key: str, version: int | str, seconds: float) -> None:
        self._delays[key] = (self._monotonic() + seconds, version)

    def throttle_by_pod_count(self, key: str, version: int, count: int, *, more: bool = False) -> None:
        """Delays the key's next reconcile in proportion to ``count``, the number of pods scanned. Pass
        ``more=True`` to skip the delay because pods still have to be created or deleted.
        """
        if count >= MIN_PODS_TO_THROTTLE and not more:
            self.set_reconcile_delay(key, version, min(count * self._pace, self._longest))
        else:
            self.forget(key)

    def __iter__(self) -> Iterator[str]:
        """Iterates over the delayed keys."""
        return iter(self._delays)

    def forget(self, key: str) -> None:
        self._delays.pop(key, None)

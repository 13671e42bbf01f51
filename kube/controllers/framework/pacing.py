"""Rate-limits the reconciles of objects with many pods. Each reconcile scans all of an owner's pods, so
reconciling after every pod change would take quadratic time. Changes during the delay are batched.
"""

from collections.abc import Callable, Iterator
from math import inf
from typing import Any, Final

from msgspec.structs import replace

from kube.controllers.framework.interface import Now, Result, Watch

DELAY_PER_POD: Final = 2e-5
"""After a reconcile, the next reconcile of the same object is delayed by this many seconds per pod scanned."""

MIN_PODS_TO_THROTTLE: Final = 50
"""Reconciles are throttled only for workloads with at least this many pods."""


class ReconcileThrottle:
    """Delays repeated reconciles of the same work queue key. A key's delay is cancelled when the ``version``
    passed for it (usually the object's generation) changes.
    """

    def __init__(self, monotonic: Now, *, pace: float = DELAY_PER_POD, longest: float = inf) -> None:
        """``pace`` is the delay per pod, and ``longest`` is the maximum delay, both in seconds."""
        self._monotonic = monotonic
        self._pace = pace
        self._longest = longest
        self._delays: dict[str, tuple[float, int | str]] = {}
        self._requeued: set[str] = set()
        """The keys that are already enqueued for the end of their delay."""

    def throttle_watch(self, watch: Watch[Any], enqueue_after: Callable[[str, float], None]) -> Watch[Any]:
        """Returns a watch that enqueues a throttled key once, for the end of its delay, so that no worker starts
        only to postpone it. Use it for the pods, whose changes never cancel a delay.
        """
        keys = watch.keys
        assert keys is not None

        def list_unthrottled_keys(old: Any, new: Any) -> list[str]:
            unthrottled = []
            for key in keys(old, new):
                left = self._delays[key][0] - self._monotonic() if key in self._delays else 0.0
                if left <= 0:
                    unthrottled.append(key)
                elif key not in self._requeued:
                    self._requeued.add(key)
                    enqueue_after(key, left)
            return unthrottled

        return replace(watch, keys=list_unthrottled_keys)

    def defer_if_throttled(self, key: str, version: int | str) -> Result | None:
        """If the work queue key is being throttled, returns a Result that postpones its reconcile. Otherwise
        returns None.
        """
        until, seen = self._delays.get(key, (0.0, -1))
        left = until - self._monotonic() if seen == version else 0.0
        if left <= 0:
            self._requeued.discard(key)  # this reconcile may have used up that entry of the queue
            return None
        self._requeued.add(key)
        return Result(left, deferred=True)

    def set_reconcile_delay(self, key: str, version: int | str, seconds: float) -> None:
        self._delays[key] = (self._monotonic() + seconds, version)
        self._requeued.discard(key)

    def throttle_by_pod_count(self, key: str, version: int, count: int, *, more: bool = False) -> None:
        """Delays the key's next reconcile in proportion to the ``count`` of pods scanned.

        Pass ``more=True`` if pods remain to be created or deleted. There is no delay then.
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
        self._requeued.discard(key)

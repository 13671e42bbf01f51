"""The backoff between replacements of failed pods. If a node rejects a pod, or a taint evicts the pod
immediately, the replacement may fail in the same way. Without backoff, controllers would create and delete
pods in a tight loop.

Upstream has this backoff only for DaemonSets, and relies on client-side rate limits elsewhere. This project
has no such limits, so other workload controllers use the backoff too.
"""

from collections.abc import Iterable, Iterator
from typing import Final

from kube.api.types.core_v1 import ContainerStatus, Pod
from kube.apimachinery.time import to_seconds
from kube.base.backoff import Backoff
from kube.controllers.framework.interface import Now

REJECTED_BACKOFF: Final = Backoff(initial=1.0, cap=10.0)


def failed_before_running(pod: Pod) -> bool:
    """Returns whether the pod failed or was deleted before any of its containers ran."""
    is_over = pod.status.phase == "Failed" or pod.metadata.deletion_timestamp is not None
    return is_over and not any(map(_has_run, pod.status.container_statuses))


def _has_run(container: ContainerStatus) -> bool:
    state = container.state
    has_ended = state.terminated is not None and state.terminated.started_at is not None
    return has_ended or state.running is not None or container.restart_count > 0


def _creation_time(pod: Pod) -> float:
    created = pod.metadata.creation_timestamp
    return 0.0 if created is None else to_seconds(created)


def has_recently_rejected_pod(pods: Iterable[Pod], now: float) -> bool:
    """Returns whether a recently created pod failed or was deleted before any of its containers ran."""
    since = now - 2 * REJECTED_BACKOFF.cap
    return any(failed_before_running(pod) and _creation_time(pod) > since for pod in pods)


def shortest_delay(*waits: float | None) -> float | None:
    """Returns the shortest delay, ignoring None values. Returns None if all are None."""
    return min((each for each in waits if each is not None), default=None)


class ReplacementBackoff:
    """Applies a growing delay when a pod has to be replaced again and again.

    Each ``key`` (the pod's owner) has a separate delay per ``place`` (a node name or pod name).
    """

    def __init__(self, monotonic: Now, backoff: Backoff = REJECTED_BACKOFF) -> None:
        self._monotonic = monotonic
        self._backoff = backoff
        self._history: dict[str, dict[str, tuple[int, float]]] = {}

    def reserve_replacement_or_get_delay(self, key: str, place: str = "") -> float:
        """Returns the seconds until the pod may be replaced. If it may be replaced now, records the
        replacement and returns 0.
        """
        now, made = self._monotonic(), self._history.setdefault(key, {})
        count, last = made.get(place, (0, 0.0))
        if count and now - last > 2 * self._backoff.cap:
            count = 0
        left = last + self._backoff.delay(count - 1) - now if count else 0.0
        if left > 0:
            return left
        made[place] = (count + 1, now)
        return 0.0

    def was_recently_replaced(self, key: str, place: str = "") -> bool:
        """Returns whether a pod was replaced so recently that the backoff still applies. ``key`` identifies
        the pod's owner, and ``place`` is a node name or pod name.
        """
        made = self._history.get(key, {}).get(place)
        return made is not None and self._monotonic() - made[1] <= 2 * self._backoff.cap

    def __iter__(self) -> Iterator[str]:
        """Iterates over the keys that have recorded replacements."""
        return iter(self._history)

    def forget(self, key: str) -> None:
        self._history.pop(key, None)

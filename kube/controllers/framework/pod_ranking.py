"""Ranks pods for deletion when an owner has too many. Modelled on ActivePodsWithRanks in
pkg/controller/controller_utils.go, KEP-2255 (deletion cost) and KEP-2185 (logarithmic age comparison).
"""

import heapq
from collections import Counter
from collections.abc import Iterable, Sequence
from math import log2
from typing import Final

from kube.api.helpers.pods import deletion_cost, is_pod_active, is_pod_ready, pod_ready_since
from kube.api.types.core_v1 import Pod
from kube.apimachinery.time import Time, to_seconds

_PHASES: Final = frozendict({"Pending": 0, "Unknown": 1, "Running": 2})

Rank = tuple[bool, int, bool, int, int, int, int, int, str]


def log2_age(since: Time | None, now: float) -> int:
    """Returns the base-2 logarithm of the age in nanoseconds, rounded down, or -1 if there is no timestamp."""
    nanoseconds = 0.0 if since is None else (now - to_seconds(since)) * 1e9
    return int(log2(nanoseconds)) if nanoseconds > 0 else -1


def max_container_restarts(pod: Pod) -> int:
    status = pod.status
    return max(
        (each.restart_count for each in (*status.container_statuses, *status.init_container_statuses)),
        default=0,
    )


def deletion_rank(pod: Pod, neighbours: int, now: float) -> Rank:
    """Returns a sort key that puts the best pods to delete first. In order of priority, these are pods that
    are unscheduled, pending, not ready, cheap to delete, on a node with many related pods, recently ready,
    often restarted or recently created.
    """
    return (
        bool(pod.spec.node_name),
        _PHASES.get(pod.status.phase, 0),
        is_pod_ready(pod),
        deletion_cost(pod.metadata.annotations) or 0,
        -neighbours,
        log2_age(pod_ready_since(pod), now),
        -max_container_restarts(pod),
        log2_age(pod.metadata.creation_timestamp, now),
        pod.metadata.uid,
    )


def ages_relative_to_youngest_pod(doomed: Iterable[Pod], pods: Iterable[Pod], now: float) -> list[int]:
    """Returns the relative age of each ready pod in ``doomed``, the pods to delete.

    If the youngest ready pod in ``pods`` is 10 s old, a 30 s old pod gets 3.
    """

    def pod_age_seconds(pod: Pod) -> float:
        created = pod.metadata.creation_timestamp
        return 0.0 if created is None else now - to_seconds(created)

    youngest = max(min(map(pod_age_seconds, filter(is_pod_ready, pods)), default=0.0), 0.001)
    return [int(pod_age_seconds(pod) / youngest) for pod in doomed if is_pod_ready(pod)]


def pods_to_delete(pods: Sequence[Pod], related: Iterable[Pod], count: int, now: float) -> list[Pod]:
    """Selects ``count`` pods to delete, preferring pods on nodes that run many of the ``related`` pods."""
    if count >= len(pods):
        return list(pods)
    on_node = Counter(pod.spec.node_name for pod in related if is_pod_active(pod))
    return heapq.nsmallest(count, pods, key=lambda pod: deletion_rank(pod, on_node[pod.spec.node_name], now))

"""The backoff before a Job replaces a failed pod, which doubles from 10 s up to 10 min
(pkg/controller/job/backoff_utils.go).
"""

from collections.abc import Sequence
from typing import Final

from msgspec import Struct

from kube.api.helpers.pods import POD_READY
from kube.api.helpers.resources import is_restartable_init_container
from kube.api.types.core_v1 import Pod
from kube.apimachinery.meta.accessor import find_condition
from kube.apimachinery.time import elapsed_seconds, to_seconds
from kube.base.backoff import Backoff
from kube.controllers.job.indexes import index_failure_count, index_ignored_failure_count

BACKOFF: Final = Backoff(initial=10.0, cap=600.0)


def pod_finish_time(pod: Pod) -> float:
    """Returns when the pod's last container exited. Falls back to the time when it became unready, was
    deleted or was created.
    """
    ends = _container_finish_times(pod)
    if ends:
        return max(ends)
    ready = find_condition(pod.status.conditions, POD_READY)
    if ready is not None and ready.status == "False" and ready.last_transition_time is not None:
        return to_seconds(ready.last_transition_time)
    metadata = pod.metadata
    if metadata.deletion_timestamp is not None:
        return to_seconds(metadata.deletion_timestamp) - (metadata.deletion_grace_period_seconds or 0)
    return 0.0 if metadata.creation_timestamp is None else to_seconds(metadata.creation_timestamp)


def _container_finish_times(pod: Pod) -> list[float]:
    """Returns the exit times of the containers and sidecars, or an empty list unless all have exited."""
    ends = []
    sidecars = {each.name for each in pod.spec.init_containers if is_restartable_init_container(each)}
    of_sidecars = (each for each in pod.status.init_container_statuses if each.name in sidecars)
    for status in (*pod.status.container_statuses, *of_sidecars):
        terminated = status.state.terminated
        if terminated is None or terminated.finished_at is None:
            return []
        ends.append(to_seconds(terminated.finished_at))
    return ends


def remaining_backoff(failures: int, last: float, now: float) -> float:
    """Returns the remaining backoff in seconds after this many consecutive failures."""
    return max(0.0, BACKOFF.delay(failures - 1) - elapsed_seconds(last, now)) if failures else 0.0


def remaining_index_backoff(pod: Pod | None, now: float) -> float:
    """Returns the remaining backoff in seconds for an index, given its last failed pod."""
    if pod is None:
        return 0.0
    return remaining_backoff(
        index_failure_count(pod) + index_ignored_failure_count(pod) + 1, pod_finish_time(pod), now
    )


class BackoffRecord(Struct, frozen=True):
    """The number of failures since the last success, and the time of the last failure."""

    failures: int = 0
    last: float = 0.0

    def with_finished_pods(self, succeeded: Sequence[Pod], failed: Sequence[Pod]) -> BackoffRecord:
        ends = sorted(map(pod_finish_time, failed))
        if not succeeded:
            return BackoffRecord(self.failures + len(ends), ends[-1]) if ends else self
        last_success = max(map(pod_finish_time, succeeded))
        later = [end for end in ends if end > last_success]
        return BackoffRecord(len(later), later[-1]) if later else BackoffRecord()

    def remaining_seconds(self, now: float) -> float:
        return remaining_backoff(self.failures, self.last, now)

"""Decides which pods a Job creates or deletes next. Modelled on manageJob in pkg/controller/job/job_controller.go."""

from collections.abc import Sequence

from msgspec import Struct
from msgspec.structs import replace

from kube.api.helpers.pods import is_pod_terminating
from kube.api.types.batch_v1 import Job
from kube.api.types.core_v1 import Pod
from kube.controllers.framework.pod_control import BURST, pod_from_template
from kube.controllers.framework.pod_ranking import deletion_rank
from kube.controllers.job.backoff import remaining_index_backoff
from kube.controllers.job.indexes import (
    FAILURE_COUNT,
    IGNORED_FAILURE_COUNT,
    IndexSet,
    build_indexed_template,
    get_completion_index,
    get_completion_indexes,
    get_valid_completion_index,
    index_failure_count,
    index_ignored_failure_count,
    is_indexed_job,
    pod_prefix_with_index,
)
from kube.controllers.job.observation import (
    FINALIZER,
    ObservedJobState,
    has_tracking_finalizer,
    waits_for_pod_termination,
)
from kube.controllers.job.policies import match_pod_failure_policy


class JobActions(Struct, frozen=True):
    """The next actions for a Job. Pods are either created or deleted, never both."""

    create: tuple[Pod, ...] = ()
    delete: tuple[Pod, ...] = ()
    track: tuple[Pod, ...] = ()
    """Active pods that lost their tracking finalizer in a failed deletion, and need it back."""
    wait: float | None = None
    """The seconds until the Job is requeued."""

    @property
    def action(self) -> str:
        """The value of the ``action`` label in upstream's metrics."""
        if self.delete:
            return "pods_deleted"
        return "pods_created" if self.create or self.wait is not None else "tracking"


def desired_active_pod_count(seen: ObservedJobState) -> int:
    spec = seen.job.spec
    parallelism = 1 if spec.parallelism is None else spec.parallelism
    if spec.completions is None:
        return len(seen.active) if seen.succeeded > 0 else parallelism
    return max(0, min(parallelism, spec.completions - seen.succeeded))


def decide_pod_actions(seen: ObservedJobState, now: float) -> JobActions:
    if seen.job.spec.suspend:
        return JobActions(delete=tuple(_select_pods_to_remove(seen, len(seen.active), now)))
    wanted = desired_active_pod_count(seen)
    excess = _select_pods_to_remove(seen, max(0, len(seen.active) - wanted), now)[:BURST]
    if excess:
        return JobActions(delete=tuple(excess))
    held = seen.terminating if waits_for_pod_termination(seen.job) else 0
    missing = wanted - held - len(seen.active)
    decision = _plan_pod_creation(seen, min(missing, BURST), now) if missing > 0 else JobActions()
    track = tuple(pod for pod in seen.active if not has_tracking_finalizer(pod))
    return replace(decision, track=track) if track else decision


def _plan_pod_creation(seen: ObservedJobState, count: int, now: float) -> JobActions:
    job = seen.job
    per_index = job.spec.backoff_limit_per_index is not None
    wait = 0.0 if per_index else seen.backoff.remaining_seconds(now)
    if wait > 0:
        return JobActions(wait=wait)
    if not is_indexed_job(job):
        return JobActions(
            create=(_add_tracking_finalizer(pod_from_template(job.spec.template, job)),) * count
        )
    indexes = _first_pending_completion_indexes(seen, count)
    if per_index:
        waits = {index: remaining_index_backoff(seen.replaced.get(index), now) for index in indexes}
        indexes = [index for index in indexes if waits[index] <= 0]
        if not indexes and waits:
            return JobActions(wait=min(waits.values()))
    return JobActions(create=tuple(_build_indexed_pod(seen, index) for index in indexes))


def _first_pending_completion_indexes(seen: ObservedJobState, count: int) -> list[int]:
    """Returns the lowest indexes that are unfinished and have no pod."""
    taken = seen.succeeded_indexes.with_indexes(get_completion_indexes(seen.active))
    if waits_for_pod_termination(seen.job):
        taken = taken.with_indexes(
            get_completion_indexes(pod for pod in seen.pods if is_pod_terminating(pod))
        )
    taken = taken.union(seen.failed_indexes or IndexSet())
    return taken.lowest_missing_indexes(count, seen.job.spec.completions or 0)


def _add_tracking_finalizer(pod: Pod) -> Pod:
    finalizers = pod.metadata.finalizers
    if FINALIZER in finalizers:
        return pod
    return replace(pod, metadata=replace(pod.metadata, finalizers=(*finalizers, FINALIZER)))


def _build_indexed_pod(seen: ObservedJobState, index: int) -> Pod:
    job = seen.job
    pod = _add_tracking_finalizer(pod_from_template(build_indexed_template(job, index), job))
    annotations = pod.metadata.annotations
    if job.spec.backoff_limit_per_index is not None:
        annotations = {**annotations, **_failure_count_annotations(job, seen.replaced.get(index))}
    prefix = pod_prefix_with_index(job.metadata.name, index)
    return replace(pod, metadata=replace(pod.metadata, generate_name=prefix, annotations=annotations))


def _failure_count_annotations(job: Job, before: Pod | None) -> dict[str, str]:
    """Returns the annotations that tell a new pod how often its completion index has failed. ``before`` is
    the failed pod that it replaces, if any.
    """
    if before is None:
        return {FAILURE_COUNT: "0"}
    counts = match_pod_failure_policy(job, before).counts_as_failure
    found = {FAILURE_COUNT: str(index_failure_count(before) + counts)}
    ignored = index_ignored_failure_count(before) + (not counts)
    return {**found, IGNORED_FAILURE_COUNT: str(ignored)} if ignored else found


def _select_pods_to_remove(seen: ObservedJobState, at_least: int, now: float) -> list[Pod]:
    """Returns the active pods to delete. Pods with an invalid or duplicate completion index come first,
    followed by surplus pods.
    """
    if not at_least and not _has_invalid_or_duplicate_pod_index(seen):
        return []  # avoid sorting when there is nothing to delete
    removed: list[Pod] = []
    left: Sequence[Pod] = sorted(seen.active, key=lambda pod: deletion_rank(pod, 0, now))
    if is_indexed_job(seen.job):
        removed, left = _split_off_duplicate_index_pods(left, seen.job.spec.completions or 0)
    return removed + list(left[: max(0, at_least - len(removed))])


def _has_invalid_or_duplicate_pod_index(seen: ObservedJobState) -> bool:
    """Returns whether any active pod has an invalid or duplicate index."""
    if not is_indexed_job(seen.job):
        return False
    valid = {index for pod in seen.active if (index := get_valid_completion_index(seen.job, pod)) is not None}
    return len(valid) < len(seen.active)


def _split_off_duplicate_index_pods(ranked: Sequence[Pod], completions: int) -> tuple[list[Pod], list[Pod]]:
    """Splits the pods into those to remove and those to keep. Of the pods with the same completion index, the
    one that has progressed furthest is kept.
    """
    best = {
        index: pod
        for pod in ranked
        if (index := get_completion_index(pod)) is not None and index < completions
    }
    kept = {pod.metadata.uid for pod in best.values()}
    return (
        [pod for pod in ranked if pod.metadata.uid not in kept],
        [pod for pod in ranked if pod.metadata.uid in kept],
    )

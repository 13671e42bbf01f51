"""Decides which pods a Job creates or deletes next. Modelled on manageJob in pkg/controller/job/job_controller.go."""

from collections.abc import Sequence

from msgspec import Struct
from msgspec.structs import replace

from kube.api.helpers.pods import is_pod_terminating
from kube.api.types.batch_v1 import Job
from kube.api.types.core_v1 import Pod
from kube.controllers.framework.pod_control import BURST, pod_from_template
from kube.controllers.framework.pod_ranking import rank
from kube.controllers.job.backoff import remaining_of_index
from kube.controllers.job.indexes import (
    FAILURE_COUNT,
    IGNORED_COUNT,
    Indexes,
    failure_count,
    ignored_count,
    index_of,
    indexed_template,
    indexes_of,
    is_indexed,
    pod_prefix_with_index,
    valid_index,
)
from kube.controllers.job.observation import FINALIZER, Observation, is_tracked, replaces_failed_only
from kube.controllers.job.policies import judge


class Decision(Struct, frozen=True):
    """The next actions for a Job. At most one of ``create`` and ``delete`` is non-empty. ``wait`` is the
    seconds until the Job is requeued. ``track`` holds pods that need their finalizer back, because their
    deletion failed and they are now needed again.
    """

    create: tuple[Pod, ...] = ()
    delete: tuple[Pod, ...] = ()
    track: tuple[Pod, ...] = ()
    wait: float | None = None

    @property
    def action(self) -> str:
        """The value of the ``action`` label in upstream's metrics."""
        if self.delete:
            return "pods_deleted"
        return "pods_created" if self.create or self.wait is not None else "tracking"


def wanted_active(seen: Observation) -> int:
    spec = seen.job.spec
    parallelism = 1 if spec.parallelism is None else spec.parallelism
    if spec.completions is None:
        return len(seen.active) if seen.succeeded > 0 else parallelism
    return max(0, min(parallelism, spec.completions - seen.succeeded))


def decide(seen: Observation, now: float) -> Decision:
    if seen.job.spec.suspend:
        return Decision(delete=tuple(_removable(seen, len(seen.active), now)))
    wanted = wanted_active(seen)
    excess = _removable(seen, max(0, len(seen.active) - wanted), now)[:BURST]
    if excess:
        return Decision(delete=tuple(excess))
    held = seen.terminating if replaces_failed_only(seen.job) else 0
    missing = wanted - held - len(seen.active)
    decision = _create(seen, min(missing, BURST), now) if missing > 0 else Decision()
    track = tuple(pod for pod in seen.active if not is_tracked(pod))
    return replace(decision, track=track) if track else decision


def _create(seen: Observation, count: int, now: float) -> Decision:
    job = seen.job
    per_index = job.spec.backoff_limit_per_index is not None
    wait = 0.0 if per_index else seen.backoff.remaining(now)
    if wait > 0:
        return Decision(wait=wait)
    if not is_indexed(job):
        return Decision(create=(_tracked(pod_from_template(job.spec.template, job)),) * count)
    indexes = _pending(seen, count)
    if per_index:
        waits = {index: remaining_of_index(seen.replaced.get(index), now) for index in indexes}
        indexes = [index for index in indexes if waits[index] <= 0]
        if not indexes and waits:
            return Decision(wait=min(waits.values()))
    return Decision(create=tuple(_indexed_pod(seen, index) for index in indexes))


def _pending(seen: Observation, count: int) -> list[int]:
    """Returns the lowest indexes that are unfinished and have no pod."""
    taken = seen.succeeded_indexes.with_indexes(indexes_of(seen.active))
    if replaces_failed_only(seen.job):
        taken = taken.with_indexes(indexes_of(pod for pod in seen.pods if is_pod_terminating(pod)))
    taken = taken.union(seen.failed_indexes or Indexes())
    return taken.free(count, seen.job.spec.completions or 0)


def _tracked(pod: Pod) -> Pod:
    finalizers = pod.metadata.finalizers
    if FINALIZER in finalizers:
        return pod
    return replace(pod, metadata=replace(pod.metadata, finalizers=(*finalizers, FINALIZER)))


def _indexed_pod(seen: Observation, index: int) -> Pod:
    job = seen.job
    pod = _tracked(pod_from_template(indexed_template(job, index), job))
    annotations = pod.metadata.annotations
    if job.spec.backoff_limit_per_index is not None:
        annotations = {**annotations, **_failure_counts(job, seen.replaced.get(index))}
    prefix = pod_prefix_with_index(job.metadata.name, index)
    return replace(pod, metadata=replace(pod.metadata, generate_name=prefix, annotations=annotations))


def _failure_counts(job: Job, before: Pod | None) -> dict[str, str]:
    """Returns the failure count annotations for an index's next pod, including the failure of the previous
    pod ``before``.
    """
    if before is None:
        return {FAILURE_COUNT: "0"}
    counts = judge(job, before).counts
    found = {FAILURE_COUNT: str(failure_count(before) + counts)}
    ignored = ignored_count(before) + (not counts)
    return {**found, IGNORED_COUNT: str(ignored)} if ignored else found


def _removable(seen: Observation, at_least: int, now: float) -> list[Pod]:
    """Returns the active pods to delete, starting with invalid or duplicate indexes and then the surplus."""
    if not at_least and not _has_duplicates(seen):
        return []  # the common case needs no ranking
    removed: list[Pod] = []
    left: Sequence[Pod] = sorted(seen.active, key=lambda pod: rank(pod, 0, now))
    if is_indexed(seen.job):
        removed, left = _split_duplicates(left, seen.job.spec.completions or 0)
    return removed + list(left[: max(0, at_least - len(removed))])


def _has_duplicates(seen: Observation) -> bool:
    """Returns whether any active pod has an invalid or duplicate index."""
    if not is_indexed(seen.job):
        return False
    valid = {index for pod in seen.active if (index := valid_index(seen.job, pod)) is not None}
    return len(valid) < len(seen.active)


def _split_duplicates(ranked: Sequence[Pod], completions: int) -> tuple[list[Pod], list[Pod]]:
    """Returns the pods to remove and the pods to keep. For each index, the most advanced pod is kept."""
    best = {index: pod for pod in ranked if (index := index_of(pod)) is not None and index < completions}
    kept = {pod.metadata.uid for pod in best.values()}
    return (
        [pod for pod in ranked if pod.metadata.uid not in kept],
        [pod for pod in ranked if pod.metadata.uid in kept],
    )

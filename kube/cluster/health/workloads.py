"""Judges a workload together with its pods."""

from collections.abc import Collection, Mapping
from math import inf
from typing import Any, Final, NamedTuple

from kube.api.helpers.pods import is_pod_ready, is_pod_terminal
from kube.api.helpers.simulated_exits import NEVER_EXITS
from kube.api.readiness import ROLLOUT_KINDS
from kube.api.types.core_v1 import Pod, PodTemplateSpec
from kube.apimachinery.meta.accessor import controller_of, has_condition, is_controlled_by
from kube.cluster.health import rules
from kube.cluster.health.index import ObjectIndex, TopWorkload, identify
from kube.cluster.health.rules import Trouble
from kube.health.ledger import (
    DEADLINE_SECONDS,
    GRACE_SECONDS,
    HUNG_SECONDS,
    RECENT_SECONDS,
    START_SECONDS,
    HealthEntry,
    WaitTracker,
)

_APPLY_SECONDS: Final = 2.0
"""A pod's Secret may come a moment later from the same manifests."""
_LOST_READINESS: Final = Trouble("it is no longer ready")


class TroubledPod(NamedTuple):
    """One pod of a workload that needs an explanation."""

    pod: Pod
    entry: HealthEntry
    detail: str = ""
    """Its short description in the workload's entry."""
    seconds: float = 0.0


class LostReadiness(NamedTuple):
    """A workload's failure, which outlasts the deletion of the pod that showed it."""

    pod_name: str
    template: PodTemplateSpec
    seen_at: float


class ReviewContext(NamedTuple):
    """What the objects do not show. The mappings are by the UID of a workload."""

    waits: WaitTracker
    autoscales: bool
    has_failing_webhook: bool
    failed_nodes: Collection[str]
    controller_errors: Mapping[str, str]
    lost_readiness: Mapping[str, LostReadiness]
    """What the previous review returned."""


class WorkloadOutcome(NamedTuple):
    troubled_pods: list[TroubledPod]
    lost_readiness: LostReadiness | None
    is_starting: bool
    """Whether its autoscaler and its owners may still wait for it."""


def judge_workload(
    index: ObjectIndex,
    context: ReviewContext,
    workload: TopWorkload,
    troubles: list[tuple[Trouble, Pod]],
    entry: HealthEntry,
) -> WorkloadOutcome:
    """``troubles`` has the results of ``find_pod_trouble``. Pods come first, because a rollout's verdict uses theirs."""
    top, pods = workload.top, workload.pods
    troubled = _judge_worst_pod(troubles, pods, entry)
    if context.failed_nodes:
        for pod in pods:
            # The pods of a dead node stay Ready until the node lifecycle controller notices it.
            if pod.spec.node_name in context.failed_nodes and pod.status.phase == "Running":
                detail = f"pod {pod.metadata.name} is on the unhealthy node {pod.spec.node_name}"
                entry.record("not checked", f"{detail}, so its status may be out of date")
                break
    lost = None
    for trouble, pod in troubles:
        if trouble is _LOST_READINESS and top.kind in ROLLOUT_KINDS:
            lost = LostReadiness(pod.metadata.name, top.spec.template, index.now)

    error = context.controller_errors.get(top.metadata.uid)
    if top.metadata.deletion_timestamp:
        entry.record("healthy", "it is being deleted")
    elif error and context.has_failing_webhook:
        entry.record_failure("its changes are refused", is_current=True, is_symptom=True)
    elif top.kind in ROLLOUT_KINDS:
        lost = lost or _judge_replacements(
            workload, context.lost_readiness.get(top.metadata.uid), index.now, entry
        )
        _judge_rollout(index, context.waits, top, pods, entry)
    else:
        failed = (
            _judge_bare_pod(top, entry)
            if top.kind == "Pod"
            else _judge_jobs(index, context.waits, workload, entry)
        )
        troubled += (TroubledPod(each, entry) for each in failed)
    if error:
        entry.record("not checked", "it is being retried")
        entry.notes.append(f"its controller fails for {error}")

    is_starting = bool(troubles) and all(each.seconds < each.limit for each, _ in troubles)
    ready = next(filter(is_pod_ready, pods), None)
    is_newly_ready = ready is not None and rules.measure_readiness_age(ready, index.now) < HUNG_SECONDS
    return WorkloadOutcome(troubled, lost, is_starting or is_newly_ready)


def find_pod_trouble(index: ObjectIndex, context: ReviewContext, top: Any, pod: Pod) -> Trouble | None:
    now = index.now
    if pod.metadata.deletion_timestamp:
        return rules.find_stuck_deletion(pod, now)
    if is_pod_terminal(pod) or (pod.spec.node_name in context.failed_nodes and pod.status.phase == "Running"):
        return None
    if pod.metadata.namespace in index.deleted_namespaces:
        return None  # its ConfigMaps and Secrets may have gone first
    trouble = rules.find_container_trouble(pod, now, index.started_at)
    if trouble is not None:
        return trouble._replace(seconds=GRACE_SECONDS)  # it is worth an explanation at once
    if is_pod_ready(pod):
        return None
    if rules.has_lost_readiness(pod, now):
        return _LOST_READINESS
    seconds = min(rules.measure_readiness_age(pod, now), now - index.started_at)
    if pod.status.phase == "Pending":
        for kind, name in rules.iter_required_objects(pod):
            if (kind, pod.metadata.namespace, name) not in index.volume_sources:
                return Trouble(f"the {kind} {name} does not exist", seconds, _APPLY_SECONDS)
    deadline = rules.compute_start_deadline(pod, top)
    if pod.spec.node_name:
        return Trouble("it is not ready", seconds, deadline)
    if rules.is_newly_ungated(pod):
        # No timestamp says when the last gate was removed.
        seconds = context.waits.measure(("ungated", pod.metadata.uid), done=0, waiting=1)
    if pod.spec.scheduling_gates:
        limit = deadline
    elif context.autoscales:
        limit = deadline if index.namespaces_freeing_room else min(deadline, DEADLINE_SECONDS)
    else:
        limit = deadline if index.namespaces_freeing_room and index.fits_empty_node(pod) else START_SECONDS
    return Trouble("it is not scheduled", seconds, limit)


def _judge_worst_pod(
    troubles: list[tuple[Trouble, Pod]], pods: list[Pod], entry: HealthEntry
) -> list[TroubledPod]:
    if not troubles:
        return []
    trouble, pod = max(troubles, key=lambda each: (each[0].seconds >= each[0].limit, each[0].seconds))
    is_failure = trouble.seconds >= trouble.limit
    is_new = not is_failure and trouble.seconds < GRACE_SECONDS
    if is_new and any(map(is_pod_ready, pods)):
        return []  # the others serve while it starts
    detail = f"pod {pod.metadata.name}: {trouble.detail}"
    entry.record_failure(detail, is_current=is_failure)
    return [] if is_new else [TroubledPod(pod, entry, detail, trouble.seconds)]


def _judge_replacements(
    workload: TopWorkload, lost: LostReadiness | None, now: float, entry: HealthEntry
) -> LostReadiness | None:
    """Deleting a pod that has lost its readiness repairs nothing until its replacement is ready."""
    if lost is None or lost.template != workload.top.spec.template:
        return None
    ready, wanted = rules.count_replicas(workload.top, workload.pods)
    # After a long gap between checks, the workload may have recovered unseen.
    if ready >= wanted or now - lost.seen_at > RECENT_SECONDS + GRACE_SECONDS:
        return None
    entry.record("unhealthy", f"it has not recovered since pod {lost.pod_name} lost its readiness")
    return lost._replace(seen_at=now)


def _judge_rollout(
    index: ObjectIndex, waits: WaitTracker, top: Any, pods: list[Pod], entry: HealthEntry
) -> None:
    meta = top.metadata
    for trouble in rules.iter_bad_conditions(top, index.now):
        entry.record_trouble(*trouble)
    stalled = waits.measure((meta.uid, meta.resource_version), done=0, waiting=1)
    rules.judge_rollout(top, pods, index.now, stalled, entry)
    if getattr(top.spec, "replicas", None) == 0:
        autoscaler = index.autoscalers.get(identify(top))
        if autoscaler is None:
            entry.record("not checked", "it is scaled to zero")
        elif not has_condition(autoscaler.status.conditions, "ScalingActive"):
            detail = f"it is scaled to zero, and its autoscaler {autoscaler.metadata.name} is not active"
            entry.record("not checked", f"{detail}. Setting replicas to 0 turns an autoscaler off")


def _judge_bare_pod(pod: Pod, entry: HealthEntry) -> list[Pod]:
    """Returns the pod if it has failed for good."""
    detail = f"its phase is {pod.status.phase}"
    if pod.status.phase != "Failed":
        entry.record("healthy", detail)
    elif controller_of(pod.metadata):
        entry.record("not checked", f"{detail}, and its controller may replace it")
    elif "batch.kubernetes.io/controller-uid" in pod.metadata.labels:
        entry.record("healthy", f"{detail}, but its Job was deleted without propagation to its pods")
    else:
        entry.record("unhealthy", detail)
        return [pod]
    return []


def _judge_jobs(
    index: ObjectIndex, waits: WaitTracker, workload: TopWorkload, entry: HealthEntry
) -> list[Pod]:
    """A CronJob is judged by its last finished Job, and by those that still run. Returns a failed pod of each."""
    top, pods, jobs = workload.top, workload.pods, workload.jobs
    if top.spec.suspend:
        entry.record("not checked", "it is suspended")
        return []
    if not jobs and not top.status.last_successful_time:
        entry.record("not checked", "it has not run yet")
    elif not jobs:
        entry.record("not checked", "it keeps no finished Jobs")
    found = []
    for job in sorted(jobs, key=lambda each: each.metadata.creation_timestamp, reverse=True):
        if has_condition(job.status.conditions, "Complete"):
            entry.record("healthy", "it has completed")
            break
        failed = [each for each in pods if each.status.phase == "Failed" and is_controlled_by(each, job)]
        if failed:
            found.append(failed[-1])
            keeps_failing = job.status.failed >= rules.JOB_ATTEMPTS and not job.status.succeeded
            entry.record_failure(f"{len(failed)} of its pods have failed", is_current=keeps_failing)
        if trouble := next(rules.iter_bad_conditions(job, index.now), None):
            entry.record_trouble(*trouble)
            break
        if any(
            has_condition(each.status.conditions, NEVER_EXITS) for each in pods if not is_pod_terminal(each)
        ):
            entry.record("not checked", "it never ends, because nothing says how its simulated pod exits")
        elif job.status.active or job.status.succeeded or job.status.failed:
            entry.record("healthy", "it runs")
        else:
            stalled = waits.measure((job.metadata.uid, job.metadata.resource_version), done=0, waiting=1)
            # A quota refuses its pods until others end.
            namespace = job.metadata.namespace
            is_queued = (
                namespace in index.namespaces_with_quotas and namespace in index.namespaces_freeing_room
            )
            entry.record_trouble("it has no pod", stalled, inf if is_queued else START_SECONDS)
    return found

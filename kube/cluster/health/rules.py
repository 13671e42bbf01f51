"""Judges pods, workloads, nodes and other objects by their status. ``now`` is always a Unix timestamp."""

from collections.abc import Iterator, Sequence
from math import inf
from typing import Any, Final, NamedTuple

from msgspec import to_builtins

from kube.api.broken_pods import find_broken_containers
from kube.api.helpers.node_affinity import matches_node_selector_and_affinity
from kube.api.helpers.pods import is_pod_ready, is_pod_terminal
from kube.api.helpers.resources import pod_requests, to_amounts
from kube.api.helpers.taints import find_untolerated_taint
from kube.api.readiness import HEALTH_CONDITIONS, ROLLOUT_KINDS, count_outdated_pods, is_ready
from kube.api.types.coordination_v1 import Lease
from kube.api.types.core_v1 import ContainerStatus, Node, Pod
from kube.apimachinery.meta.accessor import find_condition
from kube.apimachinery.time import to_seconds
from kube.health.ledger import (
    BACKLOG_SECONDS,
    DEADLINE_SECONDS,
    HUNG_SECONDS,
    RECENT_SECONDS,
    RECOVERY_SECONDS,
    START_SECONDS,
    HealthEntry,
    Status,
)

WORKLOAD_KINDS: Final = (*ROLLOUT_KINDS, "Job", "CronJob")
JOB_ATTEMPTS: Final = 3
"""A Job is meant to be retried, so it keeps failing only after this many failures."""
_MUST_BE_TRUE: Final = (*HEALTH_CONDITIONS, "AbleToScale", "ScalingActive", "Progressing")
_MUST_BE_FALSE: Final = (
    "Failed",
    "ReplicaFailure",
    "Degraded",
    "Stalled",
    "NetworkUnavailable",
    "MemoryPressure",
    "DiskPressure",
    "PIDPressure",
)


class Trouble(NamedTuple):
    """The arguments of ``HealthEntry.record_trouble``. By default, the trouble is a failure at once."""

    detail: str
    seconds: float = 0.0
    limit: float = 0.0
    is_symptom: bool = False


def measure_age(timestamp: Any, now: float) -> float:
    return max(0.0, now - to_seconds(timestamp)) if timestamp else 0.0


def find_container_trouble(pod: Pod, now: float, started_at: float) -> Trouble | None:
    """``started_at`` is the cluster's start, which restarts the containers of its previous run."""
    troubles = []
    broken = find_broken_containers(pod)
    for each in (*pod.status.init_container_statuses, *pod.status.container_statuses):
        is_retried = pod.spec.restart_policy == "OnFailure" and each.restart_count + 1 < JOB_ATTEMPTS
        waiting = each.state.waiting
        is_expected = is_retried or _has_recycled_itself(pod, each)
        if waiting is not None and each in broken:  # one that has only just exited is judged by its restarts
            limit = inf if is_expected and waiting.reason == "CrashLoopBackOff" else 0.0
            troubles.append(Trouble(f"the container {each.name} is in {waiting.reason}", limit=limit))
        elif trouble := _find_restart(each, now, started_at):
            troubles.append(trouble._replace(limit=inf) if is_expected else trouble)
    return min(troubles, key=lambda each: each.limit, default=None)


def _has_recycled_itself(pod: Pod, status: ContainerStatus) -> bool:
    """Returns whether a container has worked for a while, and then exited with 0 of its own accord."""
    end = status.state.terminated or status.last_state.terminated
    if end is None or end.exit_code or not (end.started_at and end.finished_at):
        return False
    # A server that is stopped for a failed probe often exits with 0 too, and its status looks the same.
    containers = (*pod.spec.init_containers, *pod.spec.containers)
    if any(each.liveness_probe or each.startup_probe for each in containers if each.name == status.name):
        return False
    return to_seconds(end.finished_at) - to_seconds(end.started_at) >= RECOVERY_SECONDS


def _find_restart(status: ContainerStatus, now: float, started_at: float) -> Trouble | None:
    """A container that has exited three times keeps failing until it has outlived its previous run."""
    end, state = status.last_state.terminated, status.state
    if end is None or not (end.started_at and end.finished_at) or end.reason == "ContainerStatusUnknown":
        return None
    if to_seconds(end.started_at) < int(started_at) or (state.terminated and not state.terminated.exit_code):
        return None
    lifetime = to_seconds(end.finished_at) - to_seconds(end.started_at)
    uptime = measure_age(state.running.started_at, now) if state.running else 0.0
    detail = f"the container {status.name} has restarted after the exit code {end.exit_code}"
    recovery = RECOVERY_SECONDS + (lifetime if status.restart_count > 2 else 0.0)
    if status.restart_count > 1 and lifetime < DEADLINE_SECONDS and uptime < recovery:
        return Trouble(detail)
    return Trouble(detail, limit=inf) if uptime < RECOVERY_SECONDS else None


def measure_readiness_age(pod: Pod, now: float) -> float:
    """Returns for how long a pod has been ready, or not ready."""
    ready = find_condition(pod.status.conditions, "Ready")
    return measure_age((ready and ready.last_transition_time) or pod.metadata.creation_timestamp, now)


def has_lost_readiness(pod: Pod, now: float) -> bool:
    """Returns whether the running containers of a pod that is not ready have been ready before."""
    initialized = find_condition(pod.status.conditions, "Initialized")
    starts = [each.state.running.started_at for each in pod.status.container_statuses if each.state.running]
    if initialized is None or not starts:
        return False
    # The first status sets both conditions. Timestamps have whole seconds, so one second proves nothing.
    seconds = measure_readiness_age(pod, now)
    return all(measure_age(each, now) > seconds + 1 for each in (*starts, initialized.last_transition_time))


def is_newly_ungated(pod: Pod) -> bool:
    """Returns whether a pod's scheduling gates are gone, but no scheduler has tried to place it yet."""
    scheduled = find_condition(pod.status.conditions, "PodScheduled")
    return not pod.spec.scheduling_gates and scheduled is not None and scheduled.reason == "SchedulingGated"


def compute_start_deadline(pod: Pod, workload: Any) -> float:
    if workload.kind == "Deployment":
        return float(workload.spec.progress_deadline_seconds or DEADLINE_SECONDS)
    if pod.spec.restart_policy != "Always":
        return inf  # it is meant to end, and Kubernetes enforces its activeDeadlineSeconds
    probes = [
        probe for each in pod.spec.containers for probe in (each.startup_probe, each.readiness_probe) if probe
    ]
    delays = [each.initial_delay_seconds + each.period_seconds * each.failure_threshold for each in probes]
    return max(DEADLINE_SECONDS, sum(delays))


def will_free_room(pod: Pod, now: float) -> bool:
    """Returns whether a pod holds resources only for a while, or has just released them."""
    if is_pod_terminal(pod):
        # The controller of Jobs backs off for up to a minute before it uses a quota that has become free.
        return measure_readiness_age(pod, now) < RECENT_SECONDS + START_SECONDS
    is_ending = pod.spec.restart_policy != "Always" or pod.metadata.deletion_timestamp is not None
    return is_ending and bool(pod.spec.node_name)


def fits_empty_node(pod: Pod, nodes: Sequence[Node]) -> bool:
    requests = pod_requests(pod)
    for node in nodes:
        if find_untolerated_taint(node.spec.taints, pod.spec.tolerations, ("NoSchedule", "NoExecute")):
            continue
        allocatable = to_amounts(node.status.allocatable)
        has_room = all(amount <= allocatable.get(name, 0) for name, amount in requests.items())
        if has_room and matches_node_selector_and_affinity(pod.spec, node):
            return True
    return False


def iter_required_objects(pod: Pod) -> Iterator[tuple[str, str]]:
    """Yields the kind and the name of each object without which a volume can't be mounted."""
    containers = (*pod.spec.init_containers, *pod.spec.containers)
    mounted = {mount.name for each in containers for mount in each.volume_mounts}
    for volume in pod.spec.volumes:
        if volume.name not in mounted:
            continue
        if volume.persistent_volume_claim is not None:
            yield "PersistentVolumeClaim", volume.persistent_volume_claim.claim_name
        if volume.secret is not None and not volume.secret.optional:
            yield "Secret", volume.secret.secret_name
        if volume.config_map is not None and not volume.config_map.optional:
            yield "ConfigMap", volume.config_map.name
        if not volume.projected:
            continue
        for source in volume.projected.sources:
            if source.secret is not None and not source.secret.optional:
                yield "Secret", source.secret.name


def find_stuck_deletion(obj: Any, now: float, *, has_ending_pods: bool = False) -> Trouble | None:
    """A pod's deletionTimestamp is the end of its grace period. Other objects may have to wait for pods."""
    seconds = measure_age(obj.metadata.deletion_timestamp, now)
    if seconds < BACKLOG_SECONDS:
        return None
    detail = f"its deletion has been waiting for {seconds:.0f} s"
    if obj.metadata.finalizers:
        detail += f" for the finalizer {', '.join(obj.metadata.finalizers)}"
    if obj.kind in ("Namespace", "PersistentVolumeClaim") or "foregroundDeletion" in obj.metadata.finalizers:
        return Trouble(detail, seconds, inf if has_ending_pods else RECENT_SECONDS)
    return Trouble(detail, seconds, HUNG_SECONDS)


def list_conditions(obj: Any) -> list[dict[str, Any]]:
    """Returns the conditions as JSON. The status of a custom resource can have any shape."""
    status = getattr(obj, "status", None)
    found = (
        status.get("conditions")
        if isinstance(status, dict)
        else to_builtins(getattr(status, "conditions", ()), enc_hook=str)
    )
    return [each for each in found if isinstance(each, dict)] if isinstance(found, list | tuple) else []


def iter_bad_conditions(obj: Any, now: float, *, is_starting: bool = False) -> Iterator[Trouble]:
    """``is_starting`` says that the object waits for pods that are still within their deadline."""
    conditions = list_conditions(obj)
    is_starting |= obj.kind != "Deployment" and any(
        each.get("type") in ("Progressing", "Reconciling") and each.get("status") == "True"
        for each in conditions
    )
    for each in conditions:
        kind, status = each.get("type"), each.get("status")
        if kind == "Progressing" and (obj.kind, status) != ("Deployment", "False"):
            continue  # Unknown means paused, and for many operators False means that the work is done
        if (kind, obj.kind) == ("Available", "Deployment") or each.get("reason") == "ScalingDisabled":
            continue  # the pods are judged instead
        is_failure = kind in _MUST_BE_FALSE and status == "True"
        if is_failure or (kind in _MUST_BE_TRUE and status != "True"):
            reason = each.get("message") or each.get("reason") or "no reason is given"
            detail = f"its condition {kind} is {status}: {reason}"
            try:
                seconds = measure_age(each.get("lastTransitionTime") or obj.metadata.creation_timestamp, now)
            except TypeError, ValueError:
                seconds = measure_age(obj.metadata.creation_timestamp, now)
            limit = START_SECONDS
            if kind in ("Failed", "Progressing"):
                limit = 0.0
            elif obj.kind == "Deployment" and 0 < obj.status.updated_replicas < obj.status.replicas:
                limit = inf  # a quota may refuse the surge of a rollout, which has its own deadline
            elif is_starting and not is_failure:
                limit = DEADLINE_SECONDS
            elif each.get("reason") == "FailedGetResourceMetric":
                limit = RECENT_SECONDS  # an autoscaler has no metrics for new pods until its next passes
            yield Trouble(detail, seconds, limit)


def count_replicas(workload: Any, pods: Sequence[Pod]) -> tuple[int, int]:
    """Returns how many pods are ready, and how many are wanted."""
    is_daemon = workload.kind == "DaemonSet"
    wanted = workload.status.desired_number_scheduled if is_daemon else workload.spec.replicas
    return sum(is_pod_ready(each) and not each.metadata.deletion_timestamp for each in pods), wanted


def judge_rollout(
    workload: Any, pods: Sequence[Pod], now: float, stalled_seconds: float, entry: HealthEntry
) -> None:
    """``stalled_seconds`` is the time for which the workload has not changed."""
    is_daemon = workload.kind == "DaemonSet"
    ready, wanted = count_replicas(workload, pods)
    detail = f"{ready} of {wanted} pods are ready"
    existing = workload.status.current_number_scheduled if is_daemon else workload.status.replicas
    prefix = "its rollout is unfinished, and " if count_outdated_pods(workload, existing) else ""
    if is_daemon and not wanted:
        entry.record("not checked", "no node matches it")
    elif is_ready(workload):
        entry.record("healthy", detail)
    elif getattr(workload.spec, "paused", False):
        entry.record("not checked", f"its rollout is paused, and {detail}")
    elif (
        ready
        and not entry.details
        and any(measure_age(each.metadata.creation_timestamp, now) < START_SECONDS for each in pods)
    ):
        entry.record("healthy", f"its rollout advances, and {detail}")
    elif entry.details or any(each.metadata.deletion_timestamp for each in pods):
        status: Status = "unhealthy" if entry.status == "unhealthy" else "not checked"
        entry.record(status, prefix + detail)
    else:
        limit = START_SECONDS + (workload.spec.min_ready_seconds or 0)
        entry.record_trouble(prefix + detail, stalled_seconds, limit)


def iter_node_troubles(node: Node, lease: Lease | None, now: float, started_at: float) -> Iterator[Trouble]:
    if not node.status.conditions:
        yield Trouble(
            "it has reported no status", measure_age(node.metadata.creation_timestamp, now), START_SECONDS
        )
    is_new = min(measure_age(node.metadata.creation_timestamp, now), now - started_at) < START_SECONDS
    for trouble in iter_bad_conditions(node, now):
        yield trouble if is_new else Trouble(trouble.detail)
    if lease is not None and lease.spec.lease_duration_seconds:
        # A kubelet renews its Lease four times in its duration. The Node stays Ready for much longer.
        seconds = min(measure_age(lease.spec.renew_time, now), now - started_at)
        if seconds > lease.spec.lease_duration_seconds / 2:
            yield Trouble(f"its kubelet has sent no heartbeat for {seconds:.0f} s", is_symptom=True)

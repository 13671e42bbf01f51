"""Judges pods, workloads, nodes and other objects by their status. ``now`` is always a Unix timestamp."""

from collections.abc import Iterator, Sequence
from typing import Any, Final, NamedTuple

from msgspec import to_builtins

from kube.api.helpers.pods import is_pod_ready
from kube.api.readiness import HEALTH_CONDITIONS, is_ready
from kube.api.types.coordination_v1 import Lease
from kube.api.types.core_v1 import ContainerStateTerminated, Node, Pod
from kube.apimachinery.meta.accessor import controller_of, find_condition
from kube.apimachinery.time import to_seconds
from kube.health.ledger import BACKLOG_SECONDS, HUNG_SECONDS, RECENT_SECONDS, START_SECONDS, Entry, Status

_STARTING_REASONS: Final = ("", "ContainerCreating", "PodInitializing")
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
    """The arguments of ``Entry.record_trouble``. By default, the trouble is a failure at once."""

    detail: str
    seconds: float = 0.0
    limit: float = 0.0


def measure_age(timestamp: Any, now: float) -> float:
    return max(0.0, now - to_seconds(timestamp)) if timestamp else 0.0


def find_pod_trouble(pod: Pod, now: float, started_at: float) -> Trouble | None:
    """``started_at`` is the cluster's start, which restarts the containers of its previous run."""
    status = pod.status
    if pod.metadata.deletion_timestamp:
        return find_stuck_deletion(pod, now)
    if status.phase == "Failed":  # a controller replaces the pod, or fails itself
        return None if controller_of(pod.metadata) else Trouble("it has failed")
    if status.phase == "Succeeded":
        return None
    for each in (*status.init_container_statuses, *status.container_statuses):
        if each.state.waiting is not None and each.state.waiting.reason not in _STARTING_REASONS:
            return Trouble(f"the container {each.name} is in {each.state.waiting.reason}")
        end = each.last_state.terminated
        if end is not None and _is_recent_exit(end, now, started_at):
            return Trouble(f"the container {each.name} has restarted after the exit code {end.exit_code}")
    if is_pod_ready(pod):
        return None
    ready = find_condition(status.conditions, "Ready")
    seconds = measure_age((ready and ready.last_transition_time) or pod.metadata.creation_timestamp, now)
    return Trouble(
        "it is not ready", min(seconds, now - started_at), _compute_start_allowance(pod, now, seconds)
    )


def _is_recent_exit(end: ContainerStateTerminated, now: float, started_at: float) -> bool:
    if not (end.started_at and end.finished_at) or end.reason == "ContainerStatusUnknown":
        return False
    return (
        to_seconds(end.started_at) >= int(started_at) and measure_age(end.finished_at, now) < RECENT_SECONDS
    )


def _compute_start_allowance(pod: Pod, now: float, unready_seconds: float) -> float:
    starts = [each.state.running.started_at for each in pod.status.container_statuses if each.state.running]
    if not starts:
        return START_SECONDS
    if all(measure_age(each, now) > unready_seconds + START_SECONDS for each in starts):
        return 0.0  # these containers have been ready before; the margin allows for a late first status
    delays = []
    for container in pod.spec.containers:
        delay = 0
        if (probe := container.startup_probe) is not None:
            delay += probe.initial_delay_seconds + probe.period_seconds * probe.failure_threshold
        if (probe := container.readiness_probe) is not None:
            delay += probe.initial_delay_seconds + probe.period_seconds * (probe.success_threshold - 1)
        delays.append(delay)
    return START_SECONDS + max(delays)


def find_stuck_deletion(obj: Any, now: float) -> Trouble | None:
    """A pod's deletionTimestamp is the end of its grace period. Other objects may have to wait for pods."""
    seconds = measure_age(obj.metadata.deletion_timestamp, now)
    if seconds < BACKLOG_SECONDS:
        return None
    detail = f"its deletion has been waiting for {seconds:.0f} s"
    if obj.metadata.finalizers:
        detail += f" for the finalizer {', '.join(obj.metadata.finalizers)}"
    waits_for_pods = (
        obj.kind in ("Namespace", "PersistentVolumeClaim") or "foregroundDeletion" in obj.metadata.finalizers
    )
    return Trouble(detail, seconds, RECENT_SECONDS if waits_for_pods else HUNG_SECONDS)


def list_conditions(obj: Any) -> list[dict[str, Any]]:
    """Returns the conditions as JSON. The status of a custom resource can have any shape."""
    status = getattr(obj, "status", None)
    found = (
        status.get("conditions")
        if isinstance(status, dict)
        else to_builtins(getattr(status, "conditions", ()), enc_hook=str)
    )
    return [each for each in found if isinstance(each, dict)] if isinstance(found, list | tuple) else []


def iter_bad_conditions(obj: Any, now: float) -> Iterator[Trouble]:
    for each in list_conditions(obj):
        kind, status = each.get("type"), each.get("status")
        if kind == "Progressing" and obj.kind != "Deployment":
            continue  # for many operators, False means that the work is done
        if (kind, obj.kind) == ("Available", "Deployment") or each.get("reason") == "ScalingDisabled":
            continue  # the pods are judged instead
        is_failure = kind in _MUST_BE_FALSE and status == "True"
        if is_failure or (kind in _MUST_BE_TRUE and status != "True"):
            reason = each.get("message") or each.get("reason") or "no reason is given"
            detail = f"its condition {kind} is {status}: {reason}"
            try:
                seconds = measure_age(each.get("lastTransitionTime") or obj.metadata.creation_timestamp, now)
            except (TypeError, ValueError):
                seconds = measure_age(obj.metadata.creation_timestamp, now)
            # An autoscaler has no metrics for new pods until its next passes.
            limit = RECENT_SECONDS if each.get("reason") == "FailedGetResourceMetric" else START_SECONDS
            yield Trouble(detail, seconds, 0.0 if kind == "Failed" else limit)


def judge_rollout(
    workload: Any, pods: Sequence[Pod], now: float, stalled_seconds: float, entry: Entry
) -> None:
    """``stalled_seconds`` is the time for which the workload has not changed."""
    is_daemon = workload.kind == "DaemonSet"
    wanted = workload.status.desired_number_scheduled if is_daemon else workload.spec.replicas
    ready = sum(is_pod_ready(each) and not each.metadata.deletion_timestamp for each in pods)
    detail = f"{ready} of {wanted} pods are ready"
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
        entry.record(status, f"its rollout is unfinished, and {detail}")
    else:
        limit = START_SECONDS + (workload.spec.min_ready_seconds or 0)
        entry.record_trouble(f"its rollout is unfinished, and {detail}", stalled_seconds, limit)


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
            yield Trouble(f"its kubelet has sent no heartbeat for {seconds:.0f} s")

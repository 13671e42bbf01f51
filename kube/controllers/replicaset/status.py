"""Computes a ReplicaSet's status. Modelled on calculateStatus in pkg/controller/replicaset/replica_set_utils.go."""

from collections.abc import Sequence
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.pods import POD_READY
from kube.api.types.core_v1 import Pod
from kube.apimachinery.meta.accessor import find_condition, remove_condition, set_condition
from kube.apimachinery.time import elapsed_seconds, time_from_unix_seconds, to_seconds
from kube.controllers.replicaset.kinds import ReplicaOwnerKind

REPLICA_FAILURE: Final = "ReplicaFailure"


def calculate_status(
    kind: ReplicaOwnerKind,
    owner: Any,
    active: Sequence[Pod],
    terminating: int,
    *,
    error: Exception | None,
    now: float,
) -> tuple[Any, float | None]:
    """Returns the status, and the seconds until the next ready pod becomes available, if any."""
    template = owner.spec.template
    wanted = (template.metadata.labels if template is not None else {}).items()
    min_ready = owner.spec.min_ready_seconds
    labelled = ready = available = 0
    checked, fits = None, False
    wait: float | None = None
    for pod in active:
        labels = pod.metadata.labels
        if labels is not checked:  # match the labels only if they are not the same dict as the previous pod's
            checked, fits = labels, wanted <= labels.items()
        labelled += fits
        for condition in pod.status.conditions:  # faster than `find_condition` with thousands of pods
            if condition.type == POD_READY:
                break
        else:
            continue
        if condition.status != "True":
            continue
        ready += 1
        left = 0.0
        if min_ready > 0:
            since = condition.last_transition_time
            left = min_ready if since is None else min_ready - elapsed_seconds(to_seconds(since), now)
        if left <= 0:
            available += 1
        elif wait is None or left < wait:
            wait = left
    counts: dict[str, Any] = {"terminating_replicas": terminating} if kind.counts_terminating else {}
    status = replace(
        owner.status,
        replicas=len(active),
        fully_labeled_replicas=labelled,
        ready_replicas=ready,
        available_replicas=available,
        observed_generation=owner.metadata.generation,
        conditions=_update_replica_failure_condition(kind, owner, len(active), error, now),
        **counts,
    )
    return status, wait


def _update_replica_failure_condition(
    kind: ReplicaOwnerKind, owner: Any, active: int, error: Exception | None, now: float
) -> Any:
    """Adds or removes the ReplicaFailure condition. An existing condition keeps its original message."""
    conditions = owner.status.conditions
    failure = find_condition(conditions, REPLICA_FAILURE)
    if error is None:
        return remove_condition(conditions, REPLICA_FAILURE) if failure is not None else conditions
    if failure is not None:
        return conditions
    reason = "FailedCreate" if active < (owner.spec.replicas or 0) else "FailedDelete"
    condition = kind.condition(type=REPLICA_FAILURE, status="True", reason=reason, message=str(error))
    return set_condition(conditions, condition, time_from_unix_seconds(now))

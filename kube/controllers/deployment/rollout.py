"""Decides which ReplicaSet to scale next (rolling.go, recreate.go and sync.go in pkg/controller/deployment)."""

from collections.abc import Iterable, Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace

from kube.api.types.apps_v1 import Deployment, ReplicaSet
from kube.api.types.core_v1 import Pod
from kube.controllers.deployment.arithmetic import (
    DESIRED_REPLICAS,
    get_int_annotation,
    get_replica_set_proportion,
    is_rolling_update,
    max_total_replicas,
    max_unavailable,
    new_replica_set_size,
    spec_replicas,
    sum_actual_replicas,
    sum_available_after_scaling,
    sum_spec_replicas,
)
from kube.controllers.deployment.revisions import filter_active_replica_sets, sort_replica_sets_by_age


class ReplicaSetScaleAction(Struct, frozen=True):
    """An instruction to scale the named ReplicaSet to ``replicas``."""

    name: str
    replicas: int


def is_scaling_event(deployment: Deployment, sets: Iterable[ReplicaSet]) -> bool:
    """Returns whether the Deployment's replica count differs from the count recorded in its ReplicaSets'
    annotations.
    """
    for each in filter_active_replica_sets(sets):
        desired = get_int_annotation(each, DESIRED_REPLICAS)
        if desired is not None and desired != spec_replicas(deployment):
            return True
    return False


def is_new_replica_set_complete(deployment: Deployment, new: ReplicaSet | None) -> bool:
    """Returns whether the new ReplicaSet has the Deployment's full size and all its replicas are available."""
    if new is None:
        return False
    wanted = spec_replicas(deployment)
    return (
        spec_replicas(new) == wanted
        and get_int_annotation(new, DESIRED_REPLICAS) == wanted
        and new.status.available_replicas == wanted
    )


def plan_scaling(
    deployment: Deployment, new: ReplicaSet | None, old: Sequence[ReplicaSet]
) -> list[ReplicaSetScaleAction]:
    """Returns the actions that scale the active ReplicaSets to the Deployment's size."""
    single = _sole_active_or_latest_replica_set(new, old)
    wanted = spec_replicas(deployment)
    if single is not None:
        return [ReplicaSetScaleAction(single.metadata.name, wanted)]
    if is_new_replica_set_complete(deployment, new):
        return [ReplicaSetScaleAction(each.metadata.name, 0) for each in filter_active_replica_sets(old)]
    sets = filter_active_replica_sets([*old, *([] if new is None else [new])])
    # Even a ReplicaSet that keeps its size needs an action, to update its desired-replicas annotation. A
    # stale annotation would block the rollout.
    if not is_rolling_update(deployment):
        return [ReplicaSetScaleAction(each.metadata.name, spec_replicas(each)) for each in sets]
    return _plan_proportional_scaling(deployment, sets)


def _sole_active_or_latest_replica_set(
    new: ReplicaSet | None, old: Sequence[ReplicaSet]
) -> ReplicaSet | None:
    running = filter_active_replica_sets([*old, *([] if new is None else [new])])
    if len(running) == 1:
        return running[0]
    if running:
        return None
    if new is not None:
        return new
    return sort_replica_sets_by_age(old)[-1] if old else None


def _plan_proportional_scaling(deployment: Deployment, sets: list[ReplicaSet]) -> list[ReplicaSetScaleAction]:
    """Scales the ReplicaSets proportionally. The largest one gets any replicas left over from rounding. Among
    ReplicaSets of equal size, newer ones grow first and older ones shrink first.
    """
    allowed = max_total_replicas(deployment) if spec_replicas(deployment) > 0 else 0
    to_add = allowed - sum_spec_replicas(sets)
    ordered = sort_replica_sets_by_age(sets)
    if to_add > 0:
        ordered.reverse()
    ordered.sort(key=lambda each: -spec_replicas(each))
    added = 0
    sizes: dict[str, int] = {}
    for each in ordered:
        part = get_replica_set_proportion(deployment, each, to_add, added)
        sizes[each.metadata.name] = spec_replicas(each) + part
        added += part
    if ordered:
        first = ordered[0].metadata.name
        sizes[first] = max(sizes[first] + to_add - added, 0)
    return [ReplicaSetScaleAction(name, size) for name, size in sizes.items()]


def plan_new_replica_set_scaling(
    deployment: Deployment, new: ReplicaSet, old: Sequence[ReplicaSet]
) -> list[ReplicaSetScaleAction]:
    """Returns the next scaling step for the new ReplicaSet in a rolling update, or an empty list."""
    wanted, current = spec_replicas(deployment), spec_replicas(new)
    size = wanted if current > wanted else new_replica_set_size(deployment, [*old, new], current)
    return [ReplicaSetScaleAction(new.metadata.name, size)] if size != current else []


def plan_old_replica_set_scale_down(
    deployment: Deployment, new: ReplicaSet, old: Sequence[ReplicaSet]
) -> list[ReplicaSetScaleAction]:
    """Returns the next scaling steps for the old ReplicaSets in a rolling update. Unavailable replicas are
    removed first.
    """
    old = filter_active_replica_sets(old)
    floor = spec_replicas(deployment) - max_unavailable(deployment)
    unavailable_new = spec_replicas(new) - sum_available_after_scaling([new])
    allowed = sum_spec_replicas([*old, new]) - floor - unavailable_new
    cleanup = _plan_unhealthy_scale_down(sort_replica_sets_by_age(old), allowed)
    sizes = {each.name: each.replicas for each in cleanup}
    left = [_with_planned_replica_count(each, sizes) for each in sort_replica_sets_by_age(old)]
    return cleanup + _plan_surplus_scale_down(left, sum_available_after_scaling([*left, new]) - floor)


def _with_planned_replica_count(replica_set: ReplicaSet, sizes: Mapping[str, int]) -> ReplicaSet:
    size = sizes.get(replica_set.metadata.name)
    return (
        replica_set if size is None else replace(replica_set, spec=replace(replica_set.spec, replicas=size))
    )


def _plan_unhealthy_scale_down(old: Iterable[ReplicaSet], allowed: int) -> list[ReplicaSetScaleAction]:
    found = []
    for each in old:
        missing = min(allowed, spec_replicas(each) - each.status.available_replicas)
        if missing > 0:
            found.append(ReplicaSetScaleAction(each.metadata.name, spec_replicas(each) - missing))
            allowed -= missing
    return found


def _plan_surplus_scale_down(old: Iterable[ReplicaSet], surplus: int) -> list[ReplicaSetScaleAction]:
    found = []
    for each in old:
        taken = min(surplus, spec_replicas(each))
        if taken > 0:
            found.append(ReplicaSetScaleAction(each.metadata.name, spec_replicas(each) - taken))
            surplus -= taken
    return found


def plan_scaling_old_sets_to_zero(old: Iterable[ReplicaSet]) -> list[ReplicaSetScaleAction]:
    """Scales all old ReplicaSets to zero, as the first step of the Recreate strategy."""
    return [ReplicaSetScaleAction(each.metadata.name, 0) for each in filter_active_replica_sets(old)]


def are_old_pods_running(old: Sequence[ReplicaSet], pods: Iterable[Pod]) -> bool:
    """Returns whether the Recreate strategy must still wait for ``pods``, the pods of the old ReplicaSets."""
    if sum_actual_replicas(old) > 0:
        return True
    return any(pod.status.phase not in ("Failed", "Succeeded") for pod in pods)

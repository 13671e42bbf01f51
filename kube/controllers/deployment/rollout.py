"""Decides which ReplicaSet to scale next (rolling.go, recreate.go and sync.go in pkg/controller/deployment)."""

from collections.abc import Iterable, Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace

from kube.api.types.apps_v1 import Deployment, ReplicaSet
from kube.api.types.core_v1 import Pod
from kube.controllers.deployment.arithmetic import (
    DESIRED_REPLICAS,
    actual,
    annotated,
    is_rolling,
    lasting,
    max_total,
    max_unavailable,
    new_set_size,
    proportion,
    replicas_of,
    total,
)
from kube.controllers.deployment.revisions import active, by_age


class Scale(Struct, frozen=True):
    """An instruction to scale the named ReplicaSet to ``replicas``."""

    name: str
    replicas: int


def is_scaling_event(deployment: Deployment, sets: Iterable[ReplicaSet]) -> bool:
    """Returns whether the Deployment's replica count differs from the count recorded in its ReplicaSets'
    annotations.
    """
    for each in active(sets):
        desired = annotated(each, DESIRED_REPLICAS)
        if desired is not None and desired != replicas_of(deployment):
            return True
    return False


def is_saturated(deployment: Deployment, new: ReplicaSet | None) -> bool:
    """Returns whether the new ReplicaSet has the Deployment's full size and all its replicas are available."""
    if new is None:
        return False
    wanted = replicas_of(deployment)
    return (
        replicas_of(new) == wanted
        and annotated(new, DESIRED_REPLICAS) == wanted
        and new.status.available_replicas == wanted
    )


def scale(deployment: Deployment, new: ReplicaSet | None, old: Sequence[ReplicaSet]) -> list[Scale]:
    """Scales the only active ReplicaSet to the Deployment's size, or scales several proportionally. Unchanged
    ReplicaSets are included so that their size annotations get updated. A stale annotation would look like a
    new scaling event on every reconcile and stall the rollout.
    """
    single = _active_or_latest(new, old)
    wanted = replicas_of(deployment)
    if single is not None:
        return [Scale(single.metadata.name, wanted)]
    if is_saturated(deployment, new):
        return [Scale(each.metadata.name, 0) for each in active(old)]
    sets = active([*old, *([] if new is None else [new])])
    if not is_rolling(deployment):
        return [Scale(each.metadata.name, replicas_of(each)) for each in sets]
    return _proportionally(deployment, sets)


def _active_or_latest(new: ReplicaSet | None, old: Sequence[ReplicaSet]) -> ReplicaSet | None:
    running = active([*old, *([] if new is None else [new])])
    if len(running) == 1:
        return running[0]
    if running:
        return None
    if new is not None:
        return new
    return by_age(old)[-1] if old else None


def _proportionally(deployment: Deployment, sets: list[ReplicaSet]) -> list[Scale]:
    """Scales the ReplicaSets proportionally, giving the remainder to the largest. On a tie, newer ReplicaSets
    grow first and older ones shrink first.
    """
    allowed = max_total(deployment) if replicas_of(deployment) > 0 else 0
    to_add = allowed - total(sets)
    ordered = by_age(sets)
    if to_add > 0:
        ordered.reverse()
    ordered.sort(key=lambda each: -replicas_of(each))
    added = 0
    sizes: dict[str, int] = {}
    for each in ordered:
        part = proportion(deployment, each, to_add, added)
        sizes[each.metadata.name] = replicas_of(each) + part
        added += part
    if ordered and to_add:
        first = ordered[0].metadata.name
        sizes[first] = max(sizes[first] + to_add - added, 0)
    return [Scale(name, size) for name, size in sizes.items()]


def grow_new(deployment: Deployment, new: ReplicaSet, old: Sequence[ReplicaSet]) -> list[Scale]:
    """Returns the next scaling step for the new ReplicaSet in a rolling update, or an empty list."""
    wanted, current = replicas_of(deployment), replicas_of(new)
    if current == wanted:
        return []
    size = wanted if current > wanted else new_set_size(deployment, [*old, new], current)
    return [Scale(new.metadata.name, size)] if size != current else []


def shrink_old(deployment: Deployment, new: ReplicaSet, old: Sequence[ReplicaSet]) -> list[Scale]:
    """Returns the next scaling steps for the old ReplicaSets in a rolling update. Unavailable replicas are
    removed first.
    """
    old = active(old)
    if not old:
        return []
    floor = replicas_of(deployment) - max_unavailable(deployment)
    unavailable_new = replicas_of(new) - lasting([new])
    allowed = total([*old, new]) - floor - unavailable_new
    if allowed <= 0:
        return []
    cleanup = _unhealthy(by_age(old), allowed)
    sizes = {each.name: each.replicas for each in cleanup}
    left = [_resized(each, sizes) for each in by_age(old)]
    return cleanup + _surplus(left, lasting([*left, new]) - floor)


def _resized(replica_set: ReplicaSet, sizes: Mapping[str, int]) -> ReplicaSet:
    size = sizes.get(replica_set.metadata.name)
    return (
        replica_set if size is None else replace(replica_set, spec=replace(replica_set.spec, replicas=size))
    )


def _unhealthy(old: Iterable[ReplicaSet], allowed: int) -> list[Scale]:
    found = []
    for each in old:
        missing = min(allowed, replicas_of(each) - each.status.available_replicas)
        if missing > 0:
            found.append(Scale(each.metadata.name, replicas_of(each) - missing))
            allowed -= missing
    return found


def _surplus(old: Iterable[ReplicaSet], surplus: int) -> list[Scale]:
    found = []
    for each in old:
        taken = min(surplus, replicas_of(each))
        if taken > 0:
            found.append(Scale(each.metadata.name, replicas_of(each) - taken))
            surplus -= taken
    return found


def stop_old(old: Iterable[ReplicaSet]) -> list[Scale]:
    """Scales all old ReplicaSets to zero, as the first step of the Recreate strategy."""
    return [Scale(each.metadata.name, 0) for each in active(old)]


def old_pods_running(old: Sequence[ReplicaSet], pods: Iterable[Pod]) -> bool:
    """Returns whether the Recreate strategy must still wait for ``pods``, the pods of the old ReplicaSets."""
    if actual(old) > 0:
        return True
    return any(pod.status.phase not in ("Failed", "Succeeded") for pod in pods)

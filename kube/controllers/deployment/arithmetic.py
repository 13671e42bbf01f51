"""Computes how many pods a rollout may add and remove (pkg/controller/deployment/util/deployment_util.go)."""

from collections.abc import Iterable
from math import floor
from typing import Final

from kube.api.types.apps_v1 import Deployment, ReplicaSet
from kube.controllers.framework.scaled import resolve_int_or_percent

RECREATE: Final = "Recreate"

DESIRED_REPLICAS: Final = "deployment.kubernetes.io/desired-replicas"
MAX_REPLICAS: Final = "deployment.kubernetes.io/max-replicas"

DEFAULT_SURGE_AND_UNAVAILABLE: Final = "25%"


def spec_replicas(obj: Deployment | ReplicaSet) -> int:
    return 1 if obj.spec.replicas is None else obj.spec.replicas


def sum_spec_replicas(sets: Iterable[ReplicaSet]) -> int:
    return sum(map(spec_replicas, sets))


def sum_actual_replicas(sets: Iterable[ReplicaSet]) -> int:
    return sum(each.status.replicas for each in sets)


def sum_available_replicas(sets: Iterable[ReplicaSet]) -> int:
    return sum(each.status.available_replicas for each in sets)


def sum_available_after_scaling(sets: Iterable[ReplicaSet]) -> int:
    """Returns the number of replicas that will still be available once each ReplicaSet has scaled to its spec."""
    return sum(min(spec_replicas(each), each.status.available_replicas) for each in sets)


def is_rolling_update(deployment: Deployment) -> bool:
    return deployment.spec.strategy.type != RECREATE


def resolve_surge_and_unavailable(deployment: Deployment) -> tuple[int, int]:
    """Returns maxSurge (rounded up) and maxUnavailable (rounded down) as pod counts. They are never both 0."""
    rolling = deployment.spec.strategy.rolling_update
    surge = (
        DEFAULT_SURGE_AND_UNAVAILABLE if rolling is None or rolling.max_surge is None else rolling.max_surge
    )
    unavailable = (
        DEFAULT_SURGE_AND_UNAVAILABLE
        if rolling is None or rolling.max_unavailable is None
        else rolling.max_unavailable
    )
    replicas = spec_replicas(deployment)
    more = resolve_int_or_percent(surge, replicas, round_up=True)
    less = resolve_int_or_percent(unavailable, replicas, round_up=False)
    return (more, less) if more or less else (0, 1)


def max_surge(deployment: Deployment) -> int:
    return resolve_surge_and_unavailable(deployment)[0] if is_rolling_update(deployment) else 0


def max_unavailable(deployment: Deployment) -> int:
    replicas = spec_replicas(deployment)
    if not is_rolling_update(deployment) or replicas == 0:
        return 0
    return min(resolve_surge_and_unavailable(deployment)[1], replicas)


def max_total_replicas(deployment: Deployment) -> int:
    return spec_replicas(deployment) + max_surge(deployment)


def new_replica_set_size(deployment: Deployment, sets: Iterable[ReplicaSet], current: int) -> int:
    """Returns how many replicas the new ReplicaSet may have without exceeding maxSurge. ``current`` is its
    size now, and ``sets`` are the ReplicaSets that count towards the limit.
    """
    replicas = spec_replicas(deployment)
    if not is_rolling_update(deployment):
        return replicas
    room = max_total_replicas(deployment) - sum_spec_replicas(sets)
    return current if room <= 0 else current + min(room, replicas - current)


def get_int_annotation(replica_set: ReplicaSet, name: str) -> int | None:
    text = replica_set.metadata.annotations.get(name, "")
    return int(text) if text.isdecimal() else None


def get_replica_set_proportion(
    deployment: Deployment, replica_set: ReplicaSet, to_add: int, added: int
) -> int:
    """Returns this ReplicaSet's share of the ``to_add`` replicas in proportional scaling. ``added`` is the
    number already given to other ReplicaSets.
    """
    replicas = spec_replicas(replica_set)
    if replicas == 0 or to_add in (0, added):
        return 0
    part = _get_replica_set_fraction(deployment, replica_set, replicas)
    return min(part, to_add - added) if to_add > 0 else max(part, to_add - added)


def _get_replica_set_fraction(deployment: Deployment, replica_set: ReplicaSet, replicas: int) -> int:
    if spec_replicas(deployment) == 0:
        return -replicas
    before = get_int_annotation(replica_set, MAX_REPLICAS) or deployment.status.replicas
    if before == 0:
        return 0
    return floor(replicas * max_total_replicas(deployment) / before + 0.5) - replicas

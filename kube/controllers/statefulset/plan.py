"""Plans which pods of a StatefulSet to create and delete next. Modelled on updateStatefulSet in
pkg/controller/statefulset/stateful_set_control.go and on KEP-961 (maxUnavailable).
"""

from collections.abc import Mapping, Sequence
from typing import Final

from msgspec import Struct, field

from kube.api.helpers.pods import is_pod_available, is_pod_ready, pod_ready_since
from kube.api.types.apps_v1 import StatefulSet, StatefulSetStatus
from kube.api.types.core_v1 import Pod
from kube.apimachinery.time import elapsed_seconds, to_seconds
from kube.controllers.framework.history import HASH_LABEL
from kube.controllers.framework.pod_control import BURST
from kube.controllers.framework.scaled import resolve_int_or_percent
from kube.controllers.statefulset.identity import desired_ordinals

PARALLEL: Final = "Parallel"
ON_DELETE: Final = "OnDelete"
TERMINAL_PHASES: Final = ("Failed", "Succeeded")


class StatefulSetPlan(Struct):
    """The next actions for a StatefulSet.

    - ``create``: the ordinals of the pods to create.
    - ``keep``: pods whose labels and PVCs must be checked.
    - ``scaled_down``: surplus pods, of which only the PVCs must be checked.
    - ``ended``: terminated pods, which are deleted so that they can be replaced.
    - ``revise``: pods to delete for a rolling update.
    """

    create: list[int] = field(default_factory=list)
    keep: list[Pod] = field(default_factory=list)
    scaled_down: list[Pod] = field(default_factory=list)
    ended: list[Pod] = field(default_factory=list)
    delete: list[Pod] = field(default_factory=list)
    revise: list[Pod] = field(default_factory=list)


class StatefulSetSnapshot(Struct, frozen=True):
    """The state of a StatefulSet. ``pods`` is keyed by ordinal. ``current`` and ``update`` name the revisions
    before and after an update.
    """

    stateful_set: StatefulSet
    pods: Mapping[int, Pod]
    current: str
    update: str
    now: float

    def is_available(self, pod: Pod | None) -> bool:
        return (
            pod is not None
            and pod.metadata.deletion_timestamp is None
            and is_pod_available(pod, self.stateful_set.spec.min_ready_seconds, self.now)
        )

    def revision_for(self, ordinal: int) -> str:
        """Returns the revision for a new pod. During an update, ordinals below the partition keep the current
        revision.
        """
        strategy, start = self.stateful_set.spec.update_strategy, desired_ordinals(self.stateful_set).start
        if strategy.rolling_update is not None:
            is_old = ordinal < start + (strategy.rolling_update.partition or 0)
        else:
            old = self.stateful_set.status.current_replicas
            is_old = strategy.type != ON_DELETE and ordinal < start + old
        return self.current if is_old else self.update


def plan_next_pod_actions(view: StatefulSetSnapshot) -> StatefulSetPlan:
    """Plans the next actions. Unless the pod management policy is Parallel, pods are handled one at a time,
    waiting for each to become available.
    """
    found = StatefulSetPlan()
    if view.stateful_set.metadata.deletion_timestamp is None:
        in_order = view.stateful_set.spec.pod_management_policy != PARALLEL
        if _plan_missing_pods(view, found, in_order=in_order) and _plan_scale_down(
            view, found, in_order=in_order
        ):
            _plan_rolling_update(view, found)
    return found


def _plan_missing_pods(view: StatefulSetSnapshot, found: StatefulSetPlan, *, in_order: bool) -> bool:
    """Plans the creation of missing pods and the replacement of terminated ones. Returns False if scaling
    down and updating must wait for a later reconcile.
    """
    for ordinal in desired_ordinals(view.stateful_set):
        pod = view.pods.get(ordinal)
        if pod is None:
            found.create.append(ordinal)
        elif pod.status.phase in TERMINAL_PHASES:
            if pod.metadata.deletion_timestamp is None:
                found.ended.append(pod)
        else:
            found.keep.append(pod)
        if in_order and not view.is_available(pod):
            return False
        # Limit the pods created per reconcile, because spec.replicas may be huge. Creating them triggers the
        # next reconcile.
        if len(found.create) == BURST:
            return False
    return True


def _plan_scale_down(view: StatefulSetSnapshot, found: StatefulSetPlan, *, in_order: bool) -> bool:
    """Plans the deletion of surplus pods, highest ordinal first. Returns False if a rolling update must wait
    until they are gone.
    """
    wanted = desired_ordinals(view.stateful_set)
    surplus = [pod for ordinal, pod in sorted(view.pods.items(), reverse=True) if ordinal not in wanted]
    found.scaled_down.extend(surplus)
    if not in_order:
        found.delete.extend(pod for pod in surplus if pod.metadata.deletion_timestamp is None)
        return True
    if not surplus:
        return True
    highest, *lower = surplus
    may_go = view.is_available(highest) or all(map(view.is_available, lower))
    if highest.metadata.deletion_timestamp is None and may_go:
        found.delete.append(highest)
    return False


def _plan_rolling_update(view: StatefulSetSnapshot, found: StatefulSetPlan) -> None:
    """Plans the deletion of pods with outdated revisions, highest ordinal first."""
    strategy = view.stateful_set.spec.update_strategy
    if strategy.type == ON_DELETE:
        return
    wanted, rolling = desired_ordinals(view.stateful_set), strategy.rolling_update
    first = 0 if rolling is None or rolling.partition is None else rolling.partition
    pods = [view.pods.get(ordinal) for ordinal in reversed(wanted)]
    candidates = pods[: max(0, len(pods) - first)]
    if rolling is None or rolling.max_unavailable is None:
        for pod in candidates:
            if pod is not None and _is_outdated(view, pod):
                found.revise.append(pod)
                return
            if not view.is_available(pod):
                return
        return
    allowed = max(1, resolve_int_or_percent(rolling.max_unavailable, len(wanted), round_up=False))
    allowed -= sum(not view.is_available(pod) for pod in pods)
    old = [pod for pod in candidates if pod is not None and _is_outdated(view, pod)]
    # Outdated pods that are already unavailable can all be replaced at once, without reducing availability.
    # This case only arises with the Parallel policy.
    found.revise.extend(pod for pod in old if not view.is_available(pod))
    found.revise.extend([pod for pod in old if view.is_available(pod)][: max(0, allowed)])


def _is_outdated(view: StatefulSetSnapshot, pod: Pod) -> bool:
    return pod.metadata.deletion_timestamp is None and get_pod_revision(pod) != view.update


def get_pod_revision(pod: Pod) -> str:
    return pod.metadata.labels.get(HASH_LABEL, "")


def calculate_status(view: StatefulSetSnapshot, revised: int) -> StatefulSetStatus:
    """Computes the status. ``revised`` is the number of pods that were just deleted for a rolling update."""
    pods: Sequence[Pod] = tuple(view.pods.values())
    live = [get_pod_revision(pod) for pod in pods if pod.metadata.deletion_timestamp is None]
    ready = [pod for pod in pods if pod.status.phase == "Running" and is_pod_ready(pod)]
    min_ready = view.stateful_set.spec.min_ready_seconds
    available = [pod for pod in ready if is_pod_available(pod, min_ready, view.now)] if min_ready else ready
    old, wanted = view.stateful_set.status, len(desired_ordinals(view.stateful_set))
    updated, current = live.count(view.update), live.count(view.current) - revised
    name = view.current
    if updated == len(ready) == len(pods) == wanted:
        current, name = updated, view.update
    return StatefulSetStatus(
        observed_generation=view.stateful_set.metadata.generation,
        replicas=len(pods),
        ready_replicas=len(ready),
        available_replicas=len(available),
        current_replicas=current,
        updated_replicas=updated,
        current_revision=name,
        update_revision=view.update,
        collision_count=old.collision_count or 0,
    )


def seconds_until_available(view: StatefulSetSnapshot) -> float | None:
    """Returns the seconds until the next ready pod becomes available, or None if no pod is waiting."""
    min_ready = view.stateful_set.spec.min_ready_seconds
    if not min_ready:
        return None
    waits = []
    for pod in view.pods.values():
        if not is_pod_available(pod, min_ready, view.now):
            since = pod_ready_since(pod)
            if since is not None:
                waits.append(max(0.0, min_ready - elapsed_seconds(to_seconds(since), view.now)))
    return min(waits, default=None)

"""Plans which daemon pods to create and delete, both for node coverage and for rolling updates. Modelled on
podsShouldBeOnNode and rollingUpdate in pkg/controller/daemon, and on KEP-1591 (surge).
"""

from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property
from typing import Final

from msgspec import Struct, field

from kube.api.helpers.pods import is_pod_available, is_pod_ready
from kube.api.types.apps_v1 import DaemonSet
from kube.api.types.core_v1 import Node, Pod
from kube.controllers.daemonset.placement import node_should_run_daemon_pod
from kube.controllers.framework.history import HASH_LABEL
from kube.controllers.framework.ownership import age_sort_key
from kube.controllers.framework.scaled import resolve_int_or_percent

TEMPLATE_GENERATION: Final = "deprecated.daemonset.template.generation"
"""The DaemonSet annotation that holds the template generation."""
GENERATION_LABEL: Final = "pod-template-generation"

ON_DELETE: Final = "OnDelete"


class DaemonSetPlan(Struct):
    """The planned pod changes for a DaemonSet. ``create`` lists the nodes that need a pod. ``ended`` lists
    terminated pods, which are deleted in addition to those in ``delete``.
    """

    create: list[str] = field(default_factory=list)
    delete: list[Pod] = field(default_factory=list)
    ended: list[Pod] = field(default_factory=list)


class DaemonSetSnapshot(Struct, frozen=True, dict=True):
    """A DaemonSet with its nodes and pods, from which the pod changes and the status are computed. ``hash``
    identifies the current revision.
    """

    daemon_set: DaemonSet
    nodes: Mapping[str, Node]
    pods: Mapping[str, Sequence[Pod]]
    hash: str
    now: float

    def is_pod_up_to_date(self, pod: Pod) -> bool:
        held = pod.metadata.labels
        if held.get(HASH_LABEL) == self.hash:
            return True
        generation = self.daemon_set.metadata.annotations.get(TEMPLATE_GENERATION)
        return generation is not None and held.get(GENERATION_LABEL) == generation

    def is_pod_available(self, pod: Pod) -> bool:
        return is_pod_available(pod, self.daemon_set.spec.min_ready_seconds, self.now)

    @cached_property
    def placements(self) -> Mapping[str, tuple[bool, bool]]:
        """The result of ``node_should_run_daemon_pod``, by node name."""
        return {name: node_should_run_daemon_pod(self.daemon_set, node) for name, node in self.nodes.items()}

    def eligible_node_names(self) -> list[str]:
        return [name for name, (run, _) in self.placements.items() if run]


def sort_oldest_first(pods: Iterable[Pod]) -> list[Pod]:
    """Sorts scheduled pods first, and then by age."""
    return sorted(pods, key=lambda pod: (not pod.spec.node_name, *age_sort_key(pod)))


def resolve_update_limits(daemon_set: DaemonSet, desired: int) -> tuple[int, int]:
    """Returns maxSurge and maxUnavailable as pod counts, rounded up. If both are 0, maxUnavailable becomes 1."""
    rolling = daemon_set.spec.update_strategy.rolling_update
    surge = 0 if rolling is None or rolling.max_surge is None else rolling.max_surge
    unavailable = 1 if rolling is None or rolling.max_unavailable is None else rolling.max_unavailable
    more = resolve_int_or_percent(surge, desired, round_up=True)
    less = resolve_int_or_percent(unavailable, desired, round_up=True)
    return (more, less) if more or less else (0, 1)


def _allows_surge(daemon_set: DaemonSet) -> bool:
    rolling = daemon_set.spec.update_strategy.rolling_update
    return (
        daemon_set.spec.update_strategy.type != ON_DELETE
        and rolling is not None
        and rolling.max_surge not in (None, 0, "0%")
    )


def plan_one_pod_per_node(view: DaemonSetSnapshot) -> DaemonSetPlan:
    """Plans one pod on every eligible node, and the removal of pods from other nodes."""
    plan = DaemonSetPlan()
    surges = _allows_surge(view.daemon_set)
    for name, (run, stay) in view.placements.items():
        pods = view.pods.get(name, ())
        if run and not pods:
            plan.create.append(name)
        elif stay:
            _plan_excess_pod_deletions(view, pods, plan)
            if run and surges and all(map(_is_terminating, pods)):
                plan.create.append(name)
        else:
            plan.delete.extend(pod for pod in pods if pod.metadata.deletion_timestamp is None)
    for name, pods in view.pods.items():
        if name not in view.nodes:
            # The pod garbage collector does not delete unscheduled pods, so they must be deleted here.
            plan.delete.extend(pod for pod in pods if not pod.spec.node_name)
    return plan


def _is_terminating(pod: Pod) -> bool:
    return pod.metadata.deletion_timestamp is not None


def _plan_excess_pod_deletions(view: DaemonSetSnapshot, pods: Sequence[Pod], plan: DaemonSetPlan) -> None:
    """Plans the deletion of terminated and duplicate pods on one node, keeping the oldest running pod. With
    surge, it keeps both the oldest outdated pod and the oldest updated pod.
    """
    running: list[Pod] = []
    for pod in pods:
        if pod.metadata.deletion_timestamp is not None:
            continue
        (plan.ended if pod.status.phase in ("Failed", "Succeeded") else running).append(pod)
    if len(running) <= 1:
        return
    ordered = sort_oldest_first(running)
    if not _allows_surge(view.daemon_set):
        plan.delete.extend(ordered[1:])
        return
    new = [pod for pod in ordered if view.is_pod_up_to_date(pod)]
    old = [pod for pod in ordered if not view.is_pod_up_to_date(pod)]
    plan.delete.extend((*new[1:], *old[1:]))
    if new and old and (view.is_pod_available(new[0]) or not is_pod_ready(old[0])):
        plan.delete.append(old[0])


def _find_new_and_old_pod(
    view: DaemonSetSnapshot, pods: Sequence[Pod]
) -> tuple[Pod | None, Pod | None] | None:
    """Returns a node's updated pod and outdated pod. Returns None if the node has several updated or several
    outdated pods.
    """
    new: list[Pod] = []
    old: list[Pod] = []
    for pod in pods:
        if pod.metadata.deletion_timestamp is None:
            (new if view.is_pod_up_to_date(pod) else old).append(pod)
    if len(new) > 1 or len(old) > 1:
        return None
    return (new[0] if new else None), (old[0] if old else None)


def plan_rolling_update(view: DaemonSetSnapshot) -> DaemonSetPlan:
    wanted = view.eligible_node_names()
    surge, unavailable = resolve_update_limits(view.daemon_set, len(wanted))
    pods: dict[str, Sequence[Pod]] = {**dict.fromkeys(wanted, ()), **view.pods}
    return (
        _plan_update_with_surge(view, pods, surge, len(wanted))
        if surge
        else _plan_update_without_surge(view, pods, unavailable)
    )


def _plan_update_without_surge(
    view: DaemonSetSnapshot, pods: Mapping[str, Sequence[Pod]], allowed: int
) -> DaemonSetPlan:
    """Plans the deletion of old pods, unavailable ones first. ``plan_one_pod_per_node`` creates their
    replacements later.
    """
    plan = DaemonSetPlan()
    candidates: list[Pod] = []
    missing = 0
    for on_node in pods.values():
        pair = _find_new_and_old_pod(view, on_node)
        new, old = pair or (None, None)
        if new is None and old is not None:
            if view.is_pod_available(old):
                candidates.append(old)
                continue
            plan.delete.append(old)
            missing += 1
        elif new is None or old is not None or not view.is_pod_available(new):
            missing += 1
    plan.delete.extend(candidates[: max(0, allowed - missing)])
    return plan


def _plan_update_with_surge(
    view: DaemonSetSnapshot, pods: Mapping[str, Sequence[Pod]], allowed: int, desired: int
) -> DaemonSetPlan:
    """Plans new pods alongside the old ones, and deletes each old pod once its replacement is available."""
    plan = DaemonSetPlan()
    candidates: list[str] = []
    leaving: list[Pod] = []
    surging = available = 0
    for name, on_node in pods.items():
        pair = _find_new_and_old_pod(view, on_node)
        if pair is None:
            surging += 1
            continue
        new, old = pair
        first = old or new
        available += first is not None and view.is_pod_available(first)
        if old is None:
            continue
        if new is not None:
            if view.is_pod_available(new):
                plan.delete.append(old)
            else:
                surging += 1
            continue
        stays, _ = view.placements.get(name, (False, False))
        if view.is_pod_available(old):
            if stays:
                candidates.append(name)
            else:
                leaving.append(old)
        elif stays:
            plan.create.append(name)
        else:
            plan.delete.append(old)
    plan.delete.extend(leaving[: max(0, available - desired)])
    plan.create.extend(candidates[: max(0, allowed - surging)])
    return plan

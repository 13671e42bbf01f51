"""Which daemon pods are created and deleted, both to have one on each node and to roll out a new template.
Semantics: podsShouldBeOnNode and rollingUpdate of pkg/controller/daemon; KEP-1591 (surge).
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from msgspec import Struct, field

from kube.api.helpers.pods import is_pod_available, is_pod_ready
from kube.api.types.apps_v1 import DaemonSet
from kube.api.types.core_v1 import Node, Pod
from kube.controllers.daemonset.placement import should_run
from kube.controllers.framework.history import HASH_LABEL
from kube.controllers.framework.ownership import by_age
from kube.controllers.framework.scaled import scaled_value

TEMPLATE_GENERATION: Final = "deprecated.daemonset.template.generation"
"""An annotation of the daemon set."""
GENERATION_LABEL: Final = "pod-template-generation"

ON_DELETE: Final = "OnDelete"


class Plan(Struct):
    """``create`` are names of nodes; ``ended`` are pods to delete because they have ended."""

    create: list[str] = field(default_factory=list)
    delete: list[Pod] = field(default_factory=list)
    ended: list[Pod] = field(default_factory=list)


class View(Struct, frozen=True):
    """The input of the plan and of the status. ``hash`` is that of the current revision."""

    daemon_set: DaemonSet
    nodes: Mapping[str, Node]
    pods: Mapping[str, Sequence[Pod]]
    hash: str
    now: float

    def is_updated(self, pod: Pod) -> bool:
        generation = self.daemon_set.metadata.annotations.get(TEMPLATE_GENERATION)
        held = pod.metadata.labels
        return held.get(HASH_LABEL) == self.hash or (
            generation is not None and held.get(GENERATION_LABEL) == generation
        )

    def is_available(self, pod: Pod) -> bool:
        return is_pod_available(pod, self.daemon_set.spec.min_ready_seconds, self.now)

    def wanted(self) -> list[str]:
        return [name for name, node in self.nodes.items() if should_run(self.daemon_set, node)[0]]


def oldest_first(pods: Iterable[Pod]) -> list[Pod]:
    """The pods that have a node first, then by age."""
    return sorted(pods, key=lambda pod: (not pod.spec.node_name, *by_age(pod)))


def budget(daemon_set: DaemonSet, desired: int) -> tuple[int, int]:
    """Surge and unavailability in pods, rounded up; if both are 0, one pod may be unavailable."""
    rolling = daemon_set.spec.update_strategy.rolling_update
    surge = 0 if rolling is None or rolling.max_surge is None else rolling.max_surge
    unavailable = 1 if rolling is None or rolling.max_unavailable is None else rolling.max_unavailable
    more = scaled_value(surge, desired, round_up=True)
    less = scaled_value(unavailable, desired, round_up=True)
    return (more, less) if more or less else (0, 1)


def _surges(daemon_set: DaemonSet) -> bool:
    rolling = daemon_set.spec.update_strategy.rolling_update
    return (
        daemon_set.spec.update_strategy.type != ON_DELETE
        and rolling is not None
        and rolling.max_surge not in (None, 0, "0%")
    )


def manage(view: View) -> Plan:
    """Put one pod on every node that should have one, and none elsewhere."""
    plan = Plan()
    for name, node in view.nodes.items():
        run, stay = should_run(view.daemon_set, node)
        pods = view.pods.get(name, ())
        if run and not pods:
            plan.create.append(name)
        elif stay:
            _prune(view, pods, plan)
            if run and _surges(view.daemon_set) and all(map(_is_leaving, pods)):
                plan.create.append(name)
        elif pods:
            plan.delete.extend(pod for pod in pods if pod.metadata.deletion_timestamp is None)
    for name, pods in view.pods.items():
        if name not in view.nodes:
            # No kubelet or garbage collector deletes pods that were never scheduled.
            plan.delete.extend(pod for pod in pods if not pod.spec.node_name)
    return plan


def _is_leaving(pod: Pod) -> bool:
    return pod.metadata.deletion_timestamp is not None


def _prune(view: View, pods: Sequence[Pod], plan: Plan) -> None:
    """Delete ended pods and keep the oldest running one; with surge, keep the oldest of each template."""
    running: list[Pod] = []
    for pod in pods:
        if pod.metadata.deletion_timestamp is not None:
            continue
        (plan.ended if pod.status.phase in ("Failed", "Succeeded") else running).append(pod)
    if len(running) <= 1:
        return
    ordered = oldest_first(running)
    if not _surges(view.daemon_set):
        plan.delete.extend(ordered[1:])
        return
    new = [pod for pod in ordered if view.is_updated(pod)]
    old = [pod for pod in ordered if not view.is_updated(pod)]
    plan.delete.extend((*new[1:], *old[1:]))
    if new and old and (view.is_available(new[0]) or not is_pod_ready(old[0])):
        plan.delete.append(old[0])


def _new_and_old(view: View, pods: Sequence[Pod]) -> tuple[Pod | None, Pod | None] | None:
    """The pods of the new and the old template; None if there are several of one."""
    live = [pod for pod in pods if pod.metadata.deletion_timestamp is None]
    new = [pod for pod in live if view.is_updated(pod)]
    old = [pod for pod in live if not view.is_updated(pod)]
    if len(new) > 1 or len(old) > 1:
        return None
    return (new[0] if new else None), (old[0] if old else None)


def rolling_update(view: View) -> Plan:
    wanted = view.wanted()
    surge, unavailable = budget(view.daemon_set, len(wanted))
    pods: dict[str, Sequence[Pod]] = {**dict.fromkeys(wanted, ()), **view.pods}
    return _surge(view, pods, surge, len(wanted)) if surge else _replace(view, pods, unavailable)


def _replace(view: View, pods: Mapping[str, Sequence[Pod]], allowed: int) -> Plan:
    """Delete old pods, first those that are not available; ``manage`` then creates the new ones."""
    plan = Plan()
    candidates: list[Pod] = []
    missing = 0
    for on_node in pods.values():
        pair = _new_and_old(view, on_node)
        new, old = pair or (None, None)
        if new is None and old is not None:
            if view.is_available(old):
                candidates.append(old)
                continue
            plan.delete.append(old)
            missing += 1
        elif new is None or old is not None or not view.is_available(new):
            missing += 1
    plan.delete.extend(candidates[: max(0, allowed - missing)])
    return plan


def _surge(view: View, pods: Mapping[str, Sequence[Pod]], allowed: int, desired: int) -> Plan:
    """Create new pods beside the old ones, and delete an old one when the new one of its node is available."""
    plan = Plan()
    candidates: list[str] = []
    leaving: list[Pod] = []
    surging = available = 0
    for name, on_node in pods.items():
        pair = _new_and_old(view, on_node)
        if pair is None:
            surging += 1
            continue
        new, old = pair
        first = old or new
        available += first is not None and view.is_available(first)
        if old is None:
            continue
        if new is not None:
            if view.is_available(new):
                plan.delete.append(old)
            else:
                surging += 1
            continue
        node = view.nodes.get(name)
        stays = node is not None and should_run(view.daemon_set, node)[0]
        if view.is_available(old):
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

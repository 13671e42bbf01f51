"""The units of preemption: a pod, or all pods of a PodGroup whose disruption mode is ``all``.

Semantics: pkg/scheduler/framework/preemption (types.go, preemption.go); KEP-5710.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence

from msgspec import Struct

from kube.api.helpers.pods import pod_group_key
from kube.api.types.core_v1 import Pod
from kube.api.types.policy_v1 import PodDisruptionBudget
from kube.api.types.scheduling_v1beta1 import PodGroup
from kube.client.cache.lister import Lister
from kube.scheduler.cache.cache import SchedulerCache
from kube.scheduler.framework.status import Status
from kube.scheduler.preemption.candidates import (
    NO_VICTIMS,
    PreemptionCandidate,
    split_by_pdb_violation,
    start_time_sort_key,
)
from kube.scheduler.trial import PreemptionDryRun


class PreemptionVictimGroup(Struct, frozen=True, eq=False):
    pods: tuple[Pod, ...]
    priority: int
    is_grouped: bool
    """Whether the pods belong to a PodGroup, whatever its disruption mode."""

    @property
    def importance_sort_key(self) -> tuple[int, bool, int, str]:
        """A sort key that puts the most important victims first. It prefers, in this order: higher priority,
        membership in a PodGroup, more pods, and an earlier start time.
        """
        return -self.priority, not self.is_grouped, -len(self.pods), min(map(start_time_sort_key, self.pods))


class VictimGroupFinder:
    """Groups the pods that must be preempted together. ``members`` maps each PodGroup to its pods, in the
    same format as ``FrameworkHandle.gangs``.
    """

    def __init__(
        self, groups: Lister[PodGroup], members: Mapping[str, Mapping[str, Pod]], cache: SchedulerCache
    ) -> None:
        self._groups = groups
        self._members = members
        self._cache = cache

    def build_victim_groups(self, pods: Iterable[Pod]) -> list[PreemptionVictimGroup]:
        """Splits these assigned pods into groups that can only be preempted together. Such a group may also
        include pods on other nodes.
        """
        found: list[PreemptionVictimGroup] = []
        whole = set[str]()
        for pod in pods:
            key = pod_group_key(pod)
            group = None if key is None else self._groups.get_by_key(key)
            if group is None or key is None:
                found.append(PreemptionVictimGroup((pod,), pod.spec.priority or 0, False))
                continue
            together: tuple[Pod, ...] = (pod,)
            mode = group.spec.disruption_mode
            if mode is not None and mode.all is not None:
                if key in whole:
                    continue
                whole.add(key)
                together = tuple(self._assigned_members(key))
            found.append(PreemptionVictimGroup(together, group.spec.priority or 0, True))
        return found

    def _assigned_members(self, key: str) -> Iterable[Pod]:
        for uid in self._members[key]:
            assigned = self._cache.get(uid)
            if assigned is not None and assigned.node in self._cache.columns.row_of:
                yield assigned.pod


def reprieve_victim_groups(
    units: Iterable[PreemptionVictimGroup],
    budgets: Sequence[PodDisruptionBudget],
    add: Callable[[PreemptionVictimGroup], None],
    remove: Callable[[PreemptionVictimGroup], None],
    fits: Callable[[PreemptionVictimGroup], bool],
) -> tuple[list[PreemptionVictimGroup], int]:
    """Adds back as many victims as the preempting pod has room for, according to ``fits``. Returns the
    remaining victims and the number of PodDisruptionBudget violations.

    Victims are tried in order of importance, beginning with those that a PodDisruptionBudget protects.
    """
    ranked = sorted(units, key=lambda unit: unit.importance_sort_key)
    violating, _ = split_by_pdb_violation([pod for unit in ranked for pod in unit.pods], budgets)
    protected = {pod.metadata.uid for pod in violating}
    lost: list[PreemptionVictimGroup] = []
    violations = 0
    for is_protected in (True, False):
        for unit in ranked:
            number = sum(pod.metadata.uid in protected for pod in unit.pods)
            if bool(number) is not is_protected:
                continue
            add(unit)
            if not fits(unit):
                remove(unit)
                lost.append(unit)
                violations += number
    return sorted(lost, key=lambda unit: unit.importance_sort_key), violations


def select_victims_on_node(
    trial: PreemptionDryRun, row: int, units: VictimGroupFinder, budgets: Sequence[PodDisruptionBudget]
) -> PreemptionCandidate | Status:
    """Selects victims on one node, like DefaultPreemption. The pods of a ``PreemptionVictimGroup`` are evicted
    either all together or not at all.
    """
    priority, row_of = trial.info.pod.spec.priority or 0, trial.cache.columns.row_of
    lower = [unit for unit in units.build_victim_groups(trial.pods_on_node(row)) if unit.priority < priority]
    if not lower:
        return NO_VICTIMS
    gone: dict[PreemptionVictimGroup, None] = {}

    def pods_with_node_indexes(unit: PreemptionVictimGroup) -> Iterable[tuple[int, Pod]]:
        for pod in unit.pods:
            assigned = trial.cache.get(pod.metadata.uid)
            assert assigned is not None
            yield row_of[assigned.node], pod

    def remove_unit(unit: PreemptionVictimGroup) -> None:
        gone[unit] = None
        for place, pod in pods_with_node_indexes(unit):
            trial.remove_pod(place, pod)

    def restore_unit(unit: PreemptionVictimGroup) -> None:
        del gone[unit]
        for place, pod in pods_with_node_indexes(unit):
            trial.add_pod(place, pod)

    try:
        for unit in lower:
            remove_unit(unit)
        status = trial.run_filters(row)
        if not status.is_success:
            return status
        lost, violations = reprieve_victim_groups(
            lower, budgets, restore_unit, remove_unit, lambda _: trial.pod_still_fits_node(row)
        )
        victims = tuple(pod for unit in lost for pod in unit.pods)
        return PreemptionCandidate(trial.node_name(row), victims, violations) if victims else NO_VICTIMS
    finally:
        for unit in tuple(gone):
            restore_unit(unit)

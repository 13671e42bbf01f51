"""Preemption for a whole PodGroup: finds victims on any nodes so that enough pods of the group fit.

The algorithm removes all lower-priority pods and places the group. It then puts each removed pod back if the
group's pods still fit on their nodes. Semantics: pkg/scheduler/framework/preemption/podgrouppreemption.go.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final

from msgspec import Struct

from kube.api.types.core_v1 import Pod
from kube.api.types.policy_v1 import PodDisruptionBudget
from kube.scheduler.cache.cache import AssignedPod
from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.evaluation import NodeFilterScoreResults
from kube.scheduler.framework.status import SUCCESS, Status, unresolvable, unschedulable
from kube.scheduler.preemption.candidates import (
    POLICY_NEVER_MESSAGE,
    VICTIM_TERMINATING_MESSAGE,
    is_preempted,
)
from kube.scheduler.preemption.units import PreemptionVictimGroup, VictimGroupFinder, reprieve_victim_groups
from kube.scheduler.schedule_one import PlacementResult, SchedulingCycle
from kube.scheduler.trial import PreemptionDryRun

_NO_VICTIMS: Final = unresolvable("No preemption victims found for incoming preemptor")


class GangPreemptionResult(Struct, frozen=True):
    """The victims, and the node for each pod of the group that fits after the preemption, by pod UID."""

    victims: tuple[Pod, ...]
    nodes: Mapping[str, str]


class GangPreemptionInput(Struct, frozen=True):
    """The inputs for preemption on behalf of a PodGroup that does not fit."""

    cycle: SchedulingCycle
    pods: Sequence[Pod]
    """The group's unassigned pods."""
    priority: int
    nominated: Mapping[str, str]
    """The nodes that an earlier preemption nominated, by pod UID."""
    attempt: Callable[[], tuple[list[tuple[Pod, PlacementResult]], str]]
    """Tries to place the group. Returns the pods that were assumed on nodes, and a message if too few pods
    fit (otherwise an empty string).
    """


class _PlacedGangMember(Struct, frozen=True):
    info: PodInfo
    row: int
    trial: PreemptionDryRun
    reaches_far: bool
    """Whether pods on other nodes affect where this pod fits."""


class GangPreemption:
    def __init__(
        self, gang: GangPreemptionInput, units: VictimGroupFinder, budgets: Sequence[PodDisruptionBudget]
    ) -> None:
        self._gang = gang
        self._cache = gang.cycle.cache
        self._units = units
        self._budgets = budgets
        self._removed_units: dict[PreemptionVictimGroup, None] = {}
        """The potential victims that are temporarily removed from the scheduler cache."""
        self._members: list[_PlacedGangMember] = []

    def run(self) -> tuple[GangPreemptionResult | None, Status]:
        """Finds victims for the group, leaving the cache unchanged."""
        gang = self._gang
        if any(pod.spec.preemption_policy == "Never" for pod in gang.pods):
            return None, unschedulable(POLICY_NEVER_MESSAGE)
        everywhere = [pod for pods in self._cache.columns.pods for pod in pods.values()]
        lower = [
            unit for unit in self._units.build_victim_groups(everywhere) if unit.priority < gang.priority
        ]
        if any(self._is_terminating_victim(unit) for unit in lower):
            return GangPreemptionResult((), gang.nominated), unschedulable(VICTIM_TERMINATING_MESSAGE)
        if not lower:
            return None, _NO_VICTIMS
        return self._select_victims(lower)

    def _is_terminating_victim(self, unit: PreemptionVictimGroup) -> bool:
        """Returns whether a victim in ``unit`` is still terminating on one of the gang's nominated nodes."""
        nominated = self._gang.nominated
        return bool(nominated) and any(
            is_preempted(pod)
            and (assigned := self._cache.get(pod.metadata.uid)) is not None
            and assigned.node in nominated.values()
            for pod in unit.pods
        )

    def _select_victims(
        self, lower: list[PreemptionVictimGroup]
    ) -> tuple[GangPreemptionResult | None, Status]:
        cycle = self._gang.cycle
        try:
            for unit in lower:
                self._remove_victim_group_from_cache(unit)
            placed, why = self._gang.attempt()
            for pod, result in reversed(placed):
                cycle.unreserve(pod, result.state, result.node_name)
            if why:
                return None, unschedulable(why)
            for pod, result in placed:
                self._place_gang_member(pod, result)
            lost, _ = reprieve_victim_groups(
                lower,
                self._budgets,
                self._restore_victim_group,
                self._remove_victim_group_from_cache,
                self._group_pods_still_fit,
            )
            victims = tuple(pod for unit in lost for pod in unit.pods)
            return GangPreemptionResult(
                victims, {pod.metadata.uid: result.node_name for pod, result in placed}
            ), SUCCESS
        finally:
            for member in self._members:
                self._cache.columns.remove_pod(member.row, member.info.pod, member.info.facts)
            for unit in tuple(self._removed_units):
                self._restore_victim_group(unit)

    # Removing pods from the scheduler cache and restoring them

    def _remove_victim_group_from_cache(self, unit: PreemptionVictimGroup) -> None:
        self._removed_units[unit] = None
        for row, assigned in self._pods_with_node_indexes(unit):
            self._cache.columns.remove_pod(row, assigned.pod, assigned.facts)

    def _restore_victim_group(self, unit: PreemptionVictimGroup) -> None:
        del self._removed_units[unit]
        for row, assigned in self._pods_with_node_indexes(unit):
            self._cache.columns.add_pod(row, assigned.pod, assigned.facts)

    def _pods_with_node_indexes(self, unit: PreemptionVictimGroup) -> Iterator[tuple[int, AssignedPod]]:
        for pod in unit.pods:
            assigned = self._cache.get(pod.metadata.uid)
            assert assigned is not None
            yield self._cache.columns.row_of[assigned.node], assigned

    def _place_gang_member(self, pod: Pod, result: PlacementResult) -> None:
        cycle, cache = self._gang.cycle, self._cache
        info = PodInfo(pod, cache.facts.get_scheduling_properties(pod))
        row = cache.columns.row_of[result.node_name]
        reaches_far = bool(cycle.framework.get_active_filters(result.state.skip_filter).extensions)
        trial = PreemptionDryRun(cycle.framework, cache, result.state, info)
        cache.columns.add_pod(row, pod, info.facts)
        self._members.append(_PlacedGangMember(info, row, trial, reaches_far))

    def _group_pods_still_fit(self, unit: PreemptionVictimGroup) -> bool:
        """Returns whether the PodGroup's pods still fit on their nodes after the potential victims in
        ``unit`` were added back.
        """
        rows = {row for row, _ in self._pods_with_node_indexes(unit)}
        return all(
            self._member_fits(member) for member in self._members if member.row in rows or member.reaches_far
        )

    def _member_fits(self, member: _PlacedGangMember) -> bool:
        info, row, columns = member.info, member.row, self._cache.columns
        columns.remove_pod(row, info.pod, info.facts)
        try:
            if not member.reaches_far:
                return member.trial.pod_still_fits_node(row)
            found = self._gang.cycle.evaluate_uncached(info, frozenset({columns.names[row]}))
            return isinstance(found, NodeFilterScoreResults) and bool(found.feasible_node_mask.any())
        finally:
            columns.add_pod(row, info.pod, info.facts)

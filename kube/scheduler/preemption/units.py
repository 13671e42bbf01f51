"""The units of preemption: a pod, or all pods of a PodGroup whose disruption mode is ``all``.

Semantics: pkg/scheduler/framework/preemption (types.go, preemption.go); KEP-5710.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence

from msgspec import Struct

from kube.api.helpers.pods import group_key
from kube.api.types.core_v1 import Pod
from kube.api.types.policy_v1 import PodDisruptionBudget
from kube.api.types.scheduling_v1beta1 import PodGroup
from kube.client.cache.lister import Lister
from kube.scheduler.cache.cache import Cache
from kube.scheduler.framework.status import Status
from kube.scheduler.preemption.candidates import NO_VICTIMS, Candidate, split_by_budget, started
from kube.scheduler.trial import Trial


class Unit(Struct, frozen=True, eq=False):
    pods: tuple[Pod, ...]
    priority: int
    is_grouped: bool
    """Whether the pods belong to a PodGroup, whatever its disruption mode."""

    @property
    def rank(self) -> tuple[int, bool, int, str]:
        """A sort key that is lower for more important units: by priority, then grouped units, then larger
        units, then older units.
        """
        return -self.priority, not self.is_grouped, -len(self.pods), min(map(started, self.pods))


class Units:
    """Groups pods into preemption units. ``members`` maps each PodGroup to its pods, as ``Handle.gangs`` does."""

    def __init__(
        self, groups: Lister[PodGroup], members: Mapping[str, Mapping[str, Pod]], cache: Cache
    ) -> None:
        self._groups = groups
        self._members = members
        self._cache = cache

    def of(self, pods: Iterable[Pod]) -> list[Unit]:
        """Returns the distinct units that these assigned pods belong to, including the units' pods on other nodes."""
        found: list[Unit] = []
        whole = set[str]()
        for pod in pods:
            key = group_key(pod)
            group = None if key is None else self._groups.get_by_key(key)
            if group is None or key is None:
                found.append(Unit((pod,), pod.spec.priority or 0, False))
                continue
            together: tuple[Pod, ...] = (pod,)
            mode = group.spec.disruption_mode
            if mode is not None and mode.all is not None:
                if key in whole:
                    continue
                whole.add(key)
                together = tuple(self._placed(key))
            found.append(Unit(together, group.spec.priority or 0, True))
        return found

    def _placed(self, key: str) -> Iterable[Pod]:
        for uid in self._members[key]:
            assigned = self._cache.get(uid)
            if assigned is not None and assigned.node in self._cache.columns.row_of:
                yield assigned.pod


def spare(
    units: Iterable[Unit],
    budgets: Sequence[PodDisruptionBudget],
    add: Callable[[Unit], None],
    remove: Callable[[Unit], None],
    fits: Callable[[Unit], bool],
) -> tuple[list[Unit], int]:
    """Reprieves as many removed units as possible, starting with those protected by a PodDisruptionBudget,
    most important first. Returns the remaining victims and the number of violations.

    ``fits`` returns whether the preemptor still fits after a unit is reprieved.
    """
    ranked = sorted(units, key=lambda unit: unit.rank)
    violating, _ = split_by_budget([pod for unit in ranked for pod in unit.pods], budgets)
    protected = {pod.metadata.uid for pod in violating}
    lost: list[Unit] = []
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
    return sorted(lost, key=lambda unit: unit.rank), violations


def victims_on(
    trial: Trial, row: int, units: Units, budgets: Sequence[PodDisruptionBudget]
) -> Candidate | Status:
    """Selects victims on one node as DefaultPreemption does, but in units, because the node may run pods of
    PodGroups.
    """
    priority, row_of = trial.info.pod.spec.priority or 0, trial.cache.columns.row_of
    lower = [unit for unit in units.of(trial.pods(row)) if unit.priority < priority]
    if not lower:
        return NO_VICTIMS
    gone: dict[Unit, None] = {}

    def rows(unit: Unit) -> Iterable[tuple[int, Pod]]:
        for pod in unit.pods:
            assigned = trial.cache.get(pod.metadata.uid)
            assert assigned is not None
            yield row_of[assigned.node], pod

    def remove(unit: Unit) -> None:
        gone[unit] = None
        for place, pod in rows(unit):
            trial.remove(place, pod)

    def add(unit: Unit) -> None:
        del gone[unit]
        for place, pod in rows(unit):
            trial.add(place, pod)

    try:
        for unit in lower:
            remove(unit)
        status = trial.status(row)
        if not status.is_success:
            return status
        lost, violations = spare(lower, budgets, add, remove, lambda _: trial.still_fits(row))
        victims = tuple(pod for unit in lost for pod in unit.pods)
        return Candidate(trial.node(row), victims, violations) if victims else NO_VICTIMS
    finally:
        for unit in tuple(gone):
            add(unit)

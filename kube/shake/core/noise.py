"""Detects object fields, such as counters, that differ between test runs whichever fault is injected.
Suggests ``--ignore`` patterns for these fields.
"""

import shlex
from collections.abc import Iterable
from itertools import combinations

from kube.shake.core.differences import Difference, DifferenceKey
from kube.shake.core.plan import PlannedFault
from kube.shake.core.report import format_count


class NoisyFieldDetector:
    def __init__(self) -> None:
        self._faults: dict[str, set[PlannedFault]] = {}
        """Maps a field to the injected faults after which it had an unexpected value. The key is the
        ``--ignore`` pattern for that field.
        """
        self._early: set[DifferenceKey] = set()

    def add(self, fault: PlannedFault, found: Iterable[Difference]) -> None:
        for each in found:
            self._faults.setdefault(_build_ignore_pattern(each.key), set()).add(fault)

    def add_pre_fault_differences(self, found: Iterable[Difference]) -> bool:
        """Records differences seen before a fault was injected. Returns whether any of them is new."""
        new = {each.key for each in found} - self._early
        self._early |= new
        return bool(new)

    def suggest_ignores(self) -> list[str]:
        places = {_build_ignore_pattern(each): "before the fault of a trial" for each in self._early}
        for pattern, faults in self._faults.items():
            if any(_are_faults_unrelated(*pair) for pair in combinations(faults, 2)):
                places[pattern] = f"in {format_count(len(faults), 'trial')} with unrelated faults"
        return [
            f"{pattern} differs {place}. If it may vary, add --ignore {shlex.quote(pattern)}"
            for pattern, place in sorted(places.items())
            if pattern
        ]


def _build_ignore_pattern(key: DifferenceKey) -> str:
    """Returns the ``--ignore`` pattern that excludes the field, or "" if the difference is not in a field."""
    return f"{key.kind}:{key.subject}" if key.type == "field" else ""


def _are_faults_unrelated(one: PlannedFault, other: PlannedFault) -> bool:
    """Returns whether two faults are unlikely to expose the same bug. Faults are considered related if they
    target the same write or if both restart the operator.
    """
    actions = {one.action, other.action}
    return one.target != other.target and len(actions) > 1 and actions != {"kill", "stale"}

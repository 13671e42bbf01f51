"""Finds the fields that differ whatever the fault is, such as a counter, and suggests ``--ignore`` for them."""

import shlex
from collections.abc import Iterable
from itertools import combinations

from kube.shake.core.judge import Difference
from kube.shake.core.plan import Fault
from kube.shake.core.report import counted


class Noise:
    def __init__(self) -> None:
        self._faults: dict[str, set[Fault]] = {}
        """By the pattern of a field."""
        self._early: set[Difference] = set()

    def add(self, fault: Fault, found: Iterable[Difference]) -> None:
        for each in found:
            self._faults.setdefault(each.pattern, set()).add(fault)

    def add_early(self, found: Iterable[Difference]) -> bool:
        """Add differences from before a fault. Returns whether one of them is new."""
        new = {Difference(each.what) for each in found} - self._early
        self._early |= new
        return bool(new)

    def notes(self) -> list[str]:
        places = {each.pattern: "before the fault of a trial" for each in self._early}
        for pattern, faults in self._faults.items():
            if any(_are_unrelated(*pair) for pair in combinations(faults, 2)):
                places[pattern] = f"in {counted(len(faults), 'trial')} with unrelated faults"
        return [
            f"{pattern} differs {place}. If it may vary, add --ignore {shlex.quote(pattern)}"
            for pattern, place in sorted(places.items())
            if pattern
        ]


def _are_unrelated(one: Fault, other: Fault) -> bool:
    """One bug often shows in all faults at one write, or in all faults that restart the operator."""
    actions = {one.action, other.action}
    return one.target != other.target and len(actions) > 1 and actions != {"kill", "stale"}

"""Indexes that avoid matching every selector against every set of labels.

They return candidates, which include all matches. The caller still has to match each of them.
"""

from collections.abc import Hashable, Iterable

from kube.apimachinery.labels import DOUBLE_EQUALS, EQUALS, IN, Labels, Selector

_Label = tuple[str, str]
_NO_LABEL: _Label = ("", "")


class _KeysByLabel[K: Hashable]:
    def __init__(self) -> None:
        self._buckets: dict[_Label, dict[K, None]] = {}

    def _add(self, key: K, labels: Iterable[_Label]) -> None:
        for label in labels:
            self._buckets.setdefault(label, {})[key] = None

    def _remove(self, key: K, labels: Iterable[_Label]) -> None:
        for label in labels:
            del self._buckets[label][key]
            if not self._buckets[label]:
                del self._buckets[label]

    def _find(self, labels: Iterable[_Label]) -> list[K]:
        return [key for label in labels for key in self._buckets.get(label, ())]

    def _find_rarest_requirement(self, selector: Selector) -> list[_Label]:
        """Returns labels of which every match has one, or none if the selector requires no value."""
        choices = [
            [(term.key, value) for value in dict.fromkeys(term.values)]
            for term in selector.requirements
            if term.operator in (EQUALS, DOUBLE_EQUALS, IN)
        ]
        return min(choices, key=self._count_keys, default=[])

    def _count_keys(self, labels: list[_Label]) -> int:
        return sum(len(self._buckets.get(label, ())) for label in labels)


class LabelIndex[K: Hashable](_KeysByLabel[K]):
    """Finds the objects that a selector may match."""

    def add(self, key: K, labels: Labels) -> None:
        self._add(key, labels.items())

    def remove(self, key: K, labels: Labels) -> None:
        self._remove(key, labels.items())

    def find_candidates(self, selector: Selector) -> list[K] | None:
        """Returns None if any object may match."""
        required = self._find_rarest_requirement(selector)
        return self._find(required) if required else None


class SelectorIndex[K: Hashable](_KeysByLabel[K]):
    """Finds the selectors that may match an object."""

    def __init__(self) -> None:
        super().__init__()
        self._labels: dict[K, list[_Label]] = {}

    def put(self, key: K, selector: Selector) -> None:
        self.discard(key)
        self._labels[key] = self._find_rarest_requirement(selector) or [_NO_LABEL]
        self._add(key, self._labels[key])

    def discard(self, key: K) -> None:
        self._remove(key, self._labels.pop(key, ()))

    def find_candidates(self, labels: Labels) -> list[K]:
        return self._find((_NO_LABEL, *labels.items()))

"""Groups pods by namespace and labels, and counts each group's pods on each node.

This lets scheduler plugins evaluate a label selector once per group instead of once per pod.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Any

import numpy as np
import numpy.typing as npt
from msgspec import Struct, field

from kube.api.types.core_v1 import Pod
from kube.apimachinery.label_index import LabelIndex
from kube.apimachinery.labels import Selector


class PodGroup(Struct):
    """A set of pods with the same labels, unrelated to the PodGroup API kind. ``pod`` is any one of them.
    ``rows`` counts them by node index.
    """

    pod: Pod
    rows: dict[int, int] = field(default_factory=dict)


def has_same_labels_and_deletion_time(old: Pod, new: Pod) -> bool:
    """Returns whether an update left the pod's labels and deletionTimestamp unchanged."""
    before, after = old.metadata, new.metadata
    return before.labels == after.labels and before.deletion_timestamp == after.deletion_timestamp


def _group_key(pod: Pod) -> Any:
    return frozenset(pod.metadata.labels.items()), pod.metadata.deletion_timestamp is None


class PodCountsByLabels:
    def __init__(self) -> None:
        self.namespaces: dict[str, dict[Any, PodGroup]] = {}
        self._indexes: dict[str, LabelIndex[Any]] = {}
        """The groups of each namespace by label. An index is built when a selector first needs it."""

    def add_or_remove_pod(self, row: int, pod: Pod, sign: int) -> None:
        namespace, key = pod.metadata.namespace, _group_key(pod)
        groups = self.namespaces.setdefault(namespace, {})
        group = groups.get(key)
        if group is None:
            group = groups[key] = PodGroup(pod)
            if namespace in self._indexes:
                self._indexes[namespace].add(key, pod.metadata.labels)
        number = group.rows.get(row, 0) + sign
        if number:
            group.rows[row] = number
            return
        del group.rows[row]
        if not group.rows:
            del groups[key]
            if namespace in self._indexes:
                self._indexes[namespace].remove(key, pod.metadata.labels)
            if not groups:
                del self.namespaces[namespace]
                self._indexes.pop(namespace, None)

    def __iter__(self) -> Iterator[PodGroup]:
        for groups in self.namespaces.values():
            yield from groups.values()

    def matching_pod_counts_by_node(
        self, namespace: str, selector: Selector, matches: Callable[[Pod], bool]
    ) -> Iterator[Mapping[int, int]]:
        """Yields a mapping from node index to pod count for each matching group of identically labeled pods.

        ``matches`` must accept only pods that ``selector`` selects.
        """
        groups = self.namespaces.get(namespace)
        if groups is None:
            return
        if namespace not in self._indexes:
            self._indexes[namespace] = LabelIndex()
            for key, group in groups.items():
                self._indexes[namespace].add(key, group.pod.metadata.labels)
        candidates = self._indexes[namespace].find_candidates(selector)
        group_keys = groups if candidates is None else candidates
        for key in group_keys:
            if matches(groups[key].pod):
                yield groups[key].rows

    def count_pods(
        self, namespace: str, selector: Selector, matches: Callable[[Pod], bool], size: int
    ) -> npt.NDArray[np.int64]:
        """Returns the number of matching pods on each node, as an array of length ``size``."""
        counts = np.zeros(size, np.int64)
        for rows in self.matching_pod_counts_by_node(namespace, selector, matches):
            number = len(rows)
            counts[np.fromiter(rows, np.int64, number)] += np.fromiter(rows.values(), np.int64, number)
        return counts

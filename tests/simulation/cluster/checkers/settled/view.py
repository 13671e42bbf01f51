"""The objects that the checks look at."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from kube.api.helpers.pods import is_pod_terminal
from kube.api.types.core_v1 import Pod
from kube.apimachinery.meta.accessor import controller_of


class View:
    """The objects at one moment. ``excused`` has the uids of owners whose pods fit on no node."""

    def __init__(self, objects: Iterable[Any], now: float) -> None:
        self.now = now
        self._by_kind: dict[type, list[Any]] = defaultdict(list)
        self.uids: dict[str, Any] = {}
        for each in objects:
            self._by_kind[type(each)].append(each)
            self.uids[each.metadata.uid] = each
        self.owned: dict[str, list[Pod]] = defaultdict(list)
        self.on: dict[str, list[Pod]] = defaultdict(list)
        for pod in self.of(Pod):
            owner = controller_of(pod.metadata)
            if owner is not None:
                self.owned[owner.uid].append(pod)
            if not is_pod_terminal(pod):
                self.on[pod.spec.node_name].append(pod)
        self.excused: set[str] = set()
        """Never iterated over, because the order of a set depends on PYTHONHASHSEED."""

    def of[T](self, kind: type[T]) -> list[T]:
        return self._by_kind[kind]

    def excuse(self, pod: Pod) -> None:
        owner = controller_of(pod.metadata)
        while owner is not None:
            self.excused.add(owner.uid)
            known = self.uids.get(owner.uid)
            owner = None if known is None else controller_of(known.metadata)


Check = Callable[[View], Iterator[str]]
"""A line for everything that is not yet as the users asked for."""

"""Recomputes one node's score after its pods change. Nodes with equal capacity and usage share a cached score."""

from collections.abc import Sequence
from operator import itemgetter
from typing import Final

from kube.base.cache import LruCache
from kube.scheduler.best_rows import REJECTED_NODE_SCORE
from kube.scheduler.cache.columns import NodeColumns
from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.framework.cycle_state import CycleState
from kube.scheduler.framework.interface import VectorPlugin
from kube.scheduler.framework.selection import WeightedScorePlugin

_CACHE_SIZE: Final = 1024


class NodeScoreCache:
    """Caches node scores for a set of equivalent pods. Nodes with the same allocatable and requested amounts
    share a cache entry, and most clusters have many such nodes.
    """

    def __init__(
        self,
        columns: NodeColumns,
        pod: PodInfo,
        state: CycleState,
        filters: Sequence[VectorPlugin],
        scorers: Sequence[WeightedScorePlugin],
    ) -> None:
        self._columns = columns
        self._pod = pod
        self._state = state
        self._filters = filters
        self._scorers = scorers
        plugins = (*filters, *(scorer.plugin for scorer in scorers))
        self._amounts = None
        if all(each.reads_only_amounts for each in plugins):
            self._amounts = columns.amounts(pod.facts.requests)
        self._known: LruCache[tuple[int, ...], int] = LruCache(_CACHE_SIZE)

    def get_score(self, row: int) -> int:
        """Returns the node's total weighted score, or ``REJECTED_NODE_SCORE`` if the pod does not fit."""
        if self._amounts is None:
            return self._filter_and_score_node(row)
        amounts = tuple(map(itemgetter(row), self._amounts))
        answer = self._known.get(amounts)
        if answer is None:
            answer = self._known[amounts] = self._filter_and_score_node(row)
        return answer

    def _filter_and_score_node(self, row: int) -> int:
        state, pod, columns = self._state, self._pod, self._columns
        for plugin in self._filters:
            if plugin.filter_row(state, pod, columns, row):
                return REJECTED_NODE_SCORE
        return sum([each.weight * each.plugin.score_row(state, pod, columns, row) for each in self._scorers])

"""Wraps a plugin that handles one node at a time as a ``VectorPlugin``, by calling it for each node. As in
kube-scheduler, a status of None means success.
"""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import numpy as np

from kube.scheduler.cache.columns import Ints, NodeColumns, RowView
from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.framework.cycle_state import CycleState
from kube.scheduler.framework.failures import PluginError
from kube.scheduler.framework.interface import NodeInfo, Plugin, VectorPlugin, require_scores_in_range
from kube.scheduler.framework.status import Status

_STATUSES: Final = "statuses of "


class PerNodePluginAdapter(VectorPlugin):
    reads_pods = True

    def __init__(self, plugin: Plugin) -> None:
        self._plugin = plugin
        self._normalizes = hasattr(plugin, "normalize_score")
        self.name = plugin.name

    def _call_for_each_node(
        self,
        ask: Callable[[CycleState, PodInfo, NodeColumns, int], int],
        state: CycleState,
        pod: PodInfo,
        view: RowView,
    ) -> Ints:
        columns, answers = view.columns, np.zeros(view.size, np.int64)
        for index, row in enumerate(view.row_numbers()):
            if columns.nodes[row] is not None:
                answers[index] = ask(state, pod, columns, row)
        return answers

    def filter_all(self, state: CycleState, pod: PodInfo, view: RowView) -> Ints:
        return self._call_for_each_node(self.filter_row, state, pod, view)

    codes_of = filter_all

    def filter_row(self, state: CycleState, pod: PodInfo, columns: NodeColumns, row: int) -> int:
        """Returns 0 if the pod fits, or else an integer that ``status_of`` converts back to the plugin's status."""
        status: Any = self._plugin.filter(state, pod.pod, NodeInfo(columns, row))
        if status is None:
            return 0
        if not isinstance(status, Status):
            raise PluginError(
                f'plugin "{self.name}" returned {status!r}: filter must return SUCCESS or unschedulable("the reason")'
            )
        if status.is_success:
            return 0
        if not status.is_rejected:
            raise PluginError(f'running "{self.name}" filter plugin: {status.message}')
        statuses: dict[Status, int] = state.data.setdefault(_STATUSES + self.name, {})
        return statuses.setdefault(status, len(statuses) + 1)

    def status_of(self, state: CycleState, pod: PodInfo, code: int) -> Status:  # noqa: ARG002  # required by the interface
        statuses: dict[Status, int] = state.data[_STATUSES + self.name]
        return next(islice(statuses, code - 1, None))

    def score_all(self, state: CycleState, pod: PodInfo, view: RowView) -> Ints:
        return self._call_for_each_node(self.score_row, state, pod, view)

    def score_row(self, state: CycleState, pod: PodInfo, columns: NodeColumns, row: int) -> int:
        score = self._plugin.score(state, pod.pod, NodeInfo(columns, row))
        if not self._normalizes:
            require_scores_in_range(self.name, score, score)
        return score

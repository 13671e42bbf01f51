"""NodeResourcesBalancedAllocation: prefers the nodes on which adding the pod evens out the usage of the
different resources.

A node's balance is 100 minus the standard deviation of its resources' usage percentages. The score is the
change in balance that the pod would cause, scaled to the range 50 to 100. Semantics:
pkg/scheduler/framework/plugins/noderesources/balanced_allocation.go.
"""

import math
from collections.abc import Sequence

import numpy as np
import numpy.typing as npt
from msgspec import Struct

from kube.api.helpers.resource_names import CPU, EPHEMERAL_STORAGE, MEMORY
from kube.scheduler.cache.columns import Ints, NodeColumns, RowView
from kube.scheduler.cache.derived import FloatResourceColumns
from kube.scheduler.cache.pod_facts import PodInfo, PodSchedulingProperties
from kube.scheduler.framework.cycle_state import CycleState
from kube.scheduler.framework.interface import VectorPlugin
from kube.scheduler.framework.status import MAX_NODE_SCORE, SKIP, SUCCESS, Status
from kube.scheduler.plugins.resource_allocation import (
    DEFAULT_RESOURCES,
    ResourceSpec,
    collect_scored_resource_columns,
    scored_resource_memoryviews,
)

Floats = npt.NDArray[np.float64]
_HALF = MAX_NODE_SCORE // 2


class NodeResourcesBalancedAllocationArgs(Struct, frozen=True):
    """The plugin's arguments: the resources to balance. Their weights are ignored."""

    resources: tuple[ResourceSpec, ...] = DEFAULT_RESOURCES


class NodeResourcesBalancedAllocation(VectorPlugin):
    name = "NodeResourcesBalancedAllocation"
    reads_pods = True
    reads_only_amounts = True

    def __init__(self, args: NodeResourcesBalancedAllocationArgs | None = None) -> None:
        self._resources = (args or NodeResourcesBalancedAllocationArgs()).resources
        self._names = tuple(spec.name for spec in self._resources)
        self._native = len(self._names) > 1 and all(
            name in (CPU, MEMORY, EPHEMERAL_STORAGE) for name in self._names
        )
        self._usage = FloatResourceColumns()
        self._before: Ints = np.zeros(0, np.int64)

    def pre_score(self, state: CycleState, pod: PodInfo) -> Status:  # noqa: ARG002  # required by the interface
        """Skips scoring for a pod without requests, because such a pod does not change any node's balance."""
        facts = pod.facts
        return SUCCESS if any(name in facts.requests for name in self._names) else SKIP

    def score_all(self, state: CycleState, pod: PodInfo, view: RowView) -> Ints | None:
        facts, columns = pod.facts, view.columns
        if self._native and columns.exact:
            rows = self._usage.refresh_from_integer_arrays(
                columns, [columns.resource(name) for name in self._names]
            )
            if not self._usage.lacking:
                self._precompute_node_balance_scores(rows)
                return self._score_nodes_fast_path(facts, view)
        return self._score_nodes_general_case(state, pod, view)

    def _precompute_node_balance_scores(self, rows: list[int] | None) -> None:
        """Updates the nodes at the indexes ``rows``, or all nodes if ``rows`` is None."""
        # This part of a node's score is the same for all pods: 50 minus the node's current balance score.
        usage = self._usage
        if rows is None:
            fractions = [
                np.minimum(used / whole, 1.0) for used, whole in zip(usage.used, usage.whole, strict=True)
            ]
            self._before = _HALF - _compute_balance_scores(fractions)
            return
        for row in rows:
            parts = zip(usage.used, usage.whole, strict=True)
            self._before[row] = _HALF - _balance_score(
                [min(used.item(row) / whole.item(row), 1.0) for used, whole in parts]
            )

    def _score_nodes_fast_path(self, facts: PodSchedulingProperties, view: RowView) -> Ints:
        """Scores the nodes from the cached usage. Requires that all pods are scored on the same resources,
        and that every node has those resources.
        """
        rows = view.rows
        after = []
        for i, name in enumerate(self._names):
            part = self._usage.used[i][rows] + facts.requests.get(name, 0)
            part /= self._usage.whole[i][rows]
            after.append(np.minimum(part, 1.0, out=part))
        score = _compute_balance_scores(after)
        score += self._before[rows]
        np.right_shift(score, 1, out=score)
        score += _HALF
        return score

    def _score_nodes_general_case(self, state: CycleState, pod: PodInfo, view: RowView) -> Ints:
        columns, rows = view.columns, view.rows
        after: list[Floats] = []
        before: list[Floats] = []
        special: npt.NDArray[np.bool_] | None = None
        for _, whole, used, added in collect_scored_resource_columns(
            pod.facts, columns, self._resources, use_requested=True
        ):
            allocatable, requested = whole[rows], used[rows]
            divisor = allocatable
            absent = allocatable == 0
            if absent.any():
                special = absent if special is None else special | absent
                divisor = np.maximum(allocatable, 1)
            fraction = requested / divisor
            before.append(np.minimum(fraction, 1.0))
            after.append(np.minimum((requested + float(added)) / divisor, 1.0) if added else before[-1])
        scores = _HALF + (_HALF + _compute_balance_scores(after) - _compute_balance_scores(before)) // 2
        if special is not None:
            numbers = view.row_numbers()
            for index in np.flatnonzero(special).tolist():
                scores[index] = self.score_row(state, pod, columns, numbers[index])
        return scores

    def score_row(self, state: CycleState, pod: PodInfo, columns: NodeColumns, row: int) -> int:
        parts = state.data.get(self.name)
        if parts is None:
            parts = scored_resource_memoryviews(pod.facts, columns, self._resources, use_requested=True)
            state.write(self.name, parts)
        before, after = [], []
        for _, allocatable, requested, added in parts:
            whole, used = allocatable[row], requested[row]
            if whole:
                before.append(min(used / whole, 1.0))
                after.append(min((used + added) / whole, 1.0))
        return _HALF + (_HALF + _balance_score(after) - _balance_score(before)) // 2


def _balance_score(fractions: Sequence[float]) -> int:
    deviation = 0.0
    if len(fractions) == 2:
        deviation = abs((fractions[0] - fractions[1]) / 2)
    elif len(fractions) > 2:
        mean = sum(fractions) / len(fractions)
        squares = 0.0
        for fraction in fractions:
            squares += (fraction - mean) * (fraction - mean)
        deviation = math.sqrt(squares / len(fractions))
    return int((1 - deviation) * MAX_NODE_SCORE)


def _compute_balance_scores(fractions: Sequence[Floats]) -> Ints:
    """Computes ``_balance_score`` for all nodes at once, with identical rounding."""
    if len(fractions) < 2:
        return np.full(len(fractions[0]) if fractions else 1, MAX_NODE_SCORE, np.int64)
    if len(fractions) == 2:
        deviation = fractions[0] - fractions[1]
        deviation /= 2
        np.abs(deviation, out=deviation)
    else:
        zero: Floats = np.zeros(len(fractions[0]))
        mean = sum(fractions, zero) / len(fractions)
        deviation = np.sqrt(sum(((each - mean) * (each - mean) for each in fractions), zero) / len(fractions))
    np.subtract(1, deviation, out=deviation)
    deviation *= MAX_NODE_SCORE
    return deviation.astype(np.int64)

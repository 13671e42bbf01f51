"""A scheduling cycle that calls scheduler extenders.

Nodes and pods may change while the scheduler waits for the extenders, so the plugins run again on the nodes
that the extenders accepted. No other pod is scheduled during the wait.
"""

import random
from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Final

import numpy as np
from msgspec.structs import replace

from kube.api.types.core_v1 import Node, Pod
from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.evaluation import NodeFilterScoreResults
from kube.scheduler.explain import Explanation, NodeExplanation
from kube.scheduler.extenders import NAME, SchedulerExtenderClients
from kube.scheduler.framework.diagnosis import NodeRejection
from kube.scheduler.framework.status import Status, unschedulable
from kube.scheduler.preemption.candidates import pick_best_candidate
from kube.scheduler.schedule_one import PlacementResult, RejectionResult, SchedulingCycle

MIN_FEASIBLE_NODES_TO_FIND: Final = 100
"""In a cluster with fewer nodes than this, the extenders receive all feasible nodes instead of a sample."""
_MIN_FEASIBLE_NODES_PERCENTAGE: Final = 5
_FILTERED_BY_EXTENDER_STATUS: Final = unschedulable("node(s) were filtered out by an extender")


class ExtenderSchedulingCycle:
    def __init__(
        self, cycle: SchedulingCycle, extenders: SchedulerExtenderClients, rng: random.Random
    ) -> None:
        self._cycle = cycle
        self._extenders = extenders
        self._rng = rng

    async def run(
        self, pod: Pod, nominated: str, prepare: Callable[[], None]
    ) -> PlacementResult | RejectionResult:
        """Schedules a pod, consulting the scheduler extenders. Raises ExtenderError.

        ``prepare`` must reserve space in the scheduler cache for nominated pods of equal or higher priority.
        """
        prepare()
        cycle, extenders, columns = self._cycle, self._extenders, self._cycle.cache.columns
        info = PodInfo(pod, cycle.cache.facts.get_scheduling_properties(pod))
        evaluation = cycle.evaluate_nodes_for_pod(info) if columns.count else None
        if not isinstance(evaluation, NodeFilterScoreResults) or not evaluation.feasible_node_mask.any():
            return await self._preempt(pod, cycle.run(pod))
        names = [columns.names[row] for row in evaluation.feasible_node_indexes().tolist()]
        is_nominated = nominated in names
        filtered = await extenders.filter(
            pod, self._get_nodes([nominated] if is_nominated else self._sample_nodes_to_score(names))
        )
        scores: dict[str, int] = {}
        if len(filtered.names) > 1:
            scores = await extenders.prioritize(pod, self._get_nodes(filtered.names))
        prepare()
        if not filtered.names and not is_nominated:
            return await self._preempt(pod, self._build_rejection(info, filtered.rejected))
        chosen = cycle.evaluate_uncached(info, frozenset(filtered.names))
        if not isinstance(chosen, NodeFilterScoreResults) or not chosen.feasible_node_mask.any():
            # The extenders rejected the nominated node, or the nodes changed in the meantime.
            return await self.run(pod, "", prepare)
        totals = {
            columns.names[row]: total + scores.get(columns.names[row], 0)
            for row, total in zip(
                chosen.feasible_node_indexes().tolist(),
                chosen.total[chosen.feasible_node_mask].tolist(),
                strict=True,
            )
        }
        highest = max(totals.values())
        best_ones = [name for name, total in totals.items() if total == highest]

        def add_extender_results(reasons: Explanation) -> Explanation:
            return _add_extender_results(reasons, filtered.names, filtered.rejected, scores)

        return cycle.assume_and_reserve(info, chosen.state, self._rng.choice(best_ones), add_extender_results)

    def _get_nodes(self, names: Iterable[str]) -> Mapping[str, Node]:
        columns = self._cycle.cache.columns
        rows = {name: columns.row_of[name] for name in names if name in columns.row_of}
        return {name: node for name, row in rows.items() if (node := columns.nodes[row]) is not None}

    def _sample_nodes_to_score(self, names: list[str]) -> list[str]:
        """Returns as many nodes as percentageOfNodesToScore allows, starting at a random offset."""
        number = num_feasible_nodes_to_find(self._cycle.cache.columns.count, self._cycle.framework.percentage)
        start = self._rng.randrange(len(names))
        return (names[start:] + names[:start])[:number]

    def _build_rejection(self, info: PodInfo, rejected: Mapping[str, Status]) -> RejectionResult:
        """Builds the rejection for a pod when the extenders filtered out every node."""
        evaluation = self._cycle.evaluate_nodes_for_pod(info)
        if isinstance(evaluation, RejectionResult):
            return evaluation
        diagnosis, row_of = evaluation.diagnose(), self._cycle.cache.columns.row_of
        for name, status in rejected.items():
            if name in row_of and evaluation.pod_fits_node(name):
                diagnosis.rejections.append(NodeRejection(status.said_by(NAME), np.array([row_of[name]])))
        diagnosis.unschedulable_plugins |= {NAME}
        return self._cycle.post_filter(info, evaluation.state, diagnosis)

    async def _preempt(
        self, pod: Pod, rejected: PlacementResult | RejectionResult
    ) -> PlacementResult | RejectionResult:
        """Let the extenders choose between the candidates for preemption."""
        diagnosis = rejected.diagnosis if isinstance(rejected, RejectionResult) else None
        if diagnosis is None or not diagnosis.candidates:
            return rejected
        left = await self._extenders.filter_preemption_candidates(pod, diagnosis.candidates)
        chosen = pick_best_candidate(left) if left else None
        diagnosis.victims = chosen.victims if chosen is not None else ()
        return replace(rejected, nominated=chosen.node if chosen is not None else None)


def _add_extender_results(
    explanation: Explanation, left: Collection[str], rejected: Mapping[str, Status], scores: Mapping[str, int]
) -> Explanation:
    """Adds the extenders' results to an explanation: the nodes that they accepted, their reasons for
    rejecting others, and their weighted scores.
    """
    nodes = []
    for node in explanation.nodes:
        if node.status.is_success and node.name not in left:
            nodes.append(
                NodeExplanation(
                    node.name, rejected.get(node.name, _FILTERED_BY_EXTENDER_STATUS).said_by(NAME)
                )
            )
        elif node.status.is_success:
            score = scores.get(node.name, 0)
            added = {**node.scores, NAME: score}
            nodes.append(replace(node, scores=added, total=node.total + score, raw={**node.raw, NAME: score}))
        else:
            nodes.append(node)
    nodes.sort(key=lambda node: (not node.status.is_success, -node.total, node.name))
    best = tuple(node.name for node in nodes if node.status.is_success and node.total == nodes[0].total)
    return Explanation(tuple(nodes), best, {**explanation.weights, NAME: 1}, explanation.message)


def num_feasible_nodes_to_find(nodes: int, percentage: int) -> int:
    """Returns how many feasible nodes are enough. A percentage of 0 selects a default that decreases with the
    cluster size.
    """
    if nodes < MIN_FEASIBLE_NODES_TO_FIND:
        return nodes
    percentage = percentage or max(50 - nodes // 125, _MIN_FEASIBLE_NODES_PERCENTAGE)
    return max(nodes * percentage // 100, MIN_FEASIBLE_NODES_TO_FIND)

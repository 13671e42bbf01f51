"""Explains, for every node, why a pod does or does not fit, without changing any state."""

from collections.abc import Mapping

import numpy as np
from msgspec import Struct, field

from kube.scheduler.cache.columns import NodeColumns
from kube.scheduler.evaluation import NodeFilterScoreResults
from kube.scheduler.framework.diagnosis import Diagnosis
from kube.scheduler.framework.status import SUCCESS, Status


class NodeExplanation(Struct, frozen=True):
    """The scheduler's result for one node. It has scores only if the pod fits."""

    name: str
    """The node's name."""
    status: Status
    """Success if the pod fits, and otherwise the reason for the rejection."""
    scores: Mapping[str, int] = field(default_factory=dict)
    """The normalized score of each plugin, from 0 to 100."""
    total: int = 0
    """The weighted sum of ``scores``."""
    raw: Mapping[str, int] = field(default_factory=dict)
    """The scores before normalization."""


class Explanation(Struct, frozen=True):
    """The scheduler's filter and score results for one pod."""

    nodes: tuple[NodeExplanation, ...]
    """The results for all nodes: feasible nodes first, best to worst, then rejected nodes."""
    best: tuple[str, ...]
    """The names of the nodes with the highest score, among which the scheduler chooses at random."""
    weights: Mapping[str, int]
    """The weight of each score plugin, by name."""
    message: str = ""
    """The reason if a PreFilter plugin rejected the pod, in which case no nodes were evaluated."""

    def feasible_nodes(self) -> tuple[NodeExplanation, ...]:
        """Returns the results for the nodes on which the pod fits, best first."""
        return tuple(node for node in self.nodes if node.status.is_success)

    def nodes_by_rejection(self) -> dict[Status, list[str]]:
        """Groups the names of rejected nodes by reason, most common reason first."""
        found: dict[Status, list[str]] = {}
        for node in self.nodes:
            if not node.status.is_success:
                found.setdefault(node.status, []).append(node.name)
        return dict(sorted(found.items(), key=lambda item: -len(item[1])))


def explain_node_evaluation(
    evaluation: NodeFilterScoreResults, columns: NodeColumns, weights: Mapping[str, int]
) -> Explanation:
    """Builds the per-node explanation. The cost is linear in the number of nodes."""
    names = columns.names
    fitting = _explain_feasible_nodes(evaluation, names)
    rejected = _explain_rejected_nodes(columns, evaluation.diagnose(), {node.name for node in fitting})
    best = tuple(sorted(names[row] for row in map(int, evaluation.best_node_indexes())))
    return Explanation((*fitting, *rejected), best, weights)


def summarize_node_choice(explanation: Explanation, chosen: str) -> str:
    """Returns a one-line summary of why a node was chosen. A node chosen by preemption may not have the
    highest score.
    """
    fitting = explanation.feasible_nodes()
    node = next(each for each in fitting if each.name == chosen)
    parts = " + ".join(f"{name} {explanation.weights[name] * score}" for name, score in node.scores.items())
    what = (
        "the highest score" if chosen in explanation.best else f"not the highest score, {fitting[0].total},"
    )
    text = f"{chosen} has {what} of {len(fitting)} nodes that fit: {node.total} = {parts}"
    if len(explanation.best) > 1 and chosen in explanation.best:
        text += f"; {len(explanation.best)} nodes have it"
    reasons = (f"{len(nodes)} {status.message}" for status, nodes in explanation.nodes_by_rejection().items())
    return "; ".join((text, *reasons))


def _explain_feasible_nodes(evaluation: NodeFilterScoreResults, names: list[str]) -> list[NodeExplanation]:
    if not evaluation.feasible_node_mask.any():
        return []
    parts = {
        plugin: (raw.tolist(), scores.tolist())
        for plugin, (raw, scores) in evaluation.scores_by_plugin().items()
    }
    rows = evaluation.feasible_node_indexes().tolist()
    totals = evaluation.total[evaluation.feasible_node_mask].tolist()
    nodes = [
        NodeExplanation(
            names[row],
            SUCCESS,
            {plugin: scores[i] for plugin, (_, scores) in parts.items()},
            totals[i],
            {plugin: raw[i] for plugin, (raw, _) in parts.items()},
        )
        for i, row in enumerate(rows)
    ]
    return sorted(nodes, key=lambda node: (-node.total, node.name))


def _explain_rejected_nodes(
    columns: NodeColumns, diagnosis: Diagnosis, fitting: set[str]
) -> list[NodeExplanation]:
    statuses = {
        row: rejection.status for rejection in diagnosis.rejections for row in rejection.rows.tolist()
    }
    nodes = [
        NodeExplanation(columns.names[row], statuses.get(row, diagnosis.absent))
        for row in np.flatnonzero(columns.valid[: columns.size]).tolist()
        if columns.names[row] not in fitting
    ]
    return sorted(nodes, key=lambda node: node.name)

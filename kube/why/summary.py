"""Summarizes a scheduling decision in a few lines regardless of cluster size, for ``kube why`` and the dashboard."""

from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final

from msgspec import Struct

from kube.scheduler.explain import Explanation, NodeExplanation
from kube.why.decision import ResourceShortage, SchedulingDecision

MAX_NODES_SHOWN: Final = 3
"""The number of nodes whose scores are shown, including the pod's node."""
MAX_REASONS_SHOWN: Final = 6
MAX_EXAMPLE_NODES: Final = 3


class PluginScores(Struct, frozen=True, rename="camel"):
    """One plugin's scores for the nodes in ``SchedulingDecisionSummary.nodes``, in the same order."""

    plugin: str
    weight: int
    scores: tuple[int, ...]
    """The weighted scores. A node's total is the sum of these over all plugins."""
    raw: tuple[int, ...]
    """The plugin's raw scores, before normalization and weighting."""


class RejectionSummary(Struct, frozen=True, rename="camel"):
    """A reason why some nodes don't fit, with a count and example node names."""

    text: str
    plugin: str
    count: int
    examples: tuple[str, ...]


class SchedulingDecisionSummary(Struct, frozen=True, rename="camel"):
    title: str
    state: str = ""
    """A sentence that says which cluster state the explanation is based on."""
    nodes: tuple[str, ...] = ()
    """The pod's node, followed by the best other nodes."""
    totals: tuple[int, ...] = ()
    plugins: tuple[PluginScores, ...] = ()
    rejected: int = 0
    """The number of nodes that don't fit."""
    reasons: tuple[RejectionSummary, ...] = ()
    """The most common reasons why nodes don't fit."""
    more_reasons: int = 0
    shortages: tuple[str, ...] = ()
    why_not: str = ""
    """Why the node that the user asked about did not fit."""
    notes: tuple[str, ...] = ()


def summarize_scheduling_decision(made: SchedulingDecision, other: str = "") -> SchedulingDecisionSummary:
    """Summarizes a scheduling decision. ``other`` optionally names a node to compare with the pod's node."""
    if other == made.node:
        other = ""
    explanation = made.explanation
    fitting, rejections = explanation.feasible_nodes(), explanation.nodes_by_rejection()
    fits = any(node.name == made.node for node in fitting)
    shown = (
        tuple(islice(_iter_fitting_nodes_named_first((made.node, other), fitting), MAX_NODES_SHOWN))
        if fits
        else ()
    )
    other = other or ("" if fits or explanation.message else made.node)
    weights = explanation.weights
    plugins = list(shown[0].scores) if shown else []
    return SchedulingDecisionSummary(
        title=f"Why {made.node or 'no node'}: {_format_decision_headline(made, fitting)}."
        if made.node or not fitting
        else f"Now it would fit on {format_node_count(len(fitting))}.",
        state=_describe_replayed_cluster_state(made) if shown else "",
        nodes=tuple(node.name for node in shown),
        totals=tuple(node.total for node in shown),
        plugins=tuple(
            PluginScores(
                plugin,
                weights[plugin],
                tuple(weights[plugin] * node.scores[plugin] for node in shown),
                tuple(node.raw[plugin] for node in shown),
            )
            for plugin in plugins
        ),
        rejected=sum(map(len, rejections.values())),
        reasons=tuple(
            RejectionSummary(status.message, status.plugin, len(names), tuple(names[:MAX_EXAMPLE_NODES]))
            for status, names in islice(rejections.items(), MAX_REASONS_SHOWN)
        ),
        more_reasons=max(len(rejections) - MAX_REASONS_SHOWN, 0),
        shortages=tuple(map(_describe_shortage, made.shortages)),
        why_not=_explain_node_rejection(explanation, other) if other else "",
        notes=made.notes,
    )


def format_node_count(nodes: int) -> str:
    return "1 node" if nodes == 1 else f"{nodes} nodes"


def _iter_fitting_nodes_named_first(
    names: Sequence[str], fitting: Sequence[NodeExplanation]
) -> Iterator[NodeExplanation]:
    """Yields the fitting nodes, starting with those in ``names``."""
    for name in names:
        yield from (node for node in fitting if node.name == name)
    yield from (node for node in fitting if node.name not in names)


def _explain_node_rejection(explanation: Explanation, name: str) -> str:
    """Returns why the node did not fit, or an empty string if it did."""
    for node in explanation.nodes:
        if node.name == name:
            if node.status.is_success:
                return ""
            return f"{name} did not fit: {node.status.message} ({node.status.plugin})."
    return f"There was no node {name}."


def _format_decision_headline(made: SchedulingDecision, fitting: Sequence[NodeExplanation]) -> str:
    explanation = made.explanation
    if explanation.message:
        return explanation.message.removesuffix(".")
    if made.node and all(made.node != node.name for node in fitting):
        return "in the known cluster state, the pod does not fit there"
    if not fitting:
        return f"the pod fits on none of {format_node_count(len(explanation.nodes))}"
    if made.node not in explanation.best:
        return "these are the scores"
    if len(fitting) == 1:
        return "no other node fits"
    if len(explanation.best) > 1:
        return f"{len(explanation.best)} of {format_node_count(len(fitting))} that fit have the highest score. One was chosen at random"
    return f"it has the highest score of {format_node_count(len(fitting))} that fit"


def _describe_replayed_cluster_state(made: SchedulingDecision) -> str:
    if made.resource_version:
        return f"This is based on resource version {made.resource_version}, just before the pod got its node."
    return "This is based on the current state."


def _describe_shortage(lack: ResourceShortage) -> str:
    request = f"Its request for {lack.resource} is {lack.asked}"
    if lack.is_hopeless:
        return f"{request}, but the largest node has only {lack.largest} for pods."
    return f"{request}, but no node has more than {lack.most_free} free."

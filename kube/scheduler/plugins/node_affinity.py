"""NodeAffinity: the node selector and the node affinity of the pod, required and preferred."""

from typing import Final

import numpy as np

from kube.api.helpers.node_affinity import NAME_FIELD, matches_node_selector_and_affinity, matches_selector
from kube.api.types.core_v1 import Node, NodeSelectorTerm, Pod
from kube.api.types.core_v1 import NodeAffinity as Affinity
from kube.scheduler.cache.columns import AnyArray, Bools, Ints, RowView
from kube.scheduler.cache.node_selectors import match_node_selector_term, match_nodes_to_selector
from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.framework.cycle_state import CycleState
from kube.scheduler.framework.events import ActionType, ClusterEvent, ClusterEventWithHint, EventResource
from kube.scheduler.framework.interface import VectorPlugin, default_normalize_score
from kube.scheduler.framework.status import SKIP, SUCCESS, Status, unresolvable

_NODE_CHANGE_EVENT: Final = ClusterEvent(EventResource.NODE, ActionType.ADD | ActionType.UPDATE_NODE_LABEL)
_ADDED_AFFINITY_MISMATCH_CODE: Final = 2
"""The rejection code for a node that the profile's ``addedAffinity`` excludes."""
_ADDED_AFFINITY_MISMATCH_STATUS: Final = unresolvable("node(s) didn't match scheduler-enforced node affinity")
_CONFLICTING_TERMS_STATUS: Final = unresolvable("pod affinity terms conflict")


class NodeAffinity(VectorPlugin):
    """The NodeAffinity plugin. ``added`` is the profile's ``addedAffinity``, which applies to every pod in
    addition to the pod's own affinity.
    """

    name = "NodeAffinity"
    rejection = unresolvable("node(s) didn't match Pod's node affinity/selector")

    def __init__(self, added: Affinity | None = None) -> None:
        added = added or Affinity()
        self._required = added.required_during_scheduling_ignored_during_execution
        self._preferred = added.preferred_during_scheduling_ignored_during_execution

    def pre_filter(self, state: CycleState, pod: PodInfo) -> tuple[frozenset[str] | None, Status]:  # noqa: ARG002  # required by the interface
        facts = pod.facts
        if facts.affinity is None:
            return None, SUCCESS if facts.node_selector or self._required is not None else SKIP
        names: set[str] = set()
        for term in facts.affinity.node_selector_terms:
            of_term = _selected_node_names(term)
            if of_term is None:
                return None, SUCCESS
            names |= of_term
        if not facts.affinity.node_selector_terms:
            return None, SUCCESS
        return (frozenset(names), SUCCESS) if names else (None, _CONFLICTING_TERMS_STATUS)

    def filter_all(self, state: CycleState, pod: PodInfo, view: RowView) -> AnyArray | None:  # noqa: ARG002  # required by the interface
        rejected = self._unmatched_node_mask(pod, view)
        if self._required is None:
            return rejected
        enforced = match_nodes_to_selector(self._required, view.columns)[view.rows]
        return np.where(enforced, 0 if rejected is None else rejected, _ADDED_AFFINITY_MISMATCH_CODE)

    codes_of = filter_all  # type: ignore[assignment]  # never returns None here, as it is called only for rejected nodes

    def status_of(self, state: CycleState, pod: PodInfo, code: int) -> Status:  # noqa: ARG002  # required by the interface
        return _ADDED_AFFINITY_MISMATCH_STATUS if code == _ADDED_AFFINITY_MISMATCH_CODE else self.rejection

    @staticmethod
    def _unmatched_node_mask(pod: PodInfo, view: RowView) -> Bools | None:
        facts, columns = pod.facts, view.columns
        fits: Bools | None = None
        for key, value in facts.node_selector.items():
            column = columns.labels.column(key)
            matched = column.codes[: columns.size] == column.index.get(value, -1)
            fits = matched if fits is None else fits & matched
        if facts.affinity is not None:
            matched = match_nodes_to_selector(facts.affinity, columns)
            fits = matched if fits is None else fits & matched
        return None if fits is None else ~fits[view.rows]

    def pre_score(self, state: CycleState, pod: PodInfo) -> Status:  # noqa: ARG002  # required by the interface
        return SUCCESS if pod.facts.preferred or self._preferred else SKIP

    def score_all(self, state: CycleState, pod: PodInfo, view: RowView) -> Ints | None:  # noqa: ARG002  # required by the interface
        columns = view.columns
        scores: Ints | None = None
        for preferred in (*pod.facts.preferred, *self._preferred):
            if preferred.weight:
                weighed = match_node_selector_term(preferred.preference, columns) * np.int64(preferred.weight)
                scores = weighed if scores is None else scores + weighed
        return None if scores is None else scores[view.rows]

    def normalize_score(self, scores: Ints) -> Ints:
        return default_normalize_score(scores, reverse=False)

    def events_to_register(self) -> tuple[ClusterEventWithHint, ...]:
        return (ClusterEventWithHint(_NODE_CHANGE_EVENT, self._node_change_may_help),)

    def _node_change_may_help(self, pod: Pod, old: Node | None, node: Node) -> bool:
        if self._required is not None and not matches_selector(self._required, node):
            return False
        return matches_node_selector_and_affinity(pod.spec, node) and not (
            old is not None and matches_node_selector_and_affinity(pod.spec, old)
        )


def _selected_node_names(term: NodeSelectorTerm) -> frozenset[str] | None:
    """Returns the node names that the term is restricted to, or None if it does not select by name."""
    names: frozenset[str] | None = None
    for field in term.match_fields:
        if field.key == NAME_FIELD and field.operator == "In":
            values = frozenset(field.values)
            names = values if names is None else names & values
    return names

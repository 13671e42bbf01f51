"""PodTopologySpread: spreads the pods that a selector matches evenly over zones, hosts or other domains.

A domain is the set of nodes with the same value of a topology key. Semantics:
pkg/scheduler/framework/plugins/podtopologyspread.
"""

import math
from collections import Counter
from typing import Any, Final

import numpy as np

from kube.api.helpers.nodes import HOSTNAME_LABEL
from kube.api.types.core_v1 import Node, Pod, Taint
from kube.scheduler.cache.columns import Bools, Ints, NodeColumns, RowView, array_max, array_min
from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.framework.cycle_state import CycleState
from kube.scheduler.framework.events import ActionType, ClusterEvent, ClusterEventWithHint, EventResource
from kube.scheduler.framework.handle import FrameworkHandle
from kube.scheduler.framework.interface import VectorPlugin
from kube.scheduler.framework.status import MAX_NODE_SCORE, SKIP, SUCCESS, Status, unresolvable, unschedulable
from kube.scheduler.plugins.node_affinity import NodeAffinity
from kube.scheduler.plugins.spread_constraints import (
    ParsedSpreadConstraint,
    PodTopologySpreadArgs,
    SpreadConstraintResolver,
)
from kube.scheduler.plugins.taint_toleration import TaintToleration

SPREAD_MISMATCH_MESSAGE: Final = "node(s) didn't match pod topology spread constraints"
_STATUS_BY_FILTER_CODE: Final = (
    SUCCESS,
    unresolvable(f"{SPREAD_MISMATCH_MESSAGE} (missing required label)"),
    unschedulable(SPREAD_MISMATCH_MESSAGE),
)
_MISSING, _SKEWED = 1, 2
_IGNORED_NODE_SCORE: Final = -1
"""The raw score for a node that lacks a topology key."""

_ASSIGNED_POD_EVENT: Final = ClusterEvent(
    EventResource.ASSIGNED_POD, ActionType.ADD | ActionType.DELETE | ActionType.UPDATE_POD_LABEL
)
_PENDING_POD_UPDATE_EVENT: Final = ClusterEvent(
    EventResource.UNSCHEDULED_POD, ActionType.UPDATE_POD_LABEL | ActionType.UPDATE_POD_TOLERATIONS
)
_NODE_CHANGE_EVENT: Final = ClusterEvent(
    EventResource.NODE,
    ActionType.ADD | ActionType.DELETE | ActionType.UPDATE_NODE_LABEL | ActionType.UPDATE_NODE_TAINT,
)


class SpreadCounts:
    """The number of pods in each domain for one constraint. Domain 0 holds the nodes without the topology key."""

    def __init__(
        self, constraint: ParsedSpreadConstraint, namespace: str, columns: NodeColumns, counted: Bools
    ) -> None:
        """``counted`` is a mask of the nodes whose pods are counted."""
        self.constraint = constraint
        self._namespace = namespace
        self._counted = counted
        size = columns.size
        column = columns.labels.column(constraint.topology_key)
        self.domains: Ints = column.codes[:size]
        number = len(column.values)
        valid = columns.valid[:size]
        self._domain_sizes = np.bincount(self.domains[valid], minlength=number)
        self.lacking = self._domain_sizes.item(0)
        """The number of nodes without the topology key."""
        self.on_row = columns.groups.count_pods(namespace, constraint.selector, self.matches_pod, size)
        domains = self.domains[counted]
        self.pods: Ints = np.bincount(domains, self.on_row[counted], number).astype(np.int64)
        """The number of pods in each domain."""
        exists = np.bincount(domains, minlength=number) > 0
        self._sizes = Counter(self.pods[exists].tolist())
        """Maps each pod count to the number of domains that have that many pods. Only domains with an
        eligible node are included.
        """
        self._least: int | None = None
        """The lowest pod count of any domain. None if there are fewer domains than minDomains."""
        if constraint.is_hard:
            if self._sizes.total() >= constraint.min_domains:
                self._least = min(self._sizes)
            self.verdicts = self._compute_filter_result_per_domain()
            """The Filter result for each topology domain. Each value is an index into ``_STATUS_BY_FILTER_CODE``."""

    def matches_pod(self, pod: Pod) -> bool:
        """Returns whether the pod counts for the constraint. Terminating pods do not count, and an empty
        selector matches no pods.
        """
        selector, metadata = self.constraint.selector, pod.metadata
        return (
            metadata.deletion_timestamp is None and not selector.empty and selector.matches(metadata.labels)
        )

    @property
    def _max_pods_per_domain(self) -> int:
        """The pod being scheduled fits in a domain only if the domain has at most this many matching pods."""
        return self.constraint.max_skew + (self._least or 0) - self.constraint.matches_itself

    def _compute_filter_result_per_domain(self) -> Ints:
        verdicts = np.where(self.pods > self._max_pods_per_domain, _SKEWED, 0)
        verdicts[0] = _MISSING
        return verdicts

    def update_for_pod(self, pod: Pod, row: int, number: int) -> bool:
        """Adds ``number`` to the node's pod count if the pod matches the constraint. Returns whether other
        nodes must be filtered again.
        """
        if pod.metadata.namespace != self._namespace or not self.matches_pod(pod):
            return False
        self.on_row[row] += number
        if not self._counted.item(row):
            return False
        domain = self.domains.item(row)
        before = self.pods.item(domain)
        self.pods[domain] = after = before + number
        return self.constraint.is_hard and self._update_filter_results_for_domain(domain, before, after)

    def _update_filter_results_for_domain(self, domain: int, before: int, after: int) -> bool:
        """Updates the filter results after a domain's pod count changed by one. Returns whether any node
        other than the changed node is affected.
        """
        sizes, most = self._sizes, self._max_pods_per_domain
        sizes[after] += 1
        sizes[before] -= 1
        if not sizes[before]:
            del sizes[before]
        if self._least is not None and (after < self._least or self._least not in sizes):
            self._least = after
        now = self._max_pods_per_domain
        # The limit of pods per domain moves by at most one. If it moves between 3 and 4, for example, only
        # the domains with 4 pods get a different result.
        if now != most and max(now, most) in sizes:
            old, self.verdicts = self.verdicts, self._compute_filter_result_per_domain()
            changed = np.flatnonzero(old != self.verdicts).tolist()
            return any(each != domain or self._domain_sizes.item(domain) > 1 for each in changed)
        verdict = _SKEWED if after > now else 0
        if verdict == self.verdicts.item(domain):
            return False
        self.verdicts[domain] = verdict
        return self._domain_sizes.item(domain) > 1


class PodTopologySpread(VectorPlugin):
    name = "PodTopologySpread"
    reads_pods = True

    def __init__(self, args: PodTopologySpreadArgs | None, handle: FrameworkHandle) -> None:
        self._columns = handle.columns
        self._reader = SpreadConstraintResolver(args or PodTopologySpreadArgs(), handle)
        self._affinity, self._taints = NodeAffinity(), TaintToleration()

    def sign_pod(self, pod: PodInfo) -> Any:
        return self._reader.get_constraints(pod.pod) or ()

    def pre_filter(self, state: CycleState, pod: PodInfo) -> tuple[frozenset[str] | None, Status]:
        constraints = self._reader.get_constraints(pod.pod)
        if constraints is None:
            return None, SKIP
        columns = self._columns
        everything = RowView.for_all_nodes(columns)
        unmatched = self._affinity.filter_all(state, pod, everything)
        intolerable = self._taints.filter_all(state, pod, everything)
        spreads: dict[bool, list[SpreadCounts]] = {True: [], False: []}
        for is_hard, found in spreads.items():
            items = [each for each in constraints.items if each.is_hard is is_hard]
            eligible = columns.valid[: columns.size].copy()
            if is_hard or constraints.needs_all_keys:
                for each in items:
                    eligible &= columns.labels.column(each.topology_key).codes[: columns.size] > 0
            for each in items:
                counted = eligible
                if each.honors_affinity and unmatched is not None:
                    counted = counted & ~unmatched
                if each.honors_taints and intolerable is not None:
                    counted = counted & ~intolerable
                found.append(SpreadCounts(each, constraints.namespace, columns, counted))
        state.write(self.name, (spreads[True], spreads[False], constraints.needs_all_keys))
        return None, SUCCESS

    def add_pod(self, state: CycleState, pod: PodInfo, added: Pod, row: int) -> bool:  # noqa: ARG002  # required by the interface
        return self._update_spread_counts(state, added, row, 1)

    def remove_pod(self, state: CycleState, pod: PodInfo, removed: Pod, row: int) -> bool:  # noqa: ARG002  # required by the interface
        return self._update_spread_counts(state, removed, row, -1)

    def _update_spread_counts(self, state: CycleState, pod: Pod, row: int, number: int) -> bool:
        hard, soft, _ = state.read(self.name)
        reaches_far = False
        for spread in (*hard, *soft):
            reaches_far |= spread.update_for_pod(pod, row, number)
        return reaches_far

    # Filter

    def filter_all(self, state: CycleState, pod: PodInfo, view: RowView) -> Ints | None:  # noqa: ARG002  # required by the interface
        """Returns a rejection code for each node. If a node violates several constraints, the first violation
        gives the reason.
        """
        codes: Ints | None = None
        for spread in state.read(self.name)[0]:
            found = spread.verdicts.take(spread.domains[view.rows])
            codes = found if codes is None else np.where(codes, codes, found)
        return codes

    codes_of = filter_all  # type: ignore[assignment]  # never returns None here, as it is called only for rejected nodes

    def filter_row(self, state: CycleState, pod: PodInfo, columns: NodeColumns, row: int) -> int:  # noqa: ARG002  # required by the interface
        for spread in state.read(self.name)[0]:
            code: int = spread.verdicts.item(spread.domains.item(row))
            if code:
                return code
        return 0

    def status_of(self, state: CycleState, pod: PodInfo, code: int) -> Status:  # noqa: ARG002  # required by the interface
        return _STATUS_BY_FILTER_CODE[code]

    # Score

    def pre_score(self, state: CycleState, pod: PodInfo) -> Status:  # noqa: ARG002  # required by the interface
        return SUCCESS if self.name in state.data and state.read(self.name)[1] else SKIP

    def score_all(self, state: CycleState, pod: PodInfo, view: RowView) -> Ints:  # noqa: ARG002  # required by the interface
        """Returns, for each feasible node, the weighted number of matching pods in the node's domains."""
        _, soft, needs_all_keys = state.read(self.name)
        domains = [spread.domains[view.rows] for spread in soft]
        scored: Bools | None = None
        if needs_all_keys and any(spread.lacking for spread in soft):
            scored = np.logical_and.reduce(domains)
        total = np.zeros(view.size)
        for spread, own in zip(soft, domains, strict=True):
            if spread.lacking == view.columns.count:
                continue
            if spread.constraint.topology_key == HOSTNAME_LABEL:
                pods = spread.on_row[view.rows]
                number = view.size if scored is None else np.count_nonzero(scored)
            else:
                pods = spread.pods[own]
                number = np.count_nonzero(np.bincount(own if scored is None else own[scored]))
            part = pods * math.log(number + 2)
            part += spread.constraint.max_skew - 1
            total += np.where(own, part, 0.0) if spread.lacking else part
        scores = np.rint(total).astype(np.int64)
        return scores if scored is None else np.where(scored, scores, _IGNORED_NODE_SCORE)

    def normalize_score(self, scores: Ints) -> Ints:
        """Normalizes the scores so that nodes with fewer matching pods score higher."""
        highest = array_max(scores) if len(scores) else 0
        if highest <= 0:
            return np.where(scores == _IGNORED_NODE_SCORE, 0, MAX_NODE_SCORE)
        lowest = array_min(scores)
        if lowest != _IGNORED_NODE_SCORE:
            return MAX_NODE_SCORE * (highest + lowest - scores) // highest
        lowest = array_min(scores[scores != _IGNORED_NODE_SCORE])
        return np.where(
            scores == _IGNORED_NODE_SCORE, 0, MAX_NODE_SCORE * (highest + lowest - scores) // highest
        )

    # Queueing hints

    def events_to_register(self) -> tuple[ClusterEventWithHint, ...]:
        return (
            ClusterEventWithHint(_ASSIGNED_POD_EVENT, self._pod_change_may_help),
            ClusterEventWithHint(_PENDING_POD_UPDATE_EVENT, self._pending_pod_update_may_help),
            ClusterEventWithHint(_NODE_CHANGE_EVENT, self._node_change_may_help),
        )

    def _hard_constraints(self, pod: Pod) -> list[ParsedSpreadConstraint]:
        constraints = self._reader.get_constraints(pod)
        return [] if constraints is None else [each for each in constraints.items if each.is_hard]

    def _pod_change_may_help(self, pod: Pod, old: Pod | None, new: Pod | None) -> bool:
        """Returns whether the change from ``old`` to ``new`` makes that pod start or stop matching one of
        ``pod``'s DoNotSchedule spread constraints.
        """
        if any(each is not None and each.metadata.namespace != pod.metadata.namespace for each in (old, new)):
            return False

        def matches_constraint_selector(constraint: ParsedSpreadConstraint, other: Pod | None) -> bool:
            return other is not None and constraint.selector.matches(other.metadata.labels)

        return any(
            matches_constraint_selector(each, old) != matches_constraint_selector(each, new)
            for each in self._hard_constraints(pod)
        )

    def _pending_pod_update_may_help(self, pod: Pod, old: Pod, new: Pod) -> bool:
        if old.spec.tolerations != new.spec.tolerations and any(
            each.honors_taints for each in self._hard_constraints(pod)
        ):
            return True
        return self._pod_change_may_help(pod, old, new)

    def _node_change_may_help(self, pod: Pod, old: Node | None, new: Node | None) -> bool:
        """Whether a domain has gained or lost a node, or the taints of one of its nodes have changed."""
        keys = [each.topology_key for each in self._hard_constraints(pod)]

        def topology_and_taints(node: Node | None) -> tuple[list[str], tuple[Taint, ...]] | None:
            """Returns the node's topology values and taints, or None if it lacks a topology key."""
            if node is None or any(key not in node.metadata.labels for key in keys):
                return None
            return [node.metadata.labels[key] for key in keys], node.spec.taints

        return topology_and_taints(old) != topology_and_taints(new)

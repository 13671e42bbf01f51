"""InterPodAffinity: places pods near other pods or away from them.

Pods are near each other if their nodes have the same value for a topology key, such as the host or zone.
Required terms, including those of existing pods, decide where a pod fits; preferred terms give scores.
Semantics: pkg/scheduler/framework/plugins/interpodaffinity.
"""

from typing import Any, Final

import numpy as np
from msgspec import Struct

from kube.api.types.core_v1 import Node, Pod
from kube.scheduler.cache.columns import Ints, NodeColumns, RowView
from kube.scheduler.cache.derived import Floats
from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.framework.cycle_state import CycleState
from kube.scheduler.framework.events import ActionType, ClusterEvent, ClusterEventWithHint, EventResource
from kube.scheduler.framework.handle import FrameworkHandle
from kube.scheduler.framework.interface import VectorPlugin
from kube.scheduler.framework.status import MAX_NODE_SCORE, SKIP, SUCCESS, Status, unresolvable, unschedulable
from kube.scheduler.plugins.inter_pod_affinity_counts import AffinityCounts

_STATUS_BY_FILTER_CODE: Final = (
    SUCCESS,
    unresolvable("node(s) didn't match pod affinity rules"),
    unschedulable("node(s) didn't match pod anti-affinity rules"),
    unschedulable("node(s) didn't satisfy existing pods anti-affinity rules"),
)
_AFFINITY_MISMATCH, _ANTI_AFFINITY_MISMATCH, _EXISTING_ANTI_AFFINITY = 1, 2, 3

_ASSIGNED_POD_EVENT: Final = ClusterEvent(
    EventResource.ASSIGNED_POD, ActionType.ADD | ActionType.DELETE | ActionType.UPDATE_POD_LABEL
)
_PENDING_POD_UPDATE_EVENT: Final = ClusterEvent(EventResource.UNSCHEDULED_POD, ActionType.UPDATE_POD_LABEL)
_NODE_CHANGE_EVENT: Final = ClusterEvent(EventResource.NODE, ActionType.ADD | ActionType.UPDATE_NODE_LABEL)


class InterPodAffinityArgs(Struct, frozen=True):
    """``hard_pod_affinity_weight`` is the score added for each existing pod whose required affinity matches
    the incoming pod.
    """

    hard_pod_affinity_weight: int = 1
    ignore_preferred_terms_of_existing_pods: bool = False
    """If true, existing pods' terms affect the score only if the incoming pod has preferred terms of its own."""

    def __post_init__(self) -> None:
        weight = self.hard_pod_affinity_weight
        if not 0 <= weight <= 100:
            raise ValueError(f"hardPodAffinityWeight: Invalid value: {weight}: not in valid range [0, 100]")


class InterPodAffinity(VectorPlugin):
    name = "InterPodAffinity"
    reads_pods = True

    def __init__(self, args: InterPodAffinityArgs | None, handle: FrameworkHandle) -> None:
        self._args = args or InterPodAffinityArgs()
        self._columns = handle.columns
        self._terms = handle.columns.affinity

    def pre_enqueue(self, pod: Pod) -> Status:
        """Parses the pod's affinity terms early. A term with a namespace selector starts a watch on
        Namespaces, which should be ready by the time the pod is scheduled.
        """
        if pod.spec.affinity is not None:
            self._terms.get_pod_terms(pod)
        return SUCCESS

    def sign_pod(self, pod: PodInfo) -> Any:
        """Returns the key under which this plugin's results for the pod are cached. Two pods get the same key
        if they have the same affinity terms and match the same terms of existing pods.
        """
        known = self._terms
        if pod.pod.spec.affinity is None and not known.assigned:
            return ()
        terms = known.get_pod_terms(pod.pod)
        others = known.terms_matching_pod(pod.pod)
        names = frozenset([each.name for each in others]) if others else ()
        if terms is None:
            return names
        return (
            terms.key,
            known.all_terms_match_pod(terms.affinity, pod.pod),
            names,
            known.namespaces_resource_version,
        )

    def pre_filter(self, state: CycleState, pod: PodInfo) -> tuple[frozenset[str] | None, Status]:
        terms = self._terms.get_pod_terms(pod.pod)
        if terms is not None and terms.error:
            return None, unresolvable(f"parsing pod: {terms.error}")
        if terms is None and not self._terms.terms_matching_pod(pod.pod):
            return None, SKIP
        neighbours = AffinityCounts(
            self._columns,
            pod.pod,
            hard_weight=self._args.hard_pod_affinity_weight,
            ignores_preferences_of_others=self._args.ignore_preferred_terms_of_existing_pods,
        )
        state.write(self.name, neighbours)
        return None, SUCCESS

    def add_pod(self, state: CycleState, pod: PodInfo, added: Pod, row: int) -> bool:  # noqa: ARG002  # required by the interface
        found: AffinityCounts = state.read(self.name)
        return found.update_for_pod(added, row, 1)

    def remove_pod(self, state: CycleState, pod: PodInfo, removed: Pod, row: int) -> bool:  # noqa: ARG002  # required by the interface
        found: AffinityCounts = state.read(self.name)
        return found.update_for_pod(removed, row, -1)

    def filter_all(self, state: CycleState, pod: PodInfo, view: RowView) -> Ints | None:  # noqa: ARG002  # required by the interface
        """Returns a rejection code for each node. If several reasons apply, the lowest code wins."""
        found: AffinityCounts = state.read(self.name)
        codes = np.zeros(view.size, np.int64)
        for by_key, code in (
            (found.hostile, _EXISTING_ANTI_AFFINITY),
            (found.unwanted, _ANTI_AFFINITY_MISMATCH),
        ):
            for domains in by_key.values():
                codes[(domains.numbers > 0)[domains.of_row[view.rows]]] = code
        is_first = found.only_pod_matching_own_affinity
        for domains in found.wanted.values():
            lacks = domains.numbers <= 0
            if is_first:
                lacks[1:] = False
            codes[lacks[domains.of_row[view.rows]]] = _AFFINITY_MISMATCH
        return codes

    codes_of = filter_all  # type: ignore[assignment]  # never returns None here, as it is called only for rejected nodes

    def filter_row(self, state: CycleState, pod: PodInfo, columns: NodeColumns, row: int) -> int:  # noqa: ARG002  # required by the interface
        found: AffinityCounts = state.read(self.name)
        is_first = found.only_pod_matching_own_affinity
        for domains in found.wanted.values():
            domain = domains.of_row.item(row)
            if not domain or not (is_first or domains.numbers.item(domain) > 0):
                return _AFFINITY_MISMATCH
        for by_key, code in (
            (found.unwanted, _ANTI_AFFINITY_MISMATCH),
            (found.hostile, _EXISTING_ANTI_AFFINITY),
        ):
            for domains in by_key.values():
                if domains.numbers.item(domains.of_row.item(row)) > 0:
                    return code
        return 0

    def status_of(self, state: CycleState, pod: PodInfo, code: int) -> Status:  # noqa: ARG002  # required by the interface
        return _STATUS_BY_FILTER_CODE[code]

    def pre_score(self, state: CycleState, pod: PodInfo) -> Status:  # noqa: ARG002  # required by the interface
        return SUCCESS if self.name in state.data and state.read(self.name).liked else SKIP

    def score_all(self, state: CycleState, pod: PodInfo, view: RowView) -> Ints | None:  # noqa: ARG002  # required by the interface
        total: Ints | None = None
        for domains in state.read(self.name).liked.values():
            part = domains.numbers[domains.of_row[view.rows]]
            total = part if total is None else total + part
        return total

    def normalize_score(self, scores: Ints) -> Ints:
        """Scales the scores linearly, from 0 for the lowest to 100 for the highest."""
        lowest, highest = scores.min(), scores.max()
        if lowest == highest:
            return np.zeros(len(scores), np.int64)
        parts: Floats = (scores - lowest) / (highest - lowest)
        return (MAX_NODE_SCORE * parts).astype(np.int64)

    # Queueing hints

    def events_to_register(self) -> tuple[ClusterEventWithHint, ...]:
        return (
            ClusterEventWithHint(_ASSIGNED_POD_EVENT, self._pod_change_may_help),
            ClusterEventWithHint(_PENDING_POD_UPDATE_EVENT),
            ClusterEventWithHint(_NODE_CHANGE_EVENT, self._node_change_may_help),
        )

    def _pod_change_may_help(self, pod: Pod, old: Pod | None, new: Pod | None) -> bool:
        """Returns whether a change to an assigned pod may make the pending ``pod`` schedulable."""
        before, after = self._satisfies_affinity(pod, old), self._satisfies_affinity(pod, new)
        return (
            # The assigned pod now satisfies the affinity of ``pod``.
            (after and not before)
            # The last matching pod may be gone. Then a pod that matches its own affinity can go anywhere.
            or (before and not after and self._satisfies_affinity(pod, pod))
            or (self._has_anti_affinity_conflict(pod, old) and not self._has_anti_affinity_conflict(pod, new))
        )

    def _satisfies_affinity(self, pod: Pod, other: Pod | None) -> bool:
        terms = self._terms.get_pod_terms(pod)
        if other is None or terms is None or not terms.affinity:
            return False
        return self._terms.all_terms_match_pod(terms.affinity, other)

    def _has_anti_affinity_conflict(self, pod: Pod, other: Pod | None) -> bool:
        if other is None:
            return False
        return any(
            terms is not None and any(self._terms.matches_pod(each, selected) for each in terms.anti_affinity)
            for terms, selected in (
                (self._terms.get_pod_terms(pod), other),
                (self._terms.get_pod_terms(other), pod),
            )
        )

    def _node_change_may_help(self, pod: Pod, old: Node | None, new: Node) -> bool:
        """Returns whether the node joined a topology domain, or left a domain that the pod must avoid."""
        terms = self._terms.get_pod_terms(pod)
        if terms is None:
            # A new node may help, because it has no pods whose anti-affinity could reject this pod.
            return old is None
        before, after = {} if old is None else old.metadata.labels, new.metadata.labels
        changed = {
            each.topology_key
            for each in (*terms.affinity, *terms.anti_affinity)
            if before.get(each.topology_key) != after.get(each.topology_key)
        }
        return any(
            each.topology_key in changed and each.topology_key in after for each in terms.affinity
        ) or any(
            old is None or (each.topology_key in changed and each.topology_key in before)
            for each in terms.anti_affinity
        )

"""TaintToleration: rejects nodes with NoSchedule or NoExecute taints, and scores by PreferNoSchedule taints."""

from typing import Final

import numpy as np

from kube.api.helpers.taints import (
    NO_EXECUTE,
    NO_SCHEDULE,
    PREFER_NO_SCHEDULE,
    find_untolerated_taint,
    tolerates_taint,
)
from kube.api.types.core_v1 import Node, Pod, Taint, Toleration
from kube.scheduler.cache.columns import Bools, Ints, RowView
from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.framework.cycle_state import CycleState
from kube.scheduler.framework.events import ActionType, ClusterEvent, ClusterEventWithHint, EventResource
from kube.scheduler.framework.interface import VectorPlugin, default_normalize_score
from kube.scheduler.framework.status import unresolvable

_HARD_TAINT_EFFECTS: Final = (NO_SCHEDULE, NO_EXECUTE)
_NODE_CHANGE_EVENT: Final = ClusterEvent(EventResource.NODE, ActionType.ADD | ActionType.UPDATE_NODE_TAINT)
_PENDING_POD_UPDATE_EVENT: Final = ClusterEvent(
    EventResource.UNSCHEDULED_POD, ActionType.UPDATE_POD_TOLERATIONS
)


class TaintToleration(VectorPlugin):
    name = "TaintToleration"
    rejection = unresolvable("node(s) had untolerated taint(s)")

    def filter_all(self, state: CycleState, pod: PodInfo, view: RowView) -> Bools | None:  # noqa: ARG002  # required by the interface
        taints = view.columns.taints
        if taints.is_empty:
            return None
        tolerations = pod.facts.tolerations
        rejected = [
            find_untolerated_taint(each, tolerations, _HARD_TAINT_EFFECTS) is not None for each in taints.sets
        ]
        if not any(rejected):
            return None
        return np.array(rejected)[taints.column[view.rows]]

    def score_all(self, state: CycleState, pod: PodInfo, view: RowView) -> Ints | None:  # noqa: ARG002  # required by the interface
        """The number of PreferNoSchedule taints that the pod does not tolerate."""
        taints = view.columns.taints
        if taints.is_empty:
            return None
        soft = [t for t in pod.facts.tolerations if t.effect in ("", PREFER_NO_SCHEDULE)]
        counts = [_count_intolerable_taints(each, soft) for each in taints.sets]
        return np.array(counts, np.int64)[taints.column[view.rows]]

    def normalize_score(self, scores: Ints) -> Ints:
        return default_normalize_score(scores, reverse=True)

    def events_to_register(self) -> tuple[ClusterEventWithHint, ...]:
        return (
            ClusterEventWithHint(_NODE_CHANGE_EVENT, _node_change_may_help),
            ClusterEventWithHint(_PENDING_POD_UPDATE_EVENT),
        )


def _count_intolerable_taints(taints: tuple[Taint, ...], tolerations: list[Toleration]) -> int:
    return sum(
        taint.effect == PREFER_NO_SCHEDULE and not tolerates_taint(tolerations, taint) for taint in taints
    )


def _node_change_may_help(pod: Pod, old: Node | None, node: Node) -> bool:
    tolerations = pod.spec.tolerations
    fitted = (
        old is not None and find_untolerated_taint(old.spec.taints, tolerations, _HARD_TAINT_EFFECTS) is None
    )
    fits = find_untolerated_taint(node.spec.taints, tolerations, _HARD_TAINT_EFFECTS) is None
    return fits and not fitted

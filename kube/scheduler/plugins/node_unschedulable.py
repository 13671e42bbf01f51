"""NodeUnschedulable: a cordoned node accepts only pods that tolerate the unschedulable taint."""

from typing import Final

from kube.api.helpers.taints import NO_SCHEDULE, UNSCHEDULABLE, tolerates_taint
from kube.api.types.core_v1 import Node, Pod, Taint
from kube.scheduler.cache.columns import Bools, RowView
from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.framework.cycle_state import CycleState
from kube.scheduler.framework.events import ActionType, ClusterEvent, ClusterEventWithHint, EventResource
from kube.scheduler.framework.interface import VectorPlugin
from kube.scheduler.framework.status import unresolvable

_UNSCHEDULABLE_TAINT: Final = Taint(key=UNSCHEDULABLE, effect=NO_SCHEDULE)
_NODE_CHANGE_EVENT: Final = ClusterEvent(EventResource.NODE, ActionType.ADD | ActionType.UPDATE_NODE_TAINT)
_PENDING_POD_UPDATE_EVENT: Final = ClusterEvent(
    EventResource.UNSCHEDULED_POD, ActionType.UPDATE_POD_TOLERATIONS
)


class NodeUnschedulable(VectorPlugin):
    name = "NodeUnschedulable"
    rejection = unresolvable("node(s) were unschedulable")

    def filter_all(self, state: CycleState, pod: PodInfo, view: RowView) -> Bools | None:  # noqa: ARG002  # required by the interface
        columns = view.columns
        if not columns.unschedulable_count or tolerates_taint(pod.facts.tolerations, _UNSCHEDULABLE_TAINT):
            return None
        return columns.unschedulable[view.rows]

    def events_to_register(self) -> tuple[ClusterEventWithHint, ...]:
        return (
            ClusterEventWithHint(_NODE_CHANGE_EVENT, _node_change_may_help),
            ClusterEventWithHint(_PENDING_POD_UPDATE_EVENT, _pod_change_may_help),
        )


def _node_change_may_help(pod: Pod, old: Node | None, node: Node) -> bool:
    was_closed = old is None or old.spec.unschedulable
    is_open = not node.spec.unschedulable or tolerates_taint(pod.spec.tolerations, _UNSCHEDULABLE_TAINT)
    return was_closed and is_open


def _pod_change_may_help(_pod: Pod, _old: Pod, new: Pod) -> bool:
    return tolerates_taint(new.spec.tolerations, _UNSCHEDULABLE_TAINT)

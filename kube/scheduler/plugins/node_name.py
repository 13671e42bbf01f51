"""NodeName: a pod with ``spec.nodeName`` fits only that node."""

import numpy as np

from kube.scheduler.cache.columns import Bools, RowView
from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.framework.cycle_state import CycleState
from kube.scheduler.framework.events import NODE_ADD, ClusterEventWithHint
from kube.scheduler.framework.interface import VectorPlugin
from kube.scheduler.framework.status import unresolvable


class NodeName(VectorPlugin):
    name = "NodeName"
    rejection = unresolvable("node(s) didn't match the requested node name")

    def filter_all(self, state: CycleState, pod: PodInfo, view: RowView) -> Bools | None:  # noqa: ARG002  # required by the interface
        wanted = pod.pod.spec.node_name
        if not wanted:
            return None
        rejected: Bools = np.arange(view.columns.size) != view.columns.row_of.get(wanted, -1)
        return rejected[view.rows]

    def events_to_register(self) -> tuple[ClusterEventWithHint, ...]:
        return (ClusterEventWithHint(NODE_ADD),)

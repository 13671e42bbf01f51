"""NodeDeclaredFeatures: a node must declare the kubelet features that the pod needs (KEP-5328).

Only RestartAllContainersOnContainerExits is checked. Semantics:
pkg/scheduler/framework/plugins/nodedeclaredfeatures.
"""

from typing import Final

import numpy as np

from kube.api.helpers.restarts import has_restart_all_containers_rule
from kube.scheduler.cache.columns import Bools, RowView
from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.framework.cycle_state import CycleState
from kube.scheduler.framework.events import ActionType, ClusterEvent, ClusterEventWithHint, EventResource
from kube.scheduler.framework.handle import FrameworkHandle
from kube.scheduler.framework.interface import VectorPlugin
from kube.scheduler.framework.status import unresolvable

_RESTART_ALL_CONTAINERS_FEATURE: Final = "RestartAllContainersOnContainerExits"
_NODE_CHANGE_EVENT: Final = ClusterEvent(
    EventResource.NODE, ActionType.ADD | ActionType.UPDATE_NODE_DECLARED_FEATURE
)


class NodeDeclaredFeatures(VectorPlugin):
    name = "NodeDeclaredFeatures"
    rejection = unresolvable("node(s) didn't match Pod's required features")

    def __init__(self, handle: FrameworkHandle) -> None:
        """The plugin does not use ``handle``."""

    def sign_pod(self, pod: PodInfo) -> bool:
        return has_restart_all_containers_rule(pod.pod.spec)

    def filter_all(self, state: CycleState, pod: PodInfo, view: RowView) -> Bools | None:  # noqa: ARG002  # required by the interface
        if not has_restart_all_containers_rule(pod.pod.spec):
            return None
        nodes = view.columns.nodes
        found = (nodes[row] for row in view.row_numbers())
        return np.fromiter(
            (
                node is None or _RESTART_ALL_CONTAINERS_FEATURE not in node.status.declared_features
                for node in found
            ),
            np.bool_,
        )

    def events_to_register(self) -> tuple[ClusterEventWithHint, ...]:
        return (ClusterEventWithHint(_NODE_CHANGE_EVENT),)

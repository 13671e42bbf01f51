"""NodePorts: two pods cannot use the same host port on one node."""

from kube.api.types.core_v1 import Pod
from kube.scheduler.cache.columns import Bools, NodeColumns, RowView
from kube.scheduler.cache.pod_facts import ANY_IP, HostPort, PodInfo, PodSchedulingProperties
from kube.scheduler.framework.cycle_state import CycleState
from kube.scheduler.framework.events import ASSIGNED_POD_DELETE, NODE_ADD, ClusterEventWithHint
from kube.scheduler.framework.interface import VectorPlugin
from kube.scheduler.framework.status import SKIP, SUCCESS, Status, unschedulable


class NodePorts(VectorPlugin):
    name = "NodePorts"
    reads_pods = True
    rejection = unschedulable("node(s) didn't have free ports for the requested pod ports")

    def pre_filter(self, state: CycleState, pod: PodInfo) -> tuple[frozenset[str] | None, Status]:  # noqa: ARG002  # required by the interface
        return None, SUCCESS if pod.facts.host_ports else SKIP

    def filter_all(self, state: CycleState, pod: PodInfo, view: RowView) -> Bools | None:  # noqa: ARG002  # required by the interface
        rejected: Bools | None = None
        for port in pod.facts.host_ports:
            for column in view.columns.ports.conflicting_port_counts_by_node(port):
                taken = column[view.rows] > 0
                rejected = taken if rejected is None else rejected | taken
        return rejected

    def filter_row(self, state: CycleState, pod: PodInfo, columns: NodeColumns, row: int) -> int:  # noqa: ARG002  # required by the interface
        conflicting = columns.ports.conflicting_port_counts_by_node
        return int(any(column.item(row) for port in pod.facts.host_ports for column in conflicting(port)))

    def events_to_register(self) -> tuple[ClusterEventWithHint, ...]:
        return (
            ClusterEventWithHint(ASSIGNED_POD_DELETE, _pod_deletion_frees_port),
            ClusterEventWithHint(NODE_ADD),
        )


def _pod_deletion_frees_port(pod: Pod, old: Pod, _new: object) -> bool:
    wanted, freed = PodSchedulingProperties(pod).host_ports, PodSchedulingProperties(old).host_ports
    return any(_ports_conflict(a, b) for a in wanted for b in freed)


def _ports_conflict(a: HostPort, b: HostPort) -> bool:
    return a[1:] == b[1:] and (a[0] == b[0] or ANY_IP in (a[0], b[0]))

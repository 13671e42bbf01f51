"""Applies partitions and delays at the listeners, and refuses those that would miss traffic."""

from collections.abc import Callable, Container, Iterable
from functools import partial
from math import inf
from typing import NamedTuple

from kube.actors.network.fault_sides import FaultSide, TrafficFault, parse_fault
from kube.actors.network.loopback_ports import RealNodeNetworkAccess
from kube.actors.network.programs.view import ClusterView, Peer
from kube.base.logging import USER, get_logger
from kube.cri.programs.running import ProgramPod
from kube.proxy.userspace.tcp import ForwardedConnection
lazy from kube.apiserver.testbench.faults import Rule


class TrafficFlow(NamedTuple):
    """The traffic from any of the clients to a server."""

    clients: frozenset[Peer]
    server: ProgramPod
    direct_port: int = 0
    """If set, the clients connect to this port of the server, without a listener."""


class LocalNodes(NamedTuple):
    """The nodes of this process."""

    names: Container[str]
    real: RealNodeNetworkAccess
    has_program: Callable[[str], bool]
    """Takes an image."""


class ListenerFaults:
    """Implements ``kube.apiserver.testbench.faults.Traffic``.

    If an obstacle appears while a fault is active, there is no caller to raise to. So it is logged, and ``remove``
    raises it.
    """

    def __init__(
        self, view: ClusterView, nodes: LocalNodes, list_expected_flows: Callable[[], Iterable[TrafficFlow]]
    ) -> None:
        self.active: dict[Rule, TrafficFault] = {}
        self._view = view
        self._nodes = nodes
        self._list_expected_flows = list_expected_flows
        self._open_flows: dict[ForwardedConnection, TrafficFlow] = {}
        self._obstacles: dict[Rule, str] = {}

    def add(self, rule: Rule, first: str, second: str | None) -> None:
        if not self._view.is_synced:
            raise RuntimeError("no pod runs a program yet: pass programs= to Cluster, and wait for its pods")
        fault = parse_fault(rule.spec.seconds, first, second, self._view)
        flows = (*self._list_expected_flows(), *self._open_flows.values())
        pods = map(Peer.from_pod, self._view.pods.values())
        if obstacle := self._find_obstacle(fault, flows, pods):
            raise RuntimeError(f"{fault} can't be applied: {obstacle}")
        self._require_programs(fault.first)
        self._require_programs(fault.second)
        self.active[rule] = fault
        for connection in self._open_flows:
            connection.delay_by(partial(self._get_delay, connection))

    def remove(self, rule: Rule) -> None:
        fault = self.active.pop(rule)
        if obstacle := self._obstacles.pop(rule, ""):
            raise RuntimeError(f"{fault} was not applied exactly: {obstacle}")

    def track(self, connection: ForwardedConnection, flow: TrafficFlow) -> None:
        self._open_flows[connection] = flow
        if self.active:
            connection.delay_by(partial(self._get_delay, connection))

    def forget(self, connection: ForwardedConnection) -> None:
        del self._open_flows[connection]

    def check(self, flows: tuple[TrafficFlow, ...] = (), pods: tuple[Peer, ...] = ()) -> None:
        """Records whether new flows or changed pods are an obstacle to an active fault."""
        for rule, fault in self.active.items():
            if rule not in self._obstacles and (obstacle := self._find_obstacle(fault, flows, pods)):
                self._obstacles[rule] = obstacle
                get_logger(USER).warning("a fault is not applied exactly", fault=str(fault), reason=obstacle)

    def _get_delay(self, connection: ForwardedConnection) -> float:
        flow = self._open_flows.get(connection)
        if flow is None:
            return 0.0
        self.check((flow,))
        delay = 0.0
        for rule, fault in self.active.items():
            if _select_affected_clients(fault, flow):
                rule.hits += 1
                delay += fault.seconds or inf
        return delay

    def _require_programs(self, side: FaultSide) -> None:
        if side.names_pods and not any(
            self._nodes.has_program(container.image)
            for pod in self._view.pods.values()
            if side.contains(Peer.from_pod(pod))
            for container in (*pod.spec.init_containers, *pod.spec.containers)
        ):
            raise ValueError(
                f"{side.text!r} selects only simulated pods, which have no traffic: add their images to programs="
            )

    def _find_obstacle(self, fault: TrafficFault, flows: Iterable[TrafficFlow], pods: Iterable[Peer]) -> str:
        if self._nodes.real.running_node_ips():
            return "the traffic of real nodes does not pass this process. Choose the runtime simulated, or use a NetworkPolicy"
        for pod in pods:
            is_remote = pod.node in self._view.nodes and pod.node not in self._nodes.names
            if is_remote and fault.first.contains(pod):
                return (
                    f"the pod {pod.name} is on {pod.node}, which this process does not run. Select other pods"
                )
        return next(filter(None, (_explain_obstacle(fault, flow) for flow in flows)), "")


def _select_affected_clients(fault: TrafficFault, flow: TrafficFlow) -> set[Peer]:
    server = Peer.from_program(flow.server)
    return {client for client in flow.clients if fault.lies_between(client, server)}


def _explain_obstacle(fault: TrafficFault, flow: TrafficFlow) -> str:
    affected = _select_affected_clients(fault, flow)
    if not affected:
        return ""
    client, server = min(affected).name, Peer.from_program(flow.server).name
    if port := flow.direct_port:
        return (
            f"the pod {client} connects directly to {server}, which holds the port {port} of this host. "
            f"Let the server listen on $(POD_PORT_{port}), or give the client SERVICE:{port}"
        )
    if others := flow.clients - affected:
        return (
            f"the pods {client} and {min(others).name} share an address for {server}, so their connections can't be "
            "told apart. Give them a URL or SERVICE:PORT, or use pod.address"
        )
    return ""

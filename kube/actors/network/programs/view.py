"""What the listeners know about the cluster: its routes, pods and nodes."""

from collections import ChainMap
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from kube.actors.network.route_waits import RouteChanges
from kube.actors.network.service_routes import DOMAIN, ServiceRoutes
from kube.api.helpers.pods import is_pod_active
from kube.api.types.core_v1 import Namespace, Node, Pod, Service
from kube.api.types.discovery_v1 import EndpointSlice
from kube.api.types.networking_v1 import NetworkPolicy
from kube.cri.network.policy_evaluator import PolicyEvaluator
from kube.cri.network.policy_rules import PolicyPeer
from kube.cri.programs.network import Address, find_target_ports
from kube.cri.programs.running import ProgramPod
from kube.proxy.server_index import NODES

KINDS: Final = (Service, EndpointSlice, Namespace, Pod, Node, NetworkPolicy)
_OUTSIDE_IP: Final = "198.51.100.1"
"""The address that policies see for a client outside of the pods, as on virtual time."""


class Peer(NamedTuple):
    """One end of a connection. Implements ``fault_sides.FaultHost``."""

    uid: str
    namespace: str = ""
    name: str = ""
    node: str = ""

    @classmethod
    def from_pod(cls, pod: Pod) -> Peer:
        return cls(pod.metadata.uid, pod.metadata.namespace, pod.metadata.name, pod.spec.node_name)

    @classmethod
    def from_program(cls, pod: ProgramPod) -> Peer:
        return cls(pod.uid) if pod.spec is None else cls.from_pod(pod.spec)


HOST_PROGRAM: Final = Peer("")
"""Any client outside of the pods. Faults call it "test"."""


class _Objects:
    def __init__(self) -> None:
        self.routes = ServiceRoutes()
        self.pods: dict[str, Pod] = {}
        self.nodes: dict[str, Node] = {}
        self.policies = PolicyEvaluator()
        self.unsynced_kinds: set[type[Any]] = set(KINDS)
        self.handlers: dict[type[Any], Callable[[Any, Any], None]] = {
            Service: self.routes.on_service_changed,
            EndpointSlice: self.routes.on_endpoint_slice_changed,
            Namespace: self._on_namespace_changed,
            NetworkPolicy: self.policies.on_policy_changed,
            Pod: self._on_pod_changed,
            Node: self._on_node_changed,
        }

    def _on_namespace_changed(self, old: Namespace | None, new: Namespace | None) -> None:
        self.routes.index.on_namespace_changed(old, new)
        self.policies.on_namespace_changed(old, new)

    def _on_pod_changed(self, old: Pod | None, new: Pod | None) -> None:
        if old is not None:
            del self.pods[old.metadata.uid]
        if new is not None:
            self.pods[new.metadata.uid] = new

    def _on_node_changed(self, old: Node | None, new: Node | None) -> None:
        if old is not None:
            del self.nodes[old.metadata.name]
        if new is not None:
            self.nodes[new.metadata.name] = new


class ClusterView:
    """Implements ``fault_sides.Topology``."""

    def __init__(
        self,
        programs_by_ip: Mapping[str, Sequence[ProgramPod]],
        has_rule: Callable[[str], bool] = lambda _: False,
    ) -> None:
        self._has_rule = has_rule
        self.programs_by_ip = programs_by_ip
        self.changes = RouteChanges()
        self.started_pods: dict[str, Pod] = {}
        """The pods with programs, by UID. A fault must find their labels even if the watch lags."""
        self._current = _Objects()
        self._newest = self._current
        self._expected_services: set[tuple[str, str]] = set()

    @property
    def is_synced(self) -> bool:
        return not self._current.unsynced_kinds

    @property
    def routes(self) -> ServiceRoutes:
        return self._current.routes

    @property
    def pods(self) -> Mapping[str, Pod]:
        return ChainMap(self._current.pods, self.started_pods)

    @property
    def nodes(self) -> Mapping[str, Node]:
        return self._current.nodes

    def begin_sync(self) -> None:
        """The old objects stay in use until the new lists are complete."""
        self._newest = _Objects()

    def apply(self, kind: type[Any], old: object, new: object) -> None:
        """Takes the fields of an ``ObjectChanged``."""
        if old is new is None:
            self._newest.unsynced_kinds.discard(kind)
            if not self._newest.unsynced_kinds:
                self._current = self._newest
                self.changes.notify()
            return
        self._newest.handlers[kind](old, new)
        if isinstance(new, Service):
            self._expected_services.discard((new.metadata.namespace, new.metadata.name))
        if kind not in (Pod, Node):
            self.changes.notify()

    async def wait_until_synced(self) -> None:
        await self.changes.wait_until(lambda: self.is_synced)

    def expect_service(self, namespace: str, name: str) -> None:
        """Records a Service that a kubelet has listed, which the watch may not have delivered yet."""
        if (namespace, name) not in self.routes.index.services:
            self._expected_services.add((namespace, name))

    async def wait_for_expected_services(self) -> None:
        expected = frozenset(self._expected_services)
        await self.changes.wait_for_propagation(lambda: expected.isdisjoint(self._expected_services))
        self._expected_services -= expected

    def find_service_port(self, name: str, port: int) -> tuple[Service | None, int]:
        """Returns the Service behind a listener's name, and translates a node port to the Service's port."""
        if name != NODES:
            return self.routes.find_service(name), port
        for service in self.routes.index.services.values():
            for each in service.spec.ports:
                if each.node_port == port and each.protocol == "TCP":
                    return service, each.port
        return None, port

    def find_target_port(self, name: str, port: int, pod: Pod) -> int | None:
        """Returns the pod's port to which a name's ``port`` leads when the pod is ready, if any."""
        service = self.routes.find_service(name)
        hostnames = name.removesuffix(f".svc.{DOMAIN}").split(".")[:-2]
        if service is None or (hostnames and hostnames != [pod.spec.hostname]):
            return None
        return find_target_ports(service, pod).get(port)

    @property
    def has_policies(self) -> bool:
        return self._current.policies.has_policies

    def explain_denial(self, client_uid: str, endpoint: Address) -> str:
        """Returns why NetworkPolicies deny a client's connection, or "" if they allow it."""
        if not self.has_policies:
            return ""
        ip, port = endpoint
        server = self._find_pod_by_ip(ip)
        if server is not None and server.metadata.uid == client_uid:
            return ""
        if not client_uid and ip not in self.programs_by_ip:  # the real node decides
            return ""
        policies = self._current.policies
        client = self.pods.get(client_uid)
        return policies.explain_denial(
            self._build_policy_peer(client_uid),
            policies.build_peer(ip, server),
            port,
            source="outside" if client is None else f"pod {client.metadata.name}",
            target=ip if server is None else f"pod {server.metadata.name}",
        )

    def explain_egress_denial(self, client_uid: str, outside: Address, protocol: str) -> str:
        return self._current.policies.explain_egress_denial(
            self._build_policy_peer(client_uid), *outside, protocol
        )

    def explain_dns_denial(self, client_uid: str) -> str:
        if not self.has_policies:
            return ""
        return self._current.policies.explain_dns_denial(self._build_policy_peer(client_uid))

    def has_program_at(self, ip: str) -> bool:
        """Also knows the programs in the containers of real nodes."""
        pod = self._find_pod_by_ip(ip)
        return pod is not None and any(self._has_rule(each.image) for each in pod.spec.containers)

    def is_terminating(self, ip: str) -> bool:
        return any(
            each.status.pod_ip == ip and each.metadata.deletion_timestamp for each in self.pods.values()
        )

    def _find_pod_by_ip(self, ip: str) -> Pod | None:
        for each in self.programs_by_ip.get(ip, ()):
            return self.pods.get(each.uid)
        return next(
            (each for each in self.pods.values() if each.status.pod_ip == ip and is_pod_active(each)), None
        )

    def _build_policy_peer(self, uid: str) -> PolicyPeer:
        pod = self.pods.get(uid)
        ip = _OUTSIDE_IP if pod is None else pod.status.pod_ip
        if not ip:  # a program can be faster than its pod's status
            started = (ip for ip, pods in self.programs_by_ip.items() for each in pods if each.uid == uid)
            ip = next(started, _OUTSIDE_IP)
        return self._current.policies.build_peer(ip, pod)

    def has_ip(self, ip: str) -> bool:
        return ip in self.programs_by_ip or bool(self.routes.index.reverse_lookup(ip))

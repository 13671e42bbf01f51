"""The API objects that the network depends on: names, NetworkPolicies, and the pods and nodes that faults select."""

from collections.abc import Callable
from typing import Any

from kube.actors.network.fault_sides import get_zone
from kube.actors.network.service_routes import ServiceRoutes
from kube.api.helpers.nodes import is_node_ready
from kube.api.helpers.pods import is_pod_ready
from kube.api.types.core_v1 import Namespace, Node, Pod, Service
from kube.api.types.discovery_v1 import EndpointSlice
from kube.api.types.networking_v1 import NetworkPolicy
from kube.cri.network.policy_evaluator import PolicyEvaluator
from kube.cri.network.policy_rules import PolicyPeer
from kube.simulation.network.hosts import SimulatedHost
from kube.simulation.network.timeline import DeliveryTimeline


class ClusterObjects:
    def __init__(self, timeline: DeliveryTimeline, images: set[str]) -> None:
        """The images of all pods are added to ``images``."""
        self.names = ServiceRoutes()
        self.pods: dict[str, Pod] = {}
        """The pods by UID."""
        self.nodes: dict[str, Node] = {}
        self.pod_ips: dict[str, tuple[str, str]] = {}
        """The name and the node of the last pod that had each address. It may have been deleted."""
        self.node_ips: dict[str, str] = {}
        self.service_ips: dict[str, str] = {}
        """The name of the last Service that had each cluster IP."""
        self._policies = PolicyEvaluator()
        self.handlers: dict[type[Any], Callable[[Any, Any], None]] = {
            Service: self._on_service_changed,
            EndpointSlice: self.names.on_endpoint_slice_changed,
            Namespace: self._on_namespace_changed,
            NetworkPolicy: self._policies.on_policy_changed,
            Node: self._on_node_changed,
            Pod: self._on_pod_changed,
        }
        self._timeline = timeline
        self._images = images

    def get_zone(self, node: str) -> str:
        return get_zone(self, node)

    def look_up(self, name: str, namespace: str) -> tuple[list[str], str]:
        """Resolves a name with a pod's search domains. Returns its addresses, or the outside name that it points to."""
        qualified = self.names.qualify_name(name, namespace)
        if qualified is None:
            return [], name
        return self.names.resolve(qualified), self.names.find_external_name(qualified)

    def explain_denial(self, source: SimulatedHost, target: SimulatedHost, port: int) -> str:
        """Returns why NetworkPolicies deny a TCP connection, or "" if they allow it."""
        if source is target:
            return ""
        client, server = self._to_peer(source), self._to_peer(target)
        return self._policies.explain_denial(client, server, port, source=str(source), target=str(target))

    def explain_dns_denial(self, source: SimulatedHost) -> str:
        return self._policies.explain_dns_denial(self._to_peer(source))

    def _to_peer(self, host: SimulatedHost) -> PolicyPeer:
        return self._policies.build_peer(host.ip, self.pods.get(host.uid))

    # Informer handlers. ``old`` is None for a created object, and ``new`` is None for a deleted object.

    def _on_service_changed(self, old: Service | None, new: Service | None) -> None:
        self.names.on_service_changed(old, new)
        if new is not None:
            self.service_ips[new.spec.cluster_ip] = new.metadata.name

    def _on_namespace_changed(self, old: Namespace | None, new: Namespace | None) -> None:
        self.names.index.on_namespace_changed(old, new)
        self._policies.on_namespace_changed(old, new)

    def _on_node_changed(self, old: Node | None, new: Node | None) -> None:
        if old is not None:
            del self.nodes[old.metadata.name]
        if new is not None:
            name = new.metadata.name
            self.nodes[name] = new
            self.node_ips |= {each.address: name for each in new.status.addresses}
            if old is not None and old.spec.unschedulable != new.spec.unschedulable:
                self._timeline.record(
                    f"node {name} is {'cordoned' if new.spec.unschedulable else 'uncordoned'}"
                )
            if old is not None and is_node_ready(old) != is_node_ready(new):
                self._timeline.record(f"node {name} is {'Ready' if is_node_ready(new) else 'NotReady'}")

    def _on_pod_changed(self, old: Pod | None, new: Pod | None) -> None:
        if old is not None:
            del self.pods[old.metadata.uid]
        if new is None:
            return
        self.pods[new.metadata.uid] = new
        self._images.update(each.image for each in (*new.spec.init_containers, *new.spec.containers))
        if not new.spec.host_network:
            self.pod_ips[new.status.pod_ip] = new.metadata.name, new.spec.node_name
        if old is not None and _describe_state(old) != _describe_state(new):
            self._timeline.record(
                f"pod {new.metadata.name} on {new.spec.node_name or 'no node'} is {_describe_state(new)}",
                new.metadata.name,
            )


def _describe_state(pod: Pod) -> str:
    if pod.metadata.deletion_timestamp is not None:
        return "terminating"
    if any(each.reason == "Unschedulable" for each in pod.status.conditions):
        return "unschedulable"
    return "ready" if is_pod_ready(pod) else "not ready"

"""Decides whether NetworkPolicies allow a connection, for the networks that have no nftables. Does no I/O."""

from collections.abc import Mapping
from typing import Final

from kube.api.types.core_v1 import Namespace, Pod
from kube.api.types.networking_v1 import NetworkPolicy
from kube.cri.network.policy_rules import (
    CompiledNetworkPolicy,
    Direction,
    NetworkPolicyPodInfo,
    PolicyPeer,
    compile_network_policy,
    to_network_policy_pod_info,
)

_DNS_POD: Final = NetworkPolicyPodInfo(
    "kube-system", {"k8s-app": "kube-dns"}, ("10.96.0.10",), (("UDP", "dns", 53),)
)
"""CoreDNS as kubeadm installs it, for egress policies."""


class PolicyEvaluator:
    def __init__(self) -> None:
        self._namespace_labels: dict[str, Mapping[str, str]] = {}
        self._policies: dict[str, dict[str, CompiledNetworkPolicy]] = {}

    @property
    def has_policies(self) -> bool:
        return any(self._policies.values())

    def build_peer(self, ip: str, pod: Pod | None) -> PolicyPeer:
        if pod is None:
            return PolicyPeer(ip, None, {})
        labels = self._namespace_labels.get(pod.metadata.namespace, {})
        return PolicyPeer(ip, to_network_policy_pod_info(pod, (ip,)), labels)

    def explain_denial(
        self, client: PolicyPeer, server: PolicyPeer, port: int, *, source: str, target: str
    ) -> str:
        """Returns why a TCP connection is denied, or "". ``source`` and ``target`` name the peers in that text."""
        if names := self._find_denying_policies("egress", client, server, "TCP", port):
            return f"NetworkPolicy {names} denies the egress from {source} to port {port} of {target}"
        if names := self._find_denying_policies("ingress", client, server, "TCP", port):
            return f"NetworkPolicy {names} denies the ingress to port {port} of {target}"
        return ""

    def explain_egress_denial(self, client: PolicyPeer, ip: str, port: int, protocol: str) -> str:
        """``ip`` is outside of the cluster."""
        names = self._find_denying_policies("egress", client, self.build_peer(ip, None), protocol, port)
        return names and f"NetworkPolicy {names} denies the egress to port {port} of {ip}"

    def explain_dns_denial(self, client: PolicyPeer) -> str:
        server = PolicyPeer(_DNS_POD.ips[0], _DNS_POD, self._namespace_labels.get(_DNS_POD.namespace, {}))
        names = self._find_denying_policies("egress", client, server, "UDP", 53)
        return names and f"NetworkPolicy {names} denies the egress to cluster DNS: allow UDP port 53"

    def _find_denying_policies(
        self, direction: Direction, client: PolicyPeer, server: PolicyPeer, protocol: str, port: int
    ) -> str:
        pod = client.pod if direction == "egress" else server.pod
        if pod is None:
            return ""
        selecting = {
            name: policy
            for name, policy in self._policies.get(pod.namespace, {}).items()
            if direction in policy.rules and policy.pods.matches(pod.labels)
        }
        if any(policy.allows(direction, client, server, protocol, port) for policy in selecting.values()):
            return ""
        return ", ".join(selecting)

    def on_namespace_changed(self, old: Namespace | None, new: Namespace | None) -> None:
        if old is not None:
            del self._namespace_labels[old.metadata.name]
        if new is not None:
            self._namespace_labels[new.metadata.name] = new.metadata.labels

    def on_policy_changed(self, old: NetworkPolicy | None, new: NetworkPolicy | None) -> None:
        if old is not None:
            del self._policies[old.metadata.namespace][old.metadata.name]
        if new is not None:
            compiled = compile_network_policy(new, ("ip", "ip6"))
            self._policies.setdefault(new.metadata.namespace, {})[new.metadata.name] = compiled

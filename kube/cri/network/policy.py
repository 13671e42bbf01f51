"""The nftables table that enforces all NetworkPolicies for the pods of one node. Does no I/O.

Follows the Kubernetes concept page "Network Policies":

- Once an ingress or egress policy selects a pod, that direction is denied by default.
- A connection between two pods must be allowed at both ends.
- Replies and traffic between a pod and its own node are always allowed.
- A pod can always reach itself, including through a Service.
"""

from collections.abc import Mapping
from hashlib import sha256
from typing import Final

from kube.api.types.core_v1 import Namespace, Pod
from kube.api.types.networking_v1 import NetworkPolicy
from kube.apimachinery.meta.struct import EMPTY_MAP
from kube.cri.network.nftables import Chain, NftablesSet, Table
from kube.cri.network.policy_rules import (
    ADDRESS_TYPES,
    AddressSet,
    CompiledNetworkPolicy,
    Direction,
    Family,
    NetworkPolicyPodInfo,
    compile_network_policy,
    ip_family,
    to_network_policy_pod_info,
)

Key = tuple[str, str]
"""An object's namespace and name."""

_FIELD_AND_PRIORITY_BY_DIRECTION: Final[Mapping[Direction, tuple[str, int]]] = frozendict(
    {
        "egress": ("saddr", -1),
        "ingress": ("daddr", 0),
    }
)
"""Maps each direction to (packet field with the local pod's IP, nftables chain priority)."""
_MAX_CHAIN_NAME_LENGTH: Final = 200
"""The maximum length of a generated chain name, which is safely below the nftables limit of 255 characters."""


class NetworkPolicyTableBuilder:
    """Builds the nftables rules for NetworkPolicies, and keeps them up to date as pods, namespaces and
    policies change.

    A change recomputes only the affected address sets and the rules of the affected namespace.
    """

    def __init__(self, node_name: str, families: tuple[Family, ...] = ("ip",)) -> None:
        self._node = node_name
        self._families = families
        self._pods: dict[Key, NetworkPolicyPodInfo] = {}
        self._local: dict[Key, tuple[str, tuple[str, ...]]] = {}
        """Maps each pod on this node to (UID, sandbox IPs). The IPs are empty until ``set_sandbox_ips`` is
        called.
        """
        self._namespaces: dict[str, Mapping[str, str]] = {}
        self._policies: dict[str, dict[str, CompiledNetworkPolicy]] = {}
        self._members: dict[AddressSet, dict[Key, tuple[str, ...]]] = {}
        self._sets: dict[AddressSet, NftablesSet] = {}
        self._chains: dict[Key, dict[str, Chain]] = {}

    @property
    def has_policies(self) -> bool:
        return any(self._policies.values())

    def is_pod_selected(self, pod: Pod) -> bool:
        policies = self._policies.get(pod.metadata.namespace, {}).values()
        return any(policy.pods.matches(pod.metadata.labels) for policy in policies)

    def set_pod(self, pod: Pod) -> None:
        """Adds or updates a pod."""
        key, uid = (pod.metadata.namespace, pod.metadata.name), pod.metadata.uid
        newest, ips = self._local.get(key, (uid, ()))
        if uid != newest:
            return  # stale update: a newer pod with this name has a sandbox
        if pod.spec.node_name == self._node:
            self._local[key] = uid, ips
        self._upsert_or_remove_pod(key, to_network_policy_pod_info(pod, ips))

    def set_sandbox_ips(self, pod: Pod, ips: tuple[str, ...]) -> None:
        """Registers a local pod's IPs before they appear in its status, so that its rules are in place when
        its first container starts.
        """
        self._local[pod.metadata.namespace, pod.metadata.name] = pod.metadata.uid, ips
        self.set_pod(pod)

    def remove_pod(self, pod: Pod) -> None:
        key = pod.metadata.namespace, pod.metadata.name
        if self._local.get(key, (pod.metadata.uid,))[0] == pod.metadata.uid:
            self._local.pop(key, None)
            self._upsert_or_remove_pod(key, None)

    def set_namespace(self, namespace: Namespace) -> None:
        name, labels = namespace.metadata.name, namespace.metadata.labels
        if self._namespaces.get(name) != labels:
            self._namespaces[name] = labels
            for key, pod in self._pods.items():
                if key[0] == name:
                    self._update_set_memberships(key, pod)

    def remove_namespace(self, name: str) -> None:
        self._namespaces.pop(name, None)

    def set_policy(self, policy: NetworkPolicy) -> None:
        """Adds or updates a policy."""
        compiled = compile_network_policy(policy, self._families)
        self._policies.setdefault(policy.metadata.namespace, {})[policy.metadata.name] = compiled
        for wanted in compiled.sets:
            if wanted in self._members:
                continue
            self._members[wanted] = {}
            for key, pod in self._pods.items():
                self._update_pod_in_address_set(wanted, key, pod)
        self._invalidate_chains(policy.metadata.namespace)

    def remove_policy(self, namespace: str, name: str) -> None:
        named = self._policies.get(namespace, {})
        named.pop(name, None)
        if not named:
            self._policies.pop(namespace, None)
        self._invalidate_chains(namespace)

    def build_table(self) -> Table:
        """Builds the nftables table. Unchanged sets and chains are the same objects as in the previous result."""
        policies = [
            (namespace, name, policy)
            for namespace, named in self._policies.items()
            for name, policy in named.items()
        ]
        needed = {wanted for _, _, policy in policies for wanted in policy.sets}
        for unused in [each for each in self._members if each not in needed]:
            del self._members[unused]
            self._sets.pop(unused, None)
        sets = {wanted.name: self._get_nft_set(wanted) for wanted in self._members}
        chains = {
            _chain_name(direction, namespace, name): Chain(rules)
            for namespace, name, policy in policies
            for direction, rules in policy.rules.items()
        }
        verdicts: dict[tuple[Direction, Family], dict[str, str]] = {}
        for key in filter(self._pods.__contains__, self._local):
            pod = self._pods[key]
            chains.update(self._get_pod_chains(key, pod))
            for direction in _FIELD_AND_PRIORITY_BY_DIRECTION:
                if (chain := _chain_name(f"{direction}-pod", *key)) in chains:
                    for ip in pod.ips:
                        verdicts.setdefault((direction, ip_family(ip)), {})[ip] = f"goto {chain}"
        for direction, (side, priority) in _FIELD_AND_PRIORITY_BY_DIRECTION.items():
            rules = ["ct state established,related accept"]
            for family in self._families:
                name = f"{direction}-{family}"
                sets[name] = NftablesSet(
                    f"{ADDRESS_TYPES[family]} : verdict", verdicts.get((direction, family), EMPTY_MAP)
                )
                rules.append(f"{family} {side} vmap @{name}")
            # Use one base chain per direction. A packet that egress accepts must then still pass ingress.
            chains[direction] = Chain(tuple(rules), f"type filter hook forward priority {priority};")
        return Table(sets, chains)

    def _upsert_or_remove_pod(self, key: Key, pod: NetworkPolicyPodInfo | None) -> None:
        if self._pods.get(key) == pod:
            return
        self._chains.pop(key, None)
        if pod is not None:
            self._pods[key] = pod
            self._update_set_memberships(key, pod)
            return
        del self._pods[key]
        for wanted, members in self._members.items():
            if members.pop(key, None) is not None:
                self._sets.pop(wanted, None)

    def _update_set_memberships(self, key: Key, pod: NetworkPolicyPodInfo) -> None:
        for wanted in self._members:
            self._update_pod_in_address_set(wanted, key, pod)

    def _update_pod_in_address_set(self, wanted: AddressSet, key: Key, pod: NetworkPolicyPodInfo) -> None:
        members = self._members[wanted]
        elements = tuple(wanted.elements(pod, self._namespaces.get(pod.namespace, EMPTY_MAP)))
        if elements != members.get(key, ()):
            self._sets.pop(wanted, None)
            if elements:
                members[key] = elements
            else:
                del members[key]

    def _get_nft_set(self, wanted: AddressSet) -> NftablesSet:
        if wanted not in self._sets:
            elements = {each: "" for members in self._members[wanted].values() for each in members}
            self._sets[wanted] = NftablesSet(wanted.type, elements)
        return self._sets[wanted]

    def _invalidate_chains(self, namespace: str) -> None:
        for key in [key for key in self._chains if key[0] == namespace]:
            del self._chains[key]

    def _get_pod_chains(self, key: Key, pod: NetworkPolicyPodInfo) -> dict[str, Chain]:
        """Returns a chain for each direction in which the pod is isolated. Each chain jumps to every policy
        that selects the pod.
        """
        if key not in self._chains:
            policies = self._policies.get(key[0], {}).items()
            selecting = [(name, policy) for name, policy in policies if policy.pods.matches(pod.labels)]
            chains = self._chains[key] = {}
            for direction in _FIELD_AND_PRIORITY_BY_DIRECTION:
                asked = [name for name, policy in selecting if direction in policy.rules]
                if asked:
                    other = "daddr" if direction == "egress" else "saddr"
                    itself = (f"{ip_family(ip)} {other} {ip} accept" for ip in pod.ips)
                    jumps = (f"jump {_chain_name(direction, key[0], name)}" for name in asked)
                    chains[_chain_name(f"{direction}-pod", *key)] = Chain((*itself, *jumps, "drop"))
        return self._chains[key]


def _chain_name(kind: str, namespace: str, name: str) -> str:
    """Returns a readable chain name that identifies the object, such as ``ingress/default/web``."""
    chain = f"{kind}/{namespace}/{name}"
    if len(chain) > _MAX_CHAIN_NAME_LENGTH:
        chain = f"{chain[:_MAX_CHAIN_NAME_LENGTH]}-{sha256(chain.encode()).hexdigest()[:12]}"
    return chain

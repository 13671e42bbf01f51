"""Compiles a NetworkPolicy to nftables rules and the address sets that they refer to. Does no I/O.

Rules refer to peer pods through sets of IPs. When pods change, only the sets are updated. The rules change
only when a policy does.
"""

import ipaddress
from collections.abc import Iterable, Iterator, Mapping, Sequence
from hashlib import sha256
from typing import Any, Final, Literal

import msgspec

from kube.api.types.core_v1 import Pod
from kube.api.types.networking_v1 import IPBlock, NetworkPolicy, NetworkPolicyPeer, NetworkPolicyPort
from kube.api.validation.checks import normalize_ips, parse_cidr
from kube.apimachinery.labels import Selector, parse_selector_or_match_nothing
from kube.apimachinery.names import check_port_name

Direction = Literal["ingress", "egress"]
Family = Literal["ip", "ip6"]
"""An IP family as nftables names it: ``ip`` for IPv4 and ``ip6`` for IPv6."""

ADDRESS_TYPES: Final[Mapping[Family, str]] = frozendict({"ip": "ipv4_addr", "ip6": "ipv6_addr"})
_EVERY_NAMESPACE: Final = Selector()
_MAX_PORT: Final = 65535


def ip_family(address: str) -> Family:
    return "ip6" if ":" in address else "ip"


class NetworkPolicyPodInfo(msgspec.Struct, frozen=True):
    """The pod fields that policies depend on. ``ports`` has the protocol, name and number of each named port."""

    namespace: str
    labels: Mapping[str, str]
    ips: tuple[str, ...]
    ports: tuple[tuple[str, str, int], ...]


def to_network_policy_pod_info(pod: Pod, ips: tuple[str, ...] = ()) -> NetworkPolicyPodInfo | None:
    """Extracts the fields that policies depend on. ``ips``, if given, overrides the IPs in the pod's status.

    Returns None if no policy applies because the pod has terminated, has no IP yet, or uses the host network.
    """
    ips = ips or normalize_ips(each.ip for each in pod.status.pod_ips)
    if not ips or pod.spec.host_network or pod.status.phase in {"Succeeded", "Failed"}:
        return None
    sidecars = (each for each in pod.spec.init_containers if each.restart_policy == "Always")
    ports = tuple(
        (port.protocol or "TCP", port.name, port.container_port)
        for container in (*pod.spec.containers, *sidecars)
        for port in container.ports
        if port.name and 0 < port.container_port <= _MAX_PORT
    )
    return NetworkPolicyPodInfo(pod.metadata.namespace, pod.metadata.labels, ips, ports)


class PeerIPSet(msgspec.Struct, frozen=True):
    """The IPs of the pods that a NetworkPolicy peer selects."""

    family: Family
    namespace: str
    """The pods' namespace, or "" for all namespaces that match the ``namespaces`` selector."""
    namespaces: Selector
    pods: Selector

    @property
    def name(self) -> str:
        text = f"{self.namespace}\n{self.namespaces}\n{self.pods}"
        return f"pods-{sha256(text.encode()).hexdigest()[:12]}-{self.family}"

    @property
    def type(self) -> str:
        return ADDRESS_TYPES[self.family]

    def elements(self, pod: NetworkPolicyPodInfo, namespace: Mapping[str, str]) -> Iterator[str]:
        """Yields the pod's IPs if this NetworkPolicy peer selects the pod. ``namespace`` holds the labels of
        the pod's namespace.
        """
        if self.namespace not in {"", pod.namespace}:
            return
        if self.namespaces.matches(namespace) and self.pods.matches(pod.labels):
            yield from (ip for ip in pod.ips if ip_family(ip) == self.family)


class NamedPortSet(msgspec.Struct, frozen=True):
    """The set of (pod IP, port number) pairs that a named port resolves to."""

    family: Family
    protocol: str
    port: str

    @property
    def name(self) -> str:
        return f"port-{self.protocol.lower()}-{self.port}-{self.family}"

    @property
    def type(self) -> str:
        return f"{ADDRESS_TYPES[self.family]} . inet_service"

    def elements(self, pod: NetworkPolicyPodInfo, _: Mapping[str, str]) -> Iterator[str]:
        for protocol, name, number in pod.ports:
            if (protocol, name) == (self.protocol, self.port):
                yield from (f"{ip} . {number}" for ip in pod.ips if ip_family(ip) == self.family)


AddressSet = PeerIPSet | NamedPortSet


class PolicyPeer(msgspec.Struct, frozen=True):
    """One end of a connection. ``pod`` is None if it is not a pod."""

    ip: str
    pod: NetworkPolicyPodInfo | None
    namespace_labels: Mapping[str, str]

    def get_set_elements(self, addresses: AddressSet) -> Iterable[str]:
        return () if self.pod is None else addresses.elements(self.pod, self.namespace_labels)


class NftMatch(msgspec.Struct, frozen=True):
    """A match expression in an nftables rule. If ``family`` is None, it matches both IPv4 and IPv6."""

    text: str = ""
    family: Family | None = None
    sets: tuple[AddressSet, ...] = ()
    networks: tuple[ipaddress.IPv4Network | ipaddress.IPv6Network, ...] = ()
    """The CIDR of an IP block, followed by its exceptions."""
    protocol: str = ""
    port_ranges: tuple[tuple[int, int], ...] = ()

    def matches_peer(self, peer: PolicyPeer) -> bool:
        if self.networks:
            is_inside, *exceptions = (ipaddress.ip_address(peer.ip) in each for each in self.networks)
            return is_inside and not any(exceptions)
        return all(peer.ip in peer.get_set_elements(each) for each in self.sets)

    def matches_port(self, server: PolicyPeer, protocol: str, port: int) -> bool:
        if self.protocol not in ("", protocol):
            return False
        if self.port_ranges:
            return any(first <= port <= last for first, last in self.port_ranges)
        return all(f"{server.ip} . {port}" in server.get_set_elements(each) for each in self.sets)


MATCH_ALL_TRAFFIC: Final = (NftMatch(),)


class CompiledNetworkPolicy(msgspec.Struct, frozen=True):
    """A NetworkPolicy compiled to nftables rules. ``rules`` has an entry for each direction (ingress or
    egress) that the policy restricts.
    """

    pods: Selector
    rules: Mapping[Direction, tuple[str, ...]]
    sets: tuple[AddressSet, ...]
    matches: Mapping[Direction, Sequence[tuple[NftMatch, NftMatch]]]
    """The peer and the port of each rule."""

    def allows(
        self, direction: Direction, client: PolicyPeer, server: PolicyPeer, protocol: str, port: int
    ) -> bool:
        """Evaluates the rules for a new connection, on a network that has no nftables."""
        other = client if direction == "ingress" else server
        return any(
            peers.matches_peer(other) and ports.matches_port(server, protocol, port)
            for peers, ports in self.matches[direction]
        )


def compile_network_policy(policy: NetworkPolicy, families: tuple[Family, ...]) -> CompiledNetworkPolicy:
    """Compiles a policy into nftables ``accept`` rules for the given IP families.

    Invalid peers and ports are skipped, so they allow no traffic. Passing them to nftables would make it
    reject the whole table, including other policies' rules.
    """
    spec, namespace = policy.spec, policy.metadata.namespace
    allowed: dict[Direction, list[tuple[tuple[NetworkPolicyPeer, ...], tuple[NetworkPolicyPort, ...]]]] = {}
    if "Ingress" in spec.policy_types:
        allowed["ingress"] = [(rule.from_, rule.ports) for rule in spec.ingress]
    if "Egress" in spec.policy_types:
        allowed["egress"] = [(rule.to, rule.ports) for rule in spec.egress]
    rules: dict[Direction, tuple[str, ...]] = {}
    sets: dict[AddressSet, None] = {}
    matches: dict[Direction, list[tuple[NftMatch, NftMatch]]] = {direction: [] for direction in allowed}
    for direction, entries in allowed.items():
        side = "saddr" if direction == "ingress" else "daddr"
        texts = []
        for peers, ports in entries:
            peer_matches = _compile_peers(peers, side, namespace, families) if peers else MATCH_ALL_TRAFFIC
            port_matches = tuple(_compile_ports(ports, families)) if ports else MATCH_ALL_TRAFFIC
            for peer in peer_matches:
                for port in port_matches:
                    if peer.family is None or port.family in {None, peer.family}:
                        texts.append(" ".join(filter(None, (peer.text, port.text, "accept"))))
                        sets.update(dict.fromkeys((*peer.sets, *port.sets)))
                        matches[direction].append((peer, port))
        rules[direction] = tuple(texts)
    return CompiledNetworkPolicy(
        parse_selector_or_match_nothing(spec.pod_selector), rules, tuple(sets), matches
    )


def _compile_peers(
    peers: Iterable[NetworkPolicyPeer], side: str, namespace: str, families: tuple[Family, ...]
) -> Iterator[NftMatch]:
    for peer in peers:
        if peer.ip_block is not None:
            yield from _compile_ip_block(peer.ip_block, side)
            continue
        pods = Selector() if peer.pod_selector is None else parse_selector_or_match_nothing(peer.pod_selector)
        within, namespaces = namespace, _EVERY_NAMESPACE
        if peer.namespace_selector is not None:
            within, namespaces = "", parse_selector_or_match_nothing(peer.namespace_selector)
        if not (pods.selectable and namespaces.selectable):
            continue
        for family in families:
            selected = PeerIPSet(family, within, namespaces, pods)
            yield NftMatch(f"{family} {side} @{selected.name}", family, (selected,))


def _compile_ip_block(block: IPBlock, side: str) -> Iterator[NftMatch]:
    network = parse_cidr(block.cidr)
    networks: list[Any] = list(map(parse_cidr, block.except_))
    if network is None or any(type(each) is not type(network) for each in networks):
        return
    family = ip_family(block.cidr)
    text = f"{family} {side} {network}"
    if networks:
        excluded = ipaddress.collapse_addresses(networks)
        text += f" {family} {side} != {{ {', '.join(map(str, excluded))} }}"
    yield NftMatch(text, family, networks=(network, *networks))


def _compile_ports(ports: Iterable[NetworkPolicyPort], families: tuple[Family, ...]) -> Iterator[NftMatch]:
    """Yields one match per protocol for numeric ports, and one match per named port and IP family."""
    ranges: dict[str, list[tuple[int, int]]] = {}
    for port in ports:
        protocol = port.protocol or "TCP"
        if protocol not in ("TCP", "UDP", "SCTP"):
            continue
        if isinstance(port.port, str):
            if not check_port_name(port.port):
                for family in families:
                    named = NamedPortSet(family, protocol, port.port)
                    text = f"{family} daddr . {protocol.lower()} dport @{named.name}"
                    yield NftMatch(text, family, (named,), protocol=protocol)
        else:
            first = port.port or 0
            last = port.end_port or port.port or _MAX_PORT
            if port.port != 0 and 0 <= first <= last <= _MAX_PORT:
                ranges.setdefault(protocol, []).append((first, last))
    for protocol, numbers in ranges.items():
        merged = ", ".join(
            f"{first}-{last}" if first < last else str(first) for first, last in _merge_ranges(numbers)
        )
        yield NftMatch(
            f"{protocol.lower()} dport {{ {merged} }}", protocol=protocol, port_ranges=tuple(numbers)
        )


def _merge_ranges(ranges: Iterable[tuple[int, int]]) -> list[tuple[int, int]]:
    """Merges overlapping port ranges, because nftables rejects overlaps."""
    merged: list[tuple[int, int]] = []
    for first, last in sorted(ranges):
        if merged and first <= merged[-1][1] + 1:
            merged[-1] = merged[-1][0], max(last, merged[-1][1])
        else:
            merged.append((first, last))
    return merged

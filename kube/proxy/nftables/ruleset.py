"""The nftables table with the rules of all Service ports of one IP family.

All Service traffic is dispatched from the ``services`` chain. The chain sees only a connection's first
packet, because netfilter applies the same address translation to later packets.
"""

from typing import Final

from kube.cri.network.nftables import Chain, NftablesSet, Table
from kube.proxy.change_tracker import Changes
from kube.proxy.nftables.service_rules import (
    CLUSTER_IPS,
    HAIRPIN_CONNECTIONS_SET,
    MARK_FOR_MASQUERADE,
    MASQUERADE_MARK,
    REJECT_CHAIN,
    SERVICE_IPS,
    SERVICE_NODE_PORTS,
    Element,
    ServicePortNftablesRules,
    build_service_rules,
)
from kube.proxy.service_port import IPV6, ServicePortName
from kube.proxy.settings import ProxierSettings
from kube.proxy.virtual_server import VirtualServer

STALE_CHAIN_DELETE_DELAY: Final = 1.0
_NO_SERVICE_RULES: Final = ServicePortNftablesRules()
_EMPTY_CHAIN: Final = Chain()


class Ruleset:
    """The desired nftables table. ``update`` builds a new table that shares all unchanged objects with the
    old table.
    """

    def __init__(self, settings: ProxierSettings) -> None:
        self.settings = settings
        self.table = _build_base_table(settings)
        self.servers: dict[ServicePortName, VirtualServer] = {}
        self._rules: dict[ServicePortName, ServicePortNftablesRules] = {}
        self._requested_verdicts: dict[Element, dict[ServicePortName, str]] = {}
        """The verdicts that Service ports request for each nftables map element. In a conflict, the port
        whose name sorts first wins.
        """
        self._stale: dict[str, float] = {}
        """The time at which each chain became unused."""

    def update(self, changes: Changes, now: float) -> None:
        """Applies the changes to the table. ``now`` is a monotonic time in seconds."""
        chains, sets = dict(self.table.chains), dict(self.table.sets)
        for chain in [
            chain for chain, since in self._stale.items() if now - since >= STALE_CHAIN_DELETE_DELAY
        ]:
            del chains[chain], self._stale[chain]
        elements: dict[str, dict[str, str]] = {}
        for name, server in changes.items():
            old = self._rules.pop(name, _NO_SERVICE_RULES)
            new = _NO_SERVICE_RULES if server is None else build_service_rules(name, server, self.settings)
            if server is None:
                self.servers.pop(name, None)
            else:
                self.servers[name], self._rules[name] = server, new
            for chain in old.chains:
                # Only empty the chain for now. Kernels before 6.2 refuse to delete a recently referenced
                # chain.
                chains[chain], self._stale[chain] = _EMPTY_CHAIN, now
            for chain in new.chains:
                self._stale.pop(chain, None)
            chains |= new.chains
            for each in old.sets:
                del sets[each]
            sets |= new.sets
            for element in {**old.elements, **new.elements}:
                verdict = self._update_map_element_verdict(element, name, new.elements.get(element))
                shared, key = element
                if shared not in elements:
                    elements[shared] = dict(sets[shared].elements)
                if verdict is None:
                    del elements[shared][key]
                else:
                    elements[shared][key] = verdict
        sets |= {name: NftablesSet(sets[name].type, content) for name, content in elements.items()}
        self.table = Table(sets, chains)

    def _update_map_element_verdict(
        self, element: Element, name: ServicePortName, verdict: str | None
    ) -> str | None:
        """Records the nftables verdict that the Service port ``name`` requests for a map element. Pass None
        to withdraw the request.

        Several ports may request the same element, so this returns the verdict that wins.
        """
        claims = self._requested_verdicts.setdefault(element, {})
        if verdict is not None:
            claims[name] = verdict
        else:
            claims.pop(name, None)
        if claims:
            return claims[min(claims)]
        del self._requested_verdicts[element]
        return None


def _build_base_table(settings: ProxierSettings) -> Table:
    ip, address = settings.ip, f"{settings.family.lower()}_addr"
    loopback = "::1" if settings.family == IPV6 else "127.0.0.0/8"
    ranges = settings.node_port_cidrs
    node_ports = f"{ip} daddr {{ {', '.join(ranges)} }}" if ranges else f"{ip} daddr != {loopback}"
    services = [
        f"{ip} daddr . meta l4proto . th dport vmap @{SERVICE_IPS}",
        f"{ip} daddr @{CLUSTER_IPS} reject",
        f"{node_ports} fib daddr type local meta l4proto . th dport vmap @{SERVICE_NODE_PORTS}",
    ]
    if settings.service_cidrs:
        services.insert(2, f"{ip} daddr {{ {', '.join(settings.service_cidrs)} }} drop")
    if settings.pod_cidr:
        services.insert(
            0, f"{ip} daddr @{CLUSTER_IPS} {ip} saddr != {settings.pod_cidr} {MARK_FOR_MASQUERADE}"
        )
    mark = MASQUERADE_MARK
    masquerade = (
        f"meta mark & {mark} != 0 meta mark set meta mark ^ {mark} masquerade fully-random",
        f"ct status dnat {ip} saddr . {ip} daddr @{HAIRPIN_CONNECTIONS_SET} masquerade fully-random",
    )
    return Table(
        sets={
            CLUSTER_IPS: NftablesSet(address),
            HAIRPIN_CONNECTIONS_SET: NftablesSet(f"{address} . {address}"),
            SERVICE_IPS: NftablesSet(f"{address} . inet_proto . inet_service : verdict"),
            SERVICE_NODE_PORTS: NftablesSet("inet_proto . inet_service : verdict"),
        },
        chains={
            REJECT_CHAIN: Chain(("reject",)),
            "services": Chain(tuple(services)),
            "nat-prerouting": Chain(("jump services",), "type nat hook prerouting priority -100;"),
            "nat-output": Chain(("jump services",), "type nat hook output priority -100;"),
            "nat-postrouting": Chain(masquerade, "type nat hook postrouting priority 100;"),
        },
    )

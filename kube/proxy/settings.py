"""The inputs of a proxier, other than the Services."""

from collections.abc import Iterable, Sequence
from typing import Final

import msgspec

from kube.api.types.core_v1 import Node
from kube.proxy.service_port import IPV6, filter_cidrs_by_family, filter_ips_by_family

PRIMARY_ADDRESSES_KEYWORD: Final = "primary"


class ProxierSettings(msgspec.Struct, frozen=True):
    """The proxier settings for one node and one IP family."""

    family: str
    pod_cidr: str = ""
    """The node's pod CIDR. Connections to a ClusterIP from outside this range are masqueraded, so that
    replies return through the node.
    """
    service_cidrs: tuple[str, ...] = ()
    """Connections to unallocated addresses in these ranges are dropped."""
    node_ips: tuple[str, ...] = ()
    node_port_cidrs: tuple[str, ...] = ()
    """Node ports are open on the node's addresses in these ranges, or on all addresses if there are no ranges."""

    @property
    def ip(self) -> str:
        """The family's name in nftables and iproute2."""
        return "ip6" if self.family == IPV6 else "ip"


def build_proxier_settings(
    family: str, node: Node | None, service_cidrs: Iterable[str], node_port_addresses: Sequence[str] = ()
) -> ProxierSettings:
    """Builds the settings. ``node`` is None until the Node is registered. ``node_port_addresses`` holds
    CIDRs, or just ``primary`` for the addresses in the Node's status.
    """
    if node is None:
        return ProxierSettings(family, service_cidrs=_sorted_cidrs_of_family(family, service_cidrs))
    ips = filter_ips_by_family(
        (each.address for each in node.status.addresses if each.type == "InternalIP"), family
    )
    pod_cidrs = _sorted_cidrs_of_family(family, node.spec.pod_cidrs or (node.spec.pod_cidr,))
    return ProxierSettings(
        family,
        pod_cidrs[0] if pod_cidrs else "",
        _sorted_cidrs_of_family(family, service_cidrs),
        ips,
        ips
        if tuple(node_port_addresses) == (PRIMARY_ADDRESSES_KEYWORD,)
        else _sorted_cidrs_of_family(family, node_port_addresses),
    )


def _sorted_cidrs_of_family(family: str, cidrs: Iterable[str]) -> tuple[str, ...]:
    return filter_cidrs_by_family(sorted(cidrs), family)

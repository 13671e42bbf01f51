"""What the work of a proxier depends on, beside the Services."""

from collections.abc import Iterable, Sequence
from typing import Final

import msgspec

from kube.api.types.core_v1 import Node
from kube.proxy.service_port import IPV6, of_family, ranges_of_family

PRIMARY: Final = "primary"


class Settings(msgspec.Struct, frozen=True):
    """For one node and one IP family."""

    family: str
    pod_cidr: str = ""
    """The range of the addresses of the node's pods. Connections from elsewhere to a ClusterIP get the node's
    address as their source, so that the answers come back through the node.
    """
    service_cidrs: tuple[str, ...] = ()
    """Connections to addresses in these ranges that no Service has are dropped."""
    node_ips: tuple[str, ...] = ()
    node_port_cidrs: tuple[str, ...] = ()
    """Node ports are open at the node's addresses in these ranges. Without a range, they are open at all of them."""

    @property
    def ip(self) -> str:
        """The family's name in nftables and iproute2."""
        return "ip6" if self.family == IPV6 else "ip"


def settings(
    family: str, node: Node | None, service_cidrs: Iterable[str], node_port_addresses: Sequence[str] = ()
) -> Settings:
    """``node`` is None until it is registered. ``node_port_addresses`` are ranges, or only the word ``primary`` for the
    addresses in the Node.
    """
    if node is None:
        return Settings(family, service_cidrs=_ranges(family, service_cidrs))
    ips = of_family((each.address for each in node.status.addresses if each.type == "InternalIP"), family)
    pod_cidrs = _ranges(family, node.spec.pod_cidrs or (node.spec.pod_cidr,))
    return Settings(
        family,
        pod_cidrs[0] if pod_cidrs else "",
        _ranges(family, service_cidrs),
        ips,
        ips if tuple(node_port_addresses) == (PRIMARY,) else _ranges(family, node_port_addresses),
    )


def _ranges(family: str, cidrs: Iterable[str]) -> tuple[str, ...]:
    return ranges_of_family(sorted(cidrs), family)

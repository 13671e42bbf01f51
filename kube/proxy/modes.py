"""Selects the kube-proxy mode for this node."""

import random
import sys
from collections.abc import Callable
from typing import Final, Literal, NamedTuple

from kube.base.clock import Clock
from kube.base.logging import get_logger
from kube.proxy.network import NodeNetworkNamespace
from kube.proxy.proxier import Proxier, ProxierError
from kube.proxy.service_health import HealthCheckingProxier
from kube.proxy.service_port import IPV4, IPV6
from kube.proxy.settings import ProxierSettings
from kube.proxy.userspace.proxier import UserspaceProxier

Mode = Literal["auto", "nftables", "userspace"]

_LOG: Final = get_logger(__name__)


class ProxierFactory(NamedTuple):
    mode: str
    make: Callable[[str], Proxier]
    """Creates the proxier for an IP family."""


async def select_proxier_factory(
    network: NodeNetworkNamespace, clock: Clock, rng: random.Random, mode: Mode = "auto"
) -> ProxierFactory:
    """Selects the proxy mode; ``auto`` uses nftables if the node supports it. Raises ProxierError if the
    requested mode is unavailable.
    """
    if mode != "userspace":
        if sys.platform == "linux":
            from kube.proxy.nftables.proxier import NftablesProxier  # noqa: PLC0415  # lazy import: only Linux can import it

            probe = NftablesProxier(network, ProxierSettings(IPV4))
            try:
                await probe.check_kernel_support()
                return ProxierFactory(
                    "nftables",
                    lambda family: HealthCheckingProxier(
                        NftablesProxier(network, ProxierSettings(family)), network
                    ),
                )
            except ProxierError as error:
                why = str(error)
            finally:
                await probe.aclose()
        else:
            why = "only Linux has nftables"
        if mode == "nftables":
            raise ProxierError(why)
        _LOG.warning("nftables is unavailable, using the slower userspace proxy", why=why)

    return ProxierFactory(
        "userspace", lambda _: HealthCheckingProxier(UserspaceProxier(network, clock, rng), network)
    )


async def remove_proxy_rules(network: NodeNetworkNamespace) -> None:
    """Remove the rules that a kube-proxy has left in the network. Raises ProxierError."""
    if sys.platform == "linux":
        from kube.proxy.nftables.proxier import NftablesProxier  # noqa: PLC0415  # lazy import: only Linux can import it

        for family in (IPV4, IPV6):
            proxier = NftablesProxier(network, ProxierSettings(family))
            try:
                await proxier.clean_up()
            finally:
                await proxier.aclose()

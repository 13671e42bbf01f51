"""Watches Nodes and installs routes to the nodes and pods on other hosts.

Each real Node has an annotation that names the node's host. Changes that arrive while routes are being
installed are batched.
"""

from collections.abc import Mapping
from typing import Final

import msgspec

from kube.actors.informer import InformerFeed, ListWatchResultMessage, ListWatchScope
from kube.actors.runtime.actor import Actor
from kube.actors.runtime.mailbox import MailboxSpec, Overflow
from kube.api.helpers.nodes import get_node_addresses_of_type
from kube.api.types.core_v1 import Node
from kube.api.validation.checks import parse_ip
from kube.base.backoff import Backoff, BackoffState
from kube.client.cache.reflector import Reflector
from kube.client.cache.store import Indexer
from kube.client.interface import Transport
from kube.client.typed import TypedClient
from kube.cri.interface import RuntimeServiceError
from kube.cri.network.vxlan import TunnelEndpoint, VxlanTunnels

HOST: Final = "network.kube-actors.dev/host"
"""The Node annotation that holds a serialized ``TunnelEndpoint``."""
RETRY: Final = Backoff(1.0, 30.0)


class _RetryRouteInstall(msgspec.Struct, frozen=True):
    """A timer message to retry installing the routes after a failure."""


class HostRoutes(Actor[ListWatchResultMessage | _RetryRouteInstall]):
    mailbox = MailboxSpec(capacity=256, overflow=Overflow.CLOSE)

    def __init__(self, transport: Transport, tunnels: VxlanTunnels) -> None:
        self._client = TypedClient(transport)
        self._tunnels = tunnels
        self._has_changes = False
        self._is_busy = False
        self._backoff = BackoffState(RETRY)
        self._last_error = ""

    def on_start(self) -> None:
        self._nodes: InformerFeed[Node] = InformerFeed(
            self.context,
            self._client.transport,
            ListWatchScope(self._client.resource(Node)),
            Reflector[Node](Indexer(), self.context.rng.fork("nodes")),
        )
        self._nodes.start()

    def on_stop(self) -> None:
        self._nodes.stop()

    def on_overflow(self, _: int) -> None:
        self._nodes.stop()
        self._nodes.start()

    def receive(self, message: ListWatchResultMessage | _RetryRouteInstall) -> None:
        if isinstance(message, _RetryRouteInstall):
            self._has_changes = True
        else:
            for old, new in self._nodes.receive(message):
                self._has_changes |= _routes_for_node(old) != _routes_for_node(new)
        if self._has_changes and not self._is_busy:
            self._is_busy = True
            self.context.tasks.start(self._install_pending_routes(), name="install routes")

    async def _install_pending_routes(self) -> None:
        try:
            while self._has_changes:
                self._has_changes = False
                routes: dict[str, TunnelEndpoint] = {}
                for node in self._nodes.lister.list():
                    routes |= _routes_for_node(node)
                own = self._tunnels.own
                await self._tunnels.set_routes({cidr: host for cidr, host in routes.items() if host != own})
            self._backoff.reset()
            self._last_error = ""
        except RuntimeServiceError as error:
            if str(error) != self._last_error:  # log a repeated error only once
                self._last_error = str(error)
                self.context.log.warning("failed to install routes to other hosts", error=self._last_error)
            self.context.after(self._backoff.next(), _RetryRouteInstall())
        finally:
            self._is_busy = False


def _routes_for_node(node: Node | None) -> Mapping[str, TunnelEndpoint]:
    """Maps a node's IP addresses and pod CIDRs to the host that runs the node."""
    if node is None:
        return {}
    host = TunnelEndpoint.parse(node.metadata.annotations.get(HOST, ""))
    if host is None:
        return {}
    ips = map(
        parse_ip, get_node_addresses_of_type(node, "InternalIP")
    )  # None for an invalid address, which the API does not reject
    return dict.fromkeys((*node.spec.pod_cidrs, *[str(ip) for ip in ips if ip is not None]), host)

"""kube-proxy: watches Services and EndpointSlices, and configures a proxier to forward connections to the
endpoints.

Service and endpoint changes that arrive during a sync are applied together in the next sync. An idle
kube-proxy has no timer.
"""

from collections.abc import Callable, Sequence
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from kube.actors.object_changes import ObjectChanged, start_informer_for_actor
from kube.actors.runtime.actor import Actor
from kube.actors.runtime.ask import Reply, Request
from kube.actors.runtime.mailbox import MailboxSpec
from kube.api.types.core_v1 import Node, Service
from kube.api.types.discovery_v1 import Endpoint, EndpointConditions, EndpointSlice
from kube.api.types.networking_v1 import ServiceCIDR
from kube.base.backoff import Backoff, BackoffState
from kube.client.interface import Transport
from kube.client.typed import TypedClient
from kube.proxy.change_tracker import ChangeTracker
from kube.proxy.endpoints import Address
from kube.proxy.proxier import Proxier, ProxierError
from kube.proxy.proxy_health import ProxyHealthServer
from kube.proxy.service_port import IPV4, IPV6
from kube.proxy.settings import build_proxier_settings

RETRY: Final = Backoff(1.0, 30.0)
ZONE: Final = "topology.kubernetes.io/zone"

_API_SERVER_ENDPOINT_SLICE: Final = ("default", "kubernetes")
"""The namespace and name of the API servers' EndpointSlice."""
_NO_CUSTOM_PROXY_SELECTOR: Final = "!service.kubernetes.io/service-proxy-name"
_NOT_HEADLESS_SELECTOR: Final = "!service.kubernetes.io/headless"


class WaitUntilSynced(Request[None]):
    """A request that is answered once all changes that the API server has reported so far have taken effect."""


class _RetrySync(msgspec.Struct, frozen=True):
    """A timer message to retry the sync after a failure."""


class KubeProxy(Actor[Any]):
    """The kube-proxy of one node."""

    mailbox = MailboxSpec(capacity=8192)

    def __init__(
        self,
        transport: Transport,
        node_name: str,
        make_proxier: Callable[[str], Proxier],
        health: ProxyHealthServer,
        node_port_addresses: Sequence[str] = (),
        *,
        api: Address | None = None,
    ) -> None:
        self._client = TypedClient(transport)
        self._node_name = node_name
        self._make_proxier = make_proxier
        """Creates the proxier for an IP family."""
        self._health = health
        self._node_port_addresses = node_port_addresses
        """kube-proxy's ``--nodeport-addresses``."""
        self._api = api
        """If set, this node forwards the ``kubernetes`` Service to this address."""
        self._proxiers: dict[str, Proxier] = {}
        self._trackers = tuple(ChangeTracker(family, node_name) for family in (IPV4, IPV6))
        self._node: Node | None = None
        self._service_cidrs: dict[str, tuple[str, ...]] = {}
        self._unsynced_kinds: set[type[Any]] = {Service, EndpointSlice, Node, ServiceCIDR}
        """The kinds whose initial list has not arrived yet."""
        self._has_changes = True
        self._is_syncing = False
        self._has_failed = False
        """Whether the last sync failed and its backoff is still running."""
        self._waiting: list[Reply[None]] = []
        self._backoff = BackoffState(RETRY)

    async def on_start(self) -> None:
        await self._health.start()
        client = self._client
        start_informer_for_actor(
            self,
            client,
            Service,
            label_selector=_NO_CUSTOM_PROXY_SELECTOR,
            field_selector="spec.clusterIP!=None",
        )
        start_informer_for_actor(self, client, EndpointSlice, label_selector=_NOT_HEADLESS_SELECTOR)
        start_informer_for_actor(self, client, Node, field_selector=f"metadata.name={self._node_name}")
        start_informer_for_actor(self, client, ServiceCIDR)

    async def on_stop(self) -> None:
        self._health.close()
        for proxier in self._proxiers.values():
            await proxier.aclose()

    def receive(self, message: Any) -> Reply[None] | None:
        if isinstance(message, WaitUntilSynced):
            reply = self.context.defer()
            self._waiting.append(reply)
            self._schedule_sync()
            return reply
        self.receive_batch([message])
        return None

    def receive_batch(self, messages: list[Any]) -> None:
        for message in messages:
            match message:
                case ObjectChanged(to, kind, old, new) if to is self:
                    self._apply_change(kind, old, new)
                case _RetrySync():
                    self._has_failed = False
        self._schedule_sync()

    def _apply_change(self, kind: type[Any], old: Any, new: Any) -> None:
        self._has_changes = True
        self._health.record_sync_queued()
        self._health.metrics.record_change(kind, new)
        if old is new is None:
            self._unsynced_kinds.discard(kind)
        elif kind is Service:
            for tracker in self._trackers:
                tracker.on_service_changed(old, new)
        elif kind is EndpointSlice:
            for tracker in self._trackers:
                tracker.endpoint_slice_changed(
                    self._rewrite_apiserver_endpoint_slice(old), self._rewrite_apiserver_endpoint_slice(new)
                )
        elif kind is Node:
            self._node = self._health.node = new
            for tracker in self._trackers:
                tracker.on_zone_changed("" if new is None else new.metadata.labels.get(ZONE, ""))
        elif new is None:
            self._service_cidrs.pop(old.metadata.name, None)
        else:
            self._service_cidrs[new.metadata.name] = new.spec.cidrs

    def _rewrite_apiserver_endpoint_slice(self, piece: EndpointSlice | None) -> EndpointSlice | None:
        """Points the API server's EndpointSlice at the address configured for this node, because the original
        addresses may be unreachable from pods.
        """
        if (
            piece is None
            or self._api is None
            or (piece.metadata.namespace, piece.metadata.name) != _API_SERVER_ENDPOINT_SLICE
        ):
            return piece
        ip, port = self._api
        return replace(
            piece,
            endpoints=(Endpoint(addresses=(ip,), conditions=EndpointConditions(ready=True)),),
            ports=tuple(replace(each, port=port) for each in piece.ports),
        )

    def _schedule_sync(self) -> None:
        is_blocked = self._unsynced_kinds or self._is_syncing or self._has_failed
        if not is_blocked and (self._has_changes or self._waiting):
            self._is_syncing = True
            self.context.tasks.start(self._sync_proxy_rules(), name="sync")

    async def _sync_proxy_rules(self) -> None:
        try:
            while self._has_changes:
                self._has_changes = False
                for tracker in self._trackers:
                    await self._sync_rules_for_ip_family(tracker)
            self._backoff.reset()
            self._health.record_all_synced()
            waiting, self._waiting = self._waiting, []
            for reply in waiting:
                reply.answer(None)
        except ProxierError as error:
            seconds = self._backoff.next()
            self.context.log.warning("services are not up to date", error=str(error), retry_in=seconds)
            self._has_changes = self._has_failed = True
            self.context.after(seconds, _RetrySync())
        finally:
            self._is_syncing = False

    async def _sync_rules_for_ip_family(self, tracker: ChangeTracker) -> None:
        """Syncs the proxier of one IP family. The IPv6 proxier is only created once a Service has an IPv6 address."""
        family, changes = tracker.family, tracker.pop_changes()
        if family not in self._proxiers:
            if family == IPV6 and not changes:
                return
            self._proxiers[family] = self._make_proxier(family)
        cidrs = (cidr for cidrs in self._service_cidrs.values() for cidr in cidrs)
        wanted = build_proxier_settings(family, self._node, cidrs, self._node_port_addresses)
        clock, metrics = self.context.clock, self._health.metrics
        began = clock.monotonic()
        try:
            await self._proxiers[family].sync(changes, wanted, began)
        except ProxierError:
            metrics.record_sync_failure(family)
            raise
        metrics.record_sync(family, changes, clock.monotonic() - began, clock.now())
        self._health.record_family_synced(family)

"""The cluster's DNS server. It watches Services, EndpointSlices and namespaces, and answers queries about
them.

DNS queries are answered directly, without going through the actor's mailbox.
"""

from collections.abc import Callable, Sequence
from functools import cached_property
from pathlib import Path
from typing import Any, Final

import msgspec

from kube.actors.object_changes import ObjectChanged, start_informer_for_actor
from kube.actors.runtime.actor import Actor
from kube.actors.runtime.ask import Reply, Request
from kube.actors.runtime.mailbox import MailboxSpec
from kube.api.types.core_v1 import Namespace, Pod, Service
from kube.api.types.discovery_v1 import EndpointSlice
from kube.apimachinery.errors import ApiError
from kube.base.backoff import Backoff
from kube.base.concurrency.tasks import wait_for_task
from kube.client.interface import Transport
from kube.client.typed import TypedClient
from kube.dns.index import ClusterDNSIndex
from kube.dns.server import Address, DnsServer, Listen
from kube.dns.service import publish_dns_service
from kube.dns.zone import Zone
from kube.kubelet.containers.network import parse_resolv_conf
lazy from kube.dns.forwarder import UpstreamDnsForwarder
lazy from kube.dns.responder import DnsQueryResponder

NAME: Final = "cluster-dns"
_SERVICE_WRITE_WAIT_SECONDS: Final = 1.0
"""How long startup waits for the kube-dns Service to be written."""
_RETRY_BACKOFF: Final = Backoff(initial=0.05, cap=5.0)


class ClusterDnsSettings(msgspec.Struct, frozen=True, kw_only=True):
    domain: str = "cluster.local"
    upstreams: tuple[Address, ...] = ()
    """The DNS servers that resolve names outside the cluster."""
    service_ip: str = ""
    """The cluster IP of the ``kube-dns`` Service. If it is set, the Service is updated to point to this server."""
    verify_pods: bool = False
    """Whether pod DNS names resolve only for existing pods. If False, the IP is taken from the name and pods
    are not watched.
    """


def parse_upstream_dns_servers(servers: Sequence[str] | None) -> tuple[Address, ...]:
    """Returns the addresses of the upstream DNS servers. The default is the host's resolvers."""
    if servers is None:
        try:
            servers = parse_resolv_conf(Path("/etc/resolv.conf").read_text(encoding="utf-8")).servers
        except OSError:
            servers = ()
    return tuple((each, 53) for each in servers)


class WaitForDnsReady(Request[tuple[str, int]]):
    """A request that is answered with the DNS server's address once the initial lists have been indexed."""


class ClusterDns(Actor[Any]):
    mailbox = MailboxSpec(capacity=8192)

    def __init__(self, transport: Transport, listen: Listen, settings: ClusterDnsSettings) -> None:
        self._client = TypedClient(transport)
        self._listen = listen
        self._settings = settings
        self._index = ClusterDNSIndex()
        self._zone = Zone(self._index, settings.domain, verify_pods=settings.verify_pods)
        self._handlers: dict[type[Any], Callable[[Any, Any], None]] = {
            Service: self._index.on_service_changed,
            EndpointSlice: self._index.endpoint_slice_changed,
            Namespace: self._index.on_namespace_changed,
        }
        if settings.verify_pods:
            self._handlers[Pod] = self._index.pod_changed
        self._unsynced_kinds = set(self._handlers)
        """The kinds whose initial list has not arrived yet."""
        self._waiting: list[Reply[tuple[str, int]]] = []

    async def on_start(self) -> None:
        """Starts the DNS server and its informers. Raises OSError if it can't listen on its address."""
        self._server = DnsServer(self._respond)
        await self._server.start(self._listen)
        for kind in self._handlers:
            start_informer_for_actor(self, self._client, kind)
        if self._settings.service_ip:
            await wait_for_task(
                self.context.tasks.start(self._publish_kube_dns_service(), name="publish"),
                _SERVICE_WRITE_WAIT_SECONDS,
            )

    async def _publish_kube_dns_service(self) -> None:
        """Writes the kube-dns Service. Retries on errors, so that a policy or quota that rejects it does not
        fail cluster startup.
        """
        attempt, said = 0, ""
        while True:
            try:
                return await publish_dns_service(
                    self._client, self._settings.service_ip, self._server.address
                )
            except ApiError as error:
                if error.message != said:
                    said = error.message
                    self.context.log.warning("failed to write the kube-dns Service, retrying", error=said)
            await self.context.clock.sleep(_RETRY_BACKOFF.delay(attempt))
            attempt += 1

    async def _respond(self, wire: bytes, *, by_tcp: bool = False) -> bytes:
        return await self._responder.respond(wire, by_tcp=by_tcp)

    @cached_property
    def _responder(self) -> DnsQueryResponder:
        """The query responder. It is created lazily, because importing dnspython takes 3 MB."""
        context = self.context
        forwarder = UpstreamDnsForwarder(self._settings.upstreams, context.clock)
        return DnsQueryResponder(
            self._zone, forwarder, context.rng.fork("answers"), lambda: not self._unsynced_kinds
        )

    async def on_stop(self) -> None:
        await self._server.aclose()

    def receive(self, message: Any) -> Reply[tuple[str, int]] | None:
        match message:
            case WaitForDnsReady():
                reply = self.context.defer()
                self._waiting.append(reply)
                self._notify_waiters_if_synced()
                return reply
            case ObjectChanged(to, kind, old, new) if to is self:
                self._zone.serial = int(self.context.clock.now())
                if old is new is None:
                    self._unsynced_kinds.discard(kind)
                    self._notify_waiters_if_synced()
                else:
                    self._handlers[kind](old, new)
        return None

    def _notify_waiters_if_synced(self) -> None:
        if not self._unsynced_kinds:
            waiting, self._waiting = self._waiting, []
            for reply in waiting:
                reply.answer(self._server.address)

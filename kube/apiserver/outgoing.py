"""The API server's outbound connections: to webhooks, extension servers, identity providers, pod ports and
remote kubelets.
"""

from collections.abc import Mapping, Sequence
from contextlib import AsyncExitStack
from functools import cached_property, partial
from typing import Final
lazy import socket

from kube.apiserver.admission.plugins.lookup import CachedObjectReader
from kube.apiserver.endpoints.pods.kubelets import FindKubelet
from kube.apiserver.endpoints.pods.pod_ports import KubeletPodPortResolver
from kube.apiserver.http.address import NetworkListener
from kube.apiserver.pki import MASTERS, AutoRenewingKeyPair, CertificateAuthority
from kube.apiserver.registry.store import RegistryStore
from kube.apiserver.webhook.in_process import Handlers
from kube.apiserver.webhook.services import ServiceResolver
from kube.base.chance import SeededRandom
from kube.base.clock import Clock, get_non_jumping_clock
from kube.base.metrics import Metrics
lazy from kube.apiserver.endpoints.pods import remote_kubelets
lazy from kube.apiserver.webhook import client, tls

_KUBELET_CLIENT: Final = "kube-apiserver-kubelet-client"
"""The username that the API server presents to kubelets, as in kubeadm clusters."""


class OutboundClients:
    def __init__(
        self,
        stores: Mapping[tuple[str, str], RegistryStore],
        ca: CertificateAuthority,
        find_kubelet: FindKubelet,
        *,
        clock: Clock,
        chance: SeededRandom,
        metrics: Metrics,
    ) -> None:
        self.entrance: NetworkListener | None = None
        """Provides connections into the nodes' network. It is None unless the nodes run in a separate network."""
        self.webhook_handlers: Handlers = {}
        self._stores = stores
        self._ca = ca
        self._find_kubelet = find_kubelet
        self._clock = get_non_jumping_clock(clock)
        self._rng = chance
        self._metrics = metrics

    @cached_property
    def external_server_client(self) -> client.WebhookClient:
        """The HTTP client for webhooks, extension servers and identity providers."""
        resolver = ServiceResolver(
            CachedObjectReader(self._stores["", "services"]),
            CachedObjectReader(self._stores["discovery.k8s.io", "endpointslices"]),
            self._rng,
            self.pod_ports,
        )
        return client.WebhookClient(resolver, self._metrics, lambda: self.webhook_handlers)

    @cached_property
    def pod_ports(self) -> KubeletPodPortResolver:
        return KubeletPodPortResolver(
            CachedObjectReader(self._stores["", "pods"]), self._find_kubelet, lambda: self.kubelets
        )

    @cached_property
    def kubelets(self) -> remote_kubelets.RemoteKubelets:
        """The client for kubelets in other processes."""
        identity = AutoRenewingKeyPair(
            partial(self._ca.issue_client_cert, _KUBELET_CLIENT, (MASTERS,)), self._clock.now
        )

        def current_tls_config() -> tls.TlsConfig:
            pair = identity()
            return tls.TlsConfig(ca=self._ca.certificate, certificate=pair.certificate, key=pair.key)

        async def dial_kubelet(host: str, port: int) -> socket.socket | None:
            entrance = self.entrance
            return None if entrance is None or entrance.dial is None else await entrance.dial(host, port)

        return remote_kubelets.RemoteKubelets(
            CachedObjectReader(self._stores["", "nodes"]), current_tls_config, dial_kubelet
        )

    def overdue_requests(self) -> Sequence[str]:
        """Returns the outbound requests whose response is overdue. See ``WebhookClient.overdue_requests``."""
        return (
            self.external_server_client.overdue_requests if "external_server_client" in self.__dict__ else ()
        )

    @property
    def has_pending_requests(self) -> bool:
        """Whether a request to a webhook or another server is in flight."""
        return "external_server_client" in self.__dict__ and self.external_server_client.has_pending_requests

    async def aclose(self) -> None:
        async with AsyncExitStack() as parts:
            if "kubelets" in self.__dict__:  # only if it was created
                parts.push_async_callback(self.kubelets.ports.aclose)
            if "external_server_client" in self.__dict__:
                parts.push_async_callback(self.external_server_client.aclose)

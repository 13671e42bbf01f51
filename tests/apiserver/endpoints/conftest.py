"""An API server behind real HTTP on a free port of the loopback interface, and a client. Tests run on both protocols."""

import json
from collections.abc import AsyncIterator
from contextlib import nullcontext
from dataclasses import dataclass

import aiohttp
import pytest

from kube.api.discovery import DiscoveryDocuments
from kube.api.types.authentication_v1 import UserInfo
from kube.apiserver.admission.plugins.lookup import CachedObjectReader
from kube.apiserver.authentication.tokens import BearerAuthenticator, StaticTokenAuthenticator
from kube.apiserver.authentication.union import RequestAuthenticator
from kube.apiserver.authentication.x509 import CertificateAuthenticator
from kube.apiserver.authorization.default_roles import default_rbac_objects
from kube.apiserver.authorization.interface import PrivilegedGroupAuthorizer, UnionAuthorizer
from kube.apiserver.authorization.rbac import RbacPolicy
from kube.apiserver.backend.verbs import VerbDispatcher
from kube.apiserver.endpoints.access_metrics import AuthnAuthzMetrics
from kube.apiserver.endpoints.body import BodyReader
from kube.apiserver.endpoints.discovery import DiscoveryHandler
from kube.apiserver.endpoints.filters import (
    AccessFilters,
    FilterChain,
    LimitFilters,
    ReportingFilters,
    RequestRouter,
    iter_filters,
)
from kube.apiserver.endpoints.health import HealthChecks
from kube.apiserver.endpoints.measure import RequestMetrics
from kube.apiserver.endpoints.paths import NonResourcePathHandler
from kube.apiserver.endpoints.pods.connections import PodConnectHandler
from kube.apiserver.endpoints.pods.kubelets import null_kubelet_finder
from kube.apiserver.endpoints.pods.pod_ports import KubeletPodPortResolver
from kube.apiserver.endpoints.pods.remote_kubelets import RemoteKubelets
from kube.apiserver.endpoints.resources import ResourceRequestHandler
from kube.apiserver.flowcontrol.controller import FlowController
from kube.apiserver.http.tls import create_server_context
from kube.apiserver.pki import CertificateAuthority
from kube.apiserver.server import Server as HttpServer
from kube.apiserver.webhook.tls import TlsConfig
from kube.base.cause import CauseFactory
from kube.base.chance import SeededRandom
from kube.base.clock import SystemClock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.metrics import Metrics
from tests.apiserver.http2 import PROTOCOLS, bridge
from tests.counts import restoring_counts

FLOWS = "flowcontrol.apiserver.k8s.io"
TOKENS = {
    "root": UserInfo(username="root", groups=("system:masters",)),
    "jane": UserInfo(username="jane", groups=("dev",)),
}


@dataclass
class Reply:
    status: int
    headers: object
    body: bytes

    @property
    def json(self):
        return json.loads(self.body)

    @property
    def text(self):
        return self.body.decode()


@dataclass
class Api:
    """The client."""

    session: aiohttp.ClientSession
    url: str
    backend: VerbDispatcher
    policy: RbacPolicy
    health: HealthChecks
    http: HttpServer
    core: object

    async def call(self, method, path, body=None, *, user="root", headers=None, **more):
        sent = dict(headers or {})
        if user:
            sent.setdefault("Authorization", f"Bearer {user}")
        if isinstance(body, dict):
            body = json.dumps(body).encode()
            sent.setdefault("Content-Type", "application/json")
        async with self.session.request(method, self.url + path, data=body, headers=sent, **more) as response:
            return Reply(response.status, response.headers, await response.read())

    async def get(self, path, **more):
        return await self.call("GET", path, **more)

    async def create(self, name, **data):
        body = {"metadata": {"name": name}, "data": data}
        reply = await self.call("POST", "/api/v1/namespaces/default/configmaps", body)
        assert reply.status == 201, reply.text
        return reply.json


@pytest.fixture(params=PROTOCOLS)
async def api(server, admission, request) -> AsyncIterator[Api]:
    clock, chance = SystemClock(), SeededRandom(1)
    server.install("configmaps")
    pods = CachedObjectReader(server.install("pods"))
    server.install("namespaces")
    server.install("deployments", "apps")
    policy = RbacPolicy(default_rbac_objects())
    authorizer = UnionAuthorizer(PrivilegedGroupAuthorizer("system:masters"), policy)
    backend = VerbDispatcher(server.registry, authorizer, admission, clock=clock, chance=chance)
    metrics, health = Metrics(), HealthChecks()

    async def render_metrics() -> bytes:
        return metrics.render()

    def remote() -> RemoteKubelets:
        return RemoteKubelets(pods, TlsConfig)

    requests = RequestMetrics(metrics)
    access = AuthnAuthzMetrics(metrics, clock)
    authenticator = RequestAuthenticator(
        CertificateAuthenticator(clock, Metrics()), BearerAuthenticator(StaticTokenAuthenticator(TOKENS))
    )
    router = RequestRouter(
        server.table,
        extension_server=lambda group, version: None,
        resources=ResourceRequestHandler(
            backend,
            BodyReader(server.table),
            clock,
            PodConnectHandler(
                backend,
                null_kubelet_finder,
                KubeletPodPortResolver(pods, null_kubelet_finder, remote),
                remote,
            ),
            metrics,
        ),
        paths=NonResourcePathHandler(
            DiscoveryHandler(DiscoveryDocuments(server.table), lambda: "127.0.0.1:6443"),
            health,
            render_metrics,
        ),
        metrics=requests,
    )
    flows = FlowController(
        *(
            CachedObjectReader(server.install(plural, FLOWS))
            for plural in ("prioritylevelconfigurations", "flowschemas")
        ),
        client=server.client,
        tasks=TaskOwner("conditions"),
        clock=clock,
        metrics=metrics,
    )
    filters = iter_filters(
        ReportingFilters(requests, access, clock),
        AccessFilters(authenticator, authorizer, access),
        LimitFilters(flows, requests, clock),
        router,
    )
    front = FilterChain(
        filters, router.dispatch, stopwatch=access.stopwatch, rng=chance, causes=CauseFactory("h")
    )
    tls = None
    if request.param == "h2":
        pair = CertificateAuthority.create(chance).issue_server_cert(clock.now())
        tls = create_server_context(pair, b"", http2=True)
    http = HttpServer(front.handle, tls=tls)
    await http.start()
    async with (
        restoring_counts(),
        nullcontext(http.port) if tls is None else bridge(http.port) as port,
        aiohttp.ClientSession() as session,
    ):
        yield Api(session, f"http://127.0.0.1:{port}", backend, policy, health, http, server)
    await http.stop()
    await backend.aclose()

"""Serves the dashboard on localhost: the page, the API paths that it reads, object details and explanations.

Each request needs a token, so that other web pages can't use the server. The token grants only read access to
the data that the dashboard shows.

``kube up`` prints a link with the token in the URL fragment, which browsers never send to a server. The page
keeps the token in its origin's local storage. A cookie would be unsafe, because browsers send it to every port of
localhost.
"""

import hmac
import re
import ssl
from base64 import urlsafe_b64encode
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec
from multidict import CIMultiDict

from kube.api.printers.registry import printer_for
from kube.api.types.core_v1 import Secret
from kube.apimachinery.errors import ApiError, service_unavailable
from kube.apimachinery.meta.v1 import ListMeta
from kube.apiserver.endpoints.tables import TableBuilder
from kube.apiserver.http.messages import (
    HandlerResponse,
    HttpRequest,
    HttpResponse,
    Query,
    first_query_value,
    text_response,
)
from kube.apiserver.server import Server
from kube.base.chance import SeededRandom
from kube.base.concurrency.tasks import finish_despite_cancellation
from kube.dashboard import applications, objects
from kube.dashboard.control_plane.health import abridge_health
from kube.dashboard.interface import ObservedCluster
from kube.why.answer import PodAnswer, why
from kube.why.evidence import WhyFinding
from kube.why.summary import SchedulingDecisionSummary, summarize_scheduling_decision

HOST: Final = "127.0.0.1"
_CONTENT_TYPE_BY_SUFFIX: Final = frozendict(
    {
        ".css": "text/css; charset=utf-8",
        ".html": "text/html; charset=utf-8",
        ".js": "text/javascript; charset=utf-8",
        ".svg": "image/svg+xml",
    }
)
_CONTENT_SECURITY_POLICY: Final = (
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; "
    "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"
)
_HEADERS: Final = (
    ("Content-Security-Policy", _CONTENT_SECURITY_POLICY),
    ("Cache-Control", "no-store"),
    ("Cross-Origin-Opener-Policy", "same-origin"),
    ("Cross-Origin-Resource-Policy", "same-origin"),
    ("Referrer-Policy", "no-referrer"),
    ("X-Content-Type-Options", "nosniff"),
)
_ALLOWED_API_PATHS: Final = re.compile(
    r"/version|/debug/control-plane"
    r"|/api/v1/(nodes(/[^/]+)?|pods|events|namespaces/[^/]+/(events|pods/[^/]+(/log)?))"
)
"""The API paths that the page may read. It may also list any kind except Secrets."""
_WATCHED_PATHS: Final = ("/api/v1/nodes", "/api/v1/pods", "/api/v1/events")
"""The page watches these over WebSockets."""
_FORWARDED_HEADERS: Final = ("Accept", "Sec-WebSocket-Key", "Sec-WebSocket-Protocol", "Sec-WebSocket-Version")
_TABLE: Final = "application/json;as=Table;v=v1;g=meta.k8s.io"
_LINK_IN_PROGRAM: Final = (
    "The program has it in cluster.dashboard_link. The command kube dashboard --name NAME prints it too, "
    "with the name that kube list shows."
)


class PodDiagnosisResponse(msgspec.Struct, frozen=True):
    """The response body of ``/why``."""

    pod: PodAnswer | None
    deleted: tuple[WhyFinding, ...]
    decision: SchedulingDecisionSummary | None


class Dashboard:
    """The web dashboard of a running cluster that listens on a port. Call ``start`` and ``stop`` on the
    cluster's event loop.
    """

    def __init__(self, cluster: ObservedCluster, link_advice: str = _LINK_IN_PROGRAM) -> None:
        """``link_advice`` tells a visitor without the token where to find the link."""
        self._cluster = cluster
        self._link_advice = link_advice
        self._token = urlsafe_b64encode(SeededRandom.system().token(24)).decode()
        self._files = {
            f"/{path.name}": (path.read_bytes(), _CONTENT_TYPE_BY_SUFFIX[path.suffix])
            for path in (Path(__file__).parent / "page").iterdir()
        }
        self._files["/"] = self._files["/index.html"]
        self._files["/files.json"] = msgspec.json.encode(list(self._files)), "application/json"
        self._routes = {
            "/health": self._handle_health,
            "/why": self._handle_pod_diagnosis,
            "/kinds": self._handle_list_kinds,
            "/object": self._handle_describe_object,
            "/services": self._handle_list_services,
            "/workload": self._handle_list_workload_pods,
            objects.SECRETS_TABLE_PATH: self._handle_list_secrets,
        }
        self._server = Server(self.handle, host=HOST, tls=None)

    @property
    def link(self) -> str:
        """The page's URL, with its access token."""
        return f"{self._server.url}/#token={self._token}"

    async def start(self) -> None:
        """Listens on a free port. Raises ListenError."""
        await self._server.start()

    async def stop(self) -> None:
        """Stops serving the page."""
        await finish_despite_cancellation(self._server.stop(), name="dashboard")

    async def handle(self, request: HttpRequest) -> HandlerResponse:
        try:
            response = await self._route_request(request)
        except ApiError as error:
            status = {"message": error.message, "reason": error.reason}
            response = HttpResponse(error.code, msgspec.json.encode(status))
        replaced = {name for name, _ in _HEADERS}
        response.headers = [*(each for each in response.headers if each[0] not in replaced), *_HEADERS]
        with suppress(RuntimeError):  # the page's ages count from this time, unless the cluster has stopped
            response.headers.append(("Cluster-Time", f"{self._cluster.system.clock.now():.3f}"))
        return response

    async def _route_request(self, request: HttpRequest) -> HandlerResponse:
        """Authenticates and routes a request. Raises ApiError."""
        # Check the Host header to prevent DNS rebinding.
        if request.header("Host") != f"{HOST}:{self._server.port}":
            return text_response(421, "The Host header does not match this server.\n")
        if request.method != "GET" or (request.upgrade and request.path not in _WATCHED_PATHS):
            return text_response(405, "The dashboard is read-only.\n")
        if request.path in self._files:
            return HttpResponse(200, *self._files[request.path])
        shown = request.header("Authorization").removeprefix("Bearer ")
        if request.upgrade:  # a browser can set no other header of a WebSocket
            shown = request.header("Sec-WebSocket-Protocol").removeprefix("bearer.")
        if not hmac.compare_digest(shown.encode("utf-8", "replace"), self._token.encode()):
            return text_response(401, f"This page needs the cluster's current link. {self._link_advice}\n")
        instance = self._cluster.loopback.instance
        if instance is None and request.path != "/health":
            raise service_unavailable("the API server is not running")
        if request.path in self._routes:
            return HttpResponse(200, msgspec.json.encode(await self._routes[request.path](request.query)))
        lists = map(
            objects.resource_list_url_path, objects.listable_resources(self._cluster.reader.resources)
        )
        if not _ALLOWED_API_PATHS.fullmatch(request.path) and request.path not in lists:
            return text_response(404, "The dashboard does not serve this path.\n")
        if instance is None or not instance.url:
            raise service_unavailable("the API server is not running")
        # Forward the request as the cluster administrator, with only the headers that choose its format.
        headers = {name: request.header(name) for name in _FORWARDED_HEADERS if request.header(name)}
        if request.upgrade:
            headers["Accept"] = _TABLE
        request.headers = CIMultiDict(headers | {"User-Agent": "dashboard"})
        administrator = self._cluster.kubeconfig().connection().client_certificate
        request.certificate = ssl.PEM_cert_to_DER_cert(administrator.decode())
        return await instance.handler(request)

    async def _handle_health(self, _: Query) -> object:
        return abridge_health(await self._cluster.health())

    async def _handle_list_kinds(self, query: Query) -> object:
        return await objects.list_kinds(self._cluster.reader, first_query_value(query, "namespace"))

    async def _handle_describe_object(self, query: Query) -> object:
        named = [first_query_value(query, key) for key in ("group", "kind", "namespace", "name")]
        return await objects.describe_object(self._cluster.reader, *named)

    async def _handle_list_services(self, query: Query) -> object:
        named = [first_query_value(query, key) for key in ("namespace", "name")]
        return await applications.list_services(self._cluster, *named)

    async def _handle_list_workload_pods(self, query: Query) -> object:
        named = [first_query_value(query, key) for key in ("kind", "namespace", "name")]
        return await applications.list_pod_uids(self._cluster.reader, *named)

    async def _handle_list_secrets(self, _: Query) -> object:
        maker = TableBuilder(printer_for("", "Secret"), "Metadata", "v1")
        now = self._cluster.system.clock.now()
        secrets = await self._cluster.reader.list(Secret)
        rows = [maker.build_row(objects.mask_annotations(each), None, now) for each in secrets.items]
        return msgspec.structs.replace(maker.build_header(ListMeta()), rows=tuple(rows))

    async def _handle_pod_diagnosis(self, query: Query) -> object:
        name, namespace = first_query_value(query, "name"), first_query_value(query, "namespace")
        cluster = self._cluster
        response = await why(
            cluster.reader,
            name,
            namespace=namespace,
            now=self._cluster.system.clock.now(),
            configuration=cluster.scheduler_configuration,
            decide=first_query_value(query, "decision") != "known",
        )
        pod, summary = response.pod, None
        if pod is not None and pod.decision is not None:
            summary = summarize_scheduling_decision(pod.decision)
            pod = msgspec.structs.replace(pod, decision=None)
        return PodDiagnosisResponse(pod, response.deleted, summary)

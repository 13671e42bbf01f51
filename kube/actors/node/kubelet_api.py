"""A kubelet's HTTPS server. It serves pod logs, exec, attach and port-forward, and the kubelet's own
endpoints.

It follows pkg/kubelet/server. Clients authenticate with a certificate from the cluster CA or a token, and
authorization is delegated to the API server. The serving certificate is obtained through a CSR.
"""

import socket
import ssl
from collections.abc import Callable
from functools import partial
from typing import Final

from kube.api.types.core_v1 import Node, PodExecOptions, PodLogOptions
from kube.apimachinery.errors import ApiError
from kube.apiserver.authentication.configuration import AnonymousAuthConfig
from kube.apiserver.authentication.interface import Credentials
from kube.apiserver.authentication.reviewed_tokens import TokenReviewAuthenticator
from kube.apiserver.authentication.union import RequestAuthenticator
from kube.apiserver.authentication.x509 import CertificateAuthenticator
from kube.apiserver.endpoints.options import parse_parameters
from kube.apiserver.endpoints.pods import streams
from kube.apiserver.endpoints.pods.kubelets import KubeletStreamingAPI, reject_non_get_request
from kube.apiserver.http.messages import (
    HandlerResponse,
    HttpRequest,
    HttpResponse,
    first_query_value,
    text_response,
)
from kube.apiserver.http.tls import create_server_context
from kube.apiserver.server import Server
from kube.base.chance import SeededRandom
from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.metrics import Metrics, Reading
from kube.base.unpatched import asyncio
from kube.base.wire import pem
from kube.client.certificates import (
    SERVING,
    request_certificate,
    run_certificate_rotation_loop,
    validity_period,
)
from kube.client.kubeconfig.exec_credential import Credential
from kube.client.typed import TypedClient
from kube.client.wait import watch_until_predicate_holds
from kube.cri.interface import RuntimeServiceError
from kube.kubelet.config import KubeletConfig
from kube.kubelet.server.access import KubeletAuth

_STREAM_QUERY_PARAMETERS: Final = ("input", "output", "error", "tty")
"""The query parameters of exec and attach that enable stdin, stdout, stderr and a terminal."""


class KubeletApi:
    def __init__(self, client: TypedClient, ca: bytes, clock: Clock, rng: SeededRandom) -> None:
        """``client`` uses the node's credentials. ``ca`` is the client CA certificate (PEM)."""
        self._client = client
        self._clock = clock
        self._rng = rng
        self.metrics = Metrics()
        """Additional metrics for ``/metrics``."""
        self.register_certificate_ttl_metric("server", lambda: self._serving)
        self._serving = Credential()
        self._certificates = CertificateAuthenticator(clock, Metrics())
        self._tls: ssl.SSLContext = create_server_context(None, ca)
        self._tasks = TaskOwner("kubelet api")
        self._server: Server | None = None
        self.kubelet: KubeletStreamingAPI | None = None
        """The kubelet whose pods are served, or None until `serve` is called."""
        self._access: KubeletAuth | None = None
        self._users: RequestAuthenticator | None = None
        self.certified = asyncio.Event()
        """Set when the server has its certificate, so that the API server can connect."""

    async def listen(self, host: str, port: int) -> int:
        """Starts listening, and returns the port that the Node's status should report. Port 0 picks a free
        port. Raises ListenError.
        """
        server = Server(self._handle_request, host=host, port=port, tls=self._tls)
        await server.start()
        self._server = server
        return server.port

    async def serve_socket(self, listening: socket.socket) -> None:
        """Serves the kubelet API on an additional socket, which listens in the node's network namespace."""
        if self._server is None:
            self._server = Server(self._handle_request, tls=self._tls)
            await self._server.start(listening)
        else:
            self._server.serve(listening)

    def serve(
        self, kubelet: KubeletStreamingAPI, config: KubeletConfig, certificate: Credential | None = None
    ) -> None:
        """Serves ``kubelet`` as soon as there is a serving certificate. Unless one is given, it is requested once
        the Node has addresses.
        """
        self.kubelet = kubelet
        self._access = KubeletAuth(self._client, config.node_name, self._clock)
        self._users = RequestAuthenticator(
            self._certificates,
            TokenReviewAuthenticator(self._access.authenticate),
            anonymous=AnonymousAuthConfig(),
        )
        if certificate is not None:
            self._install_certificate(certificate)
            return
        name, client = config.node_name, self._client
        addresses = tuple(filter(None, (name, config.node_ip, config.external_ip)))

        async def request_serving_certificate() -> Credential:
            await watch_until_predicate_holds(
                client, Node, [("", name)], lambda node: bool(node.status.addresses)
            )
            return await request_certificate(client, SERVING, name, addresses)

        renewing = run_certificate_rotation_loop(
            None,
            request_serving_certificate,
            self._install_certificate,
            clock=self._clock,
            chance=self._rng,
        )
        self._tasks.start(renewing, name="certificate")

    def use_certificate(self, credential: Credential) -> None:
        """Serves new connections with this certificate, until the one that ``serve`` requests replaces it."""
        pair = credential.client_certificate_data, credential.client_key_data
        pem.load_cert_chain_from_pem(self._tls, *(part.encode() for part in pair))

    def register_certificate_ttl_metric(self, kind: str, current: Callable[[], Credential]) -> None:
        """Registers the metric for the seconds until a certificate expires. ``kind`` is "client" or "server",
        as in upstream's metrics.
        """

        def read_certificate_ttl() -> Reading:
            certificate = current().client_certificate_data
            return [((), validity_period(certificate)[1] - self._clock.now())] if certificate else []

        name = f"kubelet_certificate_manager_{kind}_ttl_seconds"
        self.metrics.register_callback(
            name, f"The seconds until the {kind} certificate expires.", read_certificate_ttl
        )

    async def aclose(self) -> None:
        await self._tasks.aclose()
        if self._server is not None:
            await self._server.stop()

    def _install_certificate(self, credential: Credential) -> None:
        """Installs a serving certificate for new connections."""
        self.use_certificate(credential)
        self._serving = credential
        self.certified.set()

    async def _handle_request(self, request: HttpRequest) -> HandlerResponse:
        kubelet, access, users = self.kubelet, self._access, self._users
        if kubelet is None or access is None or users is None:
            return text_response(503, "the kubelet is starting")
        try:
            authorization = request.header("Authorization")
            user = await users.authenticate(Credentials(request.certificate, authorization, request.path))
            if refusal := await access.authorize_request(user, request.method, request.path):
                return text_response(403, refusal)
            response = await _route_request(request, kubelet)
            if (
                request.path == "/metrics"
                and isinstance(response, HttpResponse)
                and isinstance(response.body, bytes)
            ):
                response.body += self.metrics.render()
            return response
        except ApiError as error:
            return text_response(error.code, error.message)
        except RuntimeServiceError as error:
            return text_response(500, str(error))


async def _route_request(request: HttpRequest, kubelet: KubeletStreamingAPI) -> HandlerResponse:
    """Serves a kubelet API request according to its path. Raises ApiError or RuntimeServiceError."""
    if (refusal := reject_non_get_request(request.method, request.path)) is not None:
        return refusal
    query = request.query
    match request.path.strip("/").split("/"):
        case ["containerLogs", namespace, pod, container]:
            options = parse_parameters(PodLogOptions, query)
            return streams.serve_log(request, kubelet.container_logs(namespace, pod, container, options))
        case ["exec" | "attach" as kind, namespace, pod, *_, container]:
            stdin, stdout, stderr, tty = (
                first_query_value(query, name) == "1" for name in _STREAM_QUERY_PARAMETERS
            )
            command = tuple(query.get("command", ()))
            wanted = PodExecOptions(stdin=stdin, stdout=stdout, stderr=stderr, tty=tty, command=command)
            if kind == "exec":
                open_ = partial(kubelet.exec, namespace, pod, container, wanted.command)
            else:
                open_ = partial(kubelet.attach, namespace, pod, container)
            return streams.serve_remote_command(request, wanted, open_)
        case ["portForward", namespace, pod, *_]:
            ports = [int(port) for port in first_query_value(query, "port").split(",") if port.isdecimal()]
            return streams.serve_port_forward(request, ports, partial(kubelet.connect, namespace, pod), pod)
    page = await kubelet.get_endpoint_content(request.path, query)
    return text_response(404, "404 page not found\n") if page is None else HttpResponse(200, page[1], page[0])

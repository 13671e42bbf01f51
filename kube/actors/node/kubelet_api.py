"""A kubelet's HTTPS server. It serves pod logs, exec, attach and port-forward, and the kubelet's own
endpoints.

It follows pkg/kubelet/server. Clients authenticate with a certificate from the cluster CA or a token, and
authorization is delegated to the API server. The serving certificate is obtained through a CSR.
"""

import asyncio
import socket
import ssl
from collections.abc import Callable
from functools import partial
from typing import Final

from kube.api.types.core_v1 import Node, PodExecOptions, PodLogOptions
from kube.apimachinery.errors import ApiError
from kube.apiserver.authentication.configuration import Anonymous
from kube.apiserver.authentication.interface import Credentials
from kube.apiserver.authentication.reviewed_tokens import ReviewedTokens
from kube.apiserver.authentication.union import RequestAuthenticator
from kube.apiserver.authentication.x509 import CertificateAuthenticator
from kube.apiserver.endpoints.options import parse_parameters
from kube.apiserver.endpoints.pods import streams
from kube.apiserver.endpoints.pods.kubelets import Kubelet, method_refusal
from kube.apiserver.http.messages import Answer, HttpRequest, HttpResponse, first, text
from kube.apiserver.http.tls import server_context
from kube.apiserver.server import Server
from kube.base.chance import Chance
from kube.base.clock import Clock
from kube.base.metrics import Metrics, Reading
from kube.base.tasks import TaskOwner
from kube.base.wire import pem
from kube.client.certificates import SERVING, keep_valid, request_certificate, validity
from kube.client.kubeconfig.exec_credential import Credential
from kube.client.typed import TypedClient
from kube.client.wait import until_seen
from kube.cri.interface import RuntimeServiceError
from kube.kubelet.config import KubeletConfig
from kube.kubelet.server.access import Access

_FLAGS: Final = ("input", "output", "error", "tty")
"""The parameters of exec and attach for standard input, output and error, and for a terminal."""


class KubeletApi:
    def __init__(self, client: TypedClient, authority: bytes, clock: Clock, chance: Chance) -> None:
        """``client`` uses the node's credentials. ``authority`` is the client CA certificate (PEM)."""
        self._client = client
        self._clock = clock
        self._chance = chance
        self.metrics = Metrics()
        """Additional metrics for ``/metrics``."""
        self.show_end("server", lambda: self._serving)
        self._serving = Credential()
        self._certificates = CertificateAuthenticator(clock, Metrics())
        self._tls: ssl.SSLContext = server_context(None, authority)
        self._tasks = TaskOwner("kubelet api")
        self._server: Server | None = None
        self.kubelet: Kubelet | None = None
        """Set by `serve`."""
        self._access: Access | None = None
        self._users: RequestAuthenticator | None = None
        self.certified = asyncio.Event()
        """Set when the server has its certificate, so that the API server can connect."""

    async def listen(self, host: str, port: int) -> int:
        """Binds the port to report in the Node's status, and returns it. Port 0 picks a free port. Raises
        ListenError.
        """
        server = Server(self._handle, host=host, port=port, tls=self._tls)
        await server.start()
        self._server = server
        return server.port

    async def enter(self, listening: socket.socket) -> None:
        """Also serves on ``listening``, a socket in the node's own network."""
        if self._server is None:
            self._server = Server(self._handle, tls=self._tls)
            await self._server.start(listening)
        else:
            self._server.serve(listening)

    def serve(self, kubelet: Kubelet, config: KubeletConfig) -> None:
        """Requests a serving certificate once the Node has addresses, and serves ``kubelet`` as soon as it is
        issued.
        """
        self.kubelet = kubelet
        self._access = Access(self._client, config.node_name, self._clock)
        self._users = RequestAuthenticator(
            self._certificates, ReviewedTokens(self._access.user), anonymous=Anonymous()
        )
        name, client = config.node_name, self._client
        addresses = tuple(filter(None, (name, config.node_ip, config.external_ip)))

        async def request() -> Credential:
            await until_seen(client, Node, [("", name)], lambda node: bool(node.status.addresses))
            return await request_certificate(client, SERVING, name, addresses)

        renewing = keep_valid(None, request, self._use, clock=self._clock, chance=self._chance)
        self._tasks.start(renewing, name="certificate")

    def show_end(self, kind: str, current: Callable[[], Credential]) -> None:
        """Registers the metric for the seconds until a certificate expires. ``kind`` is "client" or "server",
        as in upstream's metrics.
        """

        def left() -> Reading:
            certificate = current().client_certificate_data
            return [((), validity(certificate)[1] - self._clock.now())] if certificate else []

        name = f"kubelet_certificate_manager_{kind}_ttl_seconds"
        self.metrics.reading(name, f"The seconds until the {kind} certificate expires.", left)

    async def aclose(self) -> None:
        await self._tasks.aclose()
        if self._server is not None:
            await self._server.stop()

    def _use(self, credential: Credential) -> None:
        """Installs a serving certificate for new connections."""
        pair = credential.client_certificate_data, credential.client_key_data
        pem.load_chain(self._tls, *(part.encode() for part in pair))
        self._serving = credential
        self.certified.set()

    async def _handle(self, request: HttpRequest) -> Answer:
        kubelet, access, users = self.kubelet, self._access, self._users
        if kubelet is None or access is None or users is None:
            return text(503, "the kubelet is starting")
        try:
            authorization = request.header("Authorization")
            user = await users.authenticate(Credentials(request.certificate, authorization, request.path))
            if refusal := await access.refusal(user, request.method, request.path):
                return text(403, refusal)
            answer = await _answer(request, kubelet)
            if (
                request.path == "/metrics"
                and isinstance(answer, HttpResponse)
                and isinstance(answer.body, bytes)
            ):
                answer.body += self.metrics.render()
            return answer
        except ApiError as error:
            return text(error.code, error.message)
        except RuntimeServiceError as error:
            return text(500, str(error))


async def _answer(request: HttpRequest, kubelet: Kubelet) -> Answer:
    """Raises ApiError, RuntimeServiceError."""
    if (refusal := method_refusal(request.method, request.path)) is not None:
        return refusal
    query = request.query
    match request.path.strip("/").split("/"):
        case ["containerLogs", namespace, pod, container]:
            options = parse_parameters(PodLogOptions, query)
            return streams.log(request, kubelet.container_logs(namespace, pod, container, options))
        case ["exec" | "attach" as kind, namespace, pod, *_, container]:
            stdin, stdout, stderr, tty = (first(query, name) == "1" for name in _FLAGS)
            command = tuple(query.get("command", ()))
            wanted = PodExecOptions(stdin=stdin, stdout=stdout, stderr=stderr, tty=tty, command=command)
            if kind == "exec":
                open_ = partial(kubelet.exec, namespace, pod, container, wanted.command)
            else:
                open_ = partial(kubelet.attach, namespace, pod, container)
            return streams.command(request, wanted, open_)
        case ["portForward", namespace, pod, *_]:
            ports = [int(port) for port in first(query, "port").split(",") if port.isdecimal()]
            return streams.port_forward(request, ports, partial(kubelet.connect, namespace, pod), pod)
    page = await kubelet.page(request.path, query)
    return text(404, "404 page not found\n") if page is None else HttpResponse(200, page[1], page[0])

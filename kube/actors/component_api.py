"""The HTTPS server for the health and metrics endpoints of a standalone component.

It follows the secure serving of kube-controller-manager and kube-scheduler: authentication and authorization
are delegated to the API server, and the health endpoints are open to everyone.
"""

from collections.abc import Callable

from kube.api.types.authorization_v1 import NonResourceAttributes
from kube.apimachinery.errors import FORBIDDEN, ApiError
from kube.apimachinery.meta.v1 import StatusDetails
from kube.apimachinery.serializer import encode
from kube.apiserver.authentication.interface import Credentials
from kube.apiserver.authentication.reviewed_tokens import TokenReviewAuthenticator
from kube.apiserver.authentication.union import RequestAuthenticator
from kube.apiserver.authentication.x509 import CertificateAuthenticator
from kube.apiserver.endpoints.health import HealthChecks
from kube.apiserver.endpoints.paths import METRICS_TYPE
from kube.apiserver.http.messages import HttpRequest, HttpResponse, text_response
from kube.apiserver.http.tls import create_server_context, reload_renewed_certificate
from kube.apiserver.pki import AutoRenewingKeyPair, CertificateAuthority, KeyPair
from kube.apiserver.server import Server
from kube.base.chance import SeededRandom
from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.metrics import Metrics
from kube.base.process.metrics import add_build_info, add_process_metrics
from kube.client.reviews import DelegatingAuth, replace_invalid_utf8
from kube.client.typed import TypedClient


class ComponentHttpsServer:
    def __init__(
        self, client: TypedClient, metrics: Metrics, clock: Clock, ca: bytes, pair: KeyPair | None
    ) -> None:
        """``ca`` is the client CA certificate (PEM). ``pair`` is the serving certificate and key; if
        it is None, a self-signed certificate is used.
        """
        self._current: Callable[[], KeyPair] = (
            AutoRenewingKeyPair(
                CertificateAuthority.create(SeededRandom.system()).issue_server_cert, clock.now
            )
            if pair is None
            else lambda: pair
        )
        self._pair = self._current()
        self._tls = create_server_context(self._pair, ca)
        self._clock = clock
        self._tasks = TaskOwner("component api")
        self._metrics = metrics
        self._reviews = DelegatingAuth(client, clock)
        self._users = RequestAuthenticator(
            CertificateAuthenticator(clock, Metrics()), TokenReviewAuthenticator(self._reviews.authenticate)
        )
        self._server: Server | None = None
        self.health = HealthChecks()
        add_build_info(metrics)
        add_process_metrics(metrics)

    async def listen(self, host: str, port: int) -> None:
        """Starts serving HTTPS on the address. Raises ListenError."""
        server = Server(self._handle_http_request, host=host, port=port, tls=self._tls)
        await server.start()
        self._server = server
        self._tasks.start(
            reload_renewed_certificate(self._tls, self._pair, self._current, self._clock), name="certificate"
        )

    async def aclose(self) -> None:
        await self._tasks.aclose()
        if self._server is not None:
            await self._server.stop()

    async def _handle_http_request(self, request: HttpRequest) -> HttpResponse:
        path = replace_invalid_utf8(request.path)
        if (response := await self.health.serve(path, request.query)) is not None:
            return response
        try:
            authorization = request.header("Authorization")
            user = await self._users.authenticate(Credentials(request.certificate, authorization, path))
            verb = request.method.lower()
            if not await self._reviews.is_authorized(user, NonResourceAttributes(path=path, verb=verb)):
                refusal = f'forbidden: User "{user.username}" cannot {verb} path "{path}"'
                raise ApiError(403, FORBIDDEN, refusal, StatusDetails())
        except ApiError as error:
            return HttpResponse(error.code, encode(error.to_status()))
        if path != "/metrics":
            return text_response(404, "404 page not found\n")
        return HttpResponse(200, self._metrics.render(), METRICS_TYPE)

"""Lets each controller act as its own service account, as upstream's ``--use-service-account-credentials`` does.

The user ``system:kube-controller-manager`` can read everything, but can write little except these service
accounts and their tokens. The behavior follows k8s.io/controller-manager/pkg/clientbuilder.
"""

from collections.abc import Sequence
from typing import Any, Final

from kube.api.types.authentication_v1 import SelfSubjectReview, TokenRequest, TokenRequestSpec
from kube.api.types.core_v1 import ServiceAccount
from kube.api.types.rbac_v1 import ClusterRoleBinding, RoleBinding
from kube.apimachinery.errors import ignoring_errors, is_already_exists
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.authentication.interface import CONTROLLER_MANAGER
from kube.base.clock import Clock
from kube.base.metrics import Metrics
from kube.base.unpatched import asyncio
from kube.client.http.transport import HTTPTransport
from kube.client.interface import ApiRequest
from kube.client.kubeconfig.connection import Connection
from kube.client.kubeconfig.exec_credential import Credential
from kube.client.typed import TypedClient
from kube.controllers.names import SERVICE_ACCOUNTS

NAMESPACE: Final = "kube-system"
TOKEN_SECONDS: Final = 3600


async def is_controller_manager(client: TypedClient) -> bool:
    """Whether the client has the identity that kubeadm gives the controller manager. Raises ApiError."""
    review = await client.create(SelfSubjectReview())
    return review.status.user_info.username == CONTROLLER_MANAGER


async def controllers_without_role_binding(client: TypedClient, controllers: Sequence[str]) -> dict[str, str]:
    """Returns {controller: service account} for the controllers whose account has no role binding. Raises ApiError."""
    bindings: list[ClusterRoleBinding | RoleBinding] = [
        *await client.list(ClusterRoleBinding),
        *await client.list(RoleBinding, namespace=NAMESPACE),
    ]
    bound = {
        subject.name
        for binding in bindings
        for subject in binding.subjects
        if subject.kind == "ServiceAccount" and (subject.namespace or binding.metadata.namespace) == NAMESPACE
    }
    accounts = {name: SERVICE_ACCOUNTS.get(name, f"{name}-controller") for name in controllers}
    return {name: account for name, account in accounts.items() if account and account not in bound}


class ServiceAccountTransport(HTTPTransport):
    """A transport that authenticates each request as the service account named in the request. Other requests
    are sent as the kubeconfig's user.
    """

    def __init__(self, manager: HTTPTransport, clock: Clock, metrics: Metrics) -> None:
        credentials = manager._plugin  # noqa: SLF001  # an attribute of the base class
        super().__init__(
            manager.connection, clock=clock, credentials=credentials, tracer=manager.tracer, metrics=metrics
        )
        self._registry = metrics
        self._accounts: dict[str, HTTPTransport] = {}

    async def call(self, request: ApiRequest) -> Any:
        name = request.service_account
        if not name:
            return await super().call(request)
        if name not in self._accounts:
            self._accounts[name] = HTTPTransport(
                _without_credentials(self.connection),
                clock=self._clock,
                credentials=_ServiceAccountCredentials(TypedClient(self), name, self._clock),
                tracer=self.tracer,
                metrics=self._registry,
            )
        return await self._accounts[name].call(request)

    async def aclose(self) -> None:
        for transport in self._accounts.values():
            await transport.aclose()
        await super().aclose()


def _without_credentials(connection: Connection) -> Connection:
    """Returns the connection without its credentials. If the client certificate were kept, the server would
    use it instead of the service account's token.
    """
    return Connection(
        server=connection.server,
        ca=connection.ca,
        insecure=connection.insecure,
        tls_server_name=connection.tls_server_name,
        proxy_url=connection.proxy_url,
    )


class _ServiceAccountCredentials:
    """``Credentials`` for a service account. The account is created if it does not exist."""

    def __init__(self, client: TypedClient, name: str, clock: Clock) -> None:
        self._client = client
        self._name = name
        self._clock = clock
        self._current: Credential | None = None
        self._renew_at = 0.0
        self._lock = asyncio.Lock()

    async def get_credential(self) -> Credential:
        """Returns the service account's token as a credential. Raises ApiError."""
        async with self._lock:
            if self._current is None or self._clock.now() >= self._renew_at:
                with ignoring_errors(is_already_exists):
                    meta = ObjectMeta(name=self._name, namespace=NAMESPACE)
                    await self._client.create(ServiceAccount(metadata=meta))
                asked = TokenRequest(spec=TokenRequestSpec(expiration_seconds=TOKEN_SECONDS))
                issued = await self._client.create_subresource(
                    ServiceAccount, self._name, "token", asked, namespace=NAMESPACE
                )
                self._current = Credential(token=issued.status.token)
                self._renew_at = self._clock.now() + TOKEN_SECONDS / 2
            return self._current

    def invalidate(self, refused: Credential) -> None:
        if refused is self._current:
            self._current = None

"""Credentials, the interface of authenticators, and the users that Kubernetes defines.

Source of the semantics: k8s.io/apiserver/pkg/authentication, and the page "Authenticating".
"""

from typing import Final, Protocol

from msgspec import Struct, field
from msgspec.structs import replace
lazy from multidict import CIMultiDict

from kube.api.types.authentication_v1 import UserInfo

ALL_AUTHENTICATED: Final = "system:authenticated"
ALL_UNAUTHENTICATED: Final = "system:unauthenticated"
ALL_SERVICE_ACCOUNTS: Final = "system:serviceaccounts"
MASTERS: Final = "system:masters"
"""Upstream's superuser group, whose members bypass authorization."""
NODES: Final = "system:nodes"
MONITORING: Final = "system:monitoring"

ANONYMOUS: Final = "system:anonymous"
ANONYMOUS_USER: Final = UserInfo(username=ANONYMOUS, groups=(ALL_UNAUTHENTICATED,))
NODE_REGISTRAR: Final = UserInfo(username="kube-actors:node-registrar", groups=(MASTERS, ALL_AUTHENTICATED))
"""The user that creates the Node objects for this process's nodes."""
APISERVER: Final = "system:apiserver"
SCHEDULER: Final = "system:kube-scheduler"
CONTROLLER_MANAGER: Final = "system:kube-controller-manager"
NODE_PREFIX: Final = "system:node:"
PROXY: Final = "system:kube-proxy"
SERVICE_ACCOUNT_PREFIX: Final = "system:serviceaccount:"

CREDENTIAL_ID: Final = "authentication.kubernetes.io/credential-id"
"""The `extra` key that identifies the credential used to authenticate."""
NODE_NAME: Final = "authentication.kubernetes.io/node-name"
"""The `extra` key that holds the node name of the pod a service account token is bound to."""


class Credentials(Struct, frozen=True):
    """The credentials of one request. `certificate` is the already verified client certificate, in DER format."""

    certificate: bytes | None = None
    authorization: str = ""
    """The Authorization header, or empty."""
    path: str = ""
    """The request path, which determines whether anonymous access is allowed."""
    warnings: list[str] = field(default_factory=list)
    """Authenticators append warnings for the client to this list."""
    headers: "CIMultiDict[str] | None" = None  # noqa: UP037  # keeps the import lazy
    """The request headers, in which an authenticating proxy may identify the user."""

    @property
    def bearer_token(self) -> str:
        """The token from a `Bearer` header, up to the first space. Empty if there is no such header."""
        scheme, _, rest = self.authorization.strip().partition(" ")
        return rest.partition(" ")[0] if scheme.lower() == "bearer" else ""

    def warn_if_token_ignored(self) -> None:
        if self.authorization[:8].lower() == "bearer  ":
            self.warnings.append(
                "the provided Authorization header contains extra space before the bearer token, and is ignored"
            )


class InvalidCredentialsError(Exception):
    """The authenticator recognized the credentials but they are invalid. The message only appears in logs and
    TokenReviews.
    """


class Authenticator(Protocol):
    async def authenticate(self, credentials: Credentials) -> UserInfo | None:
        """Returns the user, or None if the request has no credentials for this authenticator.

        Raises InvalidCredentialsError. The result need not include the `system:authenticated` group.
        """
        ...


class TokenAuthenticationResult(Struct, frozen=True):
    """The result of authenticating a token."""

    user: UserInfo
    audiences: tuple[str, ...] | None = None
    """The requested audiences that the token is valid for. None if the token has no audiences, which makes it
    valid for the API server.
    """
    warning: str = ""
    """A warning for the client, explaining why it should switch to another kind of token."""


class TokenAuthenticator(Protocol):
    async def authenticate_token(
        self, token: str, audiences: tuple[str, ...]
    ) -> TokenAuthenticationResult | None:
        """Returns None if the token is not meant for this authenticator. Raises InvalidCredentialsError if
        the token is invalid or matches none of the audiences.
        """
        ...


def loopback_user() -> UserInfo:
    """Returns the user that the API server uses to call its own API."""
    return UserInfo(username=APISERVER, groups=(MASTERS, ALL_AUTHENTICATED))


def with_authenticated_group(user: UserInfo) -> UserInfo:
    if ALL_AUTHENTICATED in user.groups or ALL_UNAUTHENTICATED in user.groups:
        return user
    return replace(user, groups=(*user.groups, ALL_AUTHENTICATED))


def build_component_user_info(name: str) -> UserInfo:
    """Returns the user for a component such as the scheduler. Its permissions come from RBAC."""
    return UserInfo(username=name, groups=(ALL_AUTHENTICATED,))


def build_node_user_info(name: str) -> UserInfo:
    return UserInfo(username=f"{NODE_PREFIX}{name}", groups=(NODES, ALL_AUTHENTICATED))


def service_account_username(namespace: str, name: str) -> str:
    return f"{SERVICE_ACCOUNT_PREFIX}{namespace}:{name}"


def service_account_user(namespace: str, name: str, uid: str = "") -> UserInfo:
    return UserInfo(
        username=service_account_username(namespace, name),
        uid=uid,
        groups=(ALL_SERVICE_ACCOUNTS, f"{ALL_SERVICE_ACCOUNTS}:{namespace}", ALL_AUTHENTICATED),
    )

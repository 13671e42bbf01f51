"""Chains the server's authenticators. The first to accept a request determines its user."""

from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.errors import ApiError, unauthorized
from kube.apiserver.authentication.configuration import ALLOW_ANONYMOUS, AnonymousAuthConfig
from kube.apiserver.authentication.interface import (
    ANONYMOUS_USER,
    Authenticator,
    Credentials,
    InvalidCredentialsError,
    with_authenticated_group,
)
from kube.base.logging import get_logger


class RequestAuthenticator:
    """Tries the authenticators in upstream's order, continuing even if one rejects the credentials.

    A request is rejected if no authenticator accepts its credentials. A request without credentials is
    anonymous, if the configuration allows it.
    """

    def __init__(
        self, *authenticators: Authenticator, anonymous: AnonymousAuthConfig = ALLOW_ANONYMOUS
    ) -> None:
        self._authenticators = authenticators
        self._log = get_logger(__name__)
        self.set_anonymous_access(anonymous)

    def set_anonymous_access(self, anonymous: AnonymousAuthConfig) -> None:
        self._anonymous = anonymous.enabled
        self._anonymous_paths = frozenset(condition.path for condition in anonymous.conditions)

    async def authenticate(self, credentials: Credentials) -> UserInfo:
        """Raises ApiError 401 on failure. The reason is logged but not sent to the client."""
        complaints: list[str] = []
        for authenticator in self._authenticators:
            try:
                user = await authenticator.authenticate(credentials)
            except InvalidCredentialsError as error:
                complaints.append(str(error))
                continue
            if user is not None:
                return with_authenticated_group(user)
        if complaints:
            self._log.info("unable to authenticate the request", complaints=complaints)
            raise unauthorized_error()
        if not self._anonymous or (self._anonymous_paths and credentials.path not in self._anonymous_paths):
            raise unauthorized_error()
        return ANONYMOUS_USER


def unauthorized_error() -> ApiError:
    return unauthorized("Unauthorized")

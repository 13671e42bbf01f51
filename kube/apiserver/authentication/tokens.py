"""Authenticates bearer tokens from the Authorization header, including statically configured tokens."""

from collections.abc import Mapping
from hashlib import blake2s

from msgspec.structs import replace

from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.field import aggregate_error_messages
from kube.apiserver.authentication.interface import (
    Credentials,
    InvalidCredentialsError,
    TokenAuthenticationResult,
    TokenAuthenticator,
    with_authenticated_group,
)


class BearerAuthenticator:
    """Passes the token from the Authorization header to each token authenticator in turn.

    `audiences` are the API server's audiences. A token must be valid for at least one of them.
    """

    def __init__(self, *tokens: TokenAuthenticator, audiences: tuple[str, ...] = ()) -> None:
        self.tokens = tokens
        self.audiences = audiences

    async def authenticate(self, credentials: Credentials) -> UserInfo | None:
        token = credentials.bearer_token
        if not token:
            return None
        found = await self.authenticate_token(token, self.audiences)
        if found.warning:
            credentials.warnings.append(found.warning)
        return found.user

    async def authenticate_token(self, token: str, audiences: tuple[str, ...]) -> TokenAuthenticationResult:
        """Raises InvalidCredentialsError for an unknown token. The error does not contain the token."""
        complaints: list[str] = []
        for authenticator in self.tokens:
            try:
                found = await authenticator.authenticate_token(token, audiences)
            except InvalidCredentialsError as error:
                complaints.append(str(error))
                continue
            if found is None:
                continue
            if found.audiences is not None or not audiences:
                return found
            if audiences == self.audiences:
                return TokenAuthenticationResult(found.user, audiences, found.warning)
            if common := tuple(each for each in self.audiences if each in audiences):
                return replace(found, audiences=common)
        raise InvalidCredentialsError(aggregate_error_messages(("invalid bearer token", *complaints)))


class StaticTokenAuthenticator:
    """Authenticates the tokens listed in the server's configuration.

    Only token digests are stored and compared, so response timing reveals nothing about a token.
    """

    def __init__(self, users: Mapping[str, UserInfo]) -> None:
        """`users` maps each token to its user. Raises ValueError for an empty token."""
        if "" in users:
            raise ValueError("a bearer token cannot be empty")
        self._users = {
            _hash_token(token): TokenAuthenticationResult(with_authenticated_group(user))
            for token, user in users.items()
        }

    async def authenticate_token(self, token: str, _: tuple[str, ...]) -> TokenAuthenticationResult | None:
        return self._users.get(_hash_token(token))


def _hash_token(token: str) -> bytes:
    return blake2s(token.encode("utf-8", "surrogateescape")).digest()

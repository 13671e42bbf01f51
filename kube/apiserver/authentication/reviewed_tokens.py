"""Authenticates requests to a component's own HTTP server by delegating bearer token checks to the API server."""

from collections.abc import Awaitable, Callable

from kube.api.types.authentication_v1 import UserInfo
from kube.apiserver.authentication.interface import Credentials, InvalidCredentialsError


class TokenReviewAuthenticator:
    def __init__(self, review: Callable[[str], Awaitable[UserInfo | None]]) -> None:
        """``review`` sends a TokenReview to the API server and returns the user, or None if the token is invalid."""
        self._review = review

    async def authenticate(self, credentials: Credentials) -> UserInfo | None:
        """Raises ApiError if the API server does not respond."""
        if not (token := credentials.bearer_token):
            return None
        user = await self._review(token)
        if user is None:
            raise InvalidCredentialsError("invalid bearer token")
        return user

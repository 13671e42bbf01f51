"""Delegates authentication and authorization to the API server, using TokenReviews and SubjectAccessReviews.

The cache TTLs match the defaults of KubeletConfiguration.
"""

from hashlib import sha256
from typing import Final

from msgspec import json

from kube.api.types.authentication_v1 import TokenReview, TokenReviewSpec, UserInfo
from kube.api.types.authorization_v1 import (
    NonResourceAttributes,
    ResourceAttributes,
    SubjectAccessReview,
    SubjectAccessReviewSpec,
)
from kube.base.cache import LruCache
from kube.base.clock import Clock
from kube.client.typed import TypedClient

AUTHENTICATED_TTL: Final = 120.0
AUTHORIZED_TTL: Final = 300.0
UNAUTHORIZED_TTL: Final = 30.0
_CACHE_SIZE: Final = 1024


def replace_invalid_utf8(text: str) -> str:
    """Replaces invalid UTF-8 bytes, as Go's JSON encoder does, so that the string can be sent as JSON."""
    return text.encode("utf-8", "surrogateescape").decode("utf-8", "replace")


class DelegatingAuth:
    """Creates and caches TokenReviews and SubjectAccessReviews. ``client`` needs permission to create both."""

    def __init__(self, client: TypedClient, clock: Clock) -> None:
        self._client = client
        self._clock = clock
        # The cache keys are hashes, because any client can send megabyte-sized tokens and paths.
        self._users: LruCache[bytes, tuple[UserInfo | None, float]] = LruCache(_CACHE_SIZE)
        self._decisions: LruCache[bytes, tuple[bool, float]] = LruCache(_CACHE_SIZE)

    async def authenticate(self, token: str) -> UserInfo | None:
        """Returns the user of a bearer token, or None if the token is invalid. Raises ApiError."""
        token = replace_invalid_utf8(token)
        now, key = self._clock.monotonic(), sha256(token.encode()).digest()
        user, until = self._users.get(key, (None, 0.0))
        if now >= until:
            review = await self._client.create(TokenReview(spec=TokenReviewSpec(token=token)))
            user = review.status.user if review.status.authenticated else None
            self._users[key] = user, now + AUTHENTICATED_TTL
        return user

    async def is_authorized(self, user: UserInfo, what: ResourceAttributes | NonResourceAttributes) -> bool:
        """Returns whether the user is authorized for the given attributes. Raises ApiError."""
        spec = SubjectAccessReviewSpec(
            user=user.username,
            uid=user.uid,
            groups=user.groups,
            extra=user.extra,
            resource_attributes=what if isinstance(what, ResourceAttributes) else None,
            non_resource_attributes=what if isinstance(what, NonResourceAttributes) else None,
        )
        now, key = self._clock.monotonic(), sha256(json.encode(spec)).digest()
        allowed, until = self._decisions.get(key, (False, 0.0))
        if now >= until:
            allowed = (await self._client.create(SubjectAccessReview(spec=spec))).status.allowed
            self._decisions[key] = allowed, now + (AUTHORIZED_TTL if allowed else UNAUTHORIZED_TTL)
        return allowed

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

USER_SECONDS: Final = 120.0
ALLOWED_SECONDS: Final = 300.0
REFUSED_SECONDS: Final = 30.0
_CACHE_SIZE: Final = 1024


def without_stray_bytes(text: str) -> str:
    """Replaces invalid UTF-8 bytes, as Go's JSON encoder does, so that the string can be sent as JSON."""
    return text.encode("utf-8", "surrogateescape").decode("utf-8", "replace")


class Reviews:
    """Creates and caches TokenReviews and SubjectAccessReviews. ``client`` needs permission to create both."""

    def __init__(self, client: TypedClient, clock: Clock) -> None:
        self._client = client
        self._clock = clock
        # The keys are hashes, because any client can send megabyte-sized tokens and paths.
        self._users: LruCache[bytes, tuple[UserInfo | None, float]] = LruCache(_CACHE_SIZE)
        self._answers: LruCache[bytes, tuple[bool, float]] = LruCache(_CACHE_SIZE)

    async def user(self, token: str) -> UserInfo | None:
        """Returns the user of a bearer token, or None if the token is invalid. Raises ApiError."""
        token = without_stray_bytes(token)
        now, key = self._clock.monotonic(), sha256(token.encode()).digest()
        user, until = self._users.get(key, (None, 0.0))
        if now >= until:
            review = await self._client.create(TokenReview(spec=TokenReviewSpec(token=token)))
            user = review.status.user if review.status.authenticated else None
            self._users[key] = user, now + USER_SECONDS
        return user

    async def may(self, user: UserInfo, what: ResourceAttributes | NonResourceAttributes) -> bool:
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
        allowed, until = self._answers.get(key, (False, 0.0))
        if now >= until:
            allowed = (await self._client.create(SubjectAccessReview(spec=spec))).status.allowed
            self._answers[key] = allowed, now + (ALLOWED_SECONDS if allowed else REFUSED_SECONDS)
        return allowed

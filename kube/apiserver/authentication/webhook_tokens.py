"""Authenticates tokens through a TokenReview webhook and caches the responses.

Source of the semantics: the page "Authenticating", section "Webhook Token Authentication".
"""

from hashlib import sha256
from typing import Final

import msgspec

from kube.api.types.authentication_v1 import TokenReviewStatus
from kube.apimachinery.serializer import ensure_decoder
from kube.apiserver.authentication.interface import InvalidCredentialsError, TokenAuthenticationResult
from kube.apiserver.webhook.errors import OutgoingRequestError
from kube.apiserver.webhook.review import ReviewWebhookClient
from kube.base.cache import LruCache
from kube.base.clock import Clock
from kube.client.reviews import replace_invalid_utf8

_CACHE_SIZE: Final = 4096


class WebhookTokenAuthenticator:
    """A webhook token authenticator. Responses, including rejections, are cached for ``seconds``. Errors are
    not cached.
    """

    def __init__(self, reviewer: ReviewWebhookClient, seconds: float, clock: Clock) -> None:
        self._reviewer = reviewer
        self._seconds = seconds
        self._clock = clock
        # Keyed by the token's hash, which bounds the key size and keeps valid tokens out of memory.
        self._known: LruCache[bytes, tuple[float, TokenAuthenticationResult | None]] = LruCache(_CACHE_SIZE)

    async def authenticate_token(
        self, token: str, audiences: tuple[str, ...]
    ) -> TokenAuthenticationResult | None:
        token = replace_invalid_utf8(token)
        key, now = sha256(msgspec.json.encode((token, audiences))).digest(), self._clock.monotonic()
        until, user = self._known.get(key, (0.0, None))
        if until <= now:
            user = await self._review_token(token, audiences)
            self._known[key] = now + self._seconds, user
        return user

    async def _review_token(self, token: str, audiences: tuple[str, ...]) -> TokenAuthenticationResult | None:
        """Raises InvalidCredentialsError if the webhook reports an error or cannot be reached."""
        try:
            found = await self._reviewer.send_review({"token": token, "audiences": audiences})
            status = msgspec.convert(found, ensure_decoder(TokenReviewStatus))
        except (OutgoingRequestError, msgspec.ValidationError) as error:
            raise InvalidCredentialsError(str(error)) from None
        if not status.authenticated:
            if status.error:
                raise InvalidCredentialsError(status.error)
            return None
        if not status.audiences:
            return TokenAuthenticationResult(status.user)
        common = tuple(each for each in audiences if each in status.audiences)
        return TokenAuthenticationResult(status.user, common) if common else None

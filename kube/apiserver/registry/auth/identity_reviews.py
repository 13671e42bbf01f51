"""TokenReviews and SelfSubjectReviews, which identify the user of a token or the caller.

Source of the semantics: k8s.io/api/authentication/v1, and the REST objects of upstream's authentication
registry.
"""

from typing import Any, Final

from msgspec.structs import replace

from kube.api.types import authentication_v1 as v1
from kube.apimachinery.errors import bad_request
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.time import time_from_unix_seconds
from kube.apiserver.authentication.interface import InvalidCredentialsError, with_authenticated_group
from kube.apiserver.authentication.tokens import BearerAuthenticator
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.rest import CreateOnlyRestHandler, ObjectResult

GROUP: Final = "authentication.k8s.io"
MAX_TOKEN_LENGTH: Final = 100_000
"""The maximum token size in bytes. Upstream has no limit, but real tokens are a few kilobytes and must fit in
a request header.
"""


class TokenReviewHandler(CreateOnlyRestHandler):
    """Serves TokenReviews. An unknown token is not an error; the response has ``authenticated`` set to false."""

    def __init__(self, tokens: BearerAuthenticator) -> None:
        self._tokens = tokens

    async def validate_body(self, ctx: RequestContext, obj: v1.TokenReview) -> v1.TokenReview:
        if ctx.namespace:
            raise bad_request(f"namespace is not allowed on this type: {ctx.namespace}")
        if not obj.spec.token:
            raise bad_request("token is required for TokenReview in authentication")
        if len(obj.spec.token) > MAX_TOKEN_LENGTH:
            raise bad_request(
                f"token is too long for TokenReview in authentication: may not be more than {MAX_TOKEN_LENGTH} bytes"
            )
        return obj

    async def create(self, _: RequestContext, obj: v1.TokenReview) -> ObjectResult:
        status = await self._review_token(obj.spec.token, obj.spec.audiences or self._tokens.audiences)
        return ObjectResult(replace(obj, status=status), created=True)

    async def _review_token(self, token: str, audiences: tuple[str, ...]) -> v1.TokenReviewStatus:
        try:
            found = await self._tokens.authenticate_token(token, audiences)
        except InvalidCredentialsError as error:
            return v1.TokenReviewStatus(error=str(error))
        user = with_authenticated_group(found.user)
        return v1.TokenReviewStatus(authenticated=True, user=user, audiences=found.audiences or ())


class SelfSubjectReviews(CreateOnlyRestHandler):
    """Serves SelfSubjectReviews, which return the caller's user info."""

    async def create(self, ctx: RequestContext, _: v1.SelfSubjectReview) -> ObjectResult:
        meta = ObjectMeta(creation_timestamp=time_from_unix_seconds(ctx.now))
        status = v1.SelfSubjectReviewStatus(user_info=ctx.user)
        return ObjectResult(v1.SelfSubjectReview(metadata=meta, status=status), created=True)


def build_identity_review_handlers(tokens: BearerAuthenticator) -> dict[tuple[str, str], Any]:
    """Returns the REST handlers of `authentication.k8s.io`, keyed by group and resource."""
    return {
        (GROUP, "tokenreviews"): TokenReviewHandler(tokens),
        (GROUP, "selfsubjectreviews"): SelfSubjectReviews(),
    }

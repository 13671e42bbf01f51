"""Reviews of identity: the user of a token, and the caller."""

import pytest

from kube.api.resources import build_builtin_resource_table
from kube.api.types.authentication_v1 import SelfSubjectReview, TokenReview, TokenReviewSpec, UserInfo
from kube.apimachinery.errors import ApiError
from kube.apiserver.authentication.tokens import BearerAuthenticator, StaticTokenAuthenticator
from kube.apiserver.registry.auth.identity_reviews import build_identity_review_handlers
from kube.apiserver.registry.context import RequestContext
from kube.base.chance import SeededRandom

TABLE = build_builtin_resource_table()
JANE = UserInfo(username="jane", groups=("dev",), uid="u-1", extra={"k": ("v",)})
REVIEWS = build_identity_review_handlers(BearerAuthenticator(StaticTokenAuthenticator({"s3cret": JANE})))


async def ask(review, namespace=""):
    row = next(row for row in TABLE if row.kind == review.kind)
    ctx = RequestContext(user=JANE, resource=row, namespace=namespace, now=0.0, chance=SeededRandom(1))
    action = REVIEWS[row.group, row.plural]
    return (await action.create(ctx, await action.validate_body(ctx, review))).object.status


async def test_a_token_review_authenticates_a_known_token():
    status = await ask(TokenReview(spec=TokenReviewSpec(token="s3cret")))
    assert status.authenticated
    assert (status.user.username, status.user.groups, status.user.extra) == (
        "jane",
        ("dev", "system:authenticated"),
        {"k": ("v",)},
    )


async def test_a_token_review_of_an_unknown_token_is_not_an_error():
    status = await ask(TokenReview(spec=TokenReviewSpec(token="nope")))
    assert (status.authenticated, status.error) == (False, "invalid bearer token")


@pytest.mark.parametrize(
    ("token", "namespace", "message"),
    [
        ("", "", "token is required for TokenReview in authentication"),
        ("s3cret", "ns", "namespace is not allowed on this type: ns"),
        ("x" * 100_001, "", "token is too long for TokenReview in authentication: may not be more than 100000 bytes"),
    ],
)  # fmt: skip
async def test_invalid_token_reviews_are_rejected(token, namespace, message):
    with pytest.raises(ApiError) as caught:
        await ask(TokenReview(spec=TokenReviewSpec(token=token)), namespace)
    assert (caught.value.code, caught.value.message) == (400, message)


async def test_a_self_subject_review_returns_the_caller():
    assert (await ask(SelfSubjectReview())).user_info == JANE

"""Webhooks that know tokens and rights are asked once, and their answers are kept for a while."""

import json
from contextlib import nullcontext

import pytest

from kube.api.releases.features import resolve_features
from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.config_files import ConfigurationError
from kube.apimachinery.errors import ApiError
from kube.apiserver.authentication.interface import InvalidCredentialsError
from kube.apiserver.authentication.webhook_tokens import WebhookTokenAuthenticator
from kube.apiserver.authorization.interface import (
    ALLOW_ALL,
    NO_OPINION,
    Attributes,
    AuthorizerError,
    Decision,
    UnionAuthorizer,
    authorize_or_raise,
)
from kube.apiserver.authorization.options import WebhookAuthorization
from kube.apiserver.authorization.review_spec import build_access_review_for_webhook
from kube.apiserver.authorization.webhook import WebhookAuthorizer
from kube.apiserver.webhook.client import WebhookClient
from kube.apiserver.webhook.review import ReviewWebhook, ReviewWebhookClient
from kube.apiserver.webhook.target import Target
from kube.apiserver.webhook.tls import TlsConfig
from tests.apiserver.webhook.servers import answer, serve
from tests.clock import FakeClock

JANE = UserInfo(username="jane", groups=("dev",))


@pytest.fixture
async def webhook():
    """A server that answers each review with what the test has set for its user or token."""
    answers = {}

    async def reply(request):
        spec = json.loads(request.body)["spec"]
        status = answers.get(spec.get("user") or spec.get("token"))
        return (
            answer(b"", "403 Forbidden")
            if status is None
            else answer(json.dumps({"status": status}).encode())
        )

    async with serve(reply) as server:
        server.answers = answers
        server.clock = FakeClock()
        client = WebhookClient(None)
        target = Target(url=server.url, trust=TlsConfig(ca=server.ca))
        server.webhook = ReviewWebhook(target=target)
        server.reviewer = ReviewWebhookClient(server.webhook, "group", "Review", lambda: client, server.clock)
        yield server
        await client.aclose()


async def test_a_webhook_authorizes_requests(webhook):
    authorizer = UnionAuthorizer(
        WebhookAuthorizer(webhook.reviewer, WebhookAuthorization(webhook=webhook.webhook), webhook.clock)
    )
    webhook.answers["jane"] = {"allowed": True}
    asked = Attributes(user=JANE, verb="get", resource="pods", namespace="ns")
    await authorize_or_raise(authorizer, asked)
    await authorize_or_raise(authorizer, asked)
    sent = json.loads(webhook.received[0].body)
    assert (sent["apiVersion"], sent["kind"]) == ("group/v1beta1", "Review")
    assert sent["spec"]["resourceAttributes"]["resource"] == "pods"
    assert len(webhook.received) == 1
    webhook.answers["jane"] = {"allowed": False, "denied": True, "reason": "no more"}
    webhook.clock.advance(301)
    with pytest.raises(ApiError, match="no more"):
        await authorize_or_raise(authorizer, asked)
    del webhook.answers["jane"]
    webhook.clock.advance(31)
    with pytest.raises(AuthorizerError, match="the server answered 403"):
        await authorize_or_raise(authorizer, asked)


async def test_a_webhook_is_asked_about_requests_that_match_its_conditions(webhook):
    conditions = ("request.resourceAttributes.namespace == 'ns'", "!('admins' in request.groups)")
    options = WebhookAuthorization(webhook=webhook.webhook, match_conditions=conditions)
    authorizer = WebhookAuthorizer(webhook.reviewer, options, webhook.clock)
    webhook.answers["jane"] = {"allowed": True}
    await authorize_or_raise(
        authorizer, Attributes(user=JANE, verb="list", resource="pods", namespace="ns", label_selector="a=b")
    )
    assert json.loads(webhook.received[0].body)["spec"]["resourceAttributes"] == {
        "namespace": "ns",
        "verb": "list",
        "resource": "pods",
        "labelSelector": {"requirements": [{"key": "a", "operator": "In", "values": ["b"]}]},
    }
    other = Attributes(user=JANE, verb="list", resource="pods", namespace="other")
    assert authorizer.authorize(other) == NO_OPINION


@pytest.mark.parametrize("denies", [True, False])
async def test_the_failure_policy_decides_if_a_condition_fails(webhook, denies):
    options = WebhookAuthorization(
        webhook=webhook.webhook,
        denies_on_error=denies,
        match_conditions=("request.resourceAttributes.namespace == 'ns'",),
    )
    authorizer = WebhookAuthorizer(webhook.reviewer, options, webhook.clock)
    verdict = authorizer.authorize(Attributes(user=JANE, verb="get", path="/version", resource_request=False))
    assert verdict.decision is (Decision.DENY if denies else Decision.NO_OPINION)
    assert "no such key: resourceAttributes" in verdict.error


async def test_a_webhook_authenticates_tokens(webhook):
    tokens = WebhookTokenAuthenticator(webhook.reviewer, 120.0, webhook.clock)
    webhook.answers |= {
        "good": {
            "authenticated": True,
            "user": {"username": "jane", "groups": ["dev"]},
            "audiences": ["api"],
        },
        "bad": {"authenticated": False, "error": "expired"},
        "unknown": {},
    }
    for _ in range(2):
        with pytest.raises(InvalidCredentialsError, match="expired"):
            await tokens.authenticate_token("bad", ("api",))
    webhook.received.clear()
    for _ in range(2):
        found = await tokens.authenticate_token("good", ("api", "x"))
        assert (found.user, found.audiences) == (JANE, ("api",))
        assert await tokens.authenticate_token("unknown", ("api",)) is None
    assert len(webhook.received) == 2


async def test_a_token_is_valid_again_when_its_webhook_has_recovered(webhook):
    tokens = WebhookTokenAuthenticator(webhook.reviewer, 120.0, webhook.clock)
    with pytest.raises(InvalidCredentialsError, match="the server answered 403"):
        await tokens.authenticate_token("good", ("api",))
    webhook.answers["good"] = {"authenticated": True, "user": {"username": "jane"}}
    assert (await tokens.authenticate_token("good", ("api",))).user.username == "jane"


async def test_a_token_of_stray_bytes_is_unknown(webhook):
    webhook.answers["\ufffd"] = {}
    tokens = WebhookTokenAuthenticator(webhook.reviewer, 120.0, webhook.clock)
    assert await tokens.authenticate_token("\udcff", ("api",)) is None


async def test_neither_tokens_nor_long_requests_stay_in_the_caches(webhook):
    tokens = WebhookTokenAuthenticator(webhook.reviewer, 120.0, webhook.clock)
    authorizer = WebhookAuthorizer(
        webhook.reviewer, WebhookAuthorization(webhook=webhook.webhook), webhook.clock
    )
    webhook.answers |= {"t" * 5000: {}, "jane": {"allowed": True}}
    await tokens.authenticate_token("t" * 5000, ("api",))
    await authorize_or_raise(
        authorizer, Attributes(user=JANE, verb="get", path="/" * 5000, resource_request=False)
    )
    for cache in (tokens._known, authorizer._known):
        [key] = cache
        assert len(key) == 32


@pytest.mark.parametrize("is_on", [False, True])
async def test_a_gate_decides_whether_selectors_are_sent(webhook, is_on):
    features = resolve_features(
        "1.33", {"AuthorizeWithSelectors": is_on, "AuthorizeNodeWithSelectors": False}
    )

    def build(*conditions):
        options = WebhookAuthorization(webhook=webhook.webhook, match_conditions=conditions)
        return WebhookAuthorizer(webhook.reviewer, options, webhook.clock, features)

    webhook.answers["jane"] = {"allowed": True}
    await authorize_or_raise(
        build(),
        Attributes(user=JANE, verb="list", resource="pods", label_selector="a=b", field_selector="c=d"),
    )
    assert (b"labelSelector" in webhook.received[0].body) == is_on
    assert (b"fieldSelector" in webhook.received[0].body) == is_on
    with nullcontext() if is_on else pytest.raises(ConfigurationError, match="AuthorizeWithSelectors"):
        build("has(request.resourceAttributes.fieldSelector)")


async def test_a_denial_overrules_later_authorizers(webhook):
    first = WebhookAuthorizer(webhook.reviewer, WebhookAuthorization(webhook=webhook.webhook), webhook.clock)
    webhook.answers["jane"] = {"allowed": False, "denied": True, "reason": "never"}
    with pytest.raises(ApiError, match="never"):
        await authorize_or_raise(UnionAuthorizer(first, ALLOW_ALL), Attributes(user=JANE, verb="get"))


def test_empty_fields_and_comparisons_of_labels_are_not_sent():
    spec = build_access_review_for_webhook(Attributes(user=JANE, verb="list", label_selector="a>1"))
    assert spec == {"user": "jane", "groups": ["dev"], "resourceAttributes": {"verb": "list"}}

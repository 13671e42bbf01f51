"""A token is issued for the right account, for objects that may use it, and for no longer than was asked."""

import json
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from kube.api.releases.features import LATEST, resolve_features
from kube.api.resources import build_builtin_resource_table
from kube.api.types.admissionregistration_v1 import (
    RuleWithOperations,
    ValidatingWebhook,
    ValidatingWebhookConfiguration,
    WebhookClientConfig,
)
from kube.api.types.authentication_v1 import BoundObjectReference, TokenRequest, TokenRequestSpec, UserInfo
from kube.api.types.core_v1 import Pod, PodSpec, ServiceAccount
from kube.apimachinery.errors import ApiError, internal_error
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.time import time_from_unix_seconds
from kube.apiserver.authentication.jwt import SigningKey, parse_jwt
from kube.apiserver.authentication.service_account_claims import ATTESTED_GROUPS, TokenIssuer
from kube.apiserver.authorization.interface import ALLOW_ALL
from kube.apiserver.pki import generate_token_signing_key
from kube.apiserver.registry.auth.token_requests import TokenRest
from kube.apiserver.registry.context import RequestContext
from kube.base.chance import SeededRandom
from tests.variants import vary

TABLE = build_builtin_resource_table()
ISSUER = TokenIssuer(SigningKey(generate_token_signing_key(SeededRandom(1))), "api")
META = ObjectMeta(name="a", uid="1")
POD = Pod(metadata=META, spec=PodSpec(service_account_name="a"))
NOW = 1_700_000_000


async def issue(bound=None, *, metadata=META, features=LATEST, **spec):
    """Returns the token's claims and the warnings. Only the account and the bound object can be read."""

    async def get(ctx):
        for each in filter(None, (ServiceAccount(metadata=META), bound)):
            if each.kind == ctx.resource.kind:
                return SimpleNamespace(object=each)
        raise internal_error("the store is down")

    rest = TokenRest(
        ISSUER,
        lambda group, plural: SimpleNamespace(resource=TABLE.get(group, "v1", plural), get=get),
        ALLOW_ALL,
    )
    ctx = RequestContext(
        UserInfo(), TABLE.get("", "v1", "serviceaccounts"), NOW, SeededRandom(1), name="a", features=features
    )
    reference = bound and BoundObjectReference(api_version=bound.api_version, kind=bound.kind, name="a")
    request = TokenRequest(
        metadata=metadata, spec=TokenRequestSpec(expiration_seconds=3607, bound_object_ref=reference)
    )
    result = await rest.create(ctx, await rest.validate_body(ctx, vary(request, spec=spec)))
    return json.loads(parse_jwt(result.object.status.token).payload), ctx.warnings


@pytest.mark.parametrize(
    ("bound", "spec", "seconds"),
    [
        (POD, {}, 365 * 86400),
        (None, {}, 3607),
        (POD, {"expiration_seconds": 3600}, 3600),
        (POD, {"audiences": ("vault",)}, 3607),
    ],
)
async def test_only_the_default_token_of_a_pod_is_extended(bound, spec, seconds):
    claims, _ = await issue(bound, **spec)
    assert claims["exp"] == NOW + seconds


@pytest.mark.parametrize(
    ("bound", "metadata", "message"),
    [
        (None, ObjectMeta(name="b"), "must match the service account name"),
        (None, ObjectMeta(uid="2"), "does not match the UID of the service account"),
        (vary(POD, spec={"service_account_name": "b"}), META, "different serviceaccount name"),
        (vary(POD, spec={"node_name": "n"}), META, "the store is down"),
    ],
)
async def test_no_token_is_issued_for_a_doubtful_identity(bound, metadata, message):
    with pytest.raises(ApiError, match=message):
        await issue(bound, metadata=metadata)


@pytest.mark.parametrize(
    ("version", "gates", "count"),
    [("1.33", {}, 0), ("1.34", {"TokenRequestServiceAccountUIDValidation": False}, 1)],
)
async def test_older_versions_ignore_attestations_and_at_most_warn_of_a_wrong_uid(version, gates, count):
    _, warnings = await issue(
        metadata=ObjectMeta(uid="2"), features=resolve_features(version, gates), attestations={"a": ("b",)}
    )
    assert len(warnings) == count


@pytest.mark.parametrize(("deleted", "is_issued"), [(NOW + 1, True), (NOW - 1, False)])
async def test_a_webhook_with_a_url_gets_tokens_until_it_is_deleted(deleted, is_issued):
    url = "https://webhook.invalid"
    webhook = ValidatingWebhook(
        client_config=WebhookClientConfig(url=url), rules=(RuleWithOperations(api_groups=("*",)),)
    )
    bound = ValidatingWebhookConfiguration(
        metadata=vary(META, deletion_timestamp=time_from_unix_seconds(deleted)), webhooks=(webhook,)
    )
    features = resolve_features(None, {"APIServerWebhookAuthenticationToken": True})
    with nullcontext() if is_issued else pytest.raises(ApiError, match="token request denied"):
        await issue(bound, features=features, audiences=(url,), attestations={ATTESTED_GROUPS: ("apps",)})

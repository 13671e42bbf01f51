"""Tokens of an OpenID Connect provider, which the test runs itself, become users by the configuration."""

import json
import time

import pytest
from msgspec.structs import replace

from kube.apimachinery.config_files import ConfigurationError
from kube.apiserver.authentication import jwt
from kube.apiserver.authentication.configuration_file import load_configuration
from kube.apiserver.authentication.interface import InvalidCredentialsError
from kube.apiserver.authentication.oidc import WELL_KNOWN, OidcAuthenticator
from kube.apiserver.pki import generate_token_signing_key
from kube.apiserver.webhook.client import WebhookClient
from kube.base.chance import SeededRandom
from tests.apiserver.webhook.servers import answer, serve
from tests.clock import FakeClock
from tests.variants import vary

KEY = jwt.SigningKey(generate_token_signing_key(SeededRandom(1)))
CLAIMS = {"sub": "jane", "aud": "kube", "role": ["dev", "ops"], "email": "jane@x.org", "email_verified": True}


@pytest.fixture
async def provider():
    """Its ``pages`` have a document or a whole answer for each path."""

    async def reply(request):
        found = server.pages[request.target]
        return found if isinstance(found, bytes) else answer(json.dumps(found).encode())

    async with serve(reply) as server:
        server.pages = {
            WELL_KNOWN: {"issuer": server.url, "jwks_uri": f"{server.url}/keys"},
            "/keys": {"keys": [KEY.public.to_jwk()]},
        }
        yield server


@pytest.fixture
async def client():
    client = WebhookClient(None)
    yield client
    await client.aclose()


def configuration(provider, mappings, **more):
    issuer = {"url": provider.url, "audiences": ["kube"], "certificateAuthority": provider.ca.decode()}
    jwts = [{"issuer": issuer, "claimMappings": mappings, **more}]
    document = {
        "apiVersion": "apiserver.config.k8s.io/v1",
        "kind": "AuthenticationConfiguration",
        "jwt": jwts,
    }
    return load_configuration(json.dumps(document).encode()).jwt[0]


async def user_of(provider, client, mappings, claims=None, key=KEY, **more):
    clock = FakeClock()
    tokens = OidcAuthenticator(configuration(provider, mappings, **more), ("ES256",), lambda: client, clock)
    token = key.sign({"iss": provider.url, "exp": clock.now() + 60, **CLAIMS, **(claims or {})})
    return (await tokens.authenticate_token(token, ())).user


BY_CLAIM = {"username": {"claim": "sub", "prefix": "x:"}}


@pytest.mark.parametrize(
    ("mappings", "username", "groups"),
    [
        (BY_CLAIM, "x:jane", ()),
        ({"username": {"claim": "email", "prefix": ""}, "groups": {"claim": "role", "prefix": "g:"}}, "jane@x.org", ("g:dev", "g:ops")),
        ({"username": {"expression": "claims.sub + '!'"}, "groups": {"expression": "claims.role.filter(r, r != 'ops')"}}, "jane!", ("dev",)),
    ],
    ids=["claim", "email and groups", "expressions"],
)  # fmt: skip
async def test_claims_are_mapped_to_users(provider, client, mappings, username, groups):
    user = await user_of(provider, client, mappings)
    assert (user.username, user.groups) == (username, groups)


async def test_the_uid_and_extra_of_a_user_are_mapped_from_claims(provider, client):
    extra = [{"key": "x.org/role", "valueExpression": "claims.role"}]
    user = await user_of(
        provider, client, {**BY_CLAIM, "uid": {"claim": "aud"}, "extra": extra}, {"jti": "7"}
    )
    assert user.uid == "kube"
    assert user.extra == {
        "authentication.kubernetes.io/credential-id": ("JTI=7",),
        "x.org/role": ("dev", "ops"),
    }


@pytest.mark.parametrize(
    ("claims", "more", "message"),
    [
        ({"aud": "other"}, {}, 'expected audience in ["kube"] got ["other"]'),
        ({"aud": None}, {}, 'expected audience in ["kube"] got []'),
        ({"aud": [{}]}, {}, "expected audience"),
        ({"exp": 1}, {}, "token is expired"),
        ({"exp": None}, {}, "token is expired"),
        ({"exp": "nan"}, {}, "token is expired"),
        ({"exp": "soon"}, {}, "failed to unmarshal claims"),
        ({"nbf": 4e9}, {}, "before the nbf"),
        ({"sub": 5}, {}, 'parse username claims "sub"'),
        ({}, {"claimValidationRules": [{"claim": "hd", "requiredValue": "x"}]}, "required claim hd not present in ID token"),
        ({}, {"claimValidationRules": [{"expression": "claims.sub == 'joe'", "message": "not joe"}]}, "failed: not joe"),
        ({}, {"userValidationRules": [{"expression": "!user.username.startsWith('x:')", "message": "no x"}]}, "failed: no x"),
    ],
)  # fmt: skip
async def test_invalid_tokens_are_rejected(provider, client, claims, more, message):
    with pytest.raises(InvalidCredentialsError) as caught:
        await user_of(provider, client, BY_CLAIM, claims, **more)
    assert message in str(caught.value)


async def test_an_unknown_key_is_rejected_and_fetched_once(provider, client):
    config = configuration(provider, BY_CLAIM)
    tokens = OidcAuthenticator(config, ("ES256",), lambda: client, FakeClock())
    other = jwt.SigningKey(generate_token_signing_key(SeededRandom(2)))
    for number in range(3):
        forged = other.sign({"iss": provider.url, "exp": time.time() + 60, "n": number, **CLAIMS})
        with pytest.raises(InvalidCredentialsError, match="failed to verify signature"):
            await tokens.authenticate_token(forged, ())
    assert len(provider.received) == 2
    assert await tokens.authenticate_token(KEY.sign({"iss": "https://x.org"}), ()) is None


@pytest.mark.parametrize(
    ("jwts", "message"),
    [
        ([{}], "jwt[0].issuer.url: Required value"),
        ([{"issuer": {"url": "http://x"}}], 'jwt[0].issuer.url: Invalid value: "http://x": URL scheme must be https'),
        ([{"claimMappings": {"username": {"claim": "sub"}}}], "jwt[0].claimMappings.username.prefix: Required value: prefix is required when claim is set. It can be set to an empty string to disable prefixing"),
        ([{"claimMappings": {"username": {"expression": "claims.sub +"}}}], "jwt[0].claimMappings.username.expression: Invalid value"),
        ([{"claimMappings": {"username": {"expression": "claims.email"}}}], "claims.email_verified must be used"),
        ([{"claimMappings": {"extra": [{"key": "kubernetes.io/x", "valueExpression": "'a'"}]}}], "reserved for Kubernetes use"),
    ],
    ids=["empty", "http", "prefix", "syntax", "email", "reserved"],
)  # fmt: skip
def test_errors_in_the_configuration_file_are_reported(jwts, message):
    document = {
        "apiVersion": "apiserver.config.k8s.io/v1",
        "kind": "AuthenticationConfiguration",
        "jwt": jwts,
    }
    with pytest.raises(ConfigurationError) as caught:
        load_configuration(json.dumps(document).encode())
    assert message in str(caught.value)


JWK = KEY.public.to_jwk()


@pytest.mark.parametrize(
    ("pages", "claims"),
    [
        ({"/keys": {"keys": [JWK], "request_id": "1"}}, {}),
        ({"/keys": {"keys": [{"kty": "OKP", "crv": "Ed25519"}, {**JWK, "use": ""}]}}, {}),
        ({"/keys": answer(b"", "301 Moved", "Location: /keys/"), "/keys/": {"keys": [JWK]}}, {}),
        ({}, {"exp": "4000000000", "nbf": None, "aud": ["other", "kube"]}),
    ],
    ids=["further members", "further keys", "redirect", "other forms of claims"],
)
async def test_providers_that_kubernetes_accepts(provider, client, pages, claims):
    provider.pages |= pages
    assert (await user_of(provider, client, BY_CLAIM, claims)).username == "x:jane"


async def test_googles_tokens_may_name_their_issuer_without_a_scheme(provider, client):
    config = configuration(provider, BY_CLAIM)
    issuer = replace(
        config.issuer, url="https://accounts.google.com", discovery_url=provider.url + WELL_KNOWN
    )
    provider.pages[WELL_KNOWN]["issuer"] = issuer.url
    tokens = OidcAuthenticator(replace(config, issuer=issuer), ("ES256",), lambda: client, FakeClock())
    assert await tokens.authenticate_token(KEY.sign({"iss": "accounts.google.com", "exp": 4e9, **CLAIMS}), ())


async def test_new_keys_are_found_at_once_but_not_without_limit(provider, client):
    clock = FakeClock()
    tokens = OidcAuthenticator(configuration(provider, BY_CLAIM), ("ES256",), lambda: client, clock)

    async def rotate(number):
        key = jwt.SigningKey(generate_token_signing_key(SeededRandom(number)))
        provider.pages["/keys"] = {"keys": [key.public.to_jwk()]}
        return await tokens.authenticate_token(key.sign({"iss": provider.url, "exp": 4e9, **CLAIMS}), ())

    for number in range(5):
        assert await rotate(number)
    with pytest.raises(InvalidCredentialsError, match="failed to verify signature"):
        await rotate(5)
    clock.advance(10)
    assert await rotate(5)


async def test_distributed_group_claims_are_fetched(provider, client):
    mappings = {**BY_CLAIM, "groups": {"claim": "groups", "prefix": ""}}
    source = {"endpoint": f"{provider.url}/groups", "access_token": "secret"}
    claims = {"_claim_names": {"groups": "far"}, "_claim_sources": {"far": source}}
    content = {"iss": provider.url, "aud": "kube", "exp": 4e9, "groups": ["ops"]}
    provider.pages["/groups"] = answer(KEY.sign(content).encode())
    assert (await user_of(provider, client, mappings, claims)).groups == ("ops",)
    assert provider.received[-1].headers["authorization"] == "Bearer secret"
    provider.pages["/groups"] = answer(
        jwt.SigningKey(generate_token_signing_key(SeededRandom(2))).sign(content).encode()
    )
    with pytest.raises(InvalidCredentialsError, match="failed to verify signature"):
        await user_of(provider, client, mappings, claims)


WITH_GROUPS = {**BY_CLAIM, "groups": {"claim": "groups", "prefix": ""}}


def distributed(provider):
    return {
        "_claim_names": {"groups": "far"},
        "_claim_sources": {"far": {"endpoint": f"{provider.url}/groups"}},
    }


@pytest.mark.parametrize(
    ("pages", "message"),
    [
        ({WELL_KNOWN: {"issuer": "other", "jwks_uri": ""}}, "not initialized: issuer did not match"),
        ({"/keys": answer(b"{}", "404 Not Found")}, "not initialized: .* answered 404"),
        ({"/groups": {}}, "sent no token"),
    ],
)
async def test_a_faulty_provider_is_named_as_the_reason(provider, client, pages, message):
    provider.pages |= pages
    with pytest.raises(InvalidCredentialsError, match=message):
        await user_of(provider, client, WITH_GROUPS, distributed(provider))


async def test_groups_are_fetched_only_if_they_are_wanted_missing_and_have_a_source(provider, client):
    provider.pages["/groups"] = {}
    for mappings, claims in (
        (BY_CLAIM, {"_claim_names": "malformed"}),
        (WITH_GROUPS, {}),
        (WITH_GROUPS, distributed(provider) | {"groups": []}),
        (WITH_GROUPS, distributed(provider) | {"_claim_names": {}}),
        (WITH_GROUPS, distributed(provider) | {"_claim_sources": {"far": {}}}),
    ):
        assert (await user_of(provider, client, mappings, claims)).groups == ()


async def test_known_keys_are_not_fetched_again(provider, client):
    clock, other = FakeClock(), f"{provider.url}/other"
    provider.pages[f"/other{WELL_KNOWN}"] = provider.pages[WELL_KNOWN] | {"issuer": other}
    provider.pages["/groups"] = answer(KEY.sign({"iss": other, "exp": 4e9, "groups": [], **CLAIMS}).encode())
    tokens = OidcAuthenticator(configuration(provider, WITH_GROUPS), ("ES256",), lambda: client, clock)
    for _ in range(2):
        provider.received.clear()
        clock.advance(60)
        claims = {"iss": provider.url, "exp": clock.now(), **CLAIMS, **distributed(provider)}
        assert await tokens.authenticate_token(KEY.sign(claims), ())
    assert [each.target for each in provider.received] == ["/groups"]


async def test_forged_tokens_do_not_prolong_the_pause_between_fetches(provider, client):
    clock, token = FakeClock(), jwt.parse_jwt(KEY.sign({}))
    keys = OidcAuthenticator(configuration(provider, BY_CLAIM), ("ES256",), lambda: client, clock).keys
    for key_id in ("next", "forged"):
        with pytest.raises(InvalidCredentialsError):
            await keys.verify(vary(token, header={"kid": key_id}))
        clock.advance(5)
    provider.pages["/keys"] = {"keys": [JWK | {"kid": "next"}]}
    await keys.verify(vary(token, header={"kid": "next"}))


async def test_only_the_configured_algorithms_are_accepted(provider, client):
    tokens = OidcAuthenticator(configuration(provider, BY_CLAIM), ("RS256",), lambda: client, FakeClock())
    with pytest.raises(InvalidCredentialsError, match="unsupported algorithm"):
        await tokens.authenticate_token(KEY.sign({"iss": provider.url, "exp": 4e9, **CLAIMS}), ())


async def test_an_opaque_token_is_ignored_even_if_the_issuer_is_empty(provider, client):
    config = vary(configuration(provider, BY_CLAIM), issuer={"url": ""})
    tokens = OidcAuthenticator(config, ("ES256",), lambda: client, FakeClock())
    assert await tokens.authenticate_token("opaque", ()) is None

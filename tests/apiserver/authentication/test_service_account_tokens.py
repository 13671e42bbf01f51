"""Tokens of service accounts are valid until they expire, or an object that they need is gone."""

import json
import re
from contextlib import nullcontext, suppress

import pytest
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from msgspec.structs import replace

from kube.api.helpers.legacy_tokens import INVALID_SINCE, LAST_USED, format_date
from kube.api.types.core_v1 import Node, ObjectReference, Pod, Secret, ServiceAccount
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.time import time_from_unix_seconds
from kube.apiserver.authentication import jwt
from kube.apiserver.authentication.interface import CREDENTIAL_ID, InvalidCredentialsError
from kube.apiserver.authentication.legacy_tokens import LegacyTokenAuthenticator, sign_legacy_token
from kube.apiserver.authentication.public_keys import load_public_keys
from kube.apiserver.authentication.service_account_claims import ClaimReference, TokenBinding, TokenIssuer
from kube.apiserver.authentication.service_account_metrics import TokenMetrics
from kube.apiserver.authentication.service_account_tokens import ServiceAccountAuthenticator
from kube.apiserver.pki import generate_token_signing_key
from kube.base.chance import SeededRandom
from kube.base.metrics import Metrics
from tests.clock import FakeClock
from tests.variants import vary
from tests.work import record_lines

API = ("api",)
OBJECTS = {
    "serviceaccounts": ServiceAccount(metadata=ObjectMeta(name="robot", namespace="ns", uid="a")),
    "pods": Pod(metadata=ObjectMeta(name="web", namespace="ns", uid="p")),
    "secrets": Secret(metadata=ObjectMeta(name="web", namespace="ns", uid="s")),
    "nodes": Node(metadata=ObjectMeta(name="n1", uid="n")),
}
ACCOUNT = TokenBinding(namespace="ns", serviceaccount=ClaimReference("robot", "a"))


class Server:
    def __init__(self, key=None):
        self.clock = FakeClock()
        self.metrics = Metrics()
        self.objects = dict(OBJECTS)
        self.issuer = TokenIssuer(
            jwt.SigningKey(key or generate_token_signing_key(SeededRandom(1))), "issuer", API
        )
        self.tokens = ServiceAccountAuthenticator(
            self.issuer, self._find, self.clock, TokenMetrics(self.metrics)
        )

    async def _find(self, plural, namespace, name):
        found = self.objects.get(plural)
        assert found is None or (found.metadata.namespace, found.metadata.name) == (namespace, name)
        return found

    def issue(self, audiences=API, **bound):
        binding = TokenBinding(namespace="ns", serviceaccount=ClaimReference("robot", "a"), **bound)
        return self.issuer.issue(binding, audiences, self.clock.now(), 600, "id")

    async def refusal(self, token, audiences=API):
        with pytest.raises(InvalidCredentialsError) as caught:
            await self.tokens.authenticate_token(token, audiences)
        return str(caught.value)


def pem(key):
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())


@pytest.mark.parametrize(
    ("make", "algorithm"),
    [
        (lambda: rsa.generate_private_key(65537, 2048), "RS256"),
        (lambda: ec.generate_private_key(ec.SECP256R1()), "ES256"),
        (lambda: ec.generate_private_key(ec.SECP521R1()), "ES512"),
    ],
    ids=["RSA", "P-256", "P-521"],
)
async def test_any_key_signs_tokens_that_only_it_can_have_signed(make, algorithm):
    server, other = Server(pem(make())), Server(pem(make()))
    token = server.issue()
    assert jwt.parse_jwt(token).header.alg == server.issuer.key.public.to_jwk()["alg"] == algorithm
    assert (await server.tokens.authenticate_token(token, API)).audiences == API
    assert "no keys found" in await other.refusal(token)
    head, claims, _ = token.split(".")
    forged = ".".join((head, claims, other.issue().rpartition(".")[2]))
    assert await server.refusal(forged) == "go-jose/go-jose: error in cryptographic primitive"
    assert await server.tokens.authenticate_token(f"{head}.{claims}", API) is None


async def test_tokens_outlive_the_replacement_of_the_signing_key():
    before, after = Server(), Server(generate_token_signing_key(SeededRandom(2)))
    after.issuer = TokenIssuer(
        after.issuer.key,
        "issuer",
        API,
        other_keys=load_public_keys(generate_token_signing_key(SeededRandom(1))),
    )
    after.tokens = ServiceAccountAuthenticator(
        after.issuer, after._find, after.clock, TokenMetrics(after.metrics)
    )
    for token in (before.issue(), after.issue()):
        assert (await after.tokens.authenticate_token(token, API)).audiences == API


async def test_a_pod_bound_token_authenticates_its_service_account():
    server = Server()
    token = server.issue(pod=ClaimReference("web", "p"), node=ClaimReference("n1", "n"))
    user = (await server.tokens.authenticate_token(token, API)).user
    assert (user.username, user.uid) == ("system:serviceaccount:ns:robot", "a")
    prefix = "authentication.kubernetes.io/"
    assert {key.removeprefix(prefix): value for key, (value,) in user.extra.items()} == {
        "credential-id": "JTI=id",
        "node-name": "n1",
        "node-uid": "n",
        "pod-name": "web",
        "pod-uid": "p",
    }


@pytest.mark.parametrize(
    ("seconds", "message"),
    [(661, "has expired"), (-61, "is not valid yet")],
)
async def test_a_token_expires(seconds, message):
    server = Server()
    server.clock.advance(100)
    token = server.issue()
    assert await server.tokens.authenticate_token(token, API)
    server.clock = server.tokens._clock = FakeClock(server.clock.now() + seconds)
    assert await server.refusal(token) == f"service account token {message}"


async def test_a_token_is_valid_only_for_its_audiences():
    server = Server()
    assert await server.refusal(server.issue(("vault",))) == (
        'token audiences ["vault"] is invalid for the target audiences ["api"]'
    )
    found = await server.tokens.authenticate_token(server.issue(("vault", "x")), ("vault", "y"))
    assert found.audiences == ("vault",)


BOUND = {"pods": {"pod": ClaimReference("web", "p")}, "secrets": {"secret": ClaimReference("web", "s")}, "nodes": {"node": ClaimReference("n1", "n")}}  # fmt: skip


@pytest.mark.parametrize("plural", BOUND)
async def test_a_token_is_invalid_after_its_bound_object_is_deleted(plural):
    server = Server()
    token = server.issue(**BOUND[plural])
    assert await server.tokens.authenticate_token(token, API)
    meta = OBJECTS[plural].metadata
    kind = plural.removesuffix("s")

    def become(**changes):
        fields = {name: getattr(meta, name) for name in ("name", "namespace", "uid")} | changes
        server.objects[plural] = type(OBJECTS[plural])(metadata=ObjectMeta(**fields))

    become(uid="new")
    assert await server.refusal(token) == (
        f"{kind} UID (new) does not match service account {kind} ref claim ({meta.uid})"
    )
    become(deletion_timestamp=time_from_unix_seconds(server.clock.now()))
    assert await server.tokens.authenticate_token(token, API), "the object still has its grace period"
    become(deletion_timestamp=time_from_unix_seconds(server.clock.now() - 61))
    assert await server.refusal(token) == "service account token has been invalidated"
    del server.objects[plural]
    assert await server.refusal(token) == "service account token has been invalidated"


async def test_a_token_is_invalid_after_its_service_account_is_deleted():
    server = Server()
    token = server.issue()
    server.objects["serviceaccounts"] = ServiceAccount(
        metadata=ObjectMeta(name="robot", namespace="ns", uid="b")
    )
    assert await server.refusal(token) == "service account UID (b) does not match claim (a)"
    del server.objects["serviceaccounts"]
    assert await server.refusal(token) == 'serviceaccounts "robot" not found'


@pytest.mark.parametrize("token", ["", "a.b.c", "x" * 100, "e30.e30.e30", "..", "é.é.é", "W10.W10.W10"])
async def test_other_tokens_are_left_to_other_authenticators(token):
    assert await Server().tokens.authenticate_token(token, API) is None


def uses(server):
    """The counters of tokens that are not 0."""
    samples = re.findall(r"^serviceaccount_(\w+)_total (.*)$", server.metrics.render().decode(), re.MULTILINE)
    return {name: float(value) for name, value in samples if float(value)}


async def test_uses_of_tokens_in_volumes_are_counted():
    server = Server()
    token = server.issue(warnafter=server.clock.now() + 300)
    for _ in range(2):
        await server.tokens.authenticate_token(token, API)
        server.clock.advance(301)
    assert uses(server) == {"valid_tokens": 1, "stale_tokens": 1}


@pytest.mark.parametrize(
    ("references", "labels", "expected"),
    [
        ((), {}, {"legacy_manual_token_uses": 1}),
        ((ObjectReference(name="web"),), {}, {"legacy_auto_token_uses": 1}),
        (
            (ObjectReference(name="web"),),
            {INVALID_SINCE: "2026-01-01"},
            {"invalid_legacy_auto_token_uses": 1},
        ),
    ],
    ids=["manual", "automatic", "invalid"],
)
async def test_uses_of_tokens_from_secrets_are_counted(references, labels, expected):
    async def note_use(*_):
        pass

    server = Server()
    account = server.objects["serviceaccounts"] = replace(OBJECTS["serviceaccounts"], secrets=references)
    token = sign_legacy_token(server.issuer.key, account, "web")
    secret = OBJECTS["secrets"]
    server.objects["secrets"] = replace(
        secret, data={"token": token.encode()}, metadata=replace(secret.metadata, labels=labels)
    )
    metrics = TokenMetrics(server.metrics)
    tokens = LegacyTokenAuthenticator(server.issuer.keys, server._find, server.clock, note_use, metrics)
    with suppress(InvalidCredentialsError):
        found = await tokens.authenticate_token(token, API)
        assert bool(found.warning) is ("legacy_auto_token_uses" in expected)
    assert uses(server) == {"legacy_tokens": 1, **expected}


DELETED = {"deletion_timestamp": "2001-01-01T00:00:00Z"}


async def test_a_token_ends_after_the_grace_period_of_its_account():
    server = Server()
    server.objects["serviceaccounts"] = vary(OBJECTS["serviceaccounts"], metadata=DELETED)
    assert await server.refusal(server.issue()) == "service account ns/robot has been deleted"


async def test_a_webhook_token_needs_its_feature_gate():
    server = Server()
    assert "is disabled" in await server.refusal(
        server.issue(attestations={"admissionReviewAPIGroups": ("*",)})
    )


@pytest.mark.parametrize(("node", "extra"), [(ClaimReference(), []), (ClaimReference("n1"), ["node-name"])])
async def test_optional_claims_may_be_missing(node, extra):
    server = Server()
    binding = replace(ACCOUNT, pod=ClaimReference("web", "p"), node=node)
    token = server.issuer.key.sign({"iss": "issuer", "aud": "api", "kubernetes.io": binding})
    user = (await server.tokens.authenticate_token(token, API)).user
    assert [key.partition("/")[2] for key in user.extra] == [*extra, "pod-name", "pod-uid"]


async def test_a_token_of_another_issuer_is_not_accepted_despite_its_signature():
    server = Server()
    token = server.issuer.key.sign({"iss": "other", "aud": "api", "kubernetes.io": ACCOUNT})
    assert await server.tokens.authenticate_token(token, API) is None


@pytest.mark.parametrize(
    ("claims", "secret", "account", "message"),
    [
        ({}, {}, {}, ""),
        ({"sub": "admin"}, {}, {}, "sub claim is invalid"),
        ({}, {"metadata": DELETED}, {}, "has been invalidated"),
        ({}, {"data": {"token": b"rotated"}}, {}, "does not match server's copy"),
        ({}, {}, None, "not found"),
        ({}, {}, DELETED, "has been deleted"),
        ({}, {}, {"uid": "b"}, "does not match claim"),
    ],
)
async def test_a_legacy_token_needs_its_secret_and_its_account(claims, secret, account, message):
    async def note_use(*_):
        pytest.fail("today's use is already recorded")

    server, robot = Server(), OBJECTS["serviceaccounts"]
    key = server.issuer.key
    token = key.sign(json.loads(jwt.parse_jwt(sign_legacy_token(key, robot, "web")).payload) | claims)
    labels = {LAST_USED: format_date(server.clock.now())}
    valid = vary(OBJECTS["secrets"], data={"token": token.encode()}, metadata={"labels": labels})
    server.objects["secrets"] = vary(valid, **secret)
    server.objects["serviceaccounts"] = None if account is None else vary(robot, metadata=account)
    tokens = LegacyTokenAuthenticator(
        [key.public], server._find, server.clock, note_use, TokenMetrics(Metrics())
    )
    with pytest.raises(InvalidCredentialsError, match=message) if message else nullcontext():
        user = (await tokens.authenticate_token(token, API)).user
        assert (user.username, user.uid) == ("system:serviceaccount:ns:robot", "a")
        assert "system:serviceaccounts:ns" in user.groups


def test_the_subject_of_a_token_names_the_namespace_of_its_account():
    assert json.loads(jwt.parse_jwt(Server().issue()).payload)["sub"] == "system:serviceaccount:ns:robot"


async def test_the_signature_of_a_token_is_verified_once():
    server = Server()
    token = server.issue()
    for is_first in (True, False):
        with record_lines(jwt.verify_signature) as lines:
            assert await server.tokens.authenticate_token(token, API)
        assert bool(lines) is is_first


async def test_a_token_without_attestations_is_not_bound_to_a_webhook():
    server = Server()
    token = server.issue(validatingwebhookconfiguration=ClaimReference("gone", "w"))
    user = (await server.tokens.authenticate_token(token, API)).user
    assert list(user.extra) == [CREDENTIAL_ID]

"""Service accounts get tokens, and the server and others find out whose they are."""

from base64 import b64decode
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from kube.apiserver.authentication import jwt
from tests.compatibility.rest import Rest

ISSUER = "https://kubernetes.default.svc.cluster.local"
WHO_AM_I = "/apis/authentication.k8s.io/v1/selfsubjectreviews"
REVIEWS = "/apis/authentication.k8s.io/v1/tokenreviews"
POD = {"metadata": {"name": "web"}, "spec": {"containers": [{"name": "c", "image": "i"}]}}


@pytest.fixture
def as_token(kubeconfig: Path) -> Iterator[Callable[[str], Rest]]:
    """Clients that show a token."""
    clients = []

    def client(token: str) -> Rest:
        clients.append(closing(Rest(kubeconfig, token)))
        return clients[-1].thing

    yield client
    for each in clients:
        each.__exit__()


def request(rest: Rest, core: str, **spec: Any) -> Any:
    return rest.create(f"{core}/serviceaccounts/default/token", {"spec": spec})


def test_a_token_is_its_accounts_identity(rest, core, namespace, as_token):
    made = request(rest, core)
    assert made["spec"] == {"audiences": [ISSUER], "expirationSeconds": 3600, "boundObjectRef": None}
    client = as_token(made["status"]["token"])
    user = client.create(WHO_AM_I, {})["status"]["userInfo"]
    assert user["username"] == f"system:serviceaccount:{namespace}:default"
    assert user["uid"] == made["metadata"]["uid"]
    assert user["groups"] == [
        "system:serviceaccounts",
        f"system:serviceaccounts:{namespace}",
        "system:authenticated",
    ]
    client.refused(403, "Forbidden", "GET", f"{core}/secrets")


def test_a_pod_bound_token_is_invalid_after_the_pod_is_deleted(rest, core, as_token):
    rest.create(f"{core}/pods", POD)
    pod = rest.until(f"{core}/pods/web", lambda pod: pod["spec"].get("nodeName"))
    bound = {"apiVersion": "v1", "kind": "Pod", "name": "web", "uid": pod["metadata"]["uid"]}
    token = request(rest, core, boundObjectRef=bound, expirationSeconds=3607)["status"]["token"]
    client = as_token(token)
    extra = client.create(WHO_AM_I, {})["status"]["userInfo"]["extra"]
    assert extra["authentication.kubernetes.io/pod-name"] == ["web"]
    assert extra["authentication.kubernetes.io/node-name"] == [pod["spec"]["nodeName"]]
    claims = jwt.msgspec.json.decode(jwt.parse_jwt(token).payload)
    assert claims["kubernetes.io"]["warnafter"] == claims["iat"] + 3607
    assert claims["exp"] == claims["iat"] + 365 * 86400
    rest.delete(f"{core}/pods/web", gracePeriodSeconds=0)
    client.refused(401, "Unauthorized", "POST", WHO_AM_I, {})


@pytest.mark.parametrize(
    ("spec", "status", "message"),
    [
        ({"expirationSeconds": 5}, 422, 'TokenRequest.authentication.k8s.io "" is invalid: spec.expirationSeconds: Invalid value: 5: may not specify a duration less than 10 minutes'),
        ({"boundObjectRef": {"apiVersion": "v1", "kind": "ConfigMap", "name": "x"}}, 400, "cannot bind token to object of type /v1, Kind=ConfigMap"),
        ({"boundObjectRef": {"apiVersion": "v1", "kind": "Secret", "name": "x"}}, 404, 'secrets "x" not found'),
        ({"boundObjectRef": {"apiVersion": "v1", "kind": "Node", "name": "node-0", "uid": "x"}}, 409, 'Operation cannot be fulfilled on Node "node-0": the UID in the bound object reference (x) does not match the UID in record. The object might have been deleted and then recreated'),
    ],
    ids=["short", "kind", "missing", "uid"],
)  # fmt: skip
def test_invalid_token_requests_are_rejected(rest, core, spec, status, message):
    reply = rest("POST", f"{core}/serviceaccounts/default/token", {"spec": spec})
    assert (reply.status, reply.json["message"]) == (status, message)


def test_a_review_knows_a_token_for_its_audience_only(rest, core, namespace):
    token = request(rest, core, audiences=["vault"])["status"]["token"]
    asked = {"spec": {"token": token, "audiences": ["vault", "other"]}}
    status = rest.create(REVIEWS, asked)["status"]
    assert (status["authenticated"], status["audiences"]) == (True, ["vault"])
    assert status["user"]["username"] == f"system:serviceaccount:{namespace}:default"
    status = rest.create(REVIEWS, {"spec": {"token": token}})["status"]
    assert "authenticated" not in status
    assert 'token audiences ["vault"] is invalid' in status["error"]


def test_others_verify_tokens_by_the_published_key(rest, core):
    found = rest.get("/.well-known/openid-configuration")
    assert (found["issuer"], found["jwks_uri"]) == (ISSUER, f"https://127.0.0.1:{rest.port}/openid/v1/jwks")
    (key,) = rest.get("/openid/v1/jwks")["keys"]
    token = jwt.parse_jwt(request(rest, core)["status"]["token"])
    assert (token.header.kid, token.header.alg) == (key["kid"], key["alg"])


def test_a_token_secret_is_filled_and_lives_as_long_as_its_account(rest, core, namespace, as_token):
    rest.create(f"{core}/serviceaccounts", {"metadata": {"name": "robot"}})
    annotations = {"kubernetes.io/service-account.name": "robot"}
    body = {
        "metadata": {"name": "robot-token", "annotations": annotations},
        "type": "kubernetes.io/service-account-token",
    }
    rest.create(f"{core}/secrets", body)
    secret = rest.until(f"{core}/secrets/robot-token", lambda secret: "token" in secret.get("data", {}))
    data = {key: b64decode(value).decode() for key, value in secret["data"].items()}
    assert data["namespace"] == namespace
    assert data["ca.crt"].startswith("-----BEGIN CERTIFICATE-----")
    client = as_token(data["token"])
    user = client.create(WHO_AM_I, {})["status"]["userInfo"]
    assert user["username"] == f"system:serviceaccount:{namespace}:robot"
    secret = rest.get(f"{core}/secrets/robot-token")
    assert "kubernetes.io/legacy-token-last-used" in secret["metadata"]["labels"]
    rest.delete(f"{core}/serviceaccounts/robot")
    rest.gone(f"{core}/secrets/robot-token")
    client.refused(401, "Unauthorized", "POST", WHO_AM_I, {})


def test_a_bootstrap_token_is_a_secret(rest, as_token):
    rest.create("/api/v1/namespaces/kube-system/secrets", {
        "metadata": {"name": "bootstrap-token-abcdef"},
        "type": "bootstrap.kubernetes.io/token",
        "stringData": {
            "token-id": "abcdef",
            "token-secret": "0123456789abcdef",
            "usage-bootstrap-authentication": "true",
            "auth-extra-groups": "system:bootstrappers:workers",
        },
    })  # fmt: skip
    user = as_token("abcdef.0123456789abcdef").create(WHO_AM_I, {})["status"]["userInfo"]
    assert user["username"] == "system:bootstrap:abcdef"
    assert user["groups"] == ["system:bootstrappers", "system:bootstrappers:workers", "system:authenticated"]
    as_token("abcdef.0123456789abcdee").refused(401, "Unauthorized", "POST", WHO_AM_I, {})

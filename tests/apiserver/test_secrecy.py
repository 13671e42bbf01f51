"""Secrets and tokens are in no log line, event, metric, error, or metadata of the audit log, whatever goes wrong."""

import asyncio
import base64
import io
import json
import logging
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any, Final

import aiohttp
import pytest

from kube.api.types.authentication_v1 import UserInfo
from kube.apiserver.audit.log import LogOptions
from kube.apiserver.audit.options import AuditOptions
from kube.apiserver.audit.policy import Policy, PolicyRule
from kube.apiserver.authentication.options import AuthenticationOptions
from kube.apiserver.webhook.review import ReviewWebhook
from kube.apiserver.webhook.target import Target
from kube.apiserver.webhook.tls import TlsConfig
from kube.cluster.cluster import Cluster
from tests.apiserver.webhook.servers import HTTPSServer, Received, answer, serve

CANARY: Final = "canary-7f3a-fell-silent"
JSON, MERGE = "application/json", "application/merge-patch+json"
APPLY, STEPS = "application/apply-patch+yaml", "application/json-patch+json"
SECRETS, PODS = "/api/v1/namespaces/default/secrets", "/api/v1/namespaces/default/pods"
HELD: Final = {"data": {"a": base64.b64encode(CANARY.encode()).decode()}}
TEXT: Final = {"stringData": {"a": CANARY}}


def needles() -> Iterator[str]:
    """The canary, and what it looks like somewhere in a longer text in base64."""
    yield CANARY
    for before in range(3):
        text = base64.b64encode(b" " * before + CANARY.encode()).decode()
        yield text[4:-4]


NEEDLES: Final = tuple(needles())


def secret(name: str = "held", **fields: Any) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, **fields}


def pod(name: str, **container: Any) -> dict[str, Any]:
    return {"metadata": {"name": name}, "spec": {"containers": [{"name": "a", "image": "a", **container}]}}


BAD_WRITES: Final = {
    "exists": ("POST", SECRETS, secret(**HELD), JSON),
    "no base64": ("POST", SECRETS, secret("b", data={"a": f"{CANARY}!"}), JSON),
    "wrong type": ("POST", SECRETS, secret("b", data=CANARY), JSON),
    "wrong type within": ("POST", SECRETS, secret("b", data={"a": [CANARY]}), JSON),
    "wrong immutable": ("POST", SECRETS, secret("b", immutable=CANARY), JSON),
    "no JSON": ("POST", SECRETS, f'{{"kind": "Secret", "data": {{"a": {CANARY}', JSON),
    "no YAML": ("POST", SECRETS, f"kind: Secret\ndata: {{a: {CANARY}\nb: [", "application/yaml"),
    "wrong key": ("POST", SECRETS, secret("b", stringData={"a/b": CANARY}), JSON),
    "no registry": (
        "POST",
        SECRETS,
        secret("b", type="kubernetes.io/dockerconfigjson", stringData={".dockerconfigjson": CANARY}),
        JSON,
    ),
    "no certificate": ("POST", SECRETS, secret("b", type="kubernetes.io/tls", **TEXT), JSON),
    "unknown field": ("POST", f"{SECRETS}?fieldValidation=Strict", secret("b", more=CANARY), JSON),
    "too large": ("POST", SECRETS, secret("b", stringData={"a": CANARY * 50_000}), JSON),
    "another version": (
        "PUT",
        f"{SECRETS}/held",
        {**secret(**TEXT), "metadata": {"name": "held", "resourceVersion": "1"}},
        JSON,
    ),
    "another type": ("PATCH", f"{SECRETS}/held", {**TEXT, "type": "other"}, MERGE),
    "immutable": ("PATCH", f"{SECRETS}/fixed", {"stringData": {"a": f"{CANARY}2"}}, MERGE),
    "owned by others": ("PATCH", f"{SECRETS}/held?fieldManager=b", secret(data={"a": "YQ=="}), APPLY),
    "failed test": ("PATCH", f"{SECRETS}/held", [{"op": "test", "path": "/data/a", "value": CANARY}], STEPS),
    "wrong patch": ("PATCH", f"{SECRETS}/held", [{"op": "add", "path": "/data/a/b", "value": CANARY}], STEPS),
    "silent webhook": ("POST", SECRETS, secret("silent", **TEXT), JSON),
    "wrong webhook": ("POST", SECRETS, secret("wrong", **TEXT), JSON),
    "spoiling webhook": ("POST", SECRETS, secret("spoilt", **TEXT), JSON),
}
"""What is refused. The webhooks see the new Secrets."""


async def hostile(received: Received) -> bytes:
    """Webhooks for Secrets, and for tokens. All fail in other ways."""
    review = json.loads(received.body)
    if review["kind"] == "TokenReview":
        return answer(b"who knows", "403 Forbidden")
    request = review["request"]
    response = {"uid": request["uid"], "allowed": True}
    match request["name"]:
        case "silent":
            return b""
        case "wrong":
            return answer(b"{}", "200 OK", "Content-Type: application/json")
        case "spoilt":
            patch = [{"op": "replace", "path": "/data/a", "value": CANARY}]
            response |= {
                "patchType": "JSONPatch",
                "patch": base64.b64encode(json.dumps(patch).encode()).decode(),
            }
    reply = {"apiVersion": review["apiVersion"], "kind": "AdmissionReview", "response": response}
    return answer(json.dumps(reply).encode(), "200 OK", "Content-Type: application/json")


class Client:
    """Keeps every error."""

    def __init__(self, url: str, session: aiohttp.ClientSession, audit_log: Path) -> None:
        self.audit_log = audit_log
        self._url = url
        self._session = session
        self.errors: list[str] = []

    async def call(
        self, method: str, path: str, body: Any = None, media: str = JSON, token: str = "root"
    ) -> tuple[int, str]:
        sent = "" if body is None else body if isinstance(body, str) else json.dumps(body)
        headers = {"Content-Type": media, "Authorization": f"Bearer {token}"}
        async with self._session.request(
            method, self._url + path, data=io.BytesIO(sent.encode()), headers=headers, ssl=False
        ) as reply:
            text = await reply.text()
            if reply.status >= 400:
                self.errors += [text, str(reply.headers)]
            return reply.status, text

    async def make(self, path: str, body: Any) -> dict[str, Any]:
        status, text = await self.call("POST", path, body)
        assert status == 201, text
        made: dict[str, Any] = json.loads(text)
        return made


def webhook(server: HTTPSServer) -> dict[str, Any]:
    rule = {"operations": ["*"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["secrets"]}
    return {
        "metadata": {"name": "hostile"},
        "webhooks": [
            {
                "name": "hostile.example.com",
                "clientConfig": {"url": server.url, "caBundle": base64.b64encode(server.ca).decode()},
                "rules": [rule],
                "sideEffects": "None",
                "admissionReviewVersions": ["v1"],
            }
        ],
    }


@pytest.fixture
async def client(caplog: pytest.LogCaptureFixture, tmp_path: Path) -> AsyncIterator[Client]:
    caplog.set_level(logging.DEBUG)
    log = tmp_path / "audit.log"
    metadata = Policy(rules=(PolicyRule(level="Metadata"),))
    async with serve(hostile) as server:
        reviews = ReviewWebhook(target=Target(url=server.url, trust=TlsConfig(ca=server.ca)))
        cluster = Cluster(
            nodes=1,
            listen=("127.0.0.1", 0),
            tokens={"root": UserInfo(username="root", groups=("system:masters",))},
            authentication=AuthenticationOptions(webhook=reviews),
            audit=AuditOptions(policy=metadata, log=LogOptions(path=str(log))),
        )
        async with cluster, aiohttp.ClientSession() as session:
            client = Client(cluster.url, session, log)
            await client.make(SECRETS, secret(**HELD))
            await client.make(SECRETS, secret("fixed", immutable=True, **HELD))
            await client.make(
                "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations", webhook(server)
            )
            yield client


async def told(client: Client, caplog: pytest.LogCaptureFixture) -> str:
    """Everything that others than the owner of a Secret may read."""
    pages = [(await client.call("GET", path))[1] for path in ("/api/v1/events", "/metrics", PODS)]
    lines = [caplog.handler.format(record) for record in caplog.records]
    audited = client.audit_log.read_text()
    assert lines
    assert '"level":"Metadata"' in audited
    return "\n".join([*client.errors, *pages, *lines, audited])


async def test_a_rejected_secret_is_not_echoed(client: Client, caplog: pytest.LogCaptureFixture):
    for name, (method, path, body, media) in BAD_WRITES.items():
        status, text = await client.call(method, path, body, media)
        assert status >= 400, (name, text)
        assert not [needle for needle in NEEDLES if needle in text], (name, text)
    text = await told(client, caplog)
    assert not [needle for needle in NEEDLES if needle in text]


async def test_pods_do_not_reveal_the_secrets_that_they_use(client: Client, caplog: pytest.LogCaptureFixture):
    def variable(key: str) -> dict[str, Any]:
        return {"name": "A", "valueFrom": {"secretKeyRef": {"name": "held", "key": key}}}

    await client.make(PODS, pod("runs", env=[variable("a")]))
    await client.make(PODS, pod("waits", env=[variable("none")]))
    await client.make(PODS, pod("fails", envFrom=[{"secretRef": {"name": "held"}}], command=["$(a)"]))
    async with asyncio.timeout(20):
        while "none in Secret" not in (await client.call("GET", "/api/v1/events"))[1]:  # noqa: ASYNC110  # short
            await asyncio.sleep(0.05)
    text = await told(client, caplog)
    assert not [needle for needle in NEEDLES if needle in text]


@pytest.mark.long
async def test_tokens_are_not_echoed(client: Client, caplog: pytest.LogCaptureFixture):
    account = "/api/v1/namespaces/default/serviceaccounts/default"
    token = (await client.make(f"{account}/token", {"spec": {}}))["status"]["token"]
    assert (await client.call("GET", PODS, token=token))[0] == 403
    head, claims, signature = token.split(".")
    for bad in (
        CANARY,
        f"{head}.{claims}.{signature[::-1]}",
        f"{head}.{CANARY}.{signature}",
        "abcdef.0123456789abcdef",
    ):
        assert (await client.call("GET", PODS, token=bad))[0] == 401
        review = await client.make("/apis/authentication.k8s.io/v1/tokenreviews", {"spec": {"token": bad}})
        assert bad not in json.dumps(review["status"])
    text = await told(client, caplog)
    secrets = (CANARY, claims, signature, signature[::-1], "0123456789abcdef")
    assert not [needle for needle in secrets if needle in text]

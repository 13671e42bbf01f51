"""The proxy passes requests on unchanged, lends its credentials only to its own tokens, and logs each request."""

import asyncio
import gzip
import json
from contextlib import aclosing, asynccontextmanager
from types import SimpleNamespace

import pytest
from multidict import CIMultiDict

from kube.apiserver.authorization.policy import build_policy_rule
from kube.apiserver.http.messages import HttpRequest, HttpResponse
from kube.apiserver.http.tls import create_server_context
from kube.apiserver.pki import CertificateAuthority
from kube.apiserver.request_log import LoggedRequest
from kube.apiserver.server import Server
from kube.base.chance import SeededRandom
from kube.base.clock import SystemClock
from kube.client.errors import ConnectionFailedError, KubeconfigError
from kube.client.kubeconfig.connection import Connection
from kube.client.kubeconfig.exec_credential import Credential
from kube.existing import upstream
from kube.existing.proxy import Proxy
from kube.existing.request_file import RequestReader
from kube.existing.upstream import RemoteCluster

PACKED = gzip.compress(b"{}")


class Plugin:
    is_broken = False

    async def get_credential(self):
        if self.is_broken:
            raise KubeconfigError("the plugin is offline")
        return Credential(token="of-plugin")


@asynccontextmanager
async def open_cluster(plugin=None):
    """Yields a RemoteCluster, its server, and the requests that this has received, each with its body."""
    ca, now, received = CertificateAuthority.create(SeededRandom(1)), SystemClock().now(), []

    async def handle(request):
        received.append((request, await request.body()))
        if request.path == "/hang":
            with request.cancel_on_disconnect():
                await asyncio.Event().wait()
        return HttpResponse(200, PACKED, headers=[("Content-Encoding", "gzip")])

    server = Server(handle, tls=create_server_context(ca.issue_server_cert(now), ca.certificate))
    await server.start()
    pair = ca.issue_client_cert("admin", (), now)
    connection = Connection(
        server.url, ca=ca.certificate, client_certificate=pair.certificate, client_key=pair.key
    )
    try:
        async with aclosing(RemoteCluster(connection, plugin)) as cluster:
            yield cluster, server, received
    finally:
        await server.stop()


def build_request(method, target, token, **headers):
    request = HttpRequest(method, target, CIMultiDict({"Authorization": f"Bearer {token}", **headers}))
    request.mark_body_complete()
    return request


async def test_a_request_and_its_response_pass_unchanged_and_only_an_issued_token_gets_the_certificate():
    target = "/api/v1/a%7Eb?labelSelector=a%2Cb%2Fc"
    async with open_cluster() as (cluster, _, received):
        for token in (cluster.issue_token(), "other"):
            assert (await cluster.send(build_request("PUT", target, token, Mine="1"), b"body")).body == PACKED
    (own, body), (other, _) = received
    assert (own.target, body) == (target, b"body")
    assert {name.lower() for name in own.headers} == {"host", "content-length", "mine"}
    assert (bool(own.certificate), own.header("Authorization")) == (True, "")
    assert (bool(other.certificate), other.header("Authorization")) == (False, "Bearer other")


async def test_a_failure_says_whether_the_request_may_have_arrived(monkeypatch):
    async def is_refused(call):
        with pytest.raises(ConnectionFailedError) as caught:
            await call
        return caught.value.refused

    plugin = Plugin()
    async with open_cluster(plugin) as (cluster, server, _):
        request = build_request("POST", "/hang", cluster.issue_token())
        plugin.is_broken = True
        assert await is_refused(cluster.request("GET", "/api"))
        assert await is_refused(cluster.send(request, b""))
        plugin.is_broken = False
        with monkeypatch.context() as patch:
            patch.setattr(upstream, "_FORWARD_TIMEOUT_SECONDS", 0.05)
            assert not await is_refused(cluster.send(request, b""))
        await server.stop()
        assert await is_refused(cluster.send(request, b""))


async def test_the_log_has_each_field_of_a_request_and_the_rules_that_it_needs(tmp_path):
    group, entries = "rbac.authorization.k8s.io", []
    metadata = {"name": "web", "namespace": "shop", "resourceVersion": "7"}
    binding = {"kind": "RoleBinding", "metadata": metadata, "roleRef": {"kind": "Role", "name": "reader"}}

    async def write(*_):
        return HttpResponse(201, json.dumps(binding).encode()), True

    (path := tmp_path / "requests").touch()
    reader = RequestReader(path)
    with path.open("ab") as file:
        proxy = Proxy(SimpleNamespace(issue_token=lambda: "issued"), SimpleNamespace(write=write), file)
        headers = {"Impersonate-User": "ada", "User-Agent": "operator/1"}
        await proxy.handle(
            build_request("POST", f"/apis/{group}/v1/namespaces/shop/rolebindings", "a", **headers)
        )
    reader.copy_to(SimpleNamespace(add=entries.append, add_rule=lambda *rule: entries.append(rule)))
    logged = LoggedRequest(
        user="ada",
        agent="operator",
        verb="create",
        group=group,
        resource="rolebindings",
        namespace="shop",
        name="web",
        status=201,
        changed=True,
        resource_version="7",
    )
    assert entries == [
        logged,
        ("ada", "operator", "shop", build_policy_rule("bind", group, "roles", "reader")),
    ]

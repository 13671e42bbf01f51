"""A program runs again with only the role that the request log has printed for it."""

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from msgspec.structs import replace

from kube import ApiError, Client, Cluster, write_kubeconfig
from kube.api.types.certificates_v1 import (
    CertificateSigningRequest,
    CertificateSigningRequestCondition,
    CertificateSigningRequestSpec,
)
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.client.http.transport import HTTPTransport
from kube.client.kubeconfig import kubeconfig
from kube.client.signing_request import generate_key_and_csr
from tests.e2e.harness import READY
from tests.real_apiserver import real_apiserver

pytestmark = pytest.mark.long

RBAC = "rbac.authorization.k8s.io"
POD = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "db"}, "spec": {"containers": [{"name": "db", "image": "db"}]}}  # fmt: skip
ACCOUNT = {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default"}}


def binding(kind: str, role: str, user: str = "op", namespace: str = "") -> dict[str, Any]:
    return {
        "apiVersion": f"{RBAC}/v1",
        "kind": "RoleBinding" if namespace else "ClusterRoleBinding",
        "metadata": {"name": f"{role}-{user}", "namespace": namespace},
        "roleRef": {"apiGroup": RBAC, "kind": kind, "name": role},
        "subjects": [{"kind": "User", "name": user}],
    }


async def program(path: Path, *, has_streaming_lists: bool) -> None:
    """Each step needs a permission that is not the verb and resource of a request of the first run."""
    connection = replace(kubeconfig.load(path).connection(), impersonate_user="op")
    transport = HTTPTransport(connection)
    client = Client(transport)
    try:
        if has_streaming_lists:
            async with client.watch("pods", namespace="default", send_initial_events=True) as events:
                await anext(events)
        else:
            await client.list("pods", namespace="default")
        with pytest.raises(
            ApiError, match="does not have a host assigned"
        ):  # which comes after authorization
            await client.exec("db", "hello")
        await transport.get_raw("/metrics")
        await transport.get_raw("/version")
        rule = {"apiGroups": [""], "resources": ["secrets"], "verbs": ["get"]}
        await client.apply(
            {"apiVersion": f"{RBAC}/v1", "kind": "Role", "metadata": {"name": "a"}, "rules": [rule]}
        )
        await client.apply(binding("ClusterRole", "cluster-admin", "other", "default"))
        spec = CertificateSigningRequestSpec(
            request=generate_key_and_csr("a")[0], signer_name="example.com/a", usages=("client auth",)
        )
        request = await client.create(CertificateSigningRequest(metadata=ObjectMeta(name="a"), spec=spec))
        approved = (CertificateSigningRequestCondition(type="Approved", status="True"),)
        await client.update(
            replace(request, status=replace(request.status, conditions=approved)), subresource="approval"
        )
    finally:
        await transport.aclose()


@pytest.fixture
async def role(tmp_path: Path) -> str:
    async with Cluster(nodes=0, listen=("127.0.0.1", 0), test_bench=True) as cluster:
        write_kubeconfig(path := tmp_path / "first", cluster.kubeconfig())
        await cluster.client.apply([POD, binding("ClusterRole", "cluster-admin")])
        await cluster.settled("100ms")
        await program(path, has_streaming_lists=True)
        return cluster.requests.role("printed", user="op")


@pytest.fixture(params=["own", "real"])
async def server(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[Path]:
    """The administrator's kubeconfig."""
    if request.param == "real":
        with real_apiserver(tmp_path) as real:
            yield real.kubeconfig
    else:
        async with Cluster(nodes=0, listen=("127.0.0.1", 0)) as cluster:
            write_kubeconfig(path := tmp_path / "second", cluster.kubeconfig())
            yield path


async def test_the_program_runs_with_the_printed_role(role: str, server: Path) -> None:
    assert "/version" not in role
    assert "escalate" not in role
    async with asyncio.timeout(READY), Client.from_kubeconfig(server) as admin:
        await admin.apply([ACCOUNT, POD])
        await admin.apply(role)
        for each in yaml.safe_load_all(role):
            namespace = each["metadata"].get("namespace", "")
            await admin.apply(binding(each["kind"], "printed", namespace=namespace))
        for asked in (
            {"resourceAttributes": {"verb": "watch", "resource": "pods", "namespace": "default"}},
            {"nonResourceAttributes": {"verb": "get", "path": "/metrics"}},
        ):
            review = {
                "apiVersion": "authorization.k8s.io/v1",
                "kind": "SubjectAccessReview",
                "spec": {"user": "op", **asked},
            }
            while not (await admin.create(review)).status.allowed:  # noqa: ASYNC110  # the authorizer's cache can't be watched
                await asyncio.sleep(0.05)
    await program(server, has_streaming_lists=False)

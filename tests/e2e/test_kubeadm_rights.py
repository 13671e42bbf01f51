"""Our components run against Kubernetes' own API server, with only the identities and rights that kubeadm gives them."""

import asyncio
import json
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from kube import Client
from kube.api.types.certificates_v1 import CertificateSigningRequest, CertificateSigningRequestCondition
from kube.base.chance import SeededRandom
from kube.cluster.nodes.join.objects import build_bootstrap_objects, build_token_secret
from kube.cluster.nodes.join.token import JoinToken, ca_cert_hashes
from tests.e2e.harness import READY, REPOSITORY
from tests.real_apiserver import RealAPIServer, real_apiserver

pytestmark = pytest.mark.long

POD = {
    "metadata": {"labels": {"app": "web"}, "annotations": {"sim.kube-actors.dev/exec": "$ hello\nhi"}},
    "spec": {
        "containers": [{"name": "web", "image": "web", "envFrom": [{"secretRef": {"name": "password"}}]}],
        "volumes": [{"name": "settings", "configMap": {"name": "settings"}}],
    },
}
WORKLOAD = {"selector": {"matchLabels": {"app": "web"}}, "template": POD}
OBJECTS = [
    {"apiVersion": version, "kind": kind, "metadata": {"name": name, "namespace": "shop"}, **fields}
    for version, kind, name, fields in (
        ("v1", "Secret", "password", {"stringData": {"a": "b"}}),
        ("v1", "ConfigMap", "settings", {}),
        ("v1", "ResourceQuota", "pods", {"spec": {"hard": {"secrets": "9"}}}),
        ("v1", "Service", "web", {"spec": {"selector": {"app": "web"}, "ports": [{"port": 80}]}}),
        ("apps/v1", "Deployment", "web", {"spec": WORKLOAD}),
        ("apps/v1", "StatefulSet", "db", {"spec": WORKLOAD}),
        ("apps/v1", "DaemonSet", "agent", {"spec": WORKLOAD}),
        ("batch/v1", "Job", "once", {"spec": {"template": {"spec": {**POD["spec"], "restartPolicy": "Never"}}}}),
        ("policy/v1", "PodDisruptionBudget", "web", {"spec": {"selector": WORKLOAD["selector"], "minAvailable": 1}}),
    )
]  # fmt: skip


@pytest.fixture
def server(tmp_path: Path) -> Iterator[RealAPIServer]:
    policy = {"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [{"level": "Metadata"}]}
    (tmp_path / "policy").write_text(json.dumps(policy))
    audit = f"--audit-policy-file={tmp_path}/policy", f"--audit-log-path={tmp_path}/audit"
    kubeadm = "--enable-admission-plugins=NodeRestriction", "--enable-bootstrap-token-auth"
    # The tests' etcd does not report progress on request, which the watch cache needs for watches without a version.
    with real_apiserver(tmp_path, *kubeadm, *audit, "--watch-cache=false") as running:
        yield running


@pytest.fixture
def start(server: RealAPIServer) -> Iterator[Callable[..., None]]:
    """Starts a command, whose output goes to a file with its name."""
    home = server.directory

    def start(command: str, *arguments: object) -> None:
        process = subprocess.Popen(
            [sys.executable, "-m", "kube", command, *map(str, arguments)],
            stdout=stack.enter_context((home / command).open("w")),
            stderr=subprocess.STDOUT,
            env={"HOME": str(home), "PATH": os.environ["PATH"], "PYTHONPATH": str(REPOSITORY)},
        )
        stack.callback(process.wait, READY)
        stack.callback(process.terminate)

    with ExitStack() as stack:
        yield start


def refusals(server: RealAPIServer) -> set[str]:
    events = map(json.loads, (server.directory / "audit").read_text().split("\n")[:-1])
    return {
        f"{each['user'].get('username')}: {each['verb']} {each['requestURI']}"
        for each in events
        if each.get("responseStatus", {}).get("code") in (401, 403)
        and each["annotations"].get("authorization.k8s.io/decision") != "allow"
    }


async def approve_serving_certificate(admin: Client, node: str) -> None:
    """In a cluster of kubeadm, that is the administrator's job."""
    async with admin.watch(CertificateSigningRequest) as events:
        async for event in events:
            request: Any = event.object
            if request.spec.username == f"system:node:{node}" and "serving" in request.spec.signer_name:
                break
    approved = CertificateSigningRequestCondition(type="Approved", status="True")
    request = replace(request, status=replace(request.status, conditions=(approved,)))
    await admin.update(request, subresource="approval")


async def test_the_components_run_workloads_without_a_refused_request(
    server: RealAPIServer, start: Callable[..., None]
) -> None:
    home = server.directory
    server.ca.pair.write(home, "signer")
    start(
        "controller-manager",
        *("--kubeconfig", server.kubeconfig_of("system:kube-controller-manager"), "--secure-port=0"),
        *(
            "--cluster-signing-cert-file",
            home / "signer.crt",
            "--cluster-signing-key-file",
            home / "signer.key",
        ),
    )
    start("scheduler", "--kubeconfig", server.kubeconfig_of("system:kube-scheduler"), "--secure-port=0")
    node = server.kubeconfig_of("system:node:one", "system:nodes")
    start("kubelet", "--kubeconfig", node, "--node-name=one", "--port=0", "--no-taint")
    async with asyncio.timeout(READY), Client.from_kubeconfig(server.kubeconfig) as admin:
        token = JoinToken.new(ca_cert_hashes(server.ca.certificate)[0], SeededRandom.system())
        for obj in build_bootstrap_objects(server.url, server.ca.certificate, "10.96.0.0/12"):
            if not obj.metadata.name.startswith("kube-actors:"):  # the others are kubeadm's
                await admin.create(obj)
        await admin.create(build_token_secret(token, time.time() + 3600, ""))
        await admin.wait_for(
            "configmap",
            "cluster-info",
            lambda info: len(info.data) > 1,
            namespace="kube-public",
            timeout=None,
        )
        start("join", server.url, "--token", token, "--node-name=two", "--port=0", "--no-taint")
        for name in ("one", "two"):
            await approve_serving_certificate(admin, name)

        await admin.apply([{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}}, *OBJECTS])
        for kind, name, holds in (
            ("deployment", "web", "Available"),
            ("pod", "db-0", "Ready"),
            ("daemonset", "agent", lambda agent: agent.status.number_ready == 2),
            ("job", "once", lambda job: job.status.ready or job.status.succeeded),
            ("endpoints", "web", lambda web: web.subsets),
            ("pdb", "web", "DisruptionAllowed"),
        ):
            await admin.wait_for(kind, name, holds, namespace="shop", timeout=None)
        for pod in await admin.list("pods", namespace="shop"):
            if pod.metadata.name.startswith("agent"):  # there is one on each node
                assert (await admin.exec(pod.metadata.name, "hello", namespace="shop")).stdout == "hi\n"
        await admin.delete("namespace", "shop")
        await admin.wait_for_deletion("namespace", "shop", timeout=None)
    assert refusals(server) == set()
    assert "have no role: kubelet-serving-approver" in (home / "controller-manager").read_text()


@pytest.mark.usefixtures("real_node")
async def test_a_real_node_runs_its_pods_and_names_what_it_may_not_do(
    server: RealAPIServer, start: Callable[..., None]
) -> None:
    start("controller-manager", "--kubeconfig", server.kubeconfig, "--secure-port=0")
    node = server.kubeconfig_of("system:node:one", "system:nodes")
    runtime = "--runtime=process", "--program=host:///bin/true"
    start("kubelet", "--kubeconfig", node, "--node-name=one", "--port=0", *runtime)
    spec = {
        "nodeName": "one",
        "restartPolicy": "Never",
        "containers": [{"name": "a", "image": "host:///bin/true"}],
    }
    async with Client.from_kubeconfig(server.kubeconfig) as admin:
        await admin.wait_for("node", "one", "Ready", timeout=READY)
        await admin.wait_for("configmap", "kube-root-ca.crt", lambda _: True, timeout=READY)
        await admin.wait_for("serviceaccount", "default", lambda _: True, timeout=READY)
        pod = await admin.create({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}, "spec": spec})
        await admin.wait_for(pod, "Succeeded", timeout=READY)
    assert "this node runs only a kubelet" in (server.directory / "kubelet").read_text()
    assert refusals(server) == {"system:node:one: list /api/v1/nodes?limit=1"}

"""Nothing that users have stored keeps a cluster from starting, and the log names what is in the way.

The first run stores the obstacle and little else. The second has all components, so it has to write every object of a
start. The policy and the webhooks match all resources, also those that a start will write in the future.
"""

import base64
import socket
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from kube import Cluster
from kube.api.helpers.nodes import is_node_ready
from kube.api.types.admissionregistration_v1 import (
    MutatingWebhookConfiguration,
    ValidatingAdmissionPolicyBinding,
)
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.api.types.core_v1 import ConfigMap, Namespace, Node, Service, ServiceAccount
from kube.api.types.rbac_v1 import ClusterRole
from kube.apiserver import start_hooks
from kube.apiserver.bootstrap.objects import DefaultObjectBootstrapper
from kube.client.leaderelection.candidate import ElectionConfig
from kube.cluster import start as cluster_start
from kube.cluster import start as start_module
from kube.sdk.client import Client
from kube.store.errors import NoLeaderError

ADMISSION = "admissionregistration.k8s.io/v1"
RBAC = "rbac.authorization.k8s.io/v1"
EVERYTHING = [{"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["*"], "resources": ["*/*"]}]


def document(api_version: str, kind: str, name: str, namespace: str = "", **content: Any) -> dict[str, Any]:
    metadata = {"name": name, "namespace": namespace, **content.pop("metadata", {})}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **content}


POLICY = [
    document(
        ADMISSION,
        "ValidatingAdmissionPolicy",
        "no",
        spec={
            "matchConstraints": {"resourceRules": EVERYTHING},
            "validations": [{"expression": "false", "message": "not today"}],
        },
    ),
    document(
        ADMISSION,
        "ValidatingAdmissionPolicyBinding",
        "no",
        spec={"policyName": "no", "validationActions": ["Deny"]},
    ),
]


@pytest.fixture(autouse=True)
def _quick(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each obstacle has to be recognized: waiting for the end of the timeout would fail the start."""
    monkeypatch.setattr(cluster_start, "CHECK_INTERVAL_SECONDS", 0.1)
    monkeypatch.setattr(cluster_start, "TIMEOUT_SECONDS", 1000)
    monkeypatch.setattr(start_hooks, "WEBHOOK_SECONDS", 0.05)
    monkeypatch.setattr(start_hooks, "_STARTUP_ATTEMPTS", 1)


@pytest.fixture
def dead() -> Iterator[socket.socket]:
    """Refuses connections, or after ``listen`` accepts them and never answers."""
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield bound


def url_of(bound: socket.socket) -> str:
    return f"https://127.0.0.1:{bound.getsockname()[1]}/"


async def apply(client: Client, obj: dict[str, Any]) -> None:
    row, meta = client.resources.by_api_version(obj["apiVersion"], obj["kind"]), obj["metadata"]
    namespace = meta["namespace"] or None
    await client.patch(
        row, meta["name"], obj, type="apply", namespace=namespace, field_manager="test", force=True
    )


async def store(folder: Path, *objects: dict[str, Any], **settings: Any) -> None:
    async with Cluster(data_dir=folder, nodes=0, controllers=(), scheduler=False, **settings) as cluster:
        client = cluster.client
        await client.delete(ConfigMap, "extension-apiserver-authentication", namespace="kube-system")
        await client.patch(ClusterRole, "system:basic-user", {"rules": []})
        for each in objects:
            await apply(client, each)
            if each["kind"] == "CustomResourceDefinition":
                await client.wait_for(CustomResourceDefinition, each["metadata"]["name"], "Established")


def whole(folder: Path, **settings: Any) -> Cluster:
    election = ElectionConfig(retry_period=0.1)
    return Cluster(data_dir=folder, listen=("127.0.0.1", 0), leader_election=election, **settings)


async def is_ready(cluster: Cluster) -> bool:
    return cluster.loopback.instance is not None and await cluster.loopback.instance.health.is_ready()


def warnings(caplog: pytest.LogCaptureFixture) -> str:
    return "\n".join(line for line in caplog.messages if "starts anyway" in line or "post-start" in line)


@pytest.mark.long
async def test_a_policy_can_be_removed_and_then_the_start_is_completed(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    await store(tmp_path, *POLICY)
    async with whole(tmp_path) as cluster:
        assert await is_ready(cluster)
        for step in ("start-kubernetes-service-controller", "the controllers were", "the nodes were"):
            assert any(step in line and "not today" in line for line in warnings(caplog).splitlines()), step
        client, port = cluster.client, cluster.loopback.port
        await client.delete(ValidatingAdmissionPolicyBinding, "no")
        await client.wait_for(Service, "kubernetes", lambda found: found.spec.ports[0].target_port == port)
        await client.wait_for(Node, "node-0", is_node_ready)
        await client.wait_for(ClusterRole, "system:basic-user", lambda found: bool(found.rules))
        await client.wait_for(ServiceAccount, "default", lambda _: True)


@pytest.mark.long
@pytest.mark.parametrize(("hangs", "reason"), [(False, "connection refused"), (True, "no answer to Post")])
async def test_a_cluster_starts_despite_a_dead_webhook(
    tmp_path: Path,
    dead: socket.socket,
    caplog: pytest.LogCaptureFixture,
    monkeypatch: pytest.MonkeyPatch,
    hangs: bool,
    reason: str,
) -> None:
    """However long the refusal takes on a busy machine, the request is not overdue before it."""
    monkeypatch.setattr("kube.apiserver.webhook.client.OVERDUE_SECONDS", 0 if hangs else 1000)
    if hangs:
        dead.listen()
    webhook = {
        "name": "dead.example.com",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "timeoutSeconds": 30,
        "clientConfig": {"url": url_of(dead)},
        "rules": EVERYTHING,
    }
    await store(tmp_path, document(ADMISSION, "MutatingWebhookConfiguration", "dead", webhooks=[webhook]))
    async with whole(tmp_path) as cluster:
        assert await is_ready(cluster)
        assert any("the nodes were" in line and reason in line for line in warnings(caplog).splitlines())
        await cluster.client.delete(MutatingWebhookConfiguration, "dead")


async def test_a_cluster_starts_despite_a_dead_conversion_webhook_and_extension_server(
    tmp_path: Path, dead: socket.socket
) -> None:
    schema = {"openAPIV3Schema": {"type": "object"}}
    webhook = {"conversionReviewVersions": ["v1"], "clientConfig": {"url": url_of(dead)}}
    spec = {
        "group": "example.com",
        "scope": "Cluster",
        "names": {"kind": "Thing", "plural": "things"},
        "versions": [
            {"name": name, "served": True, "storage": name == "v1", "schema": schema} for name in ("v1", "v2")
        ],
        "conversion": {"strategy": "Webhook", "webhook": webhook},
    }
    extension = {"group": "far.example.com", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1}
    extension["service"] = {"namespace": "default", "name": "gone"}
    await store(
        tmp_path,
        document("apiextensions.k8s.io/v1", "CustomResourceDefinition", "things.example.com", spec=spec),
        document("example.com/v1", "Thing", "one"),
        document("apiregistration.k8s.io/v1", "APIService", "v1.far.example.com", spec=extension),
    )
    async with whole(tmp_path) as cluster:
        assert await is_ready(cluster)
        await cluster.client.wait_for(Node, "node-0", is_node_ready)


KEPT = {"annotations": {"rbac.authorization.kubernetes.io/autoupdate": "false"}}
NONE = {"hard": {"configmaps": "0", "count/serviceaccounts": "0"}}
QUOTA = document("v1", "ResourceQuota", "none", "kube-system", spec=NONE)
NO_SEATS = {
    "type": "Limited",
    "limited": {"nominalConcurrencyShares": 0, "limitResponse": {"type": "Reject"}},
}
OBSTACLES = {
    "roles without rules": (
        [
            document(RBAC, "ClusterRole", f"system:{name}", metadata=KEPT, rules=[])
            for name in ("kube-controller-manager", "kube-scheduler", "controller:node-controller")
        ],
        "is forbidden",
    ),
    "a quota": ([QUOTA], "quota"),
    "another range for Services": (
        [document("networking.k8s.io/v1", "ServiceCIDR", "kubernetes", spec={"cidrs": ["192.0.2.0/24"]})],
        "",
    ),
    "a priority level without seats": (
        [
            document(
                "flowcontrol.apiserver.k8s.io/v1",
                "PriorityLevelConfiguration",
                "leader-election",
                spec=NO_SEATS,
            )
        ],
        "",
    ),
    "an immutable ConfigMap": (
        [document("v1", "ConfigMap", "extension-apiserver-authentication", "kube-system", immutable=True)],
        "immutable",
    ),
}


@pytest.mark.parametrize("name", OBSTACLES)
async def test_a_cluster_starts_despite_obstructing_objects_and_warns(
    tmp_path: Path, caplog: pytest.LogCaptureFixture, name: str
) -> None:
    objects, reason = OBSTACLES[name]
    await store(tmp_path, *objects)
    async with whole(tmp_path) as cluster:
        assert await is_ready(cluster)
        assert reason in warnings(caplog)


@pytest.mark.long
async def test_a_cluster_starts_despite_a_terminating_namespace_and_an_allocated_ip(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    held = {"finalizers": ["example.com/held"]}
    async with Cluster(data_dir=tmp_path, nodes=0, controllers=(), scheduler=False) as cluster:
        client = cluster.client
        await apply(client, document("v1", "ConfigMap", "held", "kube-node-lease", metadata=held))
        await client.delete(Namespace, "kube-node-lease")
        await client.delete(Service, "kubernetes")
        spec = {"clusterIP": "10.96.0.1", "ports": [{"port": 80}]}
        await apply(client, document("v1", "Service", "first", "default", spec=spec))
    async with whole(tmp_path) as cluster:
        assert await is_ready(cluster)
        assert "already allocated" in warnings(caplog)


async def test_a_cluster_starts_despite_objects_whose_encryption_key_is_lost(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    encryption = f"""
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: ["*.*"]
  providers: [{{aesgcm: {{keys: [{{name: lost, secret: "{base64.b64encode(bytes(32)).decode()}"}}]}}}}]
"""
    await store(tmp_path, document("v1", "Node", "node-0"), encryption=encryption.encode())
    async with whole(tmp_path) as cluster:
        assert await is_ready(cluster)
        assert "post-start hook failed" in warnings(caplog)


@pytest.mark.long
async def test_a_node_that_gets_no_addresses_is_waited_for_only_so_long(
    tmp_path: Path, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    """No request fails here."""
    await store(
        tmp_path,
        document("v1", "Node", "greedy", spec={"podCIDR": "10.244.0.0/16", "podCIDRs": ["10.244.0.0/16"]}),
    )
    monkeypatch.setattr(cluster_start, "TIMEOUT_SECONDS", 1)
    async with whole(tmp_path, cluster_cidr="10.244.0.0/16"):
        assert 'the nodes were not ready, and the cluster starts anyway reason="node node-0 ' in warnings(
            caplog
        )


async def test_a_start_that_fails_names_the_last_error(monkeypatch: pytest.MonkeyPatch) -> None:
    async def without_leader(_: DefaultObjectBootstrapper) -> None:
        monkeypatch.setattr(start_module, "STARTUP_TIMEOUT_SECONDS", 0)
        raise NoLeaderError

    monkeypatch.setattr(DefaultObjectBootstrapper, "ensure_namespaces", without_leader)
    with pytest.raises(TimeoutError, match=r"the API server was not ready, .*: etcdserver: no leader"):
        await Cluster().start()

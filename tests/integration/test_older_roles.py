"""Controllers work with the roles of Kubernetes 1.34, which lack some of today's rules."""

from collections.abc import AsyncIterator

import pytest
from msgspec.structs import replace

from kube import Cluster

MISSING = {"node-controller": "leases", "pvc-protection-controller": "persistentvolumeclaims/status"}


@pytest.fixture
async def cluster() -> AsyncIterator[Cluster]:
    async with Cluster(nodes=0, test_bench=True) as cluster:
        for name, resource in MISSING.items():
            role = await cluster.client.get("clusterrole", f"system:controller:{name}")
            rules = tuple(rule for rule in role.rules if resource not in rule.resources)
            assert rules != role.rules
            await cluster.client.update(replace(role, rules=rules))
        yield cluster


async def test_a_bound_pvc_is_not_retried(cluster: Cluster, caplog: pytest.LogCaptureFixture) -> None:
    modes = {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}
    for kind, spec in {
        "PersistentVolume": {"capacity": {"storage": "1Gi"}, "hostPath": {"path": "/a"}},
        "PersistentVolumeClaim": {"resources": {"requests": {"storage": "1Gi"}}},
    }.items():
        await cluster.client.create(
            {"apiVersion": "v1", "kind": kind, "metadata": {"name": "a"}, "spec": modes | spec}
        )
    await cluster.client.wait_for("pvc", "a", "Bound")
    await cluster.advance("10s")
    assert "forbidden" not in caplog.text


async def test_a_silent_node_is_no_longer_ready(cluster: Cluster) -> None:
    status = {"conditions": [{"type": "Ready", "status": "True"}]}
    node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "a"}, "status": status}
    await cluster.client.create(node)
    await cluster.advance("3m")
    conditions = (await cluster.client.get("node", "a")).status.conditions
    assert {each.status for each in conditions} == {"Unknown"}

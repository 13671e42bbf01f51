"""The client shows the server's warnings for every verb."""

import pytest

from kube import Client, Cluster
from tests.cri.programs.workloads import build_pod

ENDPOINTS = {"apiVersion": "v1", "kind": "Endpoints", "metadata": {"generateName": "a"}}


async def watch(client):
    async with client.watch("endpoints"):
        pass


async def test_each_verb_logs_a_warning_once_for_each_client(caplog):
    calls = (
        lambda client: client.get("endpoints/kubernetes"),
        lambda client: client.list("endpoints"),
        lambda client: client.create(ENDPOINTS),
        lambda client: client.delete_collection("endpoints", namespace="kube-public"),
        watch,
    )
    async with Cluster(nodes=0, controllers=(), listen=("127.0.0.1", 0)) as cluster:
        for call in calls:
            caplog.clear()
            async with Client.from_kubeconfig(cluster.kubeconfig()) as client:
                await call(client)
                await call(client)
            assert caplog.text.count("Endpoints is deprecated") == 1


@pytest.mark.parametrize("policy", [None, "Background"])
async def test_deleting_a_job_warns_if_its_pods_keep_running(policy, caplog):
    spec = {"template": {"spec": build_pod(spec={"restartPolicy": "Never"})["spec"]}}
    job = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "work"}, "spec": spec}
    async with Cluster(nodes=0, controllers=(), manifests=job) as cluster:
        await cluster.client.delete("job/work", propagation_policy=policy)
    assert ("child pods are preserved" in caplog.text) == (policy is None)

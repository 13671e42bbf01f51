"""The client shows the server's warnings for every verb."""

from kube import Client, Cluster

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

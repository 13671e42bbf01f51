"""A call that gets one namespace as an argument, and an object that names another."""

import pytest

from kube import ApiError, Client, Cluster, CustomResource, from_dict
from kube.api.types.apps_v1 import Deployment
from kube.client.typed import TypedClient
from kube.testing import KubeServer

NAMESPACES = [
    {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}} for name in ("live", "trial")
]


class Site(CustomResource, group="example.com"):
    pass


def build_web(namespace, name="web"):
    template = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "a", "image": "a"}]}}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name, "namespace": namespace},
        "spec": {"selector": {"matchLabels": {"a": "b"}}, "template": template},
    }


def start_cluster():
    manifests = [*NAMESPACES, *map(build_web, ("default", "live", "trial"))]
    return Cluster(nodes=0, controllers=[], listen=("127.0.0.1", 0), manifests=manifests)


async def list_versions(client):
    return [each.metadata.resource_version for each in await client.list(Deployment)]


@pytest.mark.parametrize("way", ["in process", "https"])
async def test_each_call_raises_and_changes_nothing(way):
    async with start_cluster() as cluster, Client.from_kubeconfig(cluster.kubeconfig()) as remote:
        client = cluster.client if way == "in process" else remote
        before = await list_versions(client)
        scale = await client.get_scale("deployment/web", namespace="live")
        calls = {
            **dict.fromkeys(("apply", "create", "create_from_manifest", "update", "update_status"), ()),
            **dict.fromkeys(("get", "get_scale", "delete", "evict", "events", "why", "logs"), ()),
            **dict.fromkeys(("wait_for", "wait_for_deletion"), ()),
            "patch": ({"spec": {"replicas": 2}},),
            "scale": (2,),
            "exec": ("true",),
        }
        for web in (build_web("live"), from_dict(build_web("live"))):
            for method, more in calls.items():
                with pytest.raises(ApiError, match=r'"live".* does not match .*"trial"'):
                    await getattr(client, method)(web, *more, namespace="trial")
        for call in (
            lambda: anext(client.follow_logs(web, namespace="trial")),
            lambda: client.port_forward(web, 80, namespace="trial").__aenter__(),
            lambda: client.update_scale(Deployment, "web", scale, namespace="trial"),
            lambda: client.update_subresource(Deployment, "web", "scale", scale, namespace="trial"),
            lambda: TypedClient(client.transport).update(web, namespace="trial"),
            lambda: client.apply([build_web("trial", "first"), web], namespace="trial"),
            lambda: client.create_from_manifest([build_web("trial", "first"), web], namespace="trial"),
        ):
            with pytest.raises(ApiError, match="does not match"):
                await call()
        assert await list_versions(client) == before


async def test_the_body_of_a_subresource_goes_to_its_own_namespace():
    async with start_cluster() as cluster:
        scale = await cluster.client.get_scale("deployment/web", namespace="live")
        written = await cluster.client.update_subresource(Deployment, "web", "scale", scale)
        assert written.metadata.namespace == "live"


async def test_a_manifest_is_checked_before_its_crd_is_written_but_not_its_cluster_scoped_objects():
    site = {"apiVersion": "example.com/v1", "kind": "Site", "metadata": {"name": "a", "namespace": "live"}}
    metadata = {"name": "a", "namespace": "live"}
    role = {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": metadata}
    async with start_cluster() as cluster:
        with pytest.raises(ApiError, match="does not match"):
            await cluster.client.apply([Site, site], namespace="trial")
        assert not await cluster.client.list("crds")
        written = await cluster.client.apply([role, build_web("trial"), build_web("")], namespace="trial")
        assert [each.metadata.namespace for each in written] == ["", "trial", "trial"]


def test_the_blocking_client_raises_too():
    with KubeServer(nodes=0, manifests=NAMESPACES) as server, pytest.raises(ApiError, match="does not match"):
        server.client.apply(build_web("live"), namespace="trial")

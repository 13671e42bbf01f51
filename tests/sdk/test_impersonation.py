"""``as_user``, and a blocking client for any kubeconfig."""

import threading

import pytest
from msgspec.structs import replace

from kube import Client, Cluster, ConnectionFailedError, ForbiddenError
from kube.testing import BlockingClient, KubeServer

BINDING = """
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: readers}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: Group, name: "system:serviceaccounts:shop"}, {kind: Group, name: team}]
"""


@pytest.mark.parametrize("way", ["in process", "https"])
async def test_a_client_has_the_permissions_of_the_user_and_closes_with_its_parent(way):
    async with Cluster(nodes=0, listen=("127.0.0.1", 0), manifests=BINDING) as cluster:
        client = cluster.client if way == "in process" else Client.from_kubeconfig(cluster.kubeconfig())
        async with client:
            for allowed in (
                client.as_user("system:serviceaccount:shop:a"),
                client.as_user("ada", groups=["team"]),
            ):
                await allowed.list("secrets", namespace="default")
                with pytest.raises(ForbiddenError):
                    await allowed.list("nodes")
            ada = client.as_user("ada")
            for call in (
                lambda: anext(ada.watch("secrets")),
                lambda: ada.logs("a"),
                lambda: ada.exec("a", "b"),
            ):
                with pytest.raises(ForbiddenError, match='User "ada"'):
                    await call()
            await client.list("nodes")
            with pytest.raises(ValueError, match="pass names"):
                client.as_user("")  # the server would treat the request as the administrator's
        with pytest.raises(ConnectionFailedError):
            await allowed.wait_for("secret/a")


def test_a_blocking_client_connects_to_a_kubeconfig_and_ends_its_thread():
    with KubeServer(nodes=0, manifests=BINDING) as server:
        threads = threading.active_count()
        with BlockingClient.from_kubeconfig(server.kubeconfig) as client:
            assert client.get("rolebinding/readers").metadata.name == "readers"
            with pytest.raises(ForbiddenError), client.as_user("ada") as ada:
                ada.list("secrets")
            with client.watch("rolebindings", namespace="default") as events:
                assert next(events).object.metadata.name == "readers"
        assert threading.active_count() <= threads


async def test_the_groups_of_the_kubeconfig_apply_unless_others_are_given():
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}

    async def list_groups(client):
        return set((await client.create(review)).status.user_info.groups) - {"system:authenticated"}

    async with Cluster(nodes=0, listen=("127.0.0.1", 0)) as cluster:
        config = cluster.kubeconfig()
        users = {name: {**user, "as": "bob", "as-groups": ["team"]} for name, user in config.users.items()}
        async with Client.from_kubeconfig(replace(config, users=users)) as client:
            assert await list_groups(client.as_user("ada")) == {"team"}
            other = client.as_user("ada", groups=["other"])
            assert await list_groups(other) == {"other"}
            assert await list_groups(other.as_user("eve")) == {"team"}

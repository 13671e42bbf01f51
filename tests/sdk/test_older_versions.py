"""No way to write an object lets an older Kubernetes version pass with a field of a later one."""

import pytest

from kube import ApiError, Client, Cluster, from_dict

LATER = {"schedulingGroup": {"podGroupName": "group"}}
RULES = [{"action": "Restart", "exitCodes": {"operator": "In", "values": [1]}}]


def build_pod(name, spec=(), **container):
    spec = {"containers": [{"name": "main", "image": "web", **container}], **dict(spec)}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


@pytest.mark.parametrize("way", ["in process", "https"])
async def test_each_write_reports_a_later_field(way):
    async with (
        Cluster(nodes=0, kubernetes_version="1.33", listen=("127.0.0.1", 0)) as cluster,
        Client.from_kubeconfig(cluster.kubeconfig()) as remote,
    ):
        client = cluster.client if way == "in process" else remote
        await client.apply(build_pod("old"))
        new, changed = build_pod("new", LATER), build_pod("old", LATER)
        status = {**build_pod("old"), "status": {"volumeHealth": [{"name": "a"}]}}
        strict = {"field_validation": "Strict"}
        for call in (
            lambda: client.apply(new),
            lambda: client.apply(from_dict(new)),
            lambda: client.apply(changed),
            lambda: client.apply(status, subresource="status"),
            lambda: client.patch("pod/old", changed, type="apply", field_manager="a"),
            lambda: client.patch("pod/old", {"spec": LATER}, **strict),
            lambda: client.create(new),
            lambda: client.create(from_dict(new), **strict),
            lambda: client.create_from_manifest(new),
            lambda: client.update(changed),
            lambda: client.update_status(status),
        ):
            with pytest.raises(ApiError, match=r'(schedulingGroup|volumeHealth)(: field not declared|")'):
                await call()
        with pytest.raises(
            ApiError, match=r'containers\[name="main"\].restartPolicyRules: field not declared'
        ):
            await client.apply(build_pod("new", restartPolicyRules=RULES))
        with pytest.warns(UserWarning, match='unknown field "spec.schedulingGroup"'):
            created = await client.create(from_dict(new))
        assert created.spec.scheduling_group is None


async def test_a_cluster_does_not_start_with_a_later_field_in_its_manifests():
    with pytest.raises(ApiError, match="schedulingGroup"):
        await Cluster(nodes=0, kubernetes_version="1.34", manifests=build_pod("new", LATER)).start()

"""A pod with a program reaches only what its spec gives it."""

import asyncio
from contextlib import asynccontextmanager

import pytest

from kube import ApiError, Cluster
from kube.actors.network.programs.network import LoopbackServiceNetwork
from kube.api.helpers.volumes import LOCAL_PATH
from kube.api.types.core_v1 import HostPathVolumeSource, PersistentVolume, PersistentVolumeSpec, Service
from kube.client.typed import TypedClient
from kube.cri.programs.network import LoopbackNetwork
from kube.kubelet.volumes.atomic_writer import make_directories
from kube.kubelet.volumes.provisioned import provisioned_directory_name
from tests.cri.programs.workloads import build_pod, build_service, idle, wait_for_reason
from tests.platforms import needs

MOUNT = {"name": "data", "mountPath": "/data"}
EMPTY_DIR = {"volumes": [{"name": "data", "emptyDir": {}}]}
CLAIM_SPEC = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}


@asynccontextmanager
async def run_pod(*manifests):
    """Yields an administrator's client and the pod's PodProgram."""

    async def share(pod):
        pods.put_nowait(pod)
        await idle(pod)

    pods = asyncio.Queue()
    async with Cluster(programs={"web": share}, manifests=manifests) as cluster:
        yield cluster.client, await pods.get()


async def test_a_rewritten_variable_has_the_parent_directories_of_the_container():
    env = [{"name": "IN", "value": "/data/../../data/a"}, {"name": "OUT", "value": "/data/../a"}]
    async with run_pod(build_pod(spec=EMPTY_DIR, volumeMounts=[MOUNT], env=env)) as (_, pod):
        assert pod.path(pod.environment["IN"]) == pod.path("/data/a")
        with pytest.raises(KeyError, match="is in no volume"):
            pod.path(pod.environment["OUT"])


@needs.symlinks
async def test_symlinks_are_followed_only_within_the_volumes(tmp_path):
    mounts = [MOUNT, {"name": "data", "mountPath": "/part", "subPath": "part"}]
    async with run_pod(build_pod(spec=EMPTY_DIR, volumeMounts=mounts)) as (_, pod):
        pod.path("/data/file").write_text("own")
        pod.path("/data/link").symlink_to("file")
        assert pod.path("/data/link").read_text() == "own"
        pod.path("/data/part").rmdir()
        pod.path("/data/part").symlink_to(tmp_path)
        for path in ("/data/part/new", "/part/new"):
            with pytest.raises(KeyError, match="leads out of the volumes"):
                pod.path(path)


@needs.symlinks
@pytest.mark.parametrize(
    ("container", "message"),
    [
        ({"volumeMounts": [MOUNT | {"subPath": "link"}]}, "failed to prepare subPath"),
        ({"volumeMounts": [MOUNT | {"subPath": "link/new"}]}, "failed to prepare subPath"),
        (
            {
                "env": [
                    {
                        "name": "A",
                        "valueFrom": {"fileKeyRef": {"volumeName": "data", "path": "link/env", "key": "A"}},
                    }
                ]
            },
            "the volume has no such file",
        ),
    ],
    ids=["subPath", "new subPath", "env file"],
)
async def test_the_kubelet_follows_no_symlink_out_of_a_volume(container, message, tmp_path):
    async def link(pod):
        pod.path("/data/link").symlink_to(tmp_path)

    (tmp_path / "env").write_text("A='of the host'\n")
    spec = {**EMPTY_DIR, "initContainers": [{"name": "link", "image": "link", "volumeMounts": [MOUNT]}]}
    async with Cluster(
        programs={"link": link, "web": idle}, manifests=build_pod(spec=spec, **container)
    ) as cluster:
        assert message in await wait_for_reason(cluster.client, "CreateContainerConfigError")
    assert not (tmp_path / "new").exists()


def test_a_mount_point_is_not_created_outside_of_its_volume(tmp_path):
    (tmp_path / "volume").mkdir()
    for path in ("../other", str(tmp_path / "other")):
        with pytest.raises(ValueError, match="must stay inside"):
            make_directories(tmp_path / "volume", path)


def test_a_host_path_with_backslashes_names_no_provisioned_directory():
    source = HostPathVolumeSource(path=rf"{LOCAL_PATH}/pvc-a\..\..")
    assert not provisioned_directory_name(PersistentVolume(spec=PersistentVolumeSpec(host_path=source)))


@pytest.mark.parametrize(
    ("source", "message"),
    [
        ({"persistentVolumeClaim": {"claimName": "second"}}, "PVC default/second is not bound"),
        ({"ephemeral": {"volumeClaimTemplate": {"spec": CLAIM_SPEC}}}, "was not created for this pod"),
    ],
    ids=["volume of another PVC", "PVC of another owner"],
)
async def test_a_pod_does_not_mount_the_files_of_others(source, message):
    def build_claim(name, **spec):
        return {
            "apiVersion": "v1",
            "kind": "PersistentVolumeClaim",
            "metadata": {"name": name},
            "spec": CLAIM_SPEC | spec,
        }

    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "other-data"}}]
    async with run_pod(
        build_claim("other-data"), build_pod(spec={"volumes": volumes}, volumeMounts=[MOUNT])
    ) as (client, _):
        bound = await client.wait_for("pvc/other-data", "Bound")
        await client.apply(build_claim("second", volumeName=bound.spec.volume_name))
        spec = {"nodeName": "node-0", "volumes": [{"name": "data", **source}]}
        await client.apply(build_pod("other", spec=spec, volumeMounts=[MOUNT]))
        events = client.watch("events", field_selector="reason=FailedMount,involvedObject.name=other")
        async with asyncio.timeout(60), events:
            async for event in events:
                if message in event.object.message:
                    break
        assert (await client.get("pod/other")).status.phase == "Pending"


@pytest.mark.parametrize("withdrawn", ["pod/web", "serviceaccount/app"])
async def test_the_client_loses_access_even_if_the_deleted_object_is_created_again(withdrawn):
    manifests = [
        "{apiVersion: v1, kind: ServiceAccount, metadata: {name: app}}",
        """{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: app},
        roleRef: {kind: ClusterRole, name: cluster-admin}, subjects: [{kind: ServiceAccount, name: app}]}""",
        build_pod(spec={"serviceAccountName": "app"}),
    ]
    async with run_pod(*manifests) as (client, pod):
        assert await pod.client.get("pod/web")
        await client.delete(withdrawn)
        await client.wait_for_deletion(withdrawn)
        await client.apply(manifests)
        with pytest.raises(ApiError, match="Unauthorized"):
            await pod.client.get("pod/web")
        with pytest.raises(ApiError, match="Unauthorized"):
            await pod.client.logs("web", container="main")


async def test_a_pod_gets_variables_only_for_tcp_services_with_a_cluster_ip():
    services = (
        build_service(),
        build_service("pods", clusterIP="None"),
        build_service("dns", ports=[{"port": 53, "protocol": "UDP"}]),
    )
    async with run_pod(*services, build_pod()) as (_, pod):
        assert [each for each in pod.environment if each.endswith("_SERVICE_HOST")] == ["WEB_SERVICE_HOST"]


async def test_a_missing_env_file_is_reported_without_its_path_on_the_host():
    env = [{"name": "A", "valueFrom": {"fileKeyRef": {"volumeName": "data", "path": "env", "key": "A"}}}]
    async with Cluster(programs={"web": idle}, manifests=build_pod(spec=EMPTY_DIR, env=env)) as cluster:
        assert "the volume has no such file" in await wait_for_reason(
            cluster.client, "CreateContainerConfigError"
        )


async def test_a_network_without_services_gives_no_variables_for_them(monkeypatch):
    monkeypatch.setattr(LoopbackServiceNetwork, "link_service", LoopbackNetwork.link_service)
    async with run_pod(build_service(), build_pod()) as (_, pod):
        assert "WEB_SERVICE_HOST" not in pod.environment


@pytest.mark.parametrize("has_links", [True, False])
async def test_services_are_listed_for_a_coroutine_only_if_it_has_service_links(monkeypatch, has_links):
    def record(client, kind, *arguments, **options):
        lists.append((kind, options.get("namespace")))
        return send(client, kind, *arguments, **options)

    lists, send = [], TypedClient.list
    monkeypatch.setattr(TypedClient, "list", record)
    async with run_pod(build_pod(spec={"enableServiceLinks": has_links})):
        assert ((Service, "default") in lists) == has_links

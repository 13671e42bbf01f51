"""What real pods do to their host: its files, its disk, its ports and the descriptors of the cluster's process."""

import asyncio
import json
import os
import secrets
import stat
import sys
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import pytest

if sys.platform != "linux":
    pytest.skip("real nodes need Linux", allow_module_level=True)

from kube import Cluster
from kube.actors.node.container_node import ContainerNode
from kube.api.helpers.pods import is_pod_ready
from kube.api.types.core_v1 import PersistentVolume, PersistentVolumeClaim, Pod, Secret
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.cri.interface import RuntimeServiceError, RuntimeUnavailableError
from tests.cri.gate import refuse

CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}


@asynccontextmanager
async def kept(images: Path, data: Path, **options) -> AsyncIterator[Cluster]:
    made = Cluster(nodes=1, runtime="oci", image_dir=images, dns_upstreams=(), data_dir=data, **options)
    try:
        await made.start()
    except (RuntimeServiceError, RuntimeUnavailableError) as error:
        refuse(error)
    try:
        yield made
    finally:
        await made.stop()


async def create(cluster: Cluster, kind: str, name: str, spec: dict) -> None:
    manifest = {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, "spec": spec}
    await cluster.client.create_from_manifest(json.dumps(manifest))


async def run_pod(cluster: Cluster, image: str, volumes: dict, container: dict | None = None, **spec) -> Pod:
    """Each volume is mounted at its name."""
    mounts = [{"name": name, "mountPath": f"/{name}"} for name in volumes]
    spec |= {
        "terminationGracePeriodSeconds": 0,
        "containers": [{"name": "main", "image": image, "volumeMounts": mounts, **(container or {})}],
        "volumes": [{"name": name, **source} for name, source in volumes.items()],
    }
    await create(cluster, "Pod", "web", spec)
    return await cluster.client.wait_for(Pod, "web", is_pod_ready, timeout=60)


def node_of(cluster: Cluster) -> ContainerNode:
    node = cluster.nodes["node-0"]
    assert isinstance(node, ContainerNode)
    return node


async def shell(cluster: Cluster, pod: Pod, script: str) -> str:
    runtime = node_of(cluster).machine.runtime
    (container,) = (await runtime.pod_status(pod.metadata.uid)).containers
    answer = await runtime.exec_sync(container.id, ("sh", "-ec", script), 60)
    assert answer.exit_code == 0, answer.stderr
    return answer.stdout.decode()


async def until(holds: Callable[[], object]) -> None:
    async with asyncio.timeout(60):
        while not holds():  # noqa: ASYNC110  # files have no events
            await asyncio.sleep(0.02)


def files_with(folder: Path, *texts: str) -> list[Path]:
    found = []
    for place, _, names in os.walk(folder):
        for path in (Path(place, name) for name in names):
            with suppress(OSError):  # it has gone, or is a namespace
                if stat.S_ISREG(path.lstat().st_mode) and any(
                    each.encode() in path.read_bytes() for each in texts
                ):
                    found.append(path)
    return found


async def test_pvcs_are_kept_in_the_data_directory_and_fs_group_spares_the_host(
    image: str, images: Path, tmp_path: Path
) -> None:
    if os.geteuid() != 0:
        refuse("only root can give files to other groups")
    data = tmp_path / "data"
    everywhere = {"matchExpressions": [{"key": "kubernetes.io/os", "operator": "Exists"}]}
    async with kept(images, data) as cluster:
        for name, kind in {"host": "hostPath", "local": "local", "seen": "local"}.items():
            (tmp_path / name).mkdir()
            (tmp_path / name / "key").touch(0o600)
            volume = {
                kind: {"path": str(tmp_path / name)},
                "capacity": {"storage": "1Mi"},
                "accessModes": CLAIM["accessModes"],
                "nodeAffinity": {"required": {"nodeSelectorTerms": [everywhere]}},
            }
            await create(cluster, "PersistentVolume", name, volume)
            await create(
                cluster, "PersistentVolumeClaim", name, CLAIM | {"volumeName": name, "storageClassName": ""}
            )
        for name in ("deleted", "retained"):
            await create(cluster, "PersistentVolumeClaim", name, CLAIM)
        claims = {
            name: {"persistentVolumeClaim": {"claimName": name, "readOnly": name == "seen"}}
            for name in ("host", "local", "seen", "deleted", "retained")
        }
        pod = await run_pod(cluster, image, claims, securityContext={"runAsUser": 1000, "fsGroup": 2000})
        keys = {name: (tmp_path / name / "key").stat() for name in ("host", "local", "seen")}
        found = {name: (each.st_gid, stat.S_IMODE(each.st_mode)) for name, each in keys.items()}
        assert found == {"host": (0, 0o600), "local": (2000, 0o660), "seen": (0, 0o600)}

        await shell(cluster, pod, "touch /deleted/one /retained/two")
        (one,), (two,) = data.rglob("one"), data.rglob("two")
        assert stat.S_IMODE(one.parents[1].stat().st_mode) == 0o700
        client = cluster.client
        name = (await client.get(PersistentVolumeClaim, "retained")).spec.volume_name
        retained = await client.patch(
            PersistentVolume, name, {"spec": {"persistentVolumeReclaimPolicy": "Retain"}}
        )
        assert not await asyncio.to_thread(Path(retained.spec.host_path.path).exists)
        await client.delete(Pod, "web")
        await client.delete(PersistentVolumeClaim, "retained")
        await client.wait_for(
            PersistentVolume, name, lambda each: each.status.phase == "Released", timeout=60
        )
        await client.delete(PersistentVolume, name)
        await client.delete(PersistentVolumeClaim, "deleted")
        await until(lambda: not one.parent.exists())
    assert two.exists()


async def test_secrets_never_reach_the_disk_and_a_pod_leaves_nothing_open(
    image: str, images: Path, tmp_path: Path
) -> None:
    first, second = secrets.token_hex(), secrets.token_hex()
    async with kept(images, tmp_path) as cluster:
        client, node, nodes = cluster.client, node_of(cluster), tmp_path / "nodes"
        await client.create(Secret(metadata=ObjectMeta(name="key"), data={"key": first.encode()}))
        container = {
            "command": ["sh", "-c", "echo hello; httpd -f -p 80 -h /etc", "$(KEY)"],
            "env": [{"name": "KEY", "valueFrom": {"secretKeyRef": {"name": "key", "key": "key"}}}],
            "readinessProbe": {"tcpSocket": {"port": 80}, "periodSeconds": 1},
        }
        volumes = {
            "plain": {"secret": {"secretName": "key"}},
            "joined": {"projected": {"sources": [{"secret": {"name": "key"}}]}},
        }
        pod = await run_pod(cluster, image, volumes, container)
        assert await shell(cluster, pod, "cat /plain/key /joined/key; echo $KEY") == f"{first * 3}\n"
        assert await shell(cluster, pod, "stat -f -c %T /plain /joined") == "tmpfs\ntmpfs\n"
        token = await shell(cluster, pod, "cat /var/run/secrets/kubernetes.io/serviceaccount/token")
        await client.patch(Secret, "key", {"stringData": {"key": second}})
        await shell(cluster, pod, f"until grep -q {second} /plain/key; do sleep 0.05; done")
        command = asyncio.ensure_future(shell(cluster, pod, "until [ -e /dev/shm/go ]; do sleep 0.05; done"))
        await until(lambda: list(nodes.glob("*/machine/containers/*/exec-*/pid")))
        assert files_with(nodes, first, second, token) == []
        await shell(cluster, pod, "touch /dev/shm/go")
        await command

        assert node.server is not None
        address = await node.server.resolve_pod_port_address("default", "web", 80)
        memory = node.machine.machine.to_host_path("/run")
        assert files_with(memory, first)
        await client.delete(Pod, "web")
        await until(lambda: not list(nodes.glob("*/pods/*")) and not list(nodes.glob("*/logs/*")))
        assert files_with(memory, first, second, token) == []
        with pytest.raises(ConnectionRefusedError):
            await asyncio.open_connection(*address)


async def test_secrets_that_an_earlier_version_wrote_to_the_disk_are_removed(
    image: str, images: Path, tmp_path: Path
) -> None:
    async with kept(images, tmp_path) as cluster:
        client = cluster.client
        await client.create(Secret(metadata=ObjectMeta(name="key"), data={"key": b"text"}))
        volumes = {"key": {"secret": {"secretName": "key"}}, "scratch": {"emptyDir": {}}}
        running = await run_pod(cluster, image, volumes)
        once = {"name": "main", "image": image, "command": ["true"]}
        named = [{"name": name, **source} for name, source in volumes.items()]
        await create(
            cluster, "Pod", "once", {"restartPolicy": "Never", "containers": [once], "volumes": named}
        )
        ended = await client.wait_for(Pod, "once", lambda pod: pod.status.phase == "Succeeded", timeout=60)
    folders = [tmp_path / "nodes/node-0/pods" / pod.metadata.uid / "volumes" for pod in (running, ended)]
    for folder in folders:
        for name in volumes:
            (folder / name).mkdir(parents=True, exist_ok=True)
            (folder / name / "file").touch()
    async with kept(images, tmp_path):
        await until(lambda: not any((folder / "key").exists() for folder in folders))
    assert all((folder / "scratch/file").exists() for folder in folders)


@pytest.mark.parametrize("context", [{"runAsUser": 1234}, {"runAsUser": 1234, "fsGroup": 2000}], ids=str)
async def test_every_user_of_a_pod_can_use_its_volumes(
    image: str, images: Path, tmp_path: Path, context: dict
) -> None:
    """``tests/cri/test_ordinary_user.py`` runs this on a node without root too."""
    async with kept(images, tmp_path) as cluster:
        await cluster.client.create(Secret(metadata=ObjectMeta(name="key"), data={"key": b"text"}))
        await create(cluster, "PersistentVolumeClaim", "data", CLAIM)
        volumes = {
            "key": {"secret": {"secretName": "key", "defaultMode": 0o400 if "fsGroup" in context else 0o644}},
            "scratch": {"emptyDir": {}},
            "data": {"persistentVolumeClaim": {"claimName": "data"}},
        }
        pod = await run_pod(cluster, image, volumes, securityContext=context)
        assert await shell(cluster, pod, "cat /var/run/secrets/kubernetes.io/serviceaccount/token")
        script = (
            "umask 077; touch /scratch/file; mkdir /data/private; cp /key/key /data/private; cat /data/*/key"
        )
        assert await shell(cluster, pod, script) == "text"
        (private,) = (tmp_path / "nodes/persistent_volumes").glob("*/private")
        await cluster.client.delete(Pod, "web")
        await cluster.client.delete(PersistentVolumeClaim, "data")
        await until(lambda: not private.parent.exists())

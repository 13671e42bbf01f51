"""The kubelet's rules for the volumes, variables and devices of real pods."""

import asyncio
import os
import sys
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path

import pytest

if sys.platform != "linux":
    pytest.skip("real nodes need Linux", allow_module_level=True)

from kube import Cluster
from kube.api.helpers.pods import is_pod_ready
from kube.api.types.core_v1 import ConfigMap, Node, Pod
from kube.kubelet.volumes import expansion
from kube.why.answer import why
from tests.actors.node.container_node.conftest import log
from tests.actors.node.container_node.test_host import CLAIM, create, kept, node_of, run_pod, until
from tests.actors.node.container_node.test_host import shell as run_in_pod
from tests.cri.gate import refuse

APP = """
{apiVersion: v1, kind: Secret, metadata: {name: key}, data: {KEY: a//peg==}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}, data: {color: red}, binaryData: {BINARY: eA==}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: needed}, data: {file: stays}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: extra}, data: {file: goes}}
---
apiVersion: v1
kind: Pod
metadata: {name: app}
spec:
  restartPolicy: OnFailure
  terminationGracePeriodSeconds: 0
  resources: {limits: {memory: 128Mi}}
  volumes:
  - {name: settings, configMap: {name: settings}}
  - {name: needed, configMap: {name: needed, items: [{key: file, path: ./a//file}]}}
  - {name: extra, configMap: {name: extra, optional: true}}
  - {name: scratch, emptyDir: {medium: Memory, sizeLimit: 1Gi}}
  - {name: raw, persistentVolumeClaim: {claimName: raw}}
  initContainers:
  - name: first
    image: IMAGE
    command: [sh, -c, "echo \\"WORD='from a file'\\" >/scratch/env"]
    volumeMounts: [{name: scratch, mountPath: /scratch}]
  containers:
  - name: main
    image: IMAGE
    command: [sh, -c, 'cat /color; grep -q blue /color || exec sleep 1000']
    envFrom: [{secretRef: {name: key}}, {configMapRef: {name: settings}}]
    env:
    - {name: WORD, valueFrom: {fileKeyRef: {volumeName: scratch, path: env, key: WORD}}}
    - {name: OTHER, valueFrom: {fileKeyRef: {volumeName: scratch, path: env, key: OTHER, optional: true}}}
    volumeDevices: [{name: raw, devicePath: /dev/raw}]
    volumeMounts:
    - {name: settings, mountPath: /color, subPath: color}
    - {name: settings, mountPath: settings}
    - {name: scratch, mountPath: /settings/scratch}
    - {name: needed, mountPath: /needed}
    - {name: extra, mountPath: /extra}
"""
EVERYWHERE = {
    "nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/os", "operator": "Exists"}]}]
}


async def says(ask: Callable[[], Awaitable[object]], words: str) -> None:
    """Wait until an answer has these words."""
    async with asyncio.timeout(60):
        while words not in str(await ask()):  # noqa: ASYNC110  # it polls
            await asyncio.sleep(0.05)


async def warns(cluster: Cluster, pod: str, reason: str, words: str) -> None:
    async def messages() -> str:
        return "\n".join(
            each.message for each in await cluster.client.events(Pod, pod) if each.reason == reason
        )

    await says(messages, words)


async def bound_claim(cluster: Cluster, name: str, source: dict, mode: str = "Filesystem") -> None:
    volume = {"capacity": {"storage": "1Mi"}, "accessModes": CLAIM["accessModes"], "volumeMode": mode}
    await create(
        cluster, "PersistentVolume", name, volume | source | {"nodeAffinity": {"required": EVERYWHERE}}
    )
    claim = CLAIM | {"volumeName": name, "storageClassName": "", "volumeMode": mode}
    await create(cluster, "PersistentVolumeClaim", name, claim)
    await cluster.client.wait_for("pvc", name, lambda each: each.status.phase == "Bound", timeout=60)


async def test_a_pod_runs_from_its_env_vars_to_its_log_after_a_clean_stop(
    image: str, images: Path, tmp_path: Path
) -> None:
    async with kept(images, tmp_path) as cluster:
        client, runtime = cluster.client, node_of(cluster).machine.runtime

        async def shell(script: str) -> bytes:
            main = (await runtime.pod_status(pod.metadata.uid)).find_container_status("main")
            answer = await runtime.exec_sync(main.id, ("sh", "-ec", script), 60)
            assert answer.exit_code == 0, answer.stderr
            return answer.stdout

        await bound_claim(cluster, "raw", {"local": {"path": "/dev/zero"}}, "Block")
        await client.create_from_manifest(APP.replace("IMAGE", image))
        pod = await client.wait_for(Pod, "app", is_pod_ready, timeout=60)
        assert (
            await shell('echo "$KEY,$WORD,${OTHER-unset},${BINARY-unset}"')
            == b"k\xff\xe9z,from a file,unset,unset\n"
        )
        await shell("until grep -q ^sleep /proc/1/cmdline; do sleep 0.05; done")
        assert b"KEY=k\xff\xe9z" in (await shell("cat /proc/1/environ")).split(b"\0")
        assert await shell("head -c 2 /dev/raw") == b"\0\0"
        assert b"size=131072k" in await shell("grep /settings/scratch /proc/mounts")
        assert await shell("stat -c %a /settings/scratch") == b"1777\n"

        await client.delete(ConfigMap, "needed")
        await client.patch(ConfigMap, "settings", {"data": {"color": "blue"}})
        await warns(cluster, "app", "FailedMount", 'configmap "needed" not found')
        await client.delete(ConfigMap, "extra")
        await shell("until grep -q blue /settings/color && [ ! -e /extra/file ]; do sleep 0.05; done")
        assert await shell("cat /color /needed/a/file") == b"redstays"

        await runtime.stop_container(
            (await runtime.pod_status(pod.metadata.uid)).find_container_status("main").id, 0
        )
        ended = await client.wait_for(Pod, "app", lambda each: each.status.phase == "Succeeded", timeout=60)
    assert not list((images / "holds").glob(f"{ended.status.container_statuses[0].container_id[6:]}*"))
    async with kept(images, tmp_path) as cluster:
        await says(partial(node_of(cluster).server.get_endpoint_content, "/pods", {}), pod.metadata.uid)
        assert await log(cluster, "app") == "blue"
        await cluster.client.delete(Pod, "app")
        await until(lambda: not list(tmp_path.glob("nodes/node-0/machine/*/*/record.json")))


DEVICES = """
{apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: {name: gpu}, spec: {}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: gpu}
spec:
  driver: gpu.example.com
  nodeName: node-0
  pool: {name: node-0, generation: 1, resourceSliceCount: 1}
  devices: [{name: first}]
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: gpu}
spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: gpu}}]}}
"""


async def test_a_pod_does_not_run_without_what_it_needs_and_says_why(cluster: Cluster, image: str) -> None:
    client = cluster.client
    await client.create_from_manifest(DEVICES)
    await bound_claim(cluster, "disk", {"csi": {"driver": "disks.example.com", "volumeHandle": "1"}})
    counted = {"example.com/counted": "1"}
    await client.patch(
        Node, "node-0", {"status": {"capacity": counted, "allocatable": counted}}, subresource="status"
    )
    await client.create_from_manifest(
        "{apiVersion: v1, kind: Secret, metadata: {name: zero}, data: {KEY: YQBi}}"
    )

    async def start(name: str, container: dict, **spec: object) -> None:
        main = {"name": "main", "image": image, **container}
        first = [{"name": "first", "image": image}] if "volumes" in spec else []
        await create(cluster, "Pod", name, {"initContainers": first, "containers": [main], **spec})

    mounts = {"volumeMounts": [{"name": "data", "mountPath": "/data"}]}
    await start("dra", {}, resourceClaims=[{"name": "gpu", "resourceClaimName": "gpu"}])
    await start("plugin", {"resources": {"limits": {"example.com/gpu": "1"}}}, nodeName="node-0")
    await start("inline", mounts, volumes=[{"name": "data", "csi": {"driver": "keys.example.com"}}])
    await start("claim", mounts, volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "disk"}}])
    await start("zero", {"envFrom": [{"secretRef": {"name": "zero"}}]})
    await start("counted", {"resources": {"limits": counted}})
    for name, reason, words in (
        ("dra", "FailedPrepareDynamicResources", "DRA driver gpu.example.com is not registered"),
        ("plugin", "FailedCreatePodSandBox", "unregistered device example.com/gpu"),
        ("inline", "FailedMount", "driver name keys.example.com not found"),
        ("claim", "FailedMount", "driver name disks.example.com not found"),
        ("zero", "Failed", "the environment variable KEY contains a null byte"),
    ):
        await warns(cluster, name, reason, words)
        await says(partial(why, client, name, namespace="default", decide=False), words)
        pod = await client.wait_for(Pod, name, lambda each: bool(each.status.container_statuses), timeout=60)
        statuses = (*pod.status.init_container_statuses, *pod.status.container_statuses)
        assert all(each.state.waiting is not None for each in statuses)
    await client.wait_for(Pod, "counted", is_pod_ready, timeout=60)


async def test_fs_group_reaches_local_volumes_behind_symlinks_and_in_the_nodes_own_mounts(
    cluster: Cluster, image: str, tmp_path: Path
) -> None:
    if os.geteuid() != 0:
        refuse("only root can give files to other groups")
    paths = {"linked": f"{tmp_path}/link", "mounted": f"{tmp_path}/mount", "unshared": "/run/disk"}
    script = "mkdir target mount /run/disk; ln -s $PWD/target link; mount -t tmpfs -o mode=755 tmpfs mount"
    await node_of(cluster).machine.machine.run("sh", "-ec", script, cwd=tmp_path)
    for name, path in paths.items():
        await bound_claim(cluster, name, {"local": {"path": path}})
    claims = {name: {"persistentVolumeClaim": {"claimName": name}} for name in paths}
    pod = await run_pod(cluster, image, claims, securityContext={"runAsUser": 1000, "fsGroup": 2000})
    assert (await run_in_pod(cluster, pod, "stat -c %g /linked /mounted /unshared")).split() == ["2000"] * 3


async def test_the_node_completes_the_expansion_of_a_local_volume(
    cluster: Cluster, image: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(expansion, "CHECK_INTERVAL_SECONDS", 0.1)
    client = cluster.client
    await bound_claim(cluster, "data", {"local": {"path": str(tmp_path)}})
    await run_pod(cluster, image, {"data": {"persistentVolumeClaim": {"claimName": "data"}}})
    pending = {
        "allocatedResourceStatuses": {"storage": "NodeResizePending"},
        "conditions": [{"type": "FileSystemResizePending", "status": "True"}],
    }
    await client.patch("pvc", "data", {"status": pending}, subresource="status")
    await client.patch("pv", "data", {"spec": {"capacity": {"storage": "2Mi"}}})
    claim = await client.wait_for(
        "pvc", "data", lambda each: each.status.capacity == {"storage": "2Mi"}, timeout=60
    )
    assert not claim.status.allocated_resource_statuses
    assert "FileSystemResizePending" not in [each.type for each in claim.status.conditions]
    await warns(cluster, "web", "FileSystemResizeSuccessful", 'succeeded for volume "data"')

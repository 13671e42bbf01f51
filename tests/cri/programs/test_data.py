"""The files and logs of pods with programs last as long as they do on a real node."""

import asyncio
import errno
import shutil
from pathlib import Path

import pytest

from kube import ApiError, Cluster
from tests.cri.programs.workloads import build_pod, idle, wait_for_message
from tests.store.waiting import until

CLAIM = """{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data},
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}"""
MOUNTS = [{"name": "data", "mountPath": "/data"}]


async def count_runs(pod):
    folder = pod.path("/data")
    (folder / pod.name).touch()
    pod.log(f"{len(list(folder.iterdir()))} {folder}")


async def run_counter(cluster, name):
    spec = {
        "restartPolicy": "Never",
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}],
    }
    await cluster.client.apply(build_pod(name, spec=spec, volumeMounts=MOUNTS))
    await cluster.client.wait_for("pod", name, "Succeeded")
    count, folder = (await cluster.client.logs(name)).strip().split(" ", 1)
    await cluster.client.delete("pod", name)
    await cluster.client.wait_for_deletion("pod", name)
    return int(count), Path(folder)


async def test_the_files_of_a_claim_last_until_its_volume_is_deleted(tmp_path):
    settings = {"data_dir": tmp_path, "programs": {"web": count_runs}, "manifests": CLAIM}
    async with Cluster(**settings) as cluster:
        _, folder = await run_counter(cluster, "a")
        assert await run_counter(cluster, "b") == (2, folder)
    async with Cluster(**settings) as cluster:
        assert await run_counter(cluster, "c") == (3, folder)
    async with Cluster(**settings) as cluster:
        await cluster.client.delete("pvc/data")
        await until(lambda: not folder.exists(), pause=0.01)


async def test_a_volume_cannot_name_a_directory_of_the_host(tmp_path):
    spec = {"storageClassName": "standard", "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}}
    spec["hostPath"] = {"path": str(tmp_path)}
    volume = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "own"}, "spec": spec}
    async with Cluster(programs={"web": count_runs}, manifests=[volume, CLAIM]) as cluster:
        await cluster.client.wait_for("pv/own", "Available")
        _, folder = await run_counter(cluster, "a")
        assert await run_counter(cluster, "b") == (2, folder)
        events = await cluster.client.list("events", field_selector="reason=UnsupportedByProgram")
        assert "replaces the storage of the PersistentVolume own" in events[0].message
    assert not list(tmp_path.iterdir())
    assert not folder.exists()


async def test_the_log_of_a_finished_pod_survives_a_restart_but_not_the_pod(tmp_path):
    async def greet(pod):
        pod.log("one\ntwo")

    pod = build_pod(spec={"restartPolicy": "Never"})
    settings = {"data_dir": tmp_path, "programs": {"web": greet}, "manifests": pod}
    async with Cluster(**settings) as cluster:
        await cluster.client.wait_for("pod/web", "Succeeded")
        assert not list(tmp_path.rglob("token"))
    async with Cluster(**settings) as cluster:
        assert await cluster.client.logs("web") == "one\ntwo\n"
        await cluster.client.delete("pod/web")
        await until(lambda: not list(tmp_path.glob("nodes/program_pods/*")), pause=0.01)


async def test_config_maps_are_mounted_and_updated_without_symlinks(monkeypatch):
    def refuse(*_):
        raise OSError(errno.EINVAL, "A required privilege is not held by the client")

    async def share(pod):
        pods.put_nowait(pod)
        await idle(pod)

    monkeypatch.setattr(Path, "symlink_to", refuse)
    pods = asyncio.Queue()
    config = "{apiVersion: v1, kind: ConfigMap, metadata: {name: config}, data: {a: old, b: gone}}"
    mounts = [*MOUNTS, {"name": "data", "mountPath": "/etc/a.txt", "subPath": "a"}]
    spec = {"volumes": [{"name": "data", "configMap": {"name": "config"}}]}
    async with Cluster(
        programs={"web": share}, manifests=[config, build_pod(spec=spec, volumeMounts=mounts)]
    ) as cluster:
        pod = await pods.get()
        await cluster.client.patch("configmap/config", {"data": {"a": "new", "b": None}})
        await until(lambda: pod.path("/data/a").read_text() == "new")
        assert not pod.path("/data/b").exists()
        assert pod.path("/etc/a.txt").read_text() == "old"


async def test_a_restart_warns_if_the_files_of_claims_are_gone(tmp_path, caplog):
    pod = build_pod(
        spec={"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]},
        volumeMounts=MOUNTS,
    )
    settings = {"data_dir": tmp_path, "programs": {"web": idle}, "manifests": [CLAIM, pod]}
    async with Cluster(**settings) as cluster:
        await cluster.client.wait_for("pod/web")
    assert "are missing" not in caplog.text
    shutil.rmtree(tmp_path / "nodes")
    async with Cluster(**settings):
        assert "are missing" in caplog.text


async def test_a_start_without_programs_names_each_lost_volume_and_stray_directory(tmp_path, caplog):
    simulated = build_pod(
        image="other",
        spec={"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "unused"}}]},
        volumeMounts=MOUNTS,
    )
    manifests = [CLAIM, CLAIM.replace("name: data", "name: unused"), simulated]
    async with Cluster(data_dir=tmp_path, programs={"web": count_runs}, manifests=manifests) as cluster:
        await cluster.client.wait_for("pod/web")
        _, folder = await run_counter(cluster, "a")
        volume = (await cluster.client.get("pvc/data")).spec.volume_name
    stray = folder.rename(folder.with_name("static-stray"))
    async with Cluster(data_dir=tmp_path):
        assert caplog.text.count("are missing") == 1
        assert f"PersistentVolume {volume} are missing" in caplog.text
        assert stray.name in caplog.text
    stray.rename(folder)
    caplog.clear()
    async with Cluster(data_dir=tmp_path):
        assert "PersistentVolume" not in caplog.text


async def test_the_log_of_a_restored_pod_without_its_volume_says_that_it_waits(tmp_path):
    spec = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}
    settings = {"data_dir": tmp_path, "programs": {"web": idle}}
    async with Cluster(**settings, manifests=[CLAIM, build_pod(spec=spec, volumeMounts=MOUNTS)]) as cluster:
        await cluster.client.wait_for("pod/web")
    (tmp_path / "nodes").rename(tmp_path / "lost")
    async with Cluster(**settings) as cluster:
        await wait_for_message(cluster.client, "web", "missing")
        with pytest.raises(ApiError, match="is waiting to start: ContainerCreating"):
            await cluster.client.logs("web")

"""Snapshots and backups have the files of volumes, and a copy is treated like a restart."""

import asyncio
import io
import shutil
import tarfile

import pytest
from click.testing import CliRunner
from msgspec.structs import replace

from kube import ApiError, Cluster, ConfigurationError, Snapshot
from kube.cli.data import data
from kube.snapshots import tar
from tests.cri.programs.workloads import build_deployment, build_pod, wait_for_message, wait_for_reason
from tests.store.servers import free_port

SECONDS = 120
CLAIM = """{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data},
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}"""
NOTE = "{apiVersion: v1, kind: ConfigMap, metadata: {name: note}}"


async def add_row(pod):
    with pod.path("/data/rows").open("a") as rows:
        rows.write(f"{pod.name} ")
    pod.log(pod.path("/data/rows").read_text())


def build_writer(name):
    spec = {
        "restartPolicy": "Never",
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}],
    }
    return build_pod(name, spec=spec, volumeMounts=[{"name": "data", "mountPath": "/data"}])


async def write_row(cluster, name):
    await cluster.client.apply([CLAIM, build_writer(name)])
    await cluster.client.wait_for("pod", name, "Succeeded", timeout=SECONDS)
    return (await cluster.client.logs(name)).split()


async def run_command(*words, exit_code=0):
    result = await asyncio.to_thread(CliRunner().invoke, data, [str(each) for each in words])
    assert result.exit_code == exit_code, result.output
    return result.output


async def test_a_backup_has_the_volumes_the_logs_and_the_applications_keys(tmp_path):
    old, new, file = tmp_path / "old", tmp_path / "new", tmp_path / "backup"
    settings = {"programs": {"web": add_row}, "service_cluster_ip_range": "10.7.0.0/16"}
    async with Cluster(data_dir=old, replicas=3, **settings) as cluster:
        await write_row(cluster, "a")
        await cluster.store.put(b"/results/a", b"42")
        assert "in use" in await run_command("save", file, "--data-dir", old, exit_code=1)
        assert "in use" in await run_command("delete", "--data-dir", old, exit_code=1)
    await run_command("save", file, "--data-dir", old)
    assert file.read_bytes().startswith(b"kube-actors snapshot 2\n")
    await run_command("delete", "--data-dir", old)
    assert not old.exists()
    await run_command("restore", file, "--data-dir", new)
    with pytest.raises(ConfigurationError, match=r"pass 10\.7\.0\.0/16"):
        await Cluster(data_dir=new).start()
    async with Cluster(data_dir=new, replicas=3, **settings) as cluster:
        assert await cluster.client.logs("a") == "a \n"
        assert (await cluster.store.range(b"/results/a")).kvs[0].value == b"42"
        assert await write_row(cluster, "b") == ["a", "b"]
    async with Cluster(snapshot=file, programs={"web": add_row}) as copy:
        assert await write_row(copy, "c") == ["a", "c"]


async def test_the_files_of_a_containers_user_are_saved_deleted_and_restored(tmp_path, real_node):
    async def run_script(cluster, name, script):
        pod = build_writer(name)
        user = ["setpriv", "--reuid", "999", "--regid", "998", "--clear-groups"]
        pod["spec"]["containers"][0]["command"] = [*user, "sh", "-ec", script]
        await cluster.client.apply([CLAIM, pod])
        await cluster.client.wait_for("pod", name, "Succeeded", timeout=SECONDS)
        return await cluster.client.logs(name)

    old, new, file = tmp_path / "old", tmp_path / "new", tmp_path / "backup"
    programs = {"web": "host-image"}
    describe = "cd /data; stat -c '%n %u:%g %a %h' tables tables/users; readlink link; cat tables/users"
    create = "mkdir -m 700 /data/tables; cd /data; echo ada >tables/users; ln tables/users b; ln -s /etc link"
    async with Cluster(data_dir=old, programs=programs) as cluster:
        original = await run_script(cluster, "a", f"{create}; {describe}")
        snapshot = await cluster.snapshot()
    assert "tables 999:998 700" in original
    await run_command("save", file, "--data-dir", old)
    await run_command("delete", "--data-dir", old)
    assert not old.exists()
    await run_command("restore", file, "--data-dir", new)
    for settings in ({"data_dir": new}, {"snapshot": snapshot}):
        async with Cluster(programs=programs, **settings) as cluster:
            assert await run_script(cluster, "b", describe) == original
            if "data_dir" in settings:
                assert await cluster.client.logs("a") == original
    await run_command("delete", "--data-dir", new)


async def test_no_restore_of_a_backup_sets_a_clients_revision_back(tmp_path):
    directory, file = tmp_path / "data", tmp_path / "backup"
    async with Cluster(data_dir=directory):
        pass
    await run_command("save", file, "--data-dir", directory)
    seen = 0
    for _ in range(3):
        async with Cluster(data_dir=directory) as cluster:
            assert await cluster.store.current_revision() > seen
            if seen:
                with pytest.raises(ApiError, match="too old"):
                    async with cluster.client.watch("configmaps", resource_version=str(seen)) as events:
                        await anext(events)
            seen = int((await cluster.client.apply(NOTE))[0].metadata.resource_version)
        await run_command("delete", "--data-dir", directory)
        await run_command("restore", file, "--data-dir", directory)
    async with Cluster(snapshot=file, listen=("127.0.0.1", free_port())) as copy:
        assert await copy.store.current_revision() > seen


async def test_a_damaged_backup_leaves_nothing_and_only_a_clusters_files_are_deleted(tmp_path):
    directory, file = tmp_path / "data", tmp_path / "backup"
    async with Cluster(data_dir=directory, programs={"web": add_row}) as cluster:
        await write_row(cluster, "a")
    await run_command("save", file, "--data-dir", directory)
    file.write_bytes(file.read_bytes()[:-5])
    assert "damaged" in await run_command("restore", file, "--data-dir", tmp_path / "new", exit_code=1)
    assert not (tmp_path / "new").exists()
    assert "not a cluster's" in await run_command("delete", "--data-dir", tmp_path, exit_code=1)
    (directory / "notes.txt").touch()
    await run_command("delete", "--data-dir", directory)
    assert [each.name for each in directory.iterdir()] == ["notes.txt"]


async def test_a_backup_is_not_saved_where_it_would_be_deleted_with_the_data(tmp_path):
    async with Cluster(data_dir=tmp_path, programs={"web": add_row}) as cluster:
        await write_row(cluster, "a")
    for name, cause in (("nodes/backup", "would be deleted"), ("missing/backup", "create it first")):
        assert cause in await run_command("save", tmp_path / name, "--data-dir", tmp_path, exit_code=1)


async def test_each_copy_has_its_own_files_and_never_starts_without_them():
    programs = {"web": add_row}
    async with Cluster(programs=programs) as cluster:
        assert bytes(await cluster.snapshot()).startswith(b"kube-actors snapshot 1\n")
        await write_row(cluster, "a")
        snapshot = await cluster.snapshot()
        shutil.rmtree(cluster.node_machines.find_volumes_folder())
        await cluster.client.apply(build_writer("late"))
        await wait_for_message(cluster.client, "late", "are missing")
    for name in ("b", "c"):
        async with Cluster(snapshot=snapshot, programs=programs) as copy:
            assert await write_row(copy, name) == ["a", name]
    async with Cluster(snapshot=Snapshot(replace(snapshot.contents, files=b"")), programs=programs) as copy:
        await copy.client.apply(build_writer("d"))
        await wait_for_message(copy.client, "d", "are missing")


async def test_the_pod_of_a_copy_is_ready_only_while_its_program_runs():
    running = []

    async def serve(pod):
        running.append(pod.name)
        await asyncio.Event().wait()

    async with Cluster(programs={"web": serve}, manifests=build_deployment(2)) as cluster:
        await cluster.client.wait_for("deployment/web", timeout=SECONDS)
        snapshot = await cluster.snapshot()
    names = sorted(running)
    running.clear()
    async with Cluster(snapshot=snapshot) as copy:
        assert not (await copy.client.get("deployment/web")).status.ready_replicas
        for name in names:
            await wait_for_reason(copy.client, "MissingProgram", name)
        await copy.set_program("web", serve)
        await copy.client.wait_for("deployment/web", timeout=SECONDS)
        assert sorted(running) == names


@pytest.mark.parametrize("kind", [tarfile.REGTYPE, tarfile.LNKTYPE])
def test_an_archive_cannot_reach_a_file_outside_of_its_directory(tmp_path, kind):
    (tmp_path / "decoy").write_text("kept")
    (tmp_path / "root").mkdir()
    member = tarfile.TarInfo("../decoy" if kind == tarfile.REGTYPE else "link")
    member.type, member.linkname = kind, "../decoy"
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:gz") as archive:
        archive.addfile(member)
    with pytest.raises(ValueError, match="outside"):
        tar.unpack(tmp_path / "root", "", io.BytesIO(packed.getvalue()))
    assert (tmp_path / "decoy").read_text() == "kept"

"""What a shell sees in its volumes. ``test_ordinary_user`` runs these without root too."""

# ruff: noqa: ASYNC240  # the tests look at local files while their cluster runs

import os
import shutil
import sys
from pathlib import Path
from subprocess import PIPE
from tempfile import TemporaryDirectory
from uuid import uuid4

import pytest

from kube import Cluster, ImageRule
from kube.base.process.child import start_process
from kube.cri.interface import ContainerConfig, Mount, RuntimeServiceError
from kube.cri.programs.processes import mount_namespaces
from kube.cri.programs.processes.api_access import build_launcher_prefix
from kube.cri.programs.processes.mount_plan import MountPlan
from tests.cri.programs.workloads import build_pod, wait_for_message
from tests.platforms import needs

pytestmark = [pytest.mark.long, needs.namespaces]

SECONDS = 300
OBJECTS = """
{apiVersion: v1, kind: ConfigMap, metadata: {name: words}, data: {a: one, b: two, run: "#!/bin/sh\\necho $0"}}
---
{apiVersion: v1, kind: Secret, metadata: {name: words}, stringData: {a: hidden}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data},
 spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}
"""
VOLUMES = [
    {"name": "config", "configMap": {"name": "words", "defaultMode": 0o755}},
    {"name": "secret", "secret": {"secretName": "words"}},
    {"name": "empty", "emptyDir": {}},
    {"name": "claim", "persistentVolumeClaim": {"claimName": "data"}},
]
MOUNTS = [
    {"name": "secret", "mountPath": "/etc/kube-test/inner"},
    {"name": "config", "mountPath": "/etc/kube-test"},
    {"name": "config", "mountPath": "/kube-test/a file", "subPath": "a"},
    {"name": "empty", "mountPath": "/kube-test/empty"},
    {"name": "config", "mountPath": "/kube-test/empty/b", "subPath": "b"},
    {"name": "empty", "mountPath": "/kube-test/locked", "readOnly": True},
    {"name": "empty", "mountPath": "/var/run/kube-test", "subPath": "part"},
    {"name": "claim", "mountPath": "/var/lib/kube-test"},
    {"name": "config", "mountPath": "/kube-app/settings", "subPath": "b"},
]
TABLE = {
    "cat /etc/kube-test/a /etc/kube-test/inner/a": "onehidden",
    "ls /etc/kube-test": "a b inner run",
    "readlink /etc/kube-test/a": "..data/a",
    "stat -Lc %a /etc/kube-test/a /etc/kube-test/inner/a": "755 644",
    "/etc/kube-test/run": "/etc/kube-test/run",
    "cat '/kube-test/a file' /kube-test/empty/b": "onetwo",
    "touch /etc/kube-test/new": "failed",
    "touch '/kube-test/a file'": "failed",
    "touch /kube-test/locked/new": "failed",
    "rm /kube-test/empty/b": "failed",
    "echo x >/var/run/kube-test/f; cat /kube-test/locked/part/f": "x",
    "pwd -P; cat /var/lib/kube-test/jobs/started": "/var/lib/kube-test/jobs /kube-app/main.sh",
    "ls /kube-app; cat /kube-app/settings": "main.sh settings two",
    "echo $DATA": "/var/lib/kube-test",
    "cat /var/run/secrets/kubernetes.io/serviceaccount/namespace": "default",
    "head -c4 /etc/passwd": "root",
}


@pytest.fixture(params=["default", "process"])
def nodes(request, real_node):
    return {} if request.param == "default" else {"runtime": "process", "dns_upstreams": ()}


@pytest.fixture
def project(tmp_path):
    folder = tmp_path / "project"
    folder.mkdir()
    (folder / "main.sh").write_text("#!/bin/sh\necho $0 >started; exec sleep $1")
    (folder / "main.sh").chmod(0o755)
    return folder


def build_manifests(mounts, **container):
    volumes = [each for each in VOLUMES if any(each["name"] == mount["name"] for mount in mounts)]
    spec = {"volumes": volumes, "terminationGracePeriodSeconds": 1, "restartPolicy": "Never"}
    return [OBJECTS, build_pod(volumeMounts=mounts, spec=spec, **container)]


async def run_shell(cluster, script):
    """The script is the shell's input, because the node could rewrite an argument."""
    await cluster.client.wait_for("pod/web", "Ready", timeout=SECONDS)
    result = await cluster.client.exec("web", ["sh"], stdin=f"({script}) || echo failed")
    return " ".join(result.stdout.split())


async def test_a_shell_sees_the_same_on_default_and_real_nodes(nodes, project):
    rule = {
        "hostImage": True,
        "command": "/kube-app/main.sh 600",
        "mounts": {"/kube-app": project},
        "workingDir": "/var/lib/kube-test/jobs",
    }
    probe = {"exec": {"command": ["test", "-s", "started"]}, "periodSeconds": 1, "timeoutSeconds": 60}
    manifests = build_manifests(
        MOUNTS, readinessProbe=probe, env=[{"name": "DATA", "value": "/var/lib/kube-test"}]
    )
    async with Cluster(nodes=1, programs={"web": rule}, manifests=manifests, **nodes) as cluster:
        assert {script: await run_shell(cluster, script) for script in TABLE} == TABLE
        if not nodes:
            await wait_for_message(cluster.client, "web", "/kube-app, where mount points were added")
        await cluster.client.patch("configmap", "words", {"data": {"a": "new"}})
        script = "cd /etc/kube-test; until grep new a; do sleep 0.1; done; cat inner/a '/kube-test/a file'"
        assert await run_shell(cluster, script) == "new hiddenone"
    assert [each.name for each in project.iterdir()] == ["main.sh"]
    assert not any(map(Path.exists, map(Path, ("/etc/kube-test", "/var/lib/kube-test", "/run/kube-test"))))


async def test_a_plain_command_starts_in_a_mount_of_its_rule(nodes, project):
    rule = {
        "command": "./main.sh 0",
        "mounts": {"/kube-app": project},
        "working_dir": "/kube-app",
        "writableMounts": ["/kube-app"],
    }
    async with Cluster(nodes=1, programs={"web": rule}, manifests=build_manifests([]), **nodes) as cluster:
        await cluster.client.wait_for("pod/web", "Succeeded", timeout=SECONDS)
    assert (project / "started").exists()


async def test_volumes_hide_the_hosts_files_and_no_other_write_vanishes(real_node, tmp_path):
    for name in ("cleared", "locked"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "a").write_text("host")
    mounts = [{"name": "config", "mountPath": f"{tmp_path}/{name}"} for name in ("locked", "new")]
    mounts += [
        {"name": "empty", "mountPath": each} for each in (f"{tmp_path}/cleared", "/dev/shm", "/var/run")
    ]
    rule = {"hostImage": True, "command": "sleep 600", "directory": tmp_path}
    async with Cluster(nodes=1, programs={"web": rule}, manifests=build_manifests(mounts)) as cluster:
        assert await run_shell(cluster, "cat locked/a new/a cleared/a") == "oneonefailed"
        script = "rm -f cleared/a; echo x >log; echo y >cleared/b; cat /run/b; echo z >locked/a"
        assert await run_shell(cluster, script) == "y failed"
        script = """test -s $(grep -o '/[^"]*/token"' $KUBECONFIG | tr -d '"')"""
        assert await run_shell(cluster, script) == ""
    files = {
        str(each.relative_to(tmp_path)): each.is_dir() or each.read_text() for each in tmp_path.rglob("*")
    }
    assert files == {"cleared": True, "cleared/a": "host", "locked": True, "locked/a": "host", "log": "x\n"}


async def test_a_plain_command_does_not_start_with_the_hosts_files_at_a_mount_path(real_node, tmp_path):
    sources = {
        "empty": {"emptyDir": {}},
        "given": {"downwardAPI": {}},
        "other": {"nfs": {"server": "a", "path": "/"}},
    }
    for name in sources:
        (tmp_path / name).mkdir()
        (tmp_path / name / "a").touch()
    (tmp_path / "clear.sh").write_text("rm -f empty/a given/a other/a")
    pod = build_pod(
        volumeMounts=[{"name": name, "mountPath": f"{tmp_path}/{name}"} for name in sources],
        spec={"restartPolicy": "Never", "volumes": [{"name": name, **sources[name]} for name in sources]},
    )
    rule = {"command": "sh clear.sh", "directory": tmp_path}
    async with Cluster(nodes=1, programs={"web": rule}, manifests=pod) as cluster:
        await wait_for_message(cluster.client, "web", "where the volume can't be mounted")
    assert len(list(tmp_path.glob("*/a"))) == 3


@pytest.mark.parametrize(
    ("path", "needed"),
    [
        ("/usr", "programs and libraries"),
        ("/proc", "programs and libraries"),
        ("{project}", "the program"),
        ("{root}/shell", "the program"),
        ("{root}/work", "working directory"),
    ],
)
def test_no_volume_hides_what_the_process_needs(path, needed, project, tmp_path):
    for name in ("shell", "work", "volume"):
        (tmp_path / name).mkdir()
    (project / "main.sh").write_text(f"#!{tmp_path}/shell/sh\n")
    rule = ImageRule(image="web", host_image=True, command=[project / "main.sh"], directory=tmp_path / "work")
    mount = Mount(path.format(project=project, root=tmp_path), str(tmp_path / "volume"))
    plan = MountPlan(rule, ContainerConfig("main", "web", "", mounts=(mount,)), "")
    message = " ".join(plan.describe_skipped())
    assert plan.prepare_arguments() == []
    assert needed in message


async def test_a_pod_with_a_volume_below_tmp_writes_to_the_hosts_tmp(real_node):
    path = Path("/tmp", f"kube-test-{uuid4()}")
    manifests = build_manifests([{"name": "config", "mountPath": f"{path}/inner"}], command=["sleep", "600"])
    async with Cluster(nodes=1, host_images=["web"], manifests=manifests) as second:
        async with Cluster(nodes=1, host_images=["web"], manifests=manifests) as first:
            assert await run_shell(first, f"echo x >{path}.ready; cat {path}/inner/a") == "one"
            assert await run_shell(second, f"cat {path}.ready; rm {path}.ready") == "x"
        assert await run_shell(second, f"cat {path}/inner/a") == "one"
        assert not any(path.iterdir())
    assert not path.exists()


async def test_a_link_beside_a_top_level_volume_works_only_if_the_mount_point_can_be_created(real_node):
    with TemporaryDirectory(dir="/tmp") as first, TemporaryDirectory(dir="/var/tmp") as second:
        Path(first, "a").touch()
        path = f"/kube-test-{uuid4()}"
        manifests = build_manifests(
            [{"name": "empty", "mountPath": path}], command=["ln", f"{first}/a", second]
        )
        async with Cluster(nodes=1, host_images=["web"], manifests=manifests) as cluster:
            if os.access("/", os.W_OK) and Path(first).stat().st_dev == Path(second).stat().st_dev:
                await cluster.client.wait_for("pod/web", "Succeeded", timeout=SECONDS)
            elif not os.access("/", os.W_OK):
                await cluster.client.wait_for("pod/web", "Failed", timeout=SECONDS)
                assert "cross-device" in await cluster.client.logs("web")
    assert not Path(path).exists()


async def test_hooks_probes_and_execs_share_the_containers_run_directory(real_node):
    probe = {
        "exec": {"command": ["test", "-e", "/run/kube-test.pid"]},
        "periodSeconds": 1,
        "timeoutSeconds": 60,
    }
    manifests = build_manifests(
        [{"name": "empty", "mountPath": "/run/kube-test"}],
        command=[
            "sh",
            "-c",
            "until cp /run/kube-test.hook /run/kube-test.pid; do sleep 0.1; done; exec sleep 600",
        ],
        lifecycle={"postStart": {"exec": {"command": ["sh", "-c", "echo 1 >/run/kube-test.hook"]}}},
        readinessProbe=probe,
    )
    async with Cluster(nodes=1, host_images=["web"], manifests=manifests) as cluster:
        assert await run_shell(cluster, "cat /run/kube-test.pid") == "1"
        assert not Path("/run/kube-test.pid").exists()


async def test_a_volume_is_mounted_in_a_folder_with_more_files_than_descriptors(real_node, project, tmp_path):
    for number in range(300):
        (project / f"{number}.txt").touch()
    (tmp_path / "shared").write_text("outside")
    (project / "link").symlink_to("../shared")
    rule = ImageRule(image="web", host_image=True, mounts={"/kube-app": project})
    config = ContainerConfig("main", "web", "", mounts=(Mount("/kube-app/config", str(tmp_path)),))
    prefix = build_launcher_prefix(config, tmp_path, MountPlan(rule, config, "").prepare_arguments())
    command = *prefix, "sh", "-c", "cd /kube-app; ls | wc -l; cat link config/shared"
    process = await start_process("sh", "-c", 'ulimit -n 64; exec "$@"', "sh", *command, stdout=PIPE)
    assert (await process.communicate())[0].split() == [b"303", b"outsideoutside"]


async def test_without_namespaces_paths_are_rewritten_and_each_volume_is_named(project, monkeypatch):
    monkeypatch.setattr(mount_namespaces, "build_launcher_command", lambda: ["false"])
    rule = {
        "hostImage": True,
        "command": "/kube-app/main.sh 600",
        "mounts": {"/kube-app": project},
        "workingDir": "/etc/kube-test",
    }
    manifests = build_manifests(MOUNTS[1:3], env=[{"name": "WORD", "value": "/etc/kube-test/a"}])
    async with Cluster(nodes=1, programs={"web": rule}, manifests=manifests) as cluster:
        assert await run_shell(cluster, "cat $WORD b /etc/kube-test/a") == "onetwofailed"
        text = "at /etc/kube-test, /kube-test/a file, /kube-app, because this machine denies mount namespaces"
        await wait_for_message(cluster.client, "web", text)


async def test_a_running_process_sees_volumes_that_were_created_again(real_node, tmp_path):
    def write_volume(name, text):
        shutil.rmtree(tmp_path / name, ignore_errors=True)
        (tmp_path / name).mkdir()
        (tmp_path / name / "a").write_text(text)

    paths = {"/kube-test": "outer", "/kube-test/inner": "inner", "/kube-file": "outer/a"}
    for name in ("outer", "inner"):
        write_volume(name, "old")
    mounts = tuple(Mount(path, str(tmp_path / name), readonly=True) for path, name in paths.items())
    config = ContainerConfig("main", "web", "", mounts=mounts)
    plan = MountPlan(ImageRule(image="web", host_image=True), config, "")
    prefix = build_launcher_prefix(config, tmp_path, plan.prepare_arguments())
    script = "echo; read _; cat /kube-test/a /kube-test/inner/a /kube-file; test -w /kube-test"
    process = await start_process(*prefix, "sh", "-c", script, stdin=PIPE, stdout=PIPE)
    await process.stdout.readline()
    write_volume("outer", "new")
    is_current = await mount_namespaces.remount(plan, process.pid)
    output, _ = await process.communicate()
    assert (is_current, output, process.returncode) == (True, b"newoldnew", 1)


@pytest.mark.parametrize(
    "path", ["/etc/ld.so.preload", "/usr/bin/kube-test", "{venv}/a.pth", "{project}/json.py"]
)
def test_a_pod_cannot_add_code_to_a_plain_command(path, project):
    mount = Mount(path.format(project=project, venv=sys.prefix), str(project / "main.sh"))
    rule = ImageRule(image="web", command="true", directory=project)
    plan = MountPlan(rule, ContainerConfig("main", "web", "", mounts=(mount,)), "")
    assert plan.prepare_arguments() == []
    assert "mountOver" in next(plan.describe_skipped())


def test_no_mount_point_is_created_through_a_symlink(project, tmp_path):
    (project / "link").symlink_to(tmp_path)
    mounts = Mount("/kube-test", str(project)), Mount("/kube-test/link/new", str(project))
    plan = MountPlan(
        ImageRule(image="web", command="true"), ContainerConfig("main", "web", "", mounts=mounts), ""
    )
    with pytest.raises(RuntimeServiceError, match="leads out of the volume"):
        plan.prepare_arguments()
    assert not (tmp_path / "new").exists()

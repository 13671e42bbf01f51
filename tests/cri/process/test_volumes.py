"""The files of a plain command with the runtime process. ``test_ordinary_user`` runs these without root too."""

from pathlib import Path

from kube import Cluster
from tests.cri.programs.workloads import build_pod, wait_for_message


async def test_volumes_are_at_their_mount_paths_unless_they_would_hide_programs(real_node, tmp_path):
    (tmp_path / "main.sh").write_text(
        'cat /etc/shop/word "$1" >/var/lib/shop/copy; cp /var/lib/shop/copy .; cat copy'
    )
    volumes = [{"name": "words", "configMap": {"name": "words"}}, {"name": "data", "emptyDir": {}}]
    paths = {"/etc/shop": "words", "/usr/bin/shop": "words", "/var/lib/shop": "data"}
    pod = build_pod(
        args=["/usr/bin/shop/word"],
        volumeMounts=[{"name": name, "mountPath": path} for path, name in paths.items()],
        spec={"volumes": volumes, "restartPolicy": "Never"},
    )
    manifests = ["{apiVersion: v1, kind: ConfigMap, metadata: {name: words}, data: {word: ha}}", pod]
    programs = {"web": {"command": "sh -e main.sh", "directory": tmp_path}}
    async with Cluster(
        nodes=1, runtime="process", dns_upstreams=(), programs=programs, manifests=manifests
    ) as cluster:
        await cluster.client.wait_for("pod/web", "Succeeded", timeout=300)
        assert (await cluster.client.logs("web")).strip() == "haha"
        await wait_for_message(cluster.client, "web", "a volume at /usr/bin/shop would hide programs")
    assert not any(map(Path.exists, (tmp_path / "copy", Path("/var/lib/shop"))))


async def test_a_host_path_that_cannot_be_created_gets_a_remedy(real_node, tmp_path):
    (tmp_path / "file").touch()
    types = {"untyped": "", "typed": "DirectoryOrCreate"}
    pods = [
        build_pod(
            name,
            volumeMounts=[{"name": "data", "mountPath": "/data"}],
            spec={"volumes": [{"name": "data", "hostPath": {"path": f"{tmp_path}/file/a", "type": kind}}]},
        )
        for name, kind in types.items()
    ]
    async with Cluster(
        nodes=1, runtime="process", dns_upstreams=(), programs={"web": "true"}, manifests=pods
    ) as cluster:
        for name in types:
            await wait_for_message(cluster.client, name, "choose a path that you can write")

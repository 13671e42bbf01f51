"""The volumes of kind's nodes are not the machine's files. Every path here is a decoy in the test's directory."""

import asyncio
import shlex
import sys
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from kube import Client
from tests.cli.kind.harness import Shell
from tests.cri.gate import refuse
from tests.e2e.harness import READY
from tests.platforms import needs

pytestmark = needs.namespaces
CONFIG = """
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
nodes:
- role: control-plane
  extraMounts:
  - {hostPath: mapped, containerPath: HOME/in-node}
  - {hostPath: mapped, containerPath: HOME/locked, readOnly: true}
- role: worker
"""
NODES = ("kind-control-plane", "kind-worker")
DELETE = f"$({shlex.quote(sys.executable)} -m kube kind)/kind delete cluster --kubeconfig admin"


@pytest.fixture
def shell(tmp_path: Path) -> Shell:
    made = Shell(tmp_path)
    for name in ("mapped", "data", "temporary"):
        (tmp_path / name).mkdir()
    (tmp_path / "data/file").write_text("mine")
    made.environment["TMPDIR"] = str(tmp_path / "temporary")
    return made


@pytest.fixture
async def client(real_node: None, shell: Shell) -> AsyncIterator[Client]:
    from kube.cri.runtimes import check_runtime

    works, finding = await check_runtime("oci")
    if not works:
        refuse(finding)
    kube = f"{shlex.quote(sys.executable)} -m kube"
    create = f"$({kube} kind --host-image shop)/kind create cluster --config - --kubeconfig admin"
    try:
        await asyncio.to_thread(shell.run, create, CONFIG.replace("HOME", str(shell.home)))
        async with Client.from_kubeconfig(shell.home / "admin") as client:
            yield client
    finally:
        await asyncio.to_thread(shell.run, DELETE)


async def create_pod(client: Client, node: str, script: str, **volumes: Any) -> str:
    """Mounts each volume at /run/NAME. A string is a hostPath."""
    sources = {
        name: {"hostPath": {"path": each}} if isinstance(each, str) else each
        for name, each in volumes.items()
    }
    container = {
        "name": "main",
        "image": "shop",
        "command": ["sh", "-ec", script],
        "volumeMounts": [{"name": name, "mountPath": f"/run/{name}"} for name in volumes],
    }
    spec = {
        "nodeName": node,
        "restartPolicy": "Never",
        "containers": [container],
        "volumes": [{"name": name, **source} for name, source in sources.items()],
    }
    pod = await client.create(
        {"apiVersion": "v1", "kind": "Pod", "metadata": {"generateName": "a"}, "spec": spec}
    )
    return pod.metadata.name


async def run_pod(client: Client, node: str, script: str, **volumes: Any) -> list[str]:
    name = await create_pod(client, node, script, **volumes)
    pod = await client.wait_for(
        "pod", name, lambda pod: pod.status.phase in ("Succeeded", "Failed"), timeout=READY
    )
    log = await client.logs(name)
    assert pod.status.phase == "Succeeded", (log, pod.status)
    return log.split()


def typed(path: Path | str, type_: str) -> dict[str, Any]:
    return {"hostPath": {"path": str(path), "type": type_}}


async def test_each_node_has_its_own_files_which_go_with_the_cluster(shell: Shell, client: Client) -> None:
    data = shell.home / "data"
    new = typed(data / "new", "DirectoryOrCreate")
    for node in NODES:
        script = f"ls /run/data; echo {node} >/run/data/file; ln -s {data} /run/data/link"
        assert await run_pod(client, node, script, data=str(data), new=new) == ["new"]
    for node in NODES:
        script = f"cat /run/root{data}/file /run/link/file /run/slashes/file"
        assert (
            await run_pod(client, node, script, root="/", link=f"{data}/link", slashes=f"/{data}")
            == [node] * 3
        )

    spec = {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}
    size = {"storage": "1Mi"}
    for name, node in zip(("local", "hostPath"), NODES, strict=True):
        term = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}]}
        volume = {
            name: {"path": str(data)},
            "capacity": size,
            "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}},
        }
        claim = {"volumeName": node, "resources": {"requests": size}}
        for kind, fields in (("PersistentVolume", volume), ("PersistentVolumeClaim", claim)):
            await client.create(
                {"apiVersion": "v1", "kind": kind, "metadata": {"name": node}, "spec": spec | fields}
            )
        await client.wait_for("pvc", node, lambda claim: claim.status.phase == "Bound", timeout=READY)
        source = {"persistentVolumeClaim": {"claimName": node}}
        assert await run_pod(client, node, "cat /run/data/file", data=source) == [node]

    assert {each.name: each.read_text() for each in data.iterdir()} == {"file": "mine"}
    assert len(list(shell.home.glob(f".kube/kube-actors/kind-kind/data/nodes/*/files{data}/file"))) == len(
        NODES
    )
    await asyncio.to_thread(shell.run, DELETE)
    assert not (shell.home / ".kube/kube-actors/kind-kind/data").exists()


async def test_only_a_writable_extra_mount_changes_the_files_of_the_machine(
    shell: Shell, client: Client
) -> None:
    for node in NODES:
        await run_pod(client, node, f"touch /run/mapped/{node}", mapped=str(shell.home / "in-node"))
    await create_pod(client, NODES[0], "true", locked=typed(shell.home / "locked/new", "DirectoryOrCreate"))
    await create_pod(client, NODES[1], "true", data=typed(shell.home / "data", "Directory"))
    for remedy in ("is read-only, so", "map your machine's with extraMounts"):
        async with asyncio.timeout(READY):
            while not any(remedy in each.message for each in await client.list("events")):  # noqa: ASYNC110  # polls the API
                await asyncio.sleep(0.1)
    assert [each.name for each in (shell.home / "mapped").iterdir()] == [NODES[0]]


async def test_a_daemon_can_read_the_state_of_its_node_but_not_the_kubeconfig(client: Client) -> None:
    script = """
    test -f /run/proc/meminfo -a -d /run/sys/kernel -a -c /run/null -a -k /run/tmp -a -d /run/logs/default_"$(hostname)"_*
    cat admin 2>/dev/null || true
    awk '$5 ~ "^/run/(proc|sys)" { print substr($6, 1, 2) }' /proc/self/mountinfo | sort -u
    """
    volumes = {
        "proc": "/proc",
        "sys": "/sys",
        "null": "/dev/null",
        "logs": typed("/var/log/pods", "Directory"),
    }
    for node in NODES:
        assert await run_pod(client, node, script, tmp=typed("/tmp", "Directory"), **volumes) == ["ro"]

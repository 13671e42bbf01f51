"""Runs each row of the contract in each way. A real container is the referee."""

import asyncio
import json
import subprocess
import sys
from contextlib import aclosing
from pathlib import Path

import pytest

from kube import Client, Cluster
from tests.cri.contract import probe
from tests.cri.contract.rows import ROWS, WAYS
from tests.cri.programs.workloads import wait_for_message
from tests.cri.simulated.test_transcript import Terminal
from tests.platforms import needs
from tests.simulation.patches.runs import simulate

HERE = Path(__file__).parent
APP = f"{probe.__file__}:run"
LAST_ROW = "node-failure"
NOT_OF_THE_CONTAINER = {"about", "covers", "pod", "volume", "sees", "ends", "needsLinux", "needsImage", *WAYS}
SECONDS = 400
SURROUNDINGS = """
{apiVersion: v1, kind: ConfigMap, metadata: {name: config}, data: {a: one, b: two}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: changing}, data: {a: old}}
---
{apiVersion: v1, kind: Secret, metadata: {name: secret}, stringData: {GITHUB_TOKEN: hidden}}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: probe},
 rules: [{apiGroups: ["*"], resources: [pods, configmaps, events, resourceclaims], verbs: ["*"]}]}
---
{apiVersion: node.k8s.io/v1, kind: RuntimeClass, metadata: {name: plain}, handler: runc}
---
{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {name: claim}, spec: {devices: {}}}
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: block}, spec: {volumeMode: Block, accessModes: [ReadWriteOnce],
 capacity: {storage: 1Mi}, storageClassName: block, csi: {driver: example.com, volumeHandle: a}}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: block}, spec: {volumeMode: Block,
 accessModes: [ReadWriteOnce], storageClassName: block, resources: {requests: {storage: 1Mi}}}}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: probe},
 roleRef: {kind: Role, name: probe}, subjects: [{kind: ServiceAccount, name: default}]}
---
{apiVersion: v1, kind: Service, metadata: {name: web},
 spec: {selector: {app: web}, ports: [{name: http, port: 80, targetPort: 8080}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: pods}, spec: {selector: {app: web}, clusterIP: None}}
---
{apiVersion: v1, kind: Service, metadata: {name: empty}, spec: {selector: {app: none}, ports: [{port: 80}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: alias},
 spec: {type: ExternalName, externalName: web.default.svc.cluster.local}}
---
{apiVersion: v1, kind: Service, metadata: {name: half}, spec: {selector: {half: a}, ports: [{port: 80, targetPort: 8080}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: deaf, labels: {half: a}},
 spec: {terminationGracePeriodSeconds: 1, containers: [{name: main, image: probe, args: [sleep 3600]}]}}
---
{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: web}, spec: {serviceName: pods,
 selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web, half: a}}, spec: {containers: [
  {name: main, image: probe, args: [serve], startupProbe: {tcpSocket: {port: 8080}, periodSeconds: 1, failureThreshold: 300}}]}}}}
"""


def build_pod(name: str, case: dict, decoy: int) -> dict:
    def complete(container: dict) -> dict:
        mounts = [{"name": "journal", "mountPath": "/journal"}, *container.get("volumeMounts", ())]
        return {"name": "main", **container, "image": "probe", "volumeMounts": mounts}

    main = {key: case[key] for key in case.keys() - NOT_OF_THE_CONTAINER}
    main["env"] = [*main.get("env", ()), {"name": "DECOY_PID", "value": str(decoy)}]
    spec = {"restartPolicy": "Never", **case.get("pod", {})}
    spec["containers"] = [complete(each) for each in (main, *spec.get("containers", ()))]
    spec["initContainers"] = [complete(each) for each in spec.get("initContainers", ())]
    spec["volumes"] = [
        {"name": "journal", "emptyDir": {}},
        {"name": "v", **case.get("volume", {"emptyDir": {}})},
    ]
    # The finalizer keeps the log of a pod that deletes itself.
    metadata = {"name": name, "finalizers": ["example.com/keep"]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def parse_line(line: str) -> object:
    try:
        return json.loads(line)
    except ValueError:
        return line


def find_refusal(pod) -> str:
    states = (each.state.waiting for each in pod.status.container_statuses)
    return "".join(each.message for each in states if each and each.reason == "CreateContainerConfigError")


async def observe(client: Client, name: str, cell: dict) -> object:
    def has_ended(pod):
        return pod.status.phase in ("Succeeded", "Failed") or find_refusal(pod)

    pod = await client.wait_for("pod", name, has_ended, timeout=SECONDS)
    if refusal := find_refusal(pod):
        return cell["waits"] if cell.get("waits", "\0") in refusal else refusal
    if "event" in cell:
        await wait_for_message(client, name, cell["event"])
    ended = pod.status.container_statuses[0].state.terminated
    log = await client.logs(name, container="main")
    return [parse_line(line) for line in log.splitlines()], [ended.exit_code, ended.message]


async def cut_power_once_it_holds(cluster: Cluster, name: str) -> None:
    await cluster.client.wait_for("pod", name, "Running", timeout=SECONDS)
    async with aclosing(cluster.client.follow_logs(name)) as lines:
        await anext(lines)
    await cluster.kill_node("node-0")
    await cluster.add_node("node-0")


async def send_input(client: Client, name: str) -> None:
    await client.wait_for("pod", name, "Running", timeout=SECONDS)
    kubelet = client._get_pod_streams()._find_kubelet("node-0")
    await kubelet.attach("default", name, "main")(Terminal(b"text"))


async def check_rows(cluster: Cluster, way: str, decoy: int, concurrency: int, rows: dict = ROWS) -> None:
    client, slots, observed = cluster.client, asyncio.Semaphore(concurrency), {}

    async def run_row(name: str) -> None:
        async with slots:
            await client.create(build_pod(name, rows[name], decoy))
            if name == LAST_ROW:
                await cut_power_once_it_holds(cluster, name)
            if rows[name].get("stdinOnce") and way not in rows[name]:
                await send_input(client, name)
            observed[name] = await observe(client, name, rows[name].get(way, {}))

    await client.wait_for("statefulset/web", timeout=SECONDS)
    await client.wait_for("pod/deaf", timeout=SECONDS)
    if way == "virtual":  # there, a node's Service rules follow with a delay
        await asyncio.sleep(10)
    await asyncio.gather(*(run_row(name) for name in rows if name != LAST_ROW))
    await run_row(LAST_ROW)
    expected = {name: expect(row, way) for name, row in rows.items()}
    wrong = {name: each for name, each in observed.items() if each != expected[name]}
    assert not wrong, str(wrong)
    assert not await client.list("events", field_selector="reason=FailedSync")


def expect(row: dict, way: str) -> object:
    cell = row.get(way, row)
    return cell.get("waits") or (cell["sees"], row.get("ends", [0, ""]))


@pytest.fixture
def decoy():
    """The PID of a process that belongs to no pod."""
    with subprocess.Popen(
        [sys.executable, "-c", "import sys; sys.stdin.read()"], stdin=subprocess.PIPE
    ) as process:
        yield process.pid


@pytest.fixture(autouse=True)
def _working_directory(tmp_path, monkeypatch):
    (tmp_path / "work").mkdir()
    monkeypatch.chdir(tmp_path / "work")


async def test_the_rows_hold_in_real_containers(real_node, tmp_path, decoy):
    image = f"probe=python3 -m kube program {APP}"
    settings = {
        "runtime": "oci",
        "host_images": [image],
        "dns_upstreams": (),
        "image_dir": tmp_path / "images",
    }
    async with Cluster(manifests=SURROUNDINGS, **settings) as cluster:
        rows = {name: row for name, row in ROWS.items() if "needsImage" not in row}
        await check_rows(cluster, "container", decoy, 4, rows)


@pytest.mark.long
async def test_the_rows_hold_for_coroutines(decoy):
    rows = {name: row for name, row in ROWS.items() if sys.platform == "linux" or "needsLinux" not in row}
    async with Cluster(manifests=SURROUNDINGS, programs={"probe": probe.run}) as cluster:
        await check_rows(cluster, "coroutine", decoy, len(ROWS), rows)


@pytest.mark.long
async def test_the_rows_hold_for_processes(decoy):
    has_mounts = not needs.namespaces.args[0]
    rows = {name: row for name, row in ROWS.items() if has_mounts or "needsLinux" not in row}
    async with Cluster(manifests=SURROUNDINGS, programs={"probe": APP}) as cluster:
        await check_rows(cluster, "process", decoy, 4, rows)


@pytest.mark.long
def test_the_rows_hold_on_virtual_time(decoy):
    async def check(kube_cluster):
        await check_rows(kube_cluster, "virtual", decoy, len(ROWS))

    simulate(check, programs={"probe": APP}, manifests=SURROUNDINGS)


@pytest.mark.long
@pytest.mark.parametrize(
    ("target", "message"),
    [
        ("probe", "MODULE:FUNCTION"),
        ("absent:run", "can't import absent"),
        ("probe:main", "has no function main"),
    ],
)
def test_a_wrong_entry_point_is_explained(target, message):
    command = [sys.executable, "-m", "kube", "program", target]
    done = subprocess.run(command, cwd=HERE, capture_output=True, text=True, check=False)
    assert done.returncode != 0
    assert message in done.stderr
    assert "Traceback" not in done.stderr

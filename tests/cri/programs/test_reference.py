"""A coroutine or a process sees the same on a simulated node as in a real container, except for the documented differences."""

import asyncio
import json
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from kube import Client, Cluster, ImageRule
from tests.cri.programs import probe

HERE = Path(__file__).parent
CASES = yaml.safe_load((HERE / "reference_pods.yaml").read_text())
SECONDS = 400
SURROUNDINGS = """
{apiVersion: v1, kind: ConfigMap, metadata: {name: config}, data: {a: one, b: two}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: changing}, data: {a: old}}
---
{apiVersion: v1, kind: Secret, metadata: {name: secret}, stringData: {GITHUB_TOKEN: hidden}}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: probe},
 rules: [{apiGroups: [""], resources: [pods, configmaps, events], verbs: ["*"]}]}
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
{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: web}, spec: {serviceName: pods,
 selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web}}, spec: {containers: [
  {name: main, image: probe, args: [serve], startupProbe: {tcpSocket: {port: 8080}, periodSeconds: 1, failureThreshold: 300}}]}}}}
"""


def build_pod(name: str, case: dict) -> dict:
    def complete(container: dict) -> dict:
        mounts = [{"name": "journal", "mountPath": "/journal"}, *container.get("volumeMounts", ())]
        return {"name": "main", **container, "image": "probe", "volumeMounts": mounts}

    main = {
        key: case[key]
        for key in case.keys() - {"pod", "volume", "sees", "ends", "embedded", "process", "event"}
    }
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


async def observe_all(client: Client, concurrency: int) -> dict[str, tuple]:
    slots = asyncio.Semaphore(concurrency)

    async def observe(name: str) -> tuple:
        async with slots:
            await client.create(build_pod(name, CASES[name]))
            pod = await client.wait_for(
                "pod", name, lambda pod: pod.status.phase in ("Succeeded", "Failed"), timeout=SECONDS
            )
        ended = pod.status.container_statuses[0].state.terminated
        log = await client.logs(name, container="main")
        return [parse_line(line) for line in log.splitlines()], [ended.exit_code, ended.message]

    await client.wait_for("statefulset/web", timeout=SECONDS)
    return dict(zip(CASES, await asyncio.gather(*map(observe, CASES)), strict=True))


def expect(*keys: str) -> dict[str, tuple]:
    """The first of the keys that a case has holds its output."""
    return {
        name: (next(case[key] for key in (*keys, "sees") if key in case), case.get("ends", [0, ""]))
        for name, case in CASES.items()
    }


async def test_the_expectations_hold_in_real_containers(real_node, tmp_path):
    image = f"probe=python3 -m kube program {probe.__file__}:run"
    settings = {"runtime": "oci", "host_images": [image], "dns_upstreams": (), "image_dir": tmp_path}
    async with Cluster(manifests=SURROUNDINGS, **settings) as cluster:
        assert await observe_all(cluster.client, 3) == expect()


@pytest.mark.long
async def test_coroutines_differ_only_where_an_event_or_the_guide_says_so():
    rule = ImageRule(image="probe", run=probe.run, ignore=["postStart"])
    async with Cluster(manifests=SURROUNDINGS, programs=[rule]) as cluster:
        assert await observe_all(cluster.client, len(CASES)) == expect("embedded")
        events = await cluster.client.list("events", field_selector="reason=UnsupportedByProgram")
    assert sorted(each.involved_object.name for each in events) == sorted(
        name for name in CASES if "event" in CASES[name]
    )
    for event in events:
        assert CASES[event.involved_object.name]["event"] in event.message


@pytest.mark.long
async def test_processes_differ_from_containers_no_more_than_coroutines_do():
    """``test_mounts`` covers the systems that can mount volumes."""
    rule = {"app": f"{probe.__file__}:run", "host_image": True, "mount_volumes": False}
    async with Cluster(manifests=SURROUNDINGS, programs={"probe": rule}) as cluster:
        assert await observe_all(cluster.client, 3) == expect("process", "embedded")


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

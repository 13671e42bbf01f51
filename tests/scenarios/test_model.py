"""What decides real outcomes in a copy of a cluster: siblings, disks, stand-ins and the nodes of adopted groups."""

import json
from pathlib import Path
from typing import Any

import pytest

from kube import Snapshot
from kube.api.helpers.nodes import HOSTNAME_LABEL, ZONE_LABEL
from kube.api.types.core_v1 import Pod
from kube.apimachinery import serializer
from kube.cri.simulated.scripts import Script
from kube.kubelet.config import KubeletConfig
from kube.kubelet.simulated.pod_rules import PodRule
from kube.scenarios.inputs.files import load_scenario
from kube.scenarios.inputs.origin import SourceCluster
from tests.scenarios.objects import of, play, pod_spec, write

Tree = dict[str, Any]
START = "2026-01-01T00:00:00Z"
READY = [{"type": "Ready", "status": "True"}]
PROXY = {"name": "proxy", "image": "proxy", "resources": {"requests": {"cpu": "2"}}}
CLAIM = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
RUN_TIME = "sim.kube-actors.dev/run-time.main"


def stored(version: str, kind: str, name: str, metadata: Tree | None = None, **fields: Any) -> Tree:
    scope = {} if kind in ("CSIDriver", "Node", "PersistentVolume") else {"namespace": "default"}
    meta = {"name": name, "uid": f"{kind}-{name}", "creationTimestamp": START, **scope, **(metadata or {})}
    return {"apiVersion": version, "kind": kind, "metadata": meta, **fields}


def owned_by(kind: str, name: str) -> Tree:
    version = "batch/v1" if kind.endswith("Job") else "apps/v1"
    owner = {"apiVersion": version, "kind": kind, "name": name, "uid": f"{kind}-{name}", "controller": True}
    return {"ownerReferences": [owner]}


def node(name: str, cpu: int = 4, labels: Tree | None = None, **spec: Any) -> Tree:
    size = {"cpu": str(cpu), "memory": "16Gi", "pods": "110"}
    status = {"capacity": size, "allocatable": size | {"memory": "15Gi"}, "conditions": READY}
    labels = {HOSTNAME_LABEL: name, ZONE_LABEL: name[0], **(labels or {})}
    return stored("v1", "Node", name, {"labels": labels}, spec=spec, status=status)


def running(name: str, on: str, spec: Tree, metadata: Tree) -> Tree:
    state = {"ready": True, "started": True, "state": {"running": {"startedAt": START}}}
    statuses = [{"name": each["name"], **state} for each in spec["containers"]]
    status = {"phase": "Running", "conditions": READY, "containerStatuses": statuses}
    return stored("v1", "Pod", name, metadata, spec={**spec, "nodeName": on}, status=status)


def deployment(template: Tree, on: str = "a1", **injected: Any) -> list[Tree]:
    """The Deployment web, its ReplicaSet, and its only pod, which has the fields ``injected``."""
    labels = {"app": "web", "pod-template-hash": "x"}

    def spec(labels: Tree) -> Tree:
        pod = {"metadata": {"labels": labels}, "spec": template}
        return {"replicas": 1, "selector": {"matchLabels": labels}, "template": pod}

    return [
        stored("apps/v1", "Deployment", "web", spec=spec({"app": "web"})),
        stored(
            "apps/v1",
            "ReplicaSet",
            "web-x",
            {"labels": labels} | owned_by("Deployment", "web"),
            spec=spec(labels),
        ),
        running("web-x-1", on, template | injected, {"labels": labels} | owned_by("ReplicaSet", "web-x")),
    ]


def job(name: str, cpu: str, metadata: Tree | None = None, **more: Any) -> list[Tree]:
    """A Job and its pod, which runs on a1."""
    labels, spec = {"job": name}, pod_spec(cpu, restartPolicy="Never")
    body = {"manualSelector": True, "selector": {"matchLabels": labels}, **more}
    body["template"] = {"metadata": {"labels": labels}, "spec": spec}
    tracked = {"labels": labels, "finalizers": ["batch.kubernetes.io/job-tracking"]}
    return [
        stored("batch/v1", "Job", name, metadata, spec=body, status={"startTime": START, "active": 1}),
        running(f"{name}-1", "a1", spec, tracked | owned_by("Job", name)),
    ]


def disk(mode: str = "ReadWriteOnce", *, attaches: bool = True) -> list[Tree]:
    claim = {"namespace": "default", "name": "data", "uid": "PersistentVolumeClaim-data"}
    source = {"csi": {"driver": "disks", "volumeHandle": "1"}, "capacity": {"storage": "1Gi"}}
    bound = {"status": {"phase": "Bound"}}
    return [
        stored("storage.k8s.io/v1", "CSIDriver", "disks", spec={"attachRequired": attaches}),
        stored(
            "v1",
            "PersistentVolume",
            "disk",
            spec={"accessModes": [mode], "claimRef": claim, **source},
            **bound,
        ),
        stored(
            "v1",
            "PersistentVolumeClaim",
            "data",
            {"annotations": {"pv.kubernetes.io/bind-completed": "yes"}},
            spec={"accessModes": [mode], "volumeName": "disk", "resources": {"requests": {"storage": "1Gi"}}},
            **bound,
        ),
    ]


def dump(folder: Path, *objects: Tree) -> Path:
    path = folder / "dump.json"
    path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    return path


def complete(path: Path, spec: Tree, metadata: Tree, *rules: PodRule) -> Pod:
    pod = serializer.decode(Pod, json.dumps(stored("v1", "Pod", "new", metadata, spec=spec)).encode())
    return SourceCluster.from_snapshot(Snapshot.load(path)).siblings.complete(pod, rules)


# Siblings


def test_new_replicas_have_the_sidecar_and_the_tolerations_of_their_siblings(tmp_path: Path) -> None:
    template = pod_spec("1")
    objects = deployment(
        template,
        containers=[*template["containers"], PROXY],
        tolerations=[{"key": "x", "operator": "Exists"}],
    )
    origin = dump(tmp_path, node("a1"), node("b1", taints=[{"key": "x", "effect": "NoSchedule"}]), *objects)
    result = play(tmp_path, origin=origin, steps=[{"at": 0, "scale": "deployment/web", "replicas": 4}])
    assert of(result, "deployment/web").ready == 2


@pytest.mark.parametrize(("template", "expected"), [("1", "3"), ("500m", "500m")], ids=["same", "changed"])
def test_a_rollout_keeps_the_sidecar_and_the_requests_that_it_does_not_change(
    template: str, expected: str, tmp_path: Path
) -> None:
    origin = dump(tmp_path, *deployment(pod_spec("1"), containers=[*pod_spec("3")["containers"], PROXY]))
    pod = complete(
        origin, pod_spec(template), {"labels": {"pod-template-hash": "y"}} | owned_by("ReplicaSet", "web-y")
    )
    assert [each.resources.requests["cpu"] for each in pod.spec.containers] == [expected, "2"]


def test_a_job_runs_as_long_as_its_siblings_unless_a_rule_says_otherwise(tmp_path: Path) -> None:
    finished = job("report-29000000", "1", owned_by("CronJob", "report"))
    ended = {"terminated": {"exitCode": 0, "startedAt": START, "finishedAt": "2026-01-01T00:20:00Z"}}
    finished[1]["status"] = {"phase": "Succeeded", "containerStatuses": [{"name": "main", "state": ended}]}
    origin = dump(tmp_path, *finished, *job("report-29000060", "1", owned_by("CronJob", "report")))

    def run_time(owner: str, *rules: PodRule) -> str | None:
        return complete(origin, pod_spec(), owned_by("Job", owner), *rules).metadata.annotations.get(RUN_TIME)

    assert run_time("report-29000060") == "forever"
    assert run_time("report-29000120") == "1200s"
    assert run_time("other") is None
    assert run_time("report-29000120", PodRule(owner="CronJob/report", script=Script(run_time="5s"))) is None


@pytest.mark.parametrize(
    ("cpu", "more", "obstacle"),
    [
        ("1", {}, ""),
        ("3", {}, "No other node has taken the pods of job/train"),
        ("1", {"backoffLimit": 0}, "job/train fails if its pod is evicted"),
    ],
)
def test_a_node_is_removed_only_if_its_jobs_go_on_elsewhere(
    cpu: str, more: Tree, obstacle: str, tmp_path: Path
) -> None:
    origin = dump(tmp_path, node("a1"), node("b1", cpu=2), *job("train", cpu, **more))
    result = play(tmp_path, origin=origin, steps=[{"at": 0, "drain": "a1", "each": "remove", "timeout": 60}])
    assert [(each.completed, each.obstacle) for each in result.steps] == [
        (not obstacle, ""),
        (not obstacle, obstacle),
    ]


# Disks


@pytest.mark.parametrize(
    ("volume", "ready"),
    [(disk(), 2), (disk("ReadWriteMany"), 4), (disk(attaches=False), 4)],
    ids=["ReadWriteOnce", "ReadWriteMany", "no attachment"],
)
def test_only_the_replicas_on_the_node_of_a_disk_start(
    volume: list[Tree], ready: int, tmp_path: Path
) -> None:
    origin = dump(tmp_path, node("a1"), node("b1"), *volume, *deployment(pod_spec("2", volumes=CLAIM)))
    result = play(tmp_path, origin=origin, steps=[{"at": 0, "scale": "deployment/web", "replicas": 4}])
    web = of(result, "deployment/web")
    assert web.ready == ready
    assert ("Multi-Attach error" in str(web.gaps)) == (ready < 4)


POWER = {"failures": [{"node": "a1", "at": 0}]}
FENCE = {
    "apiVersion": "v1",
    "kind": "Node",
    "metadata": {"name": "a1"},
    "spec": {"taints": [{"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"}]},
}


@pytest.mark.long
@pytest.mark.parametrize(
    ("events", "seconds"),
    [
        ({"steps": [{"at": 0, "drain": "a1"}]}, 0),
        (POWER, None),
        ({"failures": [{"node": "a1", "at": 0, "for": "10m"}]}, 600),
        (POWER | {"steps": [{"at": "8m", "apply": FENCE}]}, 480),
        ({"steps": [{"at": 0, "remove": "a1"}]}, 60 + 360),
    ],
    ids=["drained", "dead", "back", "out of service", "deleted"],
)
def test_a_disk_stays_on_its_node_as_long_as_in_kubernetes(
    events: Tree, seconds: int | None, tmp_path: Path
) -> None:
    waits = [
        {
            "key": "node.kubernetes.io/unreachable",
            "operator": "Exists",
            "tolerationSeconds": 300,
            "effect": "NoExecute",
        }
    ]
    objects = deployment(pod_spec(volumes=CLAIM), tolerations=waits)
    origin = dump(tmp_path, node("a1"), node("b1"), *disk(), *objects)
    web = of(play(tmp_path, origin=origin, duration="20m", **events), "deployment/web")
    assert web.ready == (seconds is not None)
    assert web.downtime == pytest.approx(1200 if seconds is None else seconds, abs=25)


# Gaps in the dump


@pytest.mark.parametrize("missing", ["PersistentVolumeClaim", "PersistentVolume", "ReplicaSet"])
def test_a_pod_moves_although_the_dump_lacks_what_it_uses(missing: str, tmp_path: Path) -> None:
    objects = [node("a1"), node("b1"), *disk(), *deployment(pod_spec("3", volumes=CLAIM))]
    origin = dump(tmp_path, *(each for each in objects if each["kind"] != missing))
    result = play(tmp_path, origin=origin, steps=[{"at": "1m", "drain": "a1"}])
    assert of(result, "deployment/web").ready == 1
    assert (result.steps[0].destroyed, sum(each.created for each in result.workloads)) == ((), 1)


def test_a_pod_is_replaced_although_its_owner_has_a_removed_api_version(tmp_path: Path) -> None:
    origin = dump(tmp_path, node("a1"), node("b1"), *deployment(pod_spec()))
    origin.write_text(origin.read_text().replace("apps/v1", "extensions/v1beta1"))
    assert of(play(tmp_path, origin=origin, steps=[{"at": "1m", "drain": "a1"}]), "deployment/web").ready == 1


def test_a_pod_whose_daemon_set_is_not_in_the_dump_does_not_keep_its_node(tmp_path: Path) -> None:
    agent = running("agent", "a1", pod_spec(), owned_by("DaemonSet", "agent"))
    master = node("c1", labels={"node-role.kubernetes.io/control-plane": ""})
    result = play(
        tmp_path,
        origin=dump(tmp_path, node("a1"), master, agent),
        steps=[{"at": 0, "drain": "*", "each": "remove"}],
    )
    assert {each.node: (each.completed, each.obstacle) for each in result.steps} == {
        "": (False, ""),
        "a1": (True, ""),
        "c1": (False, "It belongs to the control plane"),
    }


# Adopted groups


def test_new_nodes_of_an_adopted_group_are_like_its_commonest_ones(tmp_path: Path) -> None:
    taints = [{"key": key, "effect": "NoSchedule"} for key in ("gpu", "node.kubernetes.io/unschedulable")]
    nodes = [
        node(name, cpu, {"pool": "x", "disks/zone": name[0]}, taints=taints)
        for name, cpu in (("a1", 4), ("a2", 4), ("b1", 64))
    ]
    group = {"name": "x", "adopt": {"pool": "x"}, "count": 0, "max": 9}
    (modelled,) = load_scenario(write(tmp_path, origin=dump(tmp_path, *nodes), nodes=[group])).scenario.nodes
    new = modelled.config("x-0", "b", KubeletConfig(node_name="x-0"))
    assert modelled.zones == ("a", "b")
    assert (new.capacity["cpu"], new.reserved, [each.key for each in new.taints]) == (
        "4",
        {"memory": "1Gi"},
        ["gpu"],
    )
    assert new.labels == {HOSTNAME_LABEL: "x-0", ZONE_LABEL: "b", "pool": "x", "disks/zone": "b"}

"""A difference between the dump and the run is modelled, harmless, or an entry of the ledger."""

from copy import deepcopy
from pathlib import Path
from typing import Any

import pytest

from kube import Snapshot
from kube.scenarios.ledger import ACCEPTABLE_REASONS
from kube.scenarios.questions.fewest_nodes import find_fewest_nodes
from kube.scenarios.questions.headroom import compute_headroom
from tests.scenarios.questions.dumps import (
    COMPLETE,
    Tree,
    budget,
    container,
    deployment,
    listed,
    mounting,
    node,
    simulator,
    stored,
    write_dump,
    zonal_volume,
)
from tests.scenarios.questions.test_omissions import reasons, survive

pytestmark = pytest.mark.long

HOST = "kubernetes.io/hostname"
ANCHOR = deployment("anchor", ["b1"], 2000, nodeSelector={HOST: "b1"})
BASE = [COMPLETE, node("a1", "a"), node("b1", "b"), *ANCHOR]
"""The emptier node a1 is the one to remove."""
WEB = deployment("web", ["a1"])
WAITING = [{"name": "main", "state": {"waiting": {"reason": "CreateContainerConfigError"}}}]
UNREADY = [{"name": "main", "ready": False, "state": {"running": {}}}]
PRESSURE = [{"type": each, "status": "True"} for each in ("Ready", "DiskPressure")]


def changed(objects: list[Tree], part: str, **fields: Any) -> list[Tree]:
    """Returns the objects with other fields in the last one."""
    last = deepcopy(objects[-1])
    last[part] |= fields
    return [*objects[:-1], last]


def disk(**source: Any) -> list[Tree]:
    volume, claim = zonal_volume("data", "a")
    return [
        *changed(
            [claim, volume], "spec", nfs=None, nodeAffinity=None, accessModes=["ReadWriteOnce"], **source
        ),
        *deployment("db", ["a1"], **mounting("data")),
    ]


def with_conditions(**statuses: str) -> list[Tree]:
    conditions = [{"type": name, "status": status} for name, status in {"Ready": "True", **statuses}.items()]
    return [*WEB, *changed([node("b1", "b")], "status", conditions=conditions)]


def restarted(at: str) -> list[Tree]:
    ended = {"terminated": {"exitCode": 137, "finishedAt": at}}
    status = {**WEB[-1]["status"]["containerStatuses"][0], "restartCount": 40, "lastState": ended}
    return changed(WEB, "status", containerStatuses=[status])


def reading(path: str) -> list[Tree]:
    return deployment("web", ["a1"], volumes=[{"name": "v", "hostPath": {"path": path, "type": "Directory"}}])


def autoscaler(name: str, least: int) -> Tree:
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": name}
    spec = {"minReplicas": least, "maxReplicas": least, "scaleTargetRef": target}
    return stored("autoscaling/v2", "HorizontalPodAutoscaler", name, spec=spec)


NEVER_PULLED = deployment("web", ["a1"], containers=[{**container("main", 500), "imagePullPolicy": "Never"}])
IMAGES = [{"names": ["docker.io/library/main:latest"]}]
DIFFERENCES = {
    "node problem": (with_conditions(KernelDeadlock="True"), "unhealthy"),
    "healthy conditions": (
        with_conditions(KernelDeadlock="False", StorageReady="True", EtcdIsVoter="True"),
        "",
    ),
    "node in deletion": (
        [
            *WEB,
            *changed(
                [node("b1", "b")], "metadata", deletionTimestamp="2026-01-01T00:00:00Z", finalizers=["a.b/c"]
            ),
        ],
        "unhealthy",
    ),
    "recent restarts": (restarted("2025-12-31T23:55:00Z"), "unhealthy"),
    "old restarts": (restarted("2025-12-01T00:00:00Z"), ""),
    "image that is never pulled": (NEVER_PULLED, "node-files"),
    "image that the node lists": ([*NEVER_PULLED, *changed([node("b1", "b")], "status", images=IMAGES)], ""),
    "directory of one node": (reading("/mnt/models"), "node-files"),
    "directory of every node": (reading("/etc/ssl"), ""),
    "class that may be deleted": (deployment("web", ["a1"], priorityClassName="high"), "absent-object"),
    "below the autoscaler's minimum": ([*WEB, autoscaler("web", 9)], "unlike-dump"),
    "at the autoscaler's minimum": ([*WEB, autoscaler("web", 1)], ""),
    "none": (WEB, ""),
    "environment": (
        changed(WEB, "spec", containers=[{**container("main", 500), "env": [{"name": "A"}]}]),
        "",
    ),
    "host port": (
        changed(
            WEB,
            "spec",
            containers=[{**container("main", 500), "ports": [{"containerPort": 1, "hostPort": 1}]}],
        ),
        "unlike-replacement",
    ),
    "a field that no code names": (changed(WEB, "spec", hostIPC=True), "unlike-replacement"),
    "selected label": (
        [
            *changed([budget("x")], "spec", selector={"matchLabels": {"role": "primary"}}),
            *changed(WEB, "metadata", labels={**WEB[-1]["metadata"]["labels"], "role": "primary"}),
        ],
        "unlike-replacement",
    ),
    "pod that heals": (
        changed(WEB, "status", phase="Pending", conditions=[], containerStatuses=WAITING),
        "unlike-dump not-ready",
    ),
    "replacement that heals": (changed(WEB, "status", conditions=[], containerStatuses=UNREADY), "not-ready"),
    "pending pod that finds a node": (deployment("web", [""]), "unlike-dump"),
    "node condition": ([*WEB, *changed([node("b1", "b")], "status", conditions=PRESSURE)], "unlike-dump"),
    "architecture": (
        [
            *WEB,
            node("b1", "b", {"kubernetes.io/arch": "arm64"}),
            node("a1", "a", {"kubernetes.io/arch": "amd64"}),
        ],
        "platform",
    ),
    "hostPath": (disk(hostPath={"path": "/data"}), "local-data"),
    "no CSINodes": (disk(csi={"driver": "disk.example.com", "volumeHandle": "x"}), "absent-object"),
    "filtered dump": ([*WEB, listed("PodDisruptionBudget", count=2)], "unread no-budgets"),
    "forbidden kind": ([*WEB, listed("CronJob", count=None)], "unread"),
}


@pytest.mark.parametrize(("objects", "expected"), DIFFERENCES.values(), ids=DIFFERENCES)
def test_only_a_harmless_difference_allows_a_yes(objects: list[Tree], expected: str, tmp_path: Path) -> None:
    answer = find_fewest_nodes(simulator(tmp_path, [*BASE, *objects]))
    assert (answer.outcome, reasons(answer)) == ("unchecked" if expected else "holds", set(expected.split()))


@pytest.mark.parametrize(
    "objects",
    [
        zonal_volume("data", "a"),
        deployment("idle", [], nodeSelector={HOST: "a1"}),
        deployment("pinned", ["a1"], nodeName="a1"),
    ],
    ids=["unused volume", "workload at zero", "nodeName"],
)
def test_the_last_node_that_something_can_use_stays(objects: list[Tree], tmp_path: Path) -> None:
    assert find_fewest_nodes(simulator(tmp_path, [*BASE, *objects])).summary == "2 of 2 nodes hold all pods."


def test_a_workload_at_zero_is_not_known_to_escape_the_webhooks_of_its_namespace(tmp_path: Path) -> None:
    objects = [*BASE, *deployment("idle", []), *deployment("web", ["a1"], sidecar=100)]
    assert reasons(compute_headroom(simulator(tmp_path, objects), "deployment/idle")) == {
        "unlike-replacement"
    }


def test_accepting_everything_is_no_yes_if_nothing_was_checked(tmp_path: Path) -> None:
    objects = [node("a1", "a"), *deployment("huge", [""], 9000)]
    assert survive(tmp_path, objects, *ACCEPTABLE_REASONS).outcome == "unchecked"


def test_a_dump_includes_linked_folders_but_not_those_above_it(tmp_path: Path) -> None:
    for name, objects in (("dump", [node("a1", "a")]), ("other", [node("b1", "b")])):
        (tmp_path / name).mkdir()
        write_dump(tmp_path / name, objects)
    (tmp_path / "dump/linked").symlink_to(tmp_path / "other")
    (tmp_path / "dump/above").symlink_to(tmp_path)
    snapshot = Snapshot.load(tmp_path / "dump")
    assert len(snapshot.contents.nodes) == 2
    assert any(note.endswith(": above") for note in snapshot.notes)


@pytest.mark.parametrize(
    ("cpu", "parallelism", "nodes"), [("1", 1, 1), ("2", 1, 2), ("1", 2, 2), ("9", 1, 1)]
)
def test_a_cron_job_keeps_the_room_that_it_had(
    cpu: str, parallelism: int, nodes: int, tmp_path: Path
) -> None:
    containers = [{"name": "main", "image": "main", "resources": {"limits": {"cpu": cpu}}}]
    job = {
        "parallelism": parallelism,
        "template": {"spec": {"restartPolicy": "Never", "containers": containers}},
    }
    nightly = stored(
        "batch/v1", "CronJob", "nightly", spec={"schedule": "0 23 * * *", "jobTemplate": {"spec": job}}
    )
    answer = find_fewest_nodes(simulator(tmp_path, [*BASE, *WEB, nightly]))
    assert answer.summary == f"{nodes} of 2 nodes hold all pods."


def test_a_blocked_drain_blames_the_workload_that_does_not_terminate(tmp_path: Path) -> None:
    held = changed(deployment("web", ["b1", "a1"]), "metadata", finalizers=["example.com/hold"])
    answer = survive(tmp_path, [*BASE[:3], *held, budget("web")])
    assert [row[:2] for row in answer.rows] == [("deployment/web", "blocked drain of a1")]

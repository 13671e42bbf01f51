"""Whatever a user would notice on a real cluster shows in the verdict, and nothing else does."""

from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from kube.scenarios.inputs.files import load_scenario
from kube.scenarios.ledger import overall_outcome
from kube.scenarios.reporting import verdict
from kube.scenarios.reporting.summary import (
    build_comparison_table,
    describe_non_availability_problems,
)
from kube.scenarios.result import ScenarioResult
from kube.scenarios.run import ScenarioRun, run_trial_in_virtual_time
from tests.scenarios.objects import of, play, pod_spec, workload, write

IN_B = {
    "nodeAffinity": {
        "preferredDuringSchedulingIgnoredDuringExecution": [
            {
                "weight": 100,
                "preference": {
                    "matchExpressions": [
                        {"key": "topology.kubernetes.io/zone", "operator": "In", "values": ["b"]}
                    ]
                },
            }
        ]
    }
}
QUOTA = {
    "apiVersion": "v1",
    "kind": "ResourceQuota",
    "metadata": {"name": "three"},
    "spec": {"hard": {"pods": "3"}},
}
MOUNTED = {
    "volumes": [{"name": "v", "configMap": {"name": "absent"}}],
    "containers": [{"name": "main", "image": "web", "volumeMounts": [{"name": "v", "mountPath": "/v"}]}],
}


def said(result: ScenarioResult) -> str:
    return "\n".join(
        [
            *verdict.describe_availability_gaps(verdict.sort_workloads_by_severity(result)),
            *describe_non_availability_problems(result),
        ]
    )


@pytest.fixture(scope="module")
def lost_zone(tmp_path_factory: pytest.TempPathFactory) -> ScenarioResult:
    return play(
        tmp_path_factory.mktemp("zone"),
        workload("web", affinity=IN_B),
        workload("db", kind="StatefulSet", affinity=IN_B),
        workload("pair", 2, cpu="100m"),
        workload("unused", 0),
        duration="10m",
        failures=[{"zone": "b", "at": "1m"}],
        expect=[
            {"workload": "deploy/web", "maxDowntime": "7m", "maxRecovery": "5m"},
            {"workload": "sts/db", "maxDowntime": "1h", "maxRecovery": "1h"},
            {"workload": "deployment/pair", "minReady": "50%"},
            {"workload": "deployment/pair", "minReady": 2},
            {"workload": "app", "minReady": 1},
            {"workload": "deployment/unused", "minReady": 1},
        ],
    )


def test_an_outage_that_ended_differs_from_one_that_lasts(lost_zone: ScenarioResult) -> None:
    web, db, pair = (of(lost_zone, name) for name in ("deployment/web", "statefulset/db", "deployment/pair"))
    assert (web.ready, web.lowest, web.gaps[0].begin) == (1, 0, 60)
    assert web.downtime == web.recovery == pytest.approx(350, abs=15)
    assert (db.ready, db.downtime, db.gaps[0].end) == (0, 540, None)
    assert (pair.lowest, pair.downtime) == (0.5, 0)
    assert (web.ready_over_time[0], web.ready_over_time[40], web.desired_over_time[40]) == (1, 0, 1)
    assert (
        "1 workload ended without service, 1 workload had no service for up to 5m"
        in verdict.format_headline(lost_zone)
    )


def test_expectations_hold_fail_or_are_not_checked(lost_zone: ScenarioResult) -> None:
    outcomes = [each.outcome for each in lost_zone.expectations]
    assert outcomes == ["holds", "fails", "fails", "fails", "holds", "fails", "fails", "unchecked"]
    assert [overall_outcome(outcomes[:1]), overall_outcome(outcomes), overall_outcome(outcomes[::7])] == [
        "holds",
        "fails",
        "unchecked",
    ]


def test_an_interrupted_run_proves_nothing(tmp_path: Path) -> None:
    expect = [{"minReady": "50%"}, {"minReady": "100%"}]
    run = ScenarioRun(load_scenario(write(tmp_path, workload("web", 3, cpu="3"), expect=expect)))
    trial = run_trial_in_virtual_time(run)
    assert [each.outcome for each in run.judge(trial).expectations] == ["holds", "fails"]
    interrupted = replace(trial, result=replace(trial.result, duration=3600))
    assert [each.outcome for each in run.judge(interrupted).expectations] == ["unchecked", "fails"]


def test_a_comparison_has_the_differences(lost_zone: ScenarioResult) -> None:
    headings, rows = build_comparison_table(
        [replace(lost_zone, cost=4.0), replace(lost_zone, name="other", cost=2.5)]
    )
    assert headings == ["", "s", "other", "difference"]
    assert rows[-1] == ["cost", "4.00", "2.50", "-1.50"]
    assert {row[-1] for row in rows[:-1]} == {"0"}


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "DaemonSet", "Job"])
def test_pods_that_are_never_created_are_explained(kind: str, tmp_path: Path) -> None:
    obj = workload("web", None if kind in ("DaemonSet", "Job") else 2, kind, serviceAccountName="absent")
    if kind == "Job":
        obj["apiVersion"] = "batch/v1"
        obj["spec"].pop("selector")
        obj["spec"]["template"]["spec"]["restartPolicy"] = "Never"
    result = play(tmp_path, obj, duration="30s")
    assert verdict.describe_problems(result)
    assert 'serviceaccount "absent" not found' in said(result)


@pytest.mark.parametrize(
    ("spec", "fields", "cause"),
    [
        (MOUNTED, {}, 'configmap "absent" not found'),
        ({"schedulerName": "volcano"}, {}, "It asks for the scheduler volcano"),
        ({"cpu": "5"}, {}, "2 Insufficient cpu"),
        (
            {"delay": 5},
            {"pods": [{"script": {"readiness": "false"}}]},
            "its readiness probe (tcpSocket :80) fails",
        ),
        (
            {"delay": 5},
            {"pods": [{"script": {"readiness": "true for 1m, false for 50s, true"}}]},
            "readiness probe",
        ),
        ({}, {"pods": [{"script": {"run-time": "10s", "exit-code": 3}}]}, "exit code 3"),
        ({}, {"failures": [{"at": "1m", "for": "20s"}]}, "has lost power"),
        ({}, {"steps": [{"at": "1m", "remove": "*"}]}, "was removed"),
    ],
    ids=[
        "volume",
        "scheduler",
        "room",
        "never ready",
        "unready later",
        "crash",
        "short power cut",
        "no nodes",
    ],
)
def test_each_gap_has_its_cause(
    spec: dict[str, Any], fields: dict[str, Any], cause: str, tmp_path: Path
) -> None:
    result = play(tmp_path, workload("web", **spec), **fields)
    assert of(result, "deployment/web").lowest == 0
    assert cause in said(result)


def test_a_workload_that_exceeds_its_quota_is_reported_as_partly_ready(tmp_path: Path) -> None:
    workloads = [
        {"name": "limit", "manifest": QUOTA},
        {"name": "web", "arrivals": {"burst": 1, "from": "10s"}, "manifest": workload("web", 10, cpu="10m")},
    ]
    result = play(tmp_path, workloads=workloads, duration="30s")
    assert of(result, "deployment/web-1").lowest == 0.3
    assert "web: 3 of 10 ready in the end" in said(result)
    assert "exceeded quota: three" in said(result)


def test_starting_scaling_and_deleting_are_no_gaps(tmp_path: Path) -> None:
    result = play(
        tmp_path,
        workload("web", 2, delay=15),
        workload("db", 2, "StatefulSet", cpu="100m", delay=10),
        workload(
            "agent", None, "DaemonSet", cpu="100m", tolerations=[{"key": "spare", "operator": "Exists"}]
        ),
        {"metadata": {"name": "bare"}, "spec": pod_spec("100m")},
        nodes=[
            {"capacity": {"cpu": 8}},
            {"name": "spare", "taints": ["spare:NoSchedule"]},
        ],
        steps=[
            {"at": "30s", "scale": "deployment/web", "replicas": 6},
            {"at": "60s", "scale": "deployment/web", "replicas": 1},
            {"at": "70s", "remove": "spare-0"},
            {"at": "80s", "delete": "statefulset/db"},
            {"at": "90s", "delete": "pod/bare"},
        ],
    )
    assert verdict.describe_problems(result) == []
    assert verdict.format_headline(result).startswith("Every workload kept its replicas ready.")
    assert max(of(result, "deployment/web").ready_over_time) == 6


@pytest.mark.parametrize(
    ("gpus", "peak"), [(3, ": up to 75 % is requested."), (5, ".")], ids=["in use", "too few"]
)
def test_the_headline_names_the_scarcest_resource(gpus: int, peak: str, tmp_path: Path) -> None:
    container = {"name": "main", "image": "train", "resources": {"limits": {"nvidia.com/gpu": gpus}}}
    nodes = [{"capacity": {"cpu": 4, "nvidia.com/gpu": 4}}]
    result = play(
        tmp_path, workload("web", 2), workload("train", containers=[container]), nodes=nodes, duration="10s"
    )
    assert verdict.format_headline(result).endswith(f"The scarcest resource is nvidia.com/gpu{peak}")

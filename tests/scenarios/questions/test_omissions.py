"""What a dump or the model lacks gives neither a yes nor a no, and the answers lead with what matters."""

import json
from pathlib import Path

import pytest

from kube import simulate
from kube.scenarios.inputs.values import ReadyThreshold
from kube.scenarios.questions.answer import SimulationAnswer
from kube.scenarios.questions.fewest_nodes import find_fewest_nodes
from kube.scenarios.questions.headroom import compute_headroom
from kube.scenarios.questions.survival import check_workloads_survive_outages
from tests.scenarios.objects import pod_spec, workload
from tests.scenarios.questions.dumps import (
    ADMISSION_KINDS,
    CONTROL_PLANE,
    Tree,
    budget,
    container,
    deployment,
    job,
    limit_range,
    listed,
    mounting,
    node,
    owned_by,
    pod,
    quota,
    simulator,
    zonal_volume,
)
from tests.scenarios.questions.test_properties import QUESTIONS, ask

pytestmark = pytest.mark.long

NODES = [node("a1", "a"), node("b1", "b"), node("b2", "b")]
NAMESPACES = listed("Namespace", *ADMISSION_KINDS)
WITHOUT_QUOTA = [*NODES, *deployment("web", ["a1", "b1"]), budget("web")]
HEALTHY = [*WITHOUT_QUOTA, quota()]
LIMITS = [quota(), limit_range(), NAMESPACES]
OPERATED = pod(
    "db-0", "a1", {"containers": [container("db", 500)]}, owned_by("Database", "db", "example.com/v1")
)


def survive(folder: Path, objects: list[Tree], *accepted: str) -> SimulationAnswer:
    return check_workloads_survive_outages(simulator(folder, objects, accepted=accepted), ReadyThreshold("1"))


def reasons(answer: SimulationAnswer) -> set[str]:
    return {reason for each in answer.ledger if not each.accepted for reason in each.reasons}


@pytest.mark.parametrize(
    ("objects", "reason"),
    [
        ([*HEALTHY, OPERATED], "absent-owner"),
        ([*HEALTHY, *deployment("files", ["a1", "b1"], **mounting("absent")), budget("files")], "volume"),
        ([*HEALTHY, *deployment("any", ["a1", "b1"], 0), budget("any")], "no-requests"),
        ([*HEALTHY, *deployment("gang", ["a1", "b1"], schedulerName="volcano"), budget("gang")], "scheduler"),
        ([*HEALTHY, *job("once", "a1", 500, backoffLimit=0)], "job"),
        ([*HEALTHY, *deployment("api", ["a1", "b1", "b2"])[:-1], budget("api")], "missing-pods"),
        ([*WITHOUT_QUOTA[:-1], quota()], "no-budgets"),
    ],
    ids=lambda each: each if isinstance(each, str) else "",
)
def test_an_omission_is_named_and_can_be_accepted(objects: list[Tree], reason: str, tmp_path: Path) -> None:
    # These three reasons apply to every question alike, so the quicker one suffices.
    question = "fewest-nodes" if reason in ("no-requests", "missing-pods", "no-budgets") else "survive"
    answer = QUESTIONS[question](simulator(tmp_path, objects, accepted=[reason]))
    assert {name for each in answer.ledger for name in each.reasons} == {reason}
    assert answer.outcome == "holds"
    assert answer.summary.endswith("You accepted that some things were not checked.")


def test_an_omission_does_not_hide_a_failure_that_it_cannot_have_caused(tmp_path: Path) -> None:
    answer = survive(tmp_path, [*HEALTHY, *deployment("files", ["b1", "b2"], **mounting("absent"))], "volume")
    assert answer.outcome == "fails"
    assert answer.rows[0][:3] == ("deployment/files", "loss of zone b", "0/2")


def test_a_dump_of_one_namespace_of_real_nodes_says_so(tmp_path: Path) -> None:
    real = [
        {**each, "status": {**each["status"], "nodeInfo": {"containerRuntimeVersion": "containerd://2"}}}
        for each in NODES
    ]
    answer = find_fewest_nodes(simulator(tmp_path, [*real, *HEALTHY[len(NODES) :]]))
    assert (answer.outcome, reasons(answer)) == ("unchecked", {"namespaces"})


@pytest.mark.parametrize(("zones", "outcome"), [("aab", "fails"), ("abc", "holds")])
def test_the_control_plane_needs_its_majority(zones: str, outcome: str, tmp_path: Path) -> None:
    servers = [
        node(f"server-{number}", zone, CONTROL_PLANE, taints=[{"key": "x", "effect": "NoSchedule"}])
        for number, zone in enumerate(zones)
    ]
    answer = survive(tmp_path, [*servers, *HEALTHY])
    assert answer.outcome == outcome
    assert [row[:2] for row in answer.rows] == [("control plane", "loss of zone a")] * (outcome == "fails")


def test_many_single_replicas_get_one_line_and_the_real_finding_a_row(tmp_path: Path) -> None:
    singles = [each for number in range(12) for each in deployment(f"single-{number}", ["a1"], 100)]
    answer = survive(tmp_path, [*HEALTHY, *singles, *deployment("pair", ["b1", "b2"]), budget("pair")])
    assert [row[:2] for row in answer.rows] == [("deployment/pair", "loss of zone b")]
    assert sum("12 workloads have a single replica" in each for each in answer.reasons) == 1


def test_the_fewest_nodes_keep_the_control_plane_and_similar_nodes_are_one_kind(tmp_path: Path) -> None:
    servers = [
        node(f"server-{number}", "a", CONTROL_PLANE, f"{16 * 2**20 - 8 * number}Ki") for number in range(3)
    ]
    answer = find_fewest_nodes(simulator(tmp_path, [*servers, *HEALTHY]))
    assert (answer.outcome, answer.rows) == ("holds", (("4 cpu, 16Gi", "6", "3"),))
    assert "server" not in next(each for each in answer.reasons if each.startswith("Can be removed"))


def test_running_jobs_keep_their_nodes(tmp_path: Path) -> None:
    jobs = [each for on in ("a1", "b1", "b2") for each in job(f"on-{on}", on, 3000)]
    assert find_fewest_nodes(simulator(tmp_path, [*HEALTHY, *jobs])).summary == "3 of 3 nodes hold all pods."


@pytest.mark.parametrize(
    ("manifest", "outcome", "summary"),
    [
        (workload("new", 2, cpu="2"), "holds", "4 replicas of deployment/new fit."),
        (workload("new", 5, cpu="2"), "fails", "4 replicas of deployment/new fit, but"),
        (workload("new", 2, "StatefulSet", cpu="5"), "fails", "0 replicas of statefulset/new fit, but"),
        (workload("new", cpu="0"), "unchecked", "Not all could be checked: 328 replicas"),
        (
            workload("new", priorityClassName="absent"),
            "unchecked",
            "Not all could be checked: it is not known how many replicas",
        ),
        (
            {
                "apiVersion": "v1",
                "kind": "Pod",
                "metadata": {"name": "new", "namespace": "lab"},
                "spec": pod_spec("3", serviceAccountName="own", restartPolicy="Never"),
            },
            "holds",
            "3 replicas of lab/pod/new fit.",
        ),
    ],
    ids=["fits", "too many", "too large", "no requests", "absent class", "pod in a new namespace"],
)
def test_headroom_for_a_new_workload_is_answered_from_its_manifest(
    manifest: Tree, outcome: str, summary: str, tmp_path: Path
) -> None:
    (path := tmp_path / "new.json").write_text(json.dumps(manifest))
    answer = compute_headroom(simulator(tmp_path, [*WITHOUT_QUOTA, *LIMITS]), path)
    assert (answer.outcome, answer.summary[: len(summary)]) == (outcome, summary)


@pytest.mark.parametrize(
    "limits", [[quota(3), limit_range()], [quota(), limit_range(100)]], ids=["quota", "LimitRange"]
)
def test_leaving_out_what_refuses_a_new_workload_gives_no_yes(limits: list[Tree], tmp_path: Path) -> None:
    (path := tmp_path / "new.json").write_text(json.dumps(workload("new", 2, cpu="1")))
    assert compute_headroom(simulator(tmp_path, [*WITHOUT_QUOTA, *limits]), path).outcome == "fails"
    answer = compute_headroom(
        simulator(tmp_path, [*WITHOUT_QUOTA, NAMESPACES, *(each for each in limits if each in LIMITS)]), path
    )
    assert (answer.outcome, reasons(answer)) == ("unchecked", {"no-quotas"})
    assert answer.summary == "10 replicas of deployment/new fit, but quotas or policies could not be checked."


def test_leaving_out_the_quota_that_refuses_replacements_gives_no_yes(tmp_path: Path) -> None:
    assert survive(tmp_path, [*WITHOUT_QUOTA, quota(1)]).outcome == "fails"
    answer = survive(tmp_path, WITHOUT_QUOTA)
    assert (answer.outcome, reasons(answer)) == ("unchecked", {"no-quotas"})


def test_a_cluster_without_pods_needs_no_node(tmp_path: Path) -> None:
    summary = find_fewest_nodes(simulator(tmp_path, NODES)).summary
    assert summary == "Not all could be checked: no node is needed, because there are no pods to run."


@pytest.mark.parametrize(("replicas", "outcome"), [(1, "holds"), (3, "unchecked")])
def test_a_scenario_needs_the_quotas_only_if_it_adds_pods(
    replicas: int, outcome: str, tmp_path: Path
) -> None:
    steps = [{"at": 0, "scale": "deployment/web", "replicas": replicas}]
    path = simulator(tmp_path, WITHOUT_QUOTA).save(
        "scale", {"duration": 60, "steps": steps, "expect": [{"stepsComplete": True}]}
    )
    assert simulate(path).outcome == outcome


def test_a_new_workload_may_get_the_sidecars_of_its_namespace(tmp_path: Path) -> None:
    (path := tmp_path / "new.json").write_text(json.dumps(workload("new")))
    answer = compute_headroom(
        simulator(tmp_path, [*NODES, *LIMITS, *deployment("web", ["a1"], sidecar=100)]), path
    )
    assert (answer.outcome, reasons(answer)) == ("unchecked", {"unlike-replacement"})


def test_fit_runs_one_replica_however_many_fit(tmp_path: Path) -> None:
    nodes = [node(f"n{number}", "a") for number in range(85)]
    answer, (trial,) = ask("fit", [*nodes, *deployment("web", ["n0"], 200)], tmp_path)
    assert (answer.rows[0][2:], len(trial.pods)) == ((f"{85 * 20 - 1:,}", "cpu"), 2)


def test_replicas_that_share_a_disk_fit_only_on_its_node(tmp_path: Path) -> None:
    volume, claim = zonal_volume("data", "b")
    del volume["spec"]["nfs"]
    volume["spec"] |= {
        "accessModes": ["ReadWriteOnce"],
        "csi": {"driver": "disk.example.com", "volumeHandle": "one"},
    }
    objects = [
        *NODES,
        quota(),
        listed("CSINode"),
        volume,
        claim,
        *deployment("db", ["b1"], **mounting("data")),
    ]
    answer = compute_headroom(simulator(tmp_path, objects), "deployment/db")
    assert (answer.outcome, answer.summary) == ("holds", "7 more replicas of deployment/db fit.")

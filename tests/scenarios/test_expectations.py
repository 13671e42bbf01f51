"""A scenario's outcome, headline and report come from its ledger."""

from pathlib import Path
from typing import Any

import pytest

from kube.apimachinery.config_files import ConfigFileError
from kube.cli.simulate.process import format_summary
from kube.scenarios.reporting.report import render_html_report
from kube.scenarios.reporting.verdict import format_headline
from kube.scenarios.result import ScenarioResult
from kube.scenarios.run import simulate
from tests.scenarios.objects import play, workload, write
from tests.scenarios.questions import dumps
from tests.scenarios.questions.dumps import Tree, deployment, node
from tests.scenarios.questions.test_comparison import changed
from tests.scenarios.questions.test_omissions import HEALTHY, NODES, OPERATED
from tests.scenarios.questions.test_shortcuts import build_manifests

pytestmark = pytest.mark.long

DRAIN = [{"at": "10s", "drain": "a1"}]


def play_dump(folder: Path, objects: list[Tree], accept: str = "", **fields: Any) -> ScenarioResult:
    return simulate(write(folder, origin=dumps.write_dump(folder, objects), **fields), accept=accept)


def test_a_run_whose_expectations_hold_is_not_red(tmp_path: Path) -> None:
    result = play_dump(tmp_path, HEALTHY, steps=DRAIN, expect=[{"minReady": 1}])
    assert format_headline(result).startswith("The expectations hold. 1 workload had too few replicas")
    page = render_html_report([result])
    assert '"verdict holds"' in page
    assert [each.name for each in result.workloads] == ["deployment/web"]
    assert "(other)" not in page


def test_pods_without_their_owner_matter_once_they_are_displaced(tmp_path: Path) -> None:
    objects, expect = [*HEALTHY, OPERATED], [{"maxRecovery": "1m"}]
    assert (
        play_dump(tmp_path, objects, steps=[{"at": "10s", "drain": "b1"}], expect=expect).outcome == "holds"
    )
    result = play_dump(tmp_path, objects, steps=DRAIN, expect=expect)
    assert (result.outcome, result.expectations[0].outcome) == ("unchecked", "unchecked")
    assert "without service" not in format_headline(result)
    assert (
        "Not checked [absent-owner]: the dump lacks the owners of their pods: database/db"
        in format_summary(result)
    )
    assert '"verdict unchecked"' in render_html_report([result])
    assert play_dump(tmp_path, objects, "absent-owner", steps=DRAIN, expect=expect).outcome == "holds"


def test_the_loss_of_the_control_plane_fails_although_the_expectations_hold(tmp_path: Path) -> None:
    servers = [node(f"server-{number}", zone, dumps.CONTROL_PLANE) for number, zone in enumerate("aab")]
    result = play_dump(
        tmp_path, [*servers, *HEALTHY], failures=[{"zone": "a", "at": "1m"}], expect=[{"minReady": 1}]
    )
    assert (result.outcome, result.expectations[0].outcome) == ("fails", "holds")
    assert format_headline(result).startswith("The control plane lost its majority at 60s")


def test_a_blocked_removal_fails_steps_complete(tmp_path: Path) -> None:
    objects = [*NODES, *deployment("web", ["a1"]), dumps.budget("web", 0)]
    steps = [{"at": "10s", "drain": "a1", "each": "remove", "timeout": "30s"}]
    (check,) = play_dump(tmp_path, objects, steps=steps, expect=[{"stepsComplete": True}]).expectations
    assert (check.outcome, check.detail) == ("fails", "not completed: remove a1")


@pytest.mark.parametrize(
    "step",
    [{"drain": "a1", "timeout": "30s"}, {"drain": "a1", "each": "remove", "timeout": "30s"}],
    ids=["drain", "removal"],
)
def test_expectations_are_not_checked_after_a_step_that_did_not_complete(step: Tree, tmp_path: Path) -> None:
    objects = [*NODES, *deployment("web", ["a1"]), dumps.budget("web", 0)]
    fields = {"steps": [{"at": "10s", **step}], "expect": [{"minReady": 1}]}
    result = play_dump(tmp_path, objects, **fields)
    assert (result.outcome, result.expectations[0].outcome) == ("unchecked", "unchecked")
    assert "Not checked [incomplete-step]" in format_summary(result)
    assert play_dump(tmp_path, objects, "incomplete-step", **fields).outcome == "holds"


@pytest.mark.parametrize(
    ("field", "rule"),
    [
        ("pods", {"image": "mispelt", "script": {"start-delay": "5m"}}),
        ("images", {"image": "mispelt", "pull-time": "5m"}),
    ],
)
def test_a_scenario_whose_rule_matches_no_pod_is_not_checked(tmp_path, field, rule):
    def play(**changes):
        return play_dump(tmp_path, HEALTHY, expect=[{"minReady": 1}], **{field: [rule | changes]})

    result = play()
    assert result.outcome == "unchecked"
    assert "Not checked [unmatched-rule]" in format_summary(result)
    assert "image=mispelt" in format_summary(result)
    assert play(optional=True).outcome == "holds"
    assert play(image="*").outcome == "holds"


def test_unserved_load_and_an_autoscaler_at_its_maximum_are_in_the_verdict_and_a_chart(
    tmp_path: Path,
) -> None:
    limited = {"name": "main", "image": "web", "resources": {"limits": {"cpu": "500m"}}}
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    autoscaler = {
        "apiVersion": "autoscaling/v2",
        "kind": "HorizontalPodAutoscaler",
        "metadata": {"name": "web"},
        "spec": {"scaleTargetRef": target, "minReplicas": 4, "maxReplicas": 4},
    }
    result = play(
        tmp_path,
        workload("web", 4, containers=[limited]),
        autoscaler,
        load=[{"workload": "deployment/web", "cpu": 20}],
    )
    assert format_headline(result).startswith(
        "90 % of the load of deployment/web was not served, the autoscaler of deployment/web was held at its maximum of 4 for"
    )
    assert (result.outcome, result.load[0].load[-1], result.load[0].capacity[-1]) == ("fails", 20, 2)
    assert "Load against capacity" in render_html_report([result])


@pytest.mark.parametrize(("cpus", "unserved"), [(8, 0), (16, 0.5)])
def test_pods_without_limits_serve_what_their_nodes_have(cpus: int, unserved: float, tmp_path: Path) -> None:
    result = play(tmp_path, workload("web", 4), load=[{"workload": "deployment/web", "cpu": cpus}])
    assert result.load[0].unserved == pytest.approx(unserved, abs=0.001)


def test_a_full_node_group_is_named_while_pods_wait(tmp_path: Path) -> None:
    nodes = [{"name": "pool", "count": 1, "min": 1, "max": 2, "capacity": {"cpu": 4}, "price": 0.5}]
    result = play(tmp_path, workload("web", 3, cpu="3"), nodes=nodes, duration="10m")
    assert "the autoscaler of node group pool was held at its maximum of 2" in format_headline(result)
    assert "An hour costs 0.50 at the start, and 1.00 at the end." in format_summary(result)


def test_a_cost_limit_is_not_checked_while_nodes_have_no_price(tmp_path: Path) -> None:
    nodes = [{"name": "known", "price": 1}, {"name": "unknown"}]
    assert play(tmp_path, workload("web"), nodes=nodes, expect=[{"maxCost": 5}]).outcome == "unchecked"
    assert play(tmp_path, workload("web"), nodes=nodes, expect=[{"maxCost": 0}]).outcome == "fails"


def test_many_single_replicas_get_one_line(tmp_path: Path) -> None:
    singles = [each for number in range(12) for each in deployment(f"single-{number}", ["a1"], 100)]
    text = format_summary(play_dump(tmp_path, [*HEALTHY, *singles], steps=DRAIN))
    assert "12 workloads with a single replica were down until it was replaced" in text
    assert "deployment/web: 1 of 2 ready" in text
    assert "without service for" not in text


WEB = {"workload": "deployment/web"}
STEPS = {"stepsComplete": True}
HUGE_JOB = {"apply": build_manifests("Job", 1, {"cpu": "9"})}
MEANINGS = {
    "scaled below minReady": ({"scale": "web", "replicas": 1}, {**WEB, "minReady": 2}, "fails"),
    "never as many as minReady": ({"scale": "web", "replicas": 3}, {"minReady": 3}, "fails"),
    "deleted": ({"delete": "deployment/web"}, {**WEB, "maxDowntime": 0}, "fails"),
    "finished rollout": ({"apply": workload("web", 2, cpu="100m")}, {"minReady": 2, **STEPS}, "holds"),
    "stuck rollout": ({"apply": workload("web", 2, cpu="9")}, STEPS, "fails"),
    "stuck rollout with ready replicas": (
        {"apply": workload("web", 2, cpu="9")},
        {"minReady": 2},
        "unchecked",
    ),
    "scaled beyond the room": ({"scale": "web", "replicas": 25}, STEPS, "fails"),
    "Job that never starts": (HUGE_JOB, STEPS, "fails"),
    "long wait": (HUGE_JOB, {"maxWait": "1m"}, "fails"),
    "short wait": ({"drain": "a1"}, {"maxWait": "1m"}, "holds"),
    "no notice": ({"interrupt": "a1", "notice": 0}, STEPS, "fails"),
}


@pytest.mark.parametrize(("step", "expectation", "outcome"), MEANINGS.values(), ids=MEANINGS)
def test_an_expectation_means_what_it_says(
    step: Tree, expectation: Tree, outcome: str, tmp_path: Path
) -> None:
    objects = [dumps.COMPLETE, *NODES, *deployment("web", ["a1", "b1"])]
    assert play_dump(tmp_path, objects, steps=[{"at": 10, **step}], expect=[expectation]).outcome == outcome


@pytest.mark.parametrize(("most", "outcome"), [("40%", "fails"), ("60%", "holds")])
def test_load_that_is_not_served_can_fail_a_run(most: str, outcome: str, tmp_path: Path) -> None:
    result = play(tmp_path, workload("web"), load=[{**WEB, "cpu": 8}], expect=[{"maxUnserved": most}])
    assert (result.outcome, result.expectations[0].detail) == (outcome, "did not serve 50 %")


def test_a_replacement_takes_as_long_to_become_ready_as_its_sibling_did(tmp_path: Path) -> None:
    ready = {"type": "Ready", "status": "True", "lastTransitionTime": "2026-01-01T00:02:00Z"}
    web = changed(deployment("web", ["a1"]), "status", startTime="2026-01-01T00:00:00Z", conditions=[ready])
    (measured,) = play_dump(tmp_path, [*NODES, *web], steps=DRAIN).availability
    assert measured.downtime == pytest.approx(120, abs=1)


def test_a_row_of_a_trace_runs_on_without_an_end_and_has_a_plausible_count(tmp_path: Path) -> None:
    workloads = [{"name": "job", "arrivals": {"trace": "jobs.csv"}}]
    (tmp_path / "jobs.csv").write_text("time,end\n0,\n0,5\n")
    assert play(tmp_path, workloads=workloads).workloads[0].succeeded == 1
    (tmp_path / "jobs.csv").write_text("time,count\n0,1000000000\n")
    with pytest.raises(ConfigFileError, match="from 1 to 150,000"):
        play(tmp_path, workloads=workloads)

"""Steps in time, shared load, and nodes with prices."""

from pathlib import Path

import pytest

from kube.apimachinery.config_files import ConfigFileError
from kube.scenarios.inputs.files import load_scenario
from kube.scenarios.measuring.pod_log import PodTimeline
from kube.scenarios.reporting import verdict
from kube.scenarios.run import ScenarioRun, run_in_virtual_time
from tests.scenarios.objects import budget, of, play, pod_spec, workload, write

AUTOSCALER = {
    "apiVersion": "autoscaling/v2",
    "kind": "HorizontalPodAutoscaler",
    "metadata": {"name": "web"},
    "spec": {
        "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"},
        "maxReplicas": 10,
        "metrics": [
            {
                "type": "Resource",
                "resource": {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 60}},
            }
        ],
    },
}
DRAIN = [{"at": "1m", "drain": {"zone": "b"}}]


def test_a_budget_paces_a_drain(tmp_path: Path) -> None:
    result = play(tmp_path, workload("web", 4, delay=20), budget("one", "web", maxUnavailable=1), steps=DRAIN)
    (step,) = result.steps
    assert step.completed
    assert step.end == pytest.approx(83, abs=4)
    assert "The disruption budget one needs 3 healthy pods" in step.obstacle
    assert of(result, "deployment/web").lowest == 0.75
    assert result.requested["cpu"][-1] == 1  # a cordoned node offers no room


@pytest.mark.parametrize(
    ("names", "message"),
    [
        (["all"], "The disruption budget all needs 2"),
        (["all", "more"], "Its PodDisruptionBudgets are all, more."),
    ],
)
def test_a_blocked_drain_names_the_budget(names: list[str], message: str, tmp_path: Path) -> None:
    budgets = [budget(name, "web", minAvailable=2) for name in names]
    result = play(tmp_path, workload("web", 2), *budgets, steps=DRAIN, expect=[{"stepsComplete": True}])
    assert message in next(verdict.describe_steps(result))
    assert "1 step did not complete" in verdict.describe_problems(result)
    assert result.expectations[0].outcome == "fails"


def test_a_drain_takes_single_replicas_down_and_leaves_daemons(tmp_path: Path) -> None:
    path = write(
        tmp_path,
        workload("web"),
        workload("agent", None, "DaemonSet"),
        {"metadata": {"name": "bare"}, "spec": pod_spec()},
        nodes=[{"name": "old"}, {"name": "new", "taints": ["new:PreferNoSchedule"]}],
        steps=[{"at": "1m", "drain": "old-0"}],
        expect=[{"workload": "deployment/web", "maxDowntime": 0}],
    )
    log = PodTimeline()
    result = run_in_virtual_time(ScenarioRun(load_scenario(path), log=log))
    ends = {each.name: (each.lowest, each.ready) for each in result.availability}
    assert ends == {"deployment/web": (0, 1), "daemonset/agent": (1, 2), "pod/bare": (0, 0)}
    assert result.expectations[0].outcome == "fails"
    rows = [
        (row.node, row.created, row.ended, row.state, row.reason)
        for row in log.rows.values()
        if "web" in row.pod
    ]
    assert rows == [("old-0", 0, 60, "deleted", "EvictionByEvictionAPI"), ("new-0", 60, None, "ready", "")]


def test_apply_creates_and_changes_objects(tmp_path: Path) -> None:
    steps = [
        {"at": "1m", "apply": [workload("web", 4, cpu="200m", delay=10), workload("new", 2)]},
        {"at": "2m", "scale": "deployment/new", "replicas": 3},
        {"at": "2m", "delete": "deployment/new"},
        {"at": "150s", "scale": "deployment/new", "replicas": 1},
    ]
    result = play(tmp_path, workload("web", 4, cpu="100m", delay=10), steps=steps)
    assert of(result, "deployment/web").lowest == 0.75  # the rolling update
    assert [each.completed for each in result.steps] == [True, True, True, False]
    assert '"new" not found' in result.steps[-1].obstacle


def test_an_autoscaler_settles_where_the_load_needs_it(tmp_path: Path) -> None:
    result = play(
        tmp_path,
        workload("web", cpu="500m"),
        AUTOSCALER,
        load=[{"workload": "app", "cpu": "900m"}],
        duration="8m",
    )
    web = of(result, "deployment/web")
    assert (web.ready, max(web.desired_over_time), verdict.describe_problems(result)) == (3, 3, [])


@pytest.mark.long
def test_the_load_follows_a_time_series_from_a_spreadsheet(tmp_path: Path) -> None:
    (tmp_path / "load.csv").write_text("Traffic\n\nTime (min);CPU\n0;0,3\n2;1,5\n6;0,6\n", encoding="utf-16")
    shared = [{"workload": "deploy/web", "cpu": "load.csv"}]
    result = play(tmp_path, workload("web", cpu="500m"), AUTOSCALER, load=shared, duration="15m")
    desired = of(result, "deployment/web").desired_over_time
    assert (desired[20], desired[70], desired[-1]) == (1, 5, 2)


@pytest.mark.long
def test_nodes_are_paid_for_while_they_exist(tmp_path: Path) -> None:
    result = play(
        tmp_path,
        workload("web", 3, cpu="3"),
        duration="6m",
        nodes=[
            {"name": "free", "capacity": {"cpu": 1}},
            {"name": "paid", "count": 1, "max": 5, "boot": "50s", "price": 60, "capacity": {"cpu": 4}},
        ],
        steps=[{"at": "3m", "remove": "free-0"}],
        expect=[{"maxCost": 17}, {"maxCost": 15}],
    )
    assert (
        result.node_counts["paid"][0],
        result.node_counts["paid"][-1],
        result.node_counts["free"][-1],
    ) == (1, 3, 0)
    assert {(row.presence[0], row.presence[-1]) for row in result.nodes} == {(1, 0), (1, 1), (0, 1)}
    assert result.cost == pytest.approx(16, abs=0.4)
    assert result.node_hours == pytest.approx(19 / 60, abs=0.01)
    assert [each.outcome for each in result.expectations] == ["unchecked", "fails"]
    assert "without the 1 node" in result.expectations[0].detail


def test_a_failure_also_hits_nodes_that_were_added(tmp_path: Path) -> None:
    nodes = [{"count": 0, "max": 1, "zones": ["a"]}]
    web = of(
        play(tmp_path, workload("web"), nodes=nodes, failures=[{"zone": "a", "at": "2m"}]), "deployment/web"
    )
    assert (web.ready, web.gaps[-1].begin) == (0, pytest.approx(120))


def test_a_drain_names_the_data_and_the_pods_that_it_destroys(tmp_path: Path) -> None:
    scratch = {"volumes": [{"name": "scratch", "emptyDir": {}}]}
    result = play(
        tmp_path,
        workload("db", 1, "StatefulSet", **scratch),
        workload("agent", None, "DaemonSet", **scratch),
        {"metadata": {"name": "bare"}, "spec": pod_spec()},
        steps=[{"at": "1m", "drain": "*"}],
    )
    (step,) = result.steps
    assert (step.destroyed, step.lost_data) == (("pod/bare",), ("pod/db-0: emptyDir scratch",))


def slow_to_stop(replicas: int, seconds: int) -> dict[str, object]:
    web = workload("web", replicas, cpu="3")
    web["spec"]["template"]["spec"]["containers"][0]["lifecycle"] = {
        "preStop": {"sleep": {"seconds": seconds}}
    }
    return web


def test_a_drain_waits_for_the_pre_stop_sleep(tmp_path: Path) -> None:
    (step,) = play(tmp_path, slow_to_stop(2, 20), steps=DRAIN).steps
    assert step.end == pytest.approx(80, abs=1.5)


PRICED = {"name": "pool", "count": 4, "capacity": {"cpu": 4}, "zones": ["a", "b"], "price": 60}


def test_a_spot_node_is_drained_during_its_notice_and_then_deleted(tmp_path: Path) -> None:
    result = play(
        tmp_path,
        workload("web", 4, delay=20),
        budget("one", "web", maxUnavailable=1),
        nodes=[PRICED],
        duration="5m",
        steps=[{"at": "1m", "interrupt": {"zone": "b"}}],
    )
    (step,) = result.steps
    assert (step.completed, step.end) == (True, pytest.approx(180))
    assert (of(result, "deployment/web").lowest, of(result, "deployment/web").ready) == (0.75, 4)
    assert result.cost == pytest.approx(2 * 5 + 2 * 3, abs=0.1)


def test_a_budget_does_not_save_a_spot_node(tmp_path: Path) -> None:
    result = play(
        tmp_path,
        workload("web", 4),
        budget("all", "web", maxUnavailable=0),
        nodes=[PRICED],
        steps=[{"at": "1m", "interrupt": "pool-0", "notice": "30s"}],
    )
    (step,) = result.steps
    assert (step.completed, step.end) == (False, pytest.approx(90))
    assert step.obstacle.startswith("The notice ended before all pods had left.")
    assert (of(result, "deployment/web").lowest, result.node_counts["pool"][-1]) == (0.75, 3)


@pytest.mark.long
@pytest.mark.parametrize(
    ("limits", "group", "sizes", "minutes"),
    [
        ({}, {}, (4, 5), 4),
        ({"maxSurge": "50%"}, {}, (4, 6), 2),
        ({"maxSurge": 0, "maxUnavailable": "10%"}, {"min": 4, "max": 4}, (3, 4), 4),
        ({"maxSurge": 1, "maxUnavailable": 1}, {}, (3, 4), 2),
    ],
)
def test_an_upgrade_replaces_a_full_pool_within_its_limits(
    limits: dict[str, object], group: dict[str, int], sizes: tuple[int, int], minutes: int, tmp_path: Path
) -> None:
    """Each node takes a minute: 45 s to boot, and 15 s to drain."""
    steps = [{"at": "1m", "upgrade": "pool-*", "boot": 45, **limits}]
    result = play(tmp_path, slow_to_stop(4, 15), nodes=[PRICED | group], duration="6m", steps=steps)
    whole, *nodes = result.steps
    counts, web = result.node_counts["pool"], of(result, "deployment/web")
    assert [each.node for each in nodes if each.completed] == [f"pool-{number}" for number in range(4)]
    assert (whole.completed, whole.end) == (True, pytest.approx(60 + 60 * minutes, abs=15))
    assert (round(min(counts[1:])), round(max(counts)), counts[-1]) == (*sizes, 4)
    assert (web.ready, web.recovery >= 40) == (4, "maxUnavailable" in limits)


def test_an_upgrade_stops_at_a_node_that_cannot_be_drained(tmp_path: Path) -> None:
    step = {"at": "10s", "upgrade": "*", "boot": 0, "timeout": "1m"}
    result = play(tmp_path, workload("web", 2), budget("all", "web", maxUnavailable=0), steps=[step])
    whole, first = result.steps
    assert (whole.completed, whole.obstacle) == (
        False,
        "It stopped at node-0, so 2 of 2 nodes were not replaced",
    )
    assert "The disruption budget all" in first.obstacle


@pytest.mark.parametrize(
    ("step", "message"),
    [
        ({"upgrade": "*", "maxSurge": 0}, "maxSurge and maxUnavailable can't both be 0"),
        ({"upgrade": "*", "maxSurge": "many"}, "many is not a number of nodes"),
        ({"drain": "*", "notice": 30}, "only a step with interrupt has this field"),
        ({"interrupt": "spot-*"}, "it matches no node"),
    ],
)
def test_a_mistake_in_an_upgrade_or_interruption_is_refused(
    step: dict[str, object], message: str, tmp_path: Path
) -> None:
    with pytest.raises(ConfigFileError, match=message):
        load_scenario(write(tmp_path, steps=[{"at": 0, **step}]))

"""Whole scenarios on virtual time."""

from pathlib import Path

import msgspec
import pytest

from kube.apimachinery.config_files import ConfigFileError
from kube.controllers.initializers import ControllerSettings, controller_factories
from kube.controllers.names import select_enabled_controllers
from kube.scenarios.reporting.summary import describe_non_availability_problems, format_key_figures
from kube.scenarios.result import ScenarioResult
from kube.scenarios.run import simulate
from kube.scenarios.virtual_cluster import DISABLED_CONTROLLERS
from tests.scenarios.objects import play, workload

SCENARIO = """\
duration: 12m
nodes:
- {count: 4, capacity: {cpu: 4}, zones: [a, b]}
workloads:
- name: web
  manifest:
    apiVersion: apps/v1
    kind: Deployment
    spec:
      replicas: 8
      selector: {matchLabels: {app: web}}
      template:
        metadata: {labels: {app: web}}
        spec: {containers: [{name: web, image: web, resources: {requests: {cpu: 1}}}]}
- name: task
  arrivals: {trace: tasks.csv}
failures:
- {at: 1m, zone: b}
"""
TASKS = "time,duration,cpu,count\n2m,3m,4,3\n"


def run(folder: Path, text: str = SCENARIO, **settings: int) -> ScenarioResult:
    (folder / "s.yaml").write_text(text)
    (folder / "tasks.csv").write_text(TASKS)
    return simulate(folder / "s.yaml", **settings)


@pytest.fixture(scope="module")
def result(tmp_path_factory: pytest.TempPathFactory) -> ScenarioResult:
    return run(tmp_path_factory.mktemp("scenario"))


def test_a_run_reports_the_outcomes_of_the_pods(result: ScenarioResult) -> None:
    """Half of the nodes fail. Their four pods are replaced after the usual five minutes, and get the rest of the room."""
    web, task = result.workloads
    assert (web.name, task.name) == ("web", "task")
    assert (web.created, web.disruptions, web.waiting) == (12, {"DeletionByTaintManager": 4}, 0)
    assert (task.created, task.succeeded, task.waiting) == (3, 0, 3)
    assert task.reason.startswith(
        "0/4 nodes are available: 2 Insufficient cpu, 2 node(s) had untolerated taint"
    )
    assert task.waits.longest == pytest.approx(600, abs=1)


def test_the_pods_of_a_dead_zone_are_counted_as_not_ready(result: ScenarioResult) -> None:
    """They stay until the end, because no kubelet confirms their deletion."""
    web, task = result.workloads
    assert (web.unready, web.still_unready, task.unready) == (4, 4, 0)
    assert web.longest_unready == pytest.approx(11 * 60 - 50, abs=15)
    charted = sum(result.pods["running, but not ready"]) * result.period
    assert web.unready_seconds == pytest.approx(charted, abs=1)
    assert not any(
        each.startswith("web") for each in describe_non_availability_problems(result)
    )  # they have been replaced
    assert ("pods were not ready", "4") in format_key_figures(result)


def test_a_run_reports_the_state_of_the_nodes(result: ScenarioResult) -> None:
    assert [(row.names, row.zone) for row in result.nodes] == [
        (("node-0",), "a"),
        (("node-2",), "a"),
        (("node-1",), "b"),
        (("node-3",), "b"),
    ]
    lost = result.nodes[-1]
    assert (lost.readiness[0], lost.readiness[-1]) == (1, 0)
    assert result.requested["cpu"][10] == pytest.approx(0.5)
    assert result.requested["cpu"][-1] == pytest.approx(1.0)
    (outage,) = result.outages
    assert (outage.begin, outage.end, outage.what) == (60, 720, "zone b without power")


def test_the_seed_decides_everything(result: ScenarioResult, tmp_path: Path) -> None:
    assert msgspec.json.encode(run(tmp_path)) == msgspec.json.encode(result)


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        (
            "image: web",
            "imge: web",
            "14: workloads[0].manifest.spec.template.spec.containers[0].imge: strict decoding",
        ),
        (
            "image: web",
            'image: ""',
            "14: workloads[0].manifest.spec.template.spec.containers[0].image: Deployment",
        ),
        ("tasks.csv", "task.csv", "16: workloads[1].arrivals.trace: cannot read "),
        ("{cpu: 4}", "{cpu: -4}", "3: nodes[0].capacity: capacity of cpu is negative"),
    ],
)
def test_a_mistake_in_an_object_is_located(old: str, new: str, message: str, tmp_path: Path) -> None:
    with pytest.raises(ConfigFileError) as error:
        run(tmp_path, SCENARIO.replace(old, new))
    assert str(error.value).startswith(f"{tmp_path / 's.yaml'}:{message}")


def test_traces_can_have_the_same_priorities(tmp_path: Path) -> None:
    (tmp_path / "jobs.csv").write_text("time,duration,priority\n0,10,100\n")
    text = """
duration: 1m
nodes: [{count: 1}]
workloads:
- {name: first, arrivals: {trace: jobs.csv}}
- {name: second, arrivals: {trace: jobs.csv}}
"""
    assert [each.succeeded for each in run(tmp_path, text).workloads] == [1, 1]


def test_resources_are_in_the_same_order_in_each_run(tmp_path: Path) -> None:
    (tmp_path / "jobs.csv").write_text("time,example.com/fpga,cpu\n0,,\n10,1,\n20,,1\n")
    text = """
duration: 1m
nodes: [{capacity: {cpu: 4, example.com/fpga: 4}}]
workloads: [{name: jobs, arrivals: {trace: jobs.csv}}]
"""
    assert list(run(tmp_path, text).requested) == ["cpu", "pods", "example.com/fpga"]


def test_a_run_reports_why_scheduled_pods_do_not_run(tmp_path: Path) -> None:
    pod = "{{spec: {{containers: [{{name: web, image: 'web:{}'}}]}}}}"
    text = f"""\
duration: 5m
nodes: [{{}}]
workloads:
- {{name: room, manifest: {{apiVersion: v1, kind: Namespace}}}}
- {{name: late, arrivals: {{burst: 2, from: 1m}}, manifest: {pod.format("non-existent")}}}
- {{name: fine, manifest: {pod.format("1")}}}
"""
    late, fine = run(tmp_path, text).workloads
    assert (late.name, late.stuck, late.waiting, fine.stuck) == ("late", 2, 0, 0)
    assert late.obstacle.startswith('ImagePullBackOff: Back-off pulling image "web:non-existent"')


def test_only_the_controllers_of_connections_to_services_are_left_out() -> None:
    known = controller_factories(ControllerSettings(root_ca=""))
    assert set(select_enabled_controllers(known, ("*",))) - set(
        select_enabled_controllers(known, ("*", *DISABLED_CONTROLLERS))
    ) == {
        "endpoint",
        "endpointslice",
        "endpointslicemirroring",
    }


def test_nodes_are_in_use_while_they_have_pods_other_than_those_of_daemon_sets(tmp_path: Path) -> None:
    text = """
duration: 10m
nodes: [{count: 6, capacity: {cpu: 4}}]
workloads:
- name: agent
  manifest:
    apiVersion: apps/v1
    kind: DaemonSet
    spec:
      selector: {matchLabels: {app: agent}}
      template: {metadata: {labels: {app: agent}}, spec: {containers: [{name: a, image: a}]}}
- name: large
  arrivals: {burst: 3, every: 1h}
  lifetime: 5m
  manifest: {spec: {containers: [{name: a, image: a, resources: {requests: {cpu: 3}}}]}}
"""
    result = run(tmp_path, text)
    assert (max(result.nodes_in_use), result.nodes_in_use[-1]) == (3, 0)
    assert dict(format_key_figures(result))["nodes in use on average"] == "1.5"


def test_a_node_with_a_pod_of_a_deployment_is_in_use(tmp_path: Path) -> None:
    assert play(tmp_path, workload("web")).nodes_in_use[-1] == 1

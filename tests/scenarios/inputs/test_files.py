"""The files that a scenario names."""

from pathlib import Path

import pytest

from kube.apimachinery.config_files import ConfigFileError
from kube.scenarios.inputs.files import load_scenario

ROOT = Path(__file__).parents[3]
SCENARIO = """\
duration: 1m
nodes: [{}]
scheduler: scheduler.yaml
workloads:
- {name: web, manifest: web.yaml}
"""
POD = "kind: Pod\napiVersion: v1\nmetadata: {name: web}\nspec: {containers: [{name: web, image: web}]}\n"
SCHEDULER = "kind: KubeSchedulerConfiguration\napiVersion: kubescheduler.config.k8s.io/v1\n"


SCENARIOS = [path for path in sorted(ROOT.glob("examples/*.yaml")) if "\nduration:" in path.read_text()]


@pytest.mark.parametrize("path", SCENARIOS, ids=lambda path: path.stem)
def test_examples_are_valid(path: Path) -> None:
    assert load_scenario(path).with_scheduler(ROOT / "examples/packing.yaml").name == f"{path.stem}, packing"


def test_objects_get_names_and_show_their_workload(tmp_path: Path) -> None:
    (tmp_path / "s.yaml").write_text(SCENARIO)
    (tmp_path / "web.yaml").write_text(f"{POD}---\n{POD.replace('name: web}', 'generateName: x-}')}")
    (tmp_path / "scheduler.yaml").write_text(SCHEDULER)
    first, second = load_scenario(tmp_path / "s.yaml").objects["web"]
    assert (first.metadata.name, second.metadata.name) == ("web", "x")
    assert first.metadata.labels == {"simulate.kube-actors.dev/workload": "web"}


@pytest.mark.parametrize(
    ("name", "text", "message"),
    [
        ("web.yaml", None, ":5: workloads[0].manifest: cannot read "),
        ("web.yaml", "", ":5: workloads[0].manifest: "),
        ("web.yaml", POD.replace("image", "imge"), ":5: workloads[0].manifest: error decoding "),
        ("scheduler.yaml", None, ":3: scheduler: cannot read "),
        (
            "scheduler.yaml",
            SCHEDULER + "profile: []",
            ":3: scheduler: ",
        ),
    ],
)
def test_a_mistake_is_located(name: str, text: str | None, message: str, tmp_path: Path) -> None:
    for file, content in (
        ("s.yaml", SCENARIO),
        ("web.yaml", POD),
        ("scheduler.yaml", SCHEDULER),
        (name, text),
    ):
        (tmp_path / file).unlink(missing_ok=True)
        if content is not None:
            (tmp_path / file).write_text(content)
    with pytest.raises(ConfigFileError) as error:
        load_scenario(tmp_path / "s.yaml")
    assert str(error.value).startswith(f"{tmp_path / 's.yaml'}{message}")


def test_a_wrong_value_in_an_object_is_located(tmp_path: Path) -> None:
    container = "{name: web, image: web, resources: {requests: {cpu: 1 core}}}"
    objects = f"\n  manifest:\n    spec:\n      containers:\n      - {container}\n"
    (tmp_path / "s.yaml").write_text(f"duration: 1m\nnodes: [{{}}]\nworkloads:\n- name: web{objects}")
    with pytest.raises(
        ConfigFileError, match=r"s\.yaml:8: .*containers\[0\]\.resources\.requests: quantities must match"
    ):
        load_scenario(tmp_path / "s.yaml")


def test_rows_after_the_end_are_reported(tmp_path: Path) -> None:
    workload = "{name: jobs, arrivals: {trace: jobs.csv, from: 10s}}"
    (tmp_path / "s.yaml").write_text(f"duration: 1m\nnodes: [{{}}]\nworkloads: [{workload}]\n")
    (tmp_path / "jobs.csv").write_text("time\n0\n49\n50\n")
    (warning,) = load_scenario(tmp_path / "s.yaml").warnings
    assert warning.endswith("jobs.csv: 1 of 3 rows come after the end of the simulation")
    (tmp_path / "jobs.csv").write_text("time\n60\n")
    with pytest.raises(ConfigFileError, match=r"s\.yaml:3: .*arrivals\.trace: 1 of 1 rows"):
        load_scenario(tmp_path / "s.yaml")


def test_an_annotation_for_which_no_container_would_start_is_located(tmp_path: Path) -> None:
    pod = POD.replace("metadata: {", "metadata: {annotations: {sim.kube-actors.dev/run-time: 5 parsecs}, ")
    inner = "      metadata: {annotations: {\n        sim.kube-actors.dev/exit-cod: '1'}}"
    job = f"    apiVersion: batch/v1\n    kind: Job\n    spec:\n     template:\n{inner}\n"
    (tmp_path / "s.yaml").write_text(
        f"duration: 1m\nnodes: [{{}}]\nworkloads:\n- name: web\n  manifest:\n{job}      spec: {{containers: []}}\n"
    )
    with pytest.raises(
        ConfigFileError,
        match=r"s\.yaml:11: .*\.spec\.template\.metadata\.annotations.*: did you mean .*exit-code",
    ):
        load_scenario(tmp_path / "s.yaml")
    (tmp_path / "s.yaml").write_text(SCENARIO)
    (tmp_path / "web.yaml").write_text(pod)
    with pytest.raises(
        ConfigFileError,
        match=r's\.yaml:5: .*web\.yaml: Pod web: sim.kube-actors.dev/run-time: "5 parsecs" is not',
    ):
        load_scenario(tmp_path / "s.yaml")

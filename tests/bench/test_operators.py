"""Operators with known properties go through their whole life. Only the slow tests assert speeds."""

import json
import re
import shlex
import sys
import time
from argparse import Namespace
from collections import Counter
from pathlib import Path

import pytest

from kube.apimachinery.config_files import ConfigFileError
from kube.bench import BenchmarkError, rows
from kube.bench.harness import measure
from kube.bench.inputs.plan import Plan
from kube.bench.reporting import compare, page
from kube.bench.reporting.report import Report
from kube.bench.reporting.results import Row, RunResult, Timeline
from kube.cli.bench import command, operator, run
from tests.bench.manifests import deployment, obj, page_crd, save, save_steps
from tests.cli.bench.test_history import exit_status
from tests.platforms import needs

PACED = [sys.executable, str(Path(__file__).with_name("paced_operator.py"))]
PAGE = obj("Page", spec={"size": 1})
UPDATE = "--update={spec: {size: 2}}"


@pytest.fixture(autouse=True)
def sample(monkeypatch):
    monkeypatch.setattr("kube.bench.running.monitor.LEAST_IDLE_SHARE", 0)  # other tests share the cores
    Path("crd.json").write_text(json.dumps(page_crd()))
    Path("page.json").write_text(json.dumps(PAGE))


@pytest.fixture
def brief(monkeypatch):
    monkeypatch.setattr("kube.bench.inputs.plan.IDLE_SECONDS", 0.5)


def measure_life(*options, faults=(), file="page.json"):
    usual = [file, "--setup=crd.json", "--count=4", "--runs=1", "--quiet=0.5"]
    result = measure("run", run, [*usual, *options, "--", *PACED, "100", "finalizes", *faults])
    assert result.invalid == []
    return result


def read_medians(result):
    return {row.name: row.median for row in result.rows}


def list_alarms(result):
    return [f"{each.outcome}: {each.text}" for each in result.checks if each.outcome != "holds"]


@pytest.mark.long
@pytest.mark.usefixtures("brief")
def test_a_correct_operator_goes_through_its_whole_life_without_an_alarm(capsys):
    result = measure_life(
        UPDATE, "--quiet=2", "--expect=p99 <= 1h", "--expect=restart: time until served <= 1h"
    )
    medians = read_medians(result)
    assert list(result.steps) == ["create", "update", "idle", "restart", "delete"]
    assert (len(result.checks), list_alarms(result)) == (6, [])
    assert not [note for note in result.notes if "behind" in note]
    result.settings.clear()  # only the worker turns their paths into text
    command.publish(result, Namespace(output="text", results=Path("results")))
    printed = capsys.readouterr().out.splitlines()
    assert all(line.startswith("Holds: ") for line in printed[:6])
    table = printed[7 : printed.index("These are the main rows. The files have all, and so has -o wide.")]
    assert [line.partition("  ")[0] for line in table if not line.startswith("operator: ")] == [
        *("create: copy ready", "update: copy ready", "idle: operator writes", "restart: time until served"),
        *("restart: operator writes", "delete: copy gone", "requests: all"),
    ]
    command.publish(result, Namespace(output="wide", results=Path("results")))
    assert "create: operator patch pages/status" in capsys.readouterr().out
    # An object is ready or gone only after its last write, so these don't depend on --quiet.
    assert [medians[f"{step}: operator writes"] for step in result.steps] == [2, 1, 0, 0, 1]
    assert medians["requests: patch pages/status"] == 2
    assert (
        medians["delete: copy gone max"] >= 30
    )  # three slots of its timetable, so the finalizer was awaited
    if sys.platform == "linux":
        assert all(medians[f"{step}: operator peak memory"] > 10 for step in result.steps)


@pytest.mark.long
@pytest.mark.parametrize(
    ("fault", "alarm"),
    [
        ("rewrites", "fails: restart: the operator rewrites .* to [34] of 4 copies, and changed 0"),
        ("repeats", "fails: restart: the operator rewrites .* to [34] of 4 copies, and changed 0"),
        ("stamps", "fails: restart: the operator rewrites .* to 0 of 4 copies, and changed [34] other"),
        ("applies", ""),
    ],
)
def test_an_operator_that_rewrites_its_objects_at_its_start_is_named(fault, alarm):
    result = measure_life(faults=[fault], file=str(save_steps(PAGE, {"restart": "a"}, until="Ready")))
    assert re.match(alarm or "$", "".join(list_alarms(result)))
    assert read_medians(result)["restart: operator writes"] >= 0.75


@pytest.mark.long
def test_an_operator_that_leaves_its_children_behind_is_named():
    result = measure_life(faults=["applies"], file=str(save_steps(PAGE, {"delete": "a"}, until="Ready")))
    assert [note for note in result.notes if "the operator has left 4 configmaps behind" in note]


@pytest.mark.long
def test_an_operator_that_keeps_writing_is_named_and_its_restart_is_not_judged(monkeypatch):
    monkeypatch.setattr("kube.bench.running.operator_steps.ENDLESS_SECONDS", 0)
    path = save_steps(PAGE, {"idle": "a", "duration": "4s"}, {"restart": "a"}, until="Ready")
    result = measure_life("--quiet=30", faults=["restless"], file=str(path))
    idle, restart = list_alarms(result)
    assert re.match(r"fails: idle: the operator keeps writing .* \d+ patch pages/status in 4 s", idle)
    assert restart.startswith("not checked: restart: the operator never stopped writing")
    assert next(row for row in result.rows if row.name == "requests: all").is_incomplete


@pytest.mark.long
@pytest.mark.usefixtures("brief")
def test_a_threshold_replaces_a_check_and_an_annotation_gets_no_time():
    result = measure_life("--expect=restart: operator writes <= 1", faults=["rewrites"])
    assert list_alarms(result) == []
    assert {"update: copy ready max", "update: throughput"}.isdisjoint(read_medians(result))
    assert any("--update" in note for note in result.notes)


@pytest.mark.long
@pytest.mark.usefixtures("brief")
def test_another_cluster_gives_the_same_verdict_and_requests_with_the_cost_of_the_proxy(server):
    options = [
        f"--kubeconfig={server.kubeconfig}",
        "--yes",
        "--allow=cluster",
        "--expect=requests: all <= 99",
    ]
    result = measure_life(*options, UPDATE, faults=["stamps"])
    (alarm,) = list_alarms(result)
    assert re.match(
        "fails: restart: the operator rewrites .* to 0 of 4 copies, and changed [34] other", alarm
    )
    medians = read_medians(result)
    assert medians["requests: patch pages/status"] == 2
    assert medians["proxy: delay of writes for each object"] > 0
    assert ("proxy: processor time for each object" in medians) == (sys.platform == "linux")
    assert not [name for name in medians if "server" in name]
    assert not server.client.list("customresourcedefinitions").items


LITTERING = """
import os, sys
from kube import ApiError
from kube.testing import BlockingClient

with BlockingClient.from_kubeconfig() as client:
    client.create({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "litter", "namespace": "default"}})
    client.patch("configmap/older", {"metadata": {"annotations": {"seen": "yes"}}}, namespace="default")
    try:
        client.delete("configmap/older", namespace="default", dry_run=sys.argv[1] == "spares")
    except ApiError:
        pass
os.execv(sys.executable, sys.argv[2:])
"""


@pytest.mark.long
@needs.shell
@pytest.mark.parametrize("habit", ["spares", "deletes"])
def test_an_operator_leaves_another_cluster_as_it_was_and_a_refused_write_makes_the_run_invalid(
    server, habit
):
    server.client.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "older"}})
    options = [
        "--object=page.json",
        "--setup=crd.json",
        "--count=2",
        "--runs=1",
        "--quiet=0.1",
        "--allow=cluster",
    ]
    command = [sys.executable, "-c", LITTERING, habit, *PACED, "100", "finalizes"]
    result = measure(
        "operator", operator, [*options, "--yes", f"--kubeconfig={server.kubeconfig}", "--", *command]
    )
    assert ["it deletes configmaps/older" in each for each in result.invalid] == [True] * (habit == "deletes")
    assert not server.client.get("configmap/older").metadata.annotations
    assert server.client.get("secret/litter", missing_ok=True) is None
    assert [each.status for each in server.requests.writes() if each.name == "litter"] == [201, 200]


@pytest.mark.parametrize(
    ("fields", "is_paced", "evidence"),
    [
        ({"proxy_demand": 0.9}, True, "it was busy for 90% of the time"),
        ({"proxy_demand": 0.5, "proxy_delay": 0.4}, False, ""),
        ({"proxy_delay": 0.6}, False, "the operator's writes waited in it for more than half of the time"),
        ({"proxy_delay": 0.6}, True, ""),
    ],
)
def test_the_proxy_is_the_bottleneck_if_it_is_busy_or_holds_the_writes_back(fields, is_paced, evidence):
    assert rows.Measurement(**fields).blame_proxy(is_paced=is_paced) == evidence


@pytest.mark.long
def test_the_operator_outlasts_the_cleanup_which_needs_it_for_finalizers(server):
    server.client.apply(page_crd())
    server.client.wait_for("customresourcedefinition/pages.example.com")
    options = ["--object=page.json", "--count=2", "--runs=1", "--quiet=0.1", "-n", "default", "--yes"]
    measure(
        "operator",
        operator,
        [*options, f"--kubeconfig={server.kubeconfig}", "--", *PACED, "100", "finalizes"],
    )
    assert not server.client.list("pages").items


@pytest.mark.long
@needs.shell
def test_an_operator_is_not_started_where_it_would_reconcile_other_peoples_objects(server):
    options = [
        "page.json",
        "--setup=crd.json",
        "--yes",
        f"--kubeconfig={server.kubeconfig}",
        "--",
        "touch",
        "ran",
    ]
    with pytest.raises(BenchmarkError, match="--allow cluster"):
        measure("run", run, options)
    server.client.apply([page_crd(), obj("Page", "theirs")])
    with pytest.raises(BenchmarkError, match=r"existing pages, such as theirs \(--allow neighbors"):
        measure("run", run, options)
    assert not Path("ran").exists()


@pytest.mark.parametrize("form", [["run", "page.json"], ["operator", "--object", "page.json"]])
@pytest.mark.parametrize(
    ("option", "commands"),
    [
        ("--sweep=rate=1,2", ["new --rate 3"] * 2),
        ("--baseline=old", ["old", "new --rate 3"]),
        ("--up= --up=--replicas=1", ["new --rate 3"] * 2),
    ],
)
def test_both_forms_sweep_and_compare_and_leave_the_operators_flags_alone(
    monkeypatch, form, option, commands
):
    measured = []

    def record(_python, name, arguments):
        measured.append(shlex.join(arguments[arguments.index("--") + 1 :]))
        return RunResult(benchmark=name, rows=[Row("x", "ms", [1.0])])

    monkeypatch.setattr(command, "measure", record)
    assert exit_status(*form, *option.split(), "--turns=1", "--", "new", "--rate", "3") == 0
    assert measured == commands


@pytest.mark.parametrize(
    ("text", "row", "limit"),
    [
        ("copy ready p90 <= 2s", "create: copy ready p90", 2000),
        ("throughput >= 120/min", "create: throughput", 2),
        ("throughput >= 50", "create: throughput", 50),
        ("requests: failed <= 0", "requests: failed", 0),
        ("requests: patch pages/status <= 1.5", "requests: patch pages/status", 1.5),
        ("operator: peak memory <= 80MiB", "operator: peak memory", 80),
        ("operator: processor time for each object <= 5ms", "operator: processor time for each object", 5),
        ("create: operator requests <= 4", "requests: all", 4),
        ("p99<=1s", "create: copy ready p99", 1000),
    ],
)
def test_a_threshold_names_its_row_in_the_documented_ways(text, row, limit):
    [found] = Plan(Path("page.json"), command=["a"], only_creates=True, expect=[text]).thresholds
    assert (found.row, found.limit) == (row, limit)


@pytest.mark.parametrize(
    ("step", "options", "message"),
    [
        ({"restart": "a"}, {}, "it needs an operator"),
        ({"restart": "a", "rate": "1/s"}, {"command": ["a"]}, "restart sends no load"),
        ({"idle": "a", "count": 1}, {}, "idle covers all copies"),
        ({"idle": "a"}, {"update": {"a": 1}, "command": ["a"]}, "--update needs"),
        ({"idle": "a"}, {"expect": ["requests: all <= 1"]}, "no such row"),
        ({"idle": "a"}, {"expect": ["objects ready >= 1"], "command": ["a"]}, "no such row"),
        ({"idle": "a"}, {"expect": ["p99 <= 2"]}, "--expect 'p99 <= 2': .* with its unit"),
        ({"idle": "a"}, {"expect": ["p99"]}, "write a row, <= or >="),
    ],
)
def test_a_mistake_is_refused_before_the_run(step, options, message):
    with pytest.raises(ConfigFileError, match=message):
        Plan(save_steps(PAGE, step), **options)


def test_a_workload_file_sets_thresholds_for_an_operators_costs():
    expect = [{"row": "operator patch pages", "max": 2}, {"step": "idle", "row": "operator writes", "max": 0}]
    steps = [{"create": "a"}, {"idle": "a"}]
    path = save({"workloads": [{"name": "a", "manifest": PAGE}], "steps": steps, "expect": expect})
    assert [(each.row, each.limit) for each in Plan(path, command=["a"], rate=5).thresholds] == [
        ("create: operator patch pages", 2),
        ("idle: operator patch pages", 2),
        ("idle: operator writes", 0),
    ]


@pytest.mark.parametrize(("definition", "verdict"), [(2, "noise"), (1, "redefined")])
def test_a_stored_result_of_the_short_form_compares_with_a_new_one(definition, verdict):
    names = {"objects ready": "1/s", "time until ready, p50": "ms", "requests: all": "per object"}
    stored = [
        {"name": name, "unit": unit, "samples": [5] * 3, "definition": definition}
        for name, unit in names.items()
    ]
    settings = {"object": "page.json", "nodes": 3, "workload": "old"}
    Path("old").write_text(json.dumps({"benchmark": "operator", "settings": settings, "rows": stored}))
    new = RunResult(
        benchmark="operator", settings={"file": "page.json", "nodes": None, "workload": "new"}, rows=[]
    )
    new.rows += [
        Row("create: throughput", "1/s", [5] * 3, definition=2),
        Row("create: copy ready p50", "ms", [5] * 3),
        Row("requests: all", "per object", [5] * 3, definition=2),
    ]
    old = compare.read(Path("old"))
    assert [each.verdict for each in compare.compare_rows(old, new)] == [verdict] * 3
    assert (compare.find_regressions(old, new) == ([], [])) == (verdict == "noise")


def test_a_request_of_only_some_runs_counts_as_zero_in_the_others():
    report = Report(RunResult(benchmark="b", rows=[]))
    for verb in ("get", "list", "get"):
        rows.add_costs(report, "a", rows.Costs(Counter({"all": 4, f"{verb} pods": 4}), None, None), 2)
    samples = {row.name: row.samples for row in report.result.rows}
    assert (samples["a: operator get pods"], samples["a: operator list pods"]) == ([2, 0, 2], [0, 2, 0])


def test_tables_show_the_spread_of_the_runs_and_charts_name_the_last_run():
    figures = [Row("a: throughput", "1/s", [90, 100, 125]), Row("a: pods", "pods", [4, 4, 4])]
    result = RunResult(benchmark="b", rows=figures, steps={"a": ""}, summary=rows.summarize(figures))
    result.timelines = [Timeline("Pods", "pods", 1, {"ready": [1, 2]}, step=step) for step in ("", "a")]
    assert [line[1] for line in result.summary[1:]] == ["100±25%", "4"]
    assert page.page("b", [result]).count("in the last run") == 2


@pytest.mark.parametrize(
    "text",
    [
        "jobs:\n- name: a\n  objects:\n  - objectTemplate: pod.yml\n",
        "global: {gc: true}\njobs:\n{{ range $i := until 2 }}\n  - name: a\n    jobIterations: {{ .N }}\n{{ end }}\n",
        "---\r\njobs:\r\n  - jobType: delete\r\n",
    ],
)
def test_a_configuration_of_kube_burner_leads_to_the_table_that_translates_it(text):
    Path("config.yml").write_bytes(text.encode())
    with pytest.raises(ConfigFileError, match="kube-burner") as caught:
        Plan(Path("config.yml"))
    *_, table, _, page, _ = str(caught.value).replace("manual's", "").split("'")
    manual = (Path(__file__).parents[2] / "docs/reference/workload-files.md").read_text(encoding="utf-8")
    assert manual.startswith(f"# {page}\n")
    assert f"\n## {table}\n" in manual
    Plan(save(obj("ConfigMap", data={"config.yml": text})))


@pytest.mark.long
@pytest.mark.usefixtures("brief")
def test_an_update_that_changes_no_status_does_not_pass():
    result = measure_life(UPDATE, faults=["gives_up"])
    assert any(each.startswith("not checked: update: no copy's status") for each in list_alarms(result))


@pytest.mark.long
def test_a_simulation_rule_that_matches_no_pod_keeps_the_run_from_passing():
    pods = [{"image": image, "script": {"start-delay": "1ms"}} for image in ("i", "typo", "other")]
    pods[2]["optional"] = True
    images = [{"image": image, "pull-time": "1ms"} for image in ("typo", "i")]
    path = save({"workloads": [{"name": "a", "manifest": deployment()}], "pods": pods, "images": images})
    alarms = list_alarms(measure("run", run, [str(path), "--runs=1"]))
    assert [each.partition(" has matched no pod")[0] for each in alarms] == [
        "not checked: the simulation rule pods[1]",
        "not checked: the simulation rule images[0]",
    ]


@pytest.mark.slow
@pytest.mark.parametrize("capacity", [20, 200])
def test_the_search_finds_the_capacity_of_an_operator_within_three_minutes(capacity):
    began = time.perf_counter()
    options = ["page.json", "--setup=crd.json", "--rate=max", "--expect=p99 <= 2s"]
    result = measure("run", run, [*options, "--", *PACED, str(capacity)])
    assert read_medians(result)["limit: rate"] == pytest.approx(capacity, rel=0.15)
    assert "the operator was the bottleneck" in result.facts["Limit"]
    assert time.perf_counter() - began < 180

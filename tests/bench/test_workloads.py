"""``kube bench run``: manifests and workload files, what is measured, and what makes a run invalid."""

import io
import json
import re
import signal
import socket
import sys
from pathlib import Path
from types import SimpleNamespace

import click
import pytest

from benchmarks.apiserver.target import new_target, temporary_namespace
from benchmarks.harness import BenchmarkError
from kube import BenchmarkError as PublicBenchmarkError
from kube import ConfigurationError, run_benchmark
from kube.bench.http import streams
from kube.bench.http.kubeconfig import endpoint_of
from kube.bench.http.load import Generator
from kube.bench.inputs.nodes import choose_node_groups
from kube.bench.inputs.plan import FILES, SHIPPED, Plan
from kube.bench.reporting import compare
from kube.bench.reporting.results import Row, RunResult
from kube.bench.running import runner
from kube.bench.running.monitor import OverloadDetector
from kube.cli.bench import command
from kube.cli.bench import run as run_command
from kube.testing import KubeServer
from tests.cli.bench.test_command import EXAMPLE, kubeconfig_of
from tests.cli.bench.test_history import RESULTS, exit_status
from tests.e2e.harness import REPOSITORY, kube, said

FOR_ANY_CLUSTER = [name for name in SHIPPED if name != "failover"]
POD = "{spec: {containers: [{name: c, image: i}]}}"
ONE_WORKLOAD = f"workloads:\n- {{name: web, count: 4, manifest: {POD}}}\n"
APPLICATION = """
{apiVersion: v1, kind: Namespace, metadata: {name: shop}}
---
apiVersion: v1
kind: Pod
metadata: {name: web, namespace: shop, resourceVersion: "7", labels: null}
spec:
  serviceAccountName: web
  containers: [{name: c, image: i, envFrom: [{configMapRef: {name: web}}]}]
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: web}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: web}}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: view}}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {type: NodePort, clusterIP: 10.96.0.77, ports: [{port: 80, nodePort: 30080}]}
"""


@pytest.fixture(autouse=True)
def in_a_folder_of_its_own(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    # Here the generator shares its process with the server, and its cores with other tests.
    monkeypatch.setattr(runner, "OverloadDetector", lambda *_: fixed_overload(0))


def fixed_overload(seconds):
    return SimpleNamespace(seconds=seconds, is_overloaded=bool(seconds), advance=lambda *_: None)


@pytest.fixture
def server():
    """Also checks that the test leaves the cluster as it was."""

    def names():
        kinds = "namespaces", "crds", "clusterroles"
        return [each.metadata.name for kind in kinds for each in running.client.list(kind)]

    with KubeServer(nodes=1) as running:
        before = names()
        yield running
        assert names() == before


def written(text):
    Path("w.yaml").write_text(text, encoding="utf-8")
    return Path("w.yaml")


def measure(server, file, options=""):
    return run_command.measure(
        "run", [str(file), f"--kubeconfig={server.kubeconfig}", "--runs=1", *options.split()]
    )


def medians(result):
    assert result.invalid == []
    return {row.name: row.median for row in result.rows}


def annotated(**annotations):
    names = {f"sim.kube-actors.dev/{key.replace('_', '-')}": value for key, value in annotations.items()}
    return ONE_WORKLOAD.replace("{spec:", f"{{metadata: {{annotations: {json.dumps(names)}}}, spec:")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("steps:\n- {craete: web}", "4: steps[0].craete: there is no such field: did you mean create?"),
        ("steps:\n- {create: wbe}", "4: steps[0].create: there is no such workload"),
        ("steps:\n- {create: web, rate: fast}", "4: steps[0].rate: fast is not a rate"),
        ("steps:\n- {create: web, duration: 5s}", "4: steps[0].duration: it needs rate or arrivals"),
        ("steps:\n- {create: web, count: 9, arrivals: {burst: 2}}", "4: steps[0].arrivals: they end after 2"),
        ("steps:\n- {delete: web}", "4: steps[0].delete: no copy of web exists"),
        ("steps:\n- create: web\n- {delete: web, count: 5}", "5: steps[1].count: the step needs 5 copies"),
        ("steps:\n- create: web\n- {scale: web, replicas: 2}", "5: steps[1].scale: a Pod can't be scaled"),
        (
            "expect:\n- {row: pod redy p99, max: 1s}",
            "4: expect[0].row: there is no such row: did you mean pod ready p99",
        ),
        (
            "expect:\n- {row: pod ready p99, max: 500}",
            "4: expect[0].max: 500 is not a duration with its unit",
        ),
        ("expect:\n- {row: throughput, max: 1s}", "4: expect[0]: throughput takes a limit such as min"),
        ("- {name: b, manifest: none.yaml}", "3: workloads[1].manifest: cannot read none.yaml"),
        ("- {name: b, manifest: {spec: {contaners: []}}}", "3: workloads[1].manifest.spec.contaners"),
    ],
)
def test_an_invalid_file_is_refused_with_its_line_and_field(text, message):
    with pytest.raises(ConfigurationError, match=re.escape(f"w.yaml:{message}")):
        Plan(written(ONE_WORKLOAD + text))


def test_counts_come_from_durations_shares_and_bursts():
    steps = """steps:
- {create: web, rate: 120/min, duration: 5s}
- {churn: web, count: 20%}
- {create: web, arrivals: {burst: 3, every: 1s, until: 2s}}
- delete: web
"""
    counts = {step.name: step.count for step in Plan(written(ONE_WORKLOAD + steps)).steps}
    assert counts == {"create": 10, "churn": 2, "create (step 3)": 6, "delete": 16}


def test_the_own_cluster_has_room_for_the_pods_and_their_requests():
    assert choose_node_groups(Plan(Path("deployments"), count=1100))[0]["count"] == 52
    large = ONE_WORKLOAD.replace("image: i", "image: i, resources: {limits: {cpu: 20}}")
    assert choose_node_groups(Plan(written(large), count=10))[0]["count"] == 13


def test_the_digest_depends_on_the_load_and_not_on_how_the_file_was_saved():
    digest = Plan(written(ONE_WORKLOAD)).digest
    assert Plan(written(ONE_WORKLOAD.replace("image: i", "image: j"))).digest != digest
    Path("w.yaml").write_bytes(f"# saved on Windows\n{ONE_WORKLOAD}".replace("\n", "\r\n").encode("utf-16"))
    assert Plan(Path("w.yaml")).digest == digest


@pytest.mark.parametrize(
    ("idle_share", "pause", "is_overloaded"), [(0.8, 0, False), (0.05, 0, True), (0.8, 3, True)]
)
def test_a_generator_is_overloaded_if_it_never_waits_or_gets_no_core(idle_share, pause, is_overloaded):
    detector = OverloadDetector(0, 0)
    for tick in range(100):
        detector.advance(tick / 10 + (pause if tick > 50 else 0), idle_share * tick / 10)
    assert detector.is_overloaded == is_overloaded


@pytest.mark.long
@pytest.mark.parametrize(
    "file",
    [*FOR_ANY_CLUSTER, REPOSITORY / "examples/benchmark/workload.yaml"],
    ids=[*FOR_ANY_CLUSTER, "template"],
)
def test_the_shipped_workloads_count_every_pod(server, file):
    rows = medians(measure(server, file, "--count 2"))
    expected = {
        "pod-density": {"create": 2},
        "deployments": {"create": 4, "scale": 4, "patch": 8},
        "churn": {"create": 4, "churn": 4},
        "crd-scale": {},
        "workload": {"create": 4, "scale": 2, "patch": 6, "churn": 2},
    }
    pods = {name.removesuffix(": pods"): value for name, value in rows.items() if name.endswith(": pods")}
    assert pods == expected[Path(file).stem]
    assert rows["delete: copy gone max"] >= rows["delete: delete latency max"] > 0


@pytest.mark.long
def test_the_store_keeps_and_delivers_every_write_when_its_leader_stops():
    result = run_command.measure("run", ["failover", "--runs=1", "--watchers=2"])
    rows = medians(result)
    assert [each.outcome for each in result.checks] == ["holds"] * 3
    assert rows["failover: write pause"] > rows["failover: time without quorum"] == 0


@pytest.mark.long
def test_the_numbered_objects_of_a_workload_file_refer_to_their_own_copy(server):
    Path("app.yaml").write_text(APPLICATION)
    result = measure(server, written("workloads: [{name: app, manifest: app.yaml}]"), "--count 3")
    assert medians(result)["create: pods"] == 3
    assert "The run's own namespace takes the place of shop." in result.notes
    assert result.server["address"] == server.url
    assert result.server["version"].startswith("v1.")


@pytest.mark.long
def test_each_phase_of_a_pod_has_its_time(server):
    result = measure(
        server, written(annotated(start_delay="300ms", readiness_delay="400ms", stop_delay="200ms"))
    )
    rows = medians(result)
    assert rows["create: pod scheduled p50"] <= rows["create: pod started p50"] >= 300
    assert rows["create: copy ready p50"] >= rows["create: pod ready p50"] >= 700
    assert rows["delete: copy gone p50"] >= 200
    assert result.distributions["create: pod ready"][""][0] >= 700
    assert max(map(sum, zip(*result.timelines[0].series.values(), strict=True))) == 4


@pytest.mark.long
def test_latency_counts_from_when_a_request_was_due(server):
    server.faults.delay(0.2, verb="create", resource="pods")
    rows = medians(
        measure(server, written(ONE_WORKLOAD + "steps: [{create: web, rate: 100/s, connections: 1}]"))
    )
    assert rows["create: create latency max"] >= 4 * 200 - 40


@pytest.mark.long
def test_pods_are_counted_although_their_watch_is_behind_that_of_their_deployment(server, monkeypatch):
    plan = Plan(FILES / "web.yaml", count=2)
    target = new_target(endpoint_of(server.kubeconfig, None, ask=False))
    with temporary_namespace(target), runner.start_run(plan, target) as run:
        watch = run.observer.watches[run.prepared.pod_query]
        dispatch = watch.dispatch
        poll = run.generator.poll

        def deliver_when_all_copies_are_ready(timeout):
            if len(run.copies["copy"]) == 2:
                dispatch()
            poll(timeout)

        monkeypatch.setattr(watch, "dispatch", lambda: None)
        monkeypatch.setattr(run.generator, "poll", deliver_when_all_copies_are_ready)
        assert len(run.measure(plan.steps[0]).times["pod ready"]) == 4


@pytest.mark.long
def test_a_watch_that_the_server_ends_resumes_and_misses_no_event(server, monkeypatch):
    def create():
        config = {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"generateName": "a-", "labels": {"a": "b"}},
        }
        return int(server.client.create(config).metadata.resource_version)

    endpoint = endpoint_of(server.kubeconfig, None, ask=False)
    start = create()
    versions = [create()]
    with Generator() as generator:
        with monkeypatch.context() as patch:
            patch.setattr(streams, "WATCH_SECONDS", 1)
            watch = streams.TimedWatch(generator, endpoint, "/api/v1/configmaps?labelSelector=a&", start)
        watch.dispatch()
        while not watch.resumptions:
            generator.wait()
        versions.append(create())
        while watch.version < versions[-1]:
            generator.wait()
    assert list(watch.versions) == versions


@pytest.mark.long
def test_watchers_and_readers_are_measured_and_a_lost_watch_is_an_error(server):
    patch = "{patch: web, watchers: 3, readers: {get: 5/s, list: 5/s}, with: {metadata: {labels: {a: b}}}}"
    plan = Plan(written(f"{ONE_WORKLOAD}steps: [{{create: web}}, {patch}, {{delete: web}}]"))
    create, patch, delete = plan.steps
    target = new_target(endpoint_of(server.kubeconfig, None, ask=False))
    with temporary_namespace(target), runner.start_run(plan, target) as run:
        server.faults.fail(status=429, verb="create", resource="pods", times=1)
        assert max(run.measure(create).times["create latency"]) >= 1
        times = run.measure(patch).times
        assert len(times["watch lag"]) == 4 * (3 + 1)
        assert len(times["get latency"]) == len(times["list latency"]) > 0
        assert run.measure(patch).notes == ["4 of 4 patches changed nothing."]
        server.faults.expire_watches(agent="kube-bench", times=1)
        with pytest.raises(BenchmarkError, match="a watch of pods was lost"):
            run.measure(delete)


@pytest.mark.long
def test_one_pod_that_never_becomes_ready_makes_the_run_invalid(server, monkeypatch, capsys):
    monkeypatch.setattr(command, "measure", lambda _, name, arguments: measure_as_worker(name, arguments))
    text = ONE_WORKLOAD.replace("image: i", "image: i, resources: {requests: {cpu: 10}}")
    written(text + "expect: [{row: pod ready p50, max: 1h}]")
    assert exit_status("run", "w.yaml", f"--kubeconfig={server.kubeconfig}", "--timeout=5") == 3
    printed = capsys.readouterr().out
    assert re.search(r"Invalid: .* 1 of 4 pods are unscheduled .*Insufficient cpu", printed)
    assert "\nNot checked: " in printed
    assert compare.read(RESULTS / "run-w.json").rows == []
    assert "Pods by phase" in (RESULTS / "run-w.html").read_text(encoding="utf-8")


@pytest.mark.long
def test_a_pod_that_fails_is_explained_without_waiting_for_the_timeout(server):
    text = annotated(run_time="0s", exit_code="7", readiness="false").replace(
        "spec: {", "spec: {restartPolicy: Never, "
    )
    [why] = measure(server, written(text), "--timeout 1h").invalid
    assert why.endswith("failed before it became ready (Error: a container exited with code 7)")


def measure_as_worker(name, arguments):
    result = run_command.measure(name, arguments)
    result.settings.clear()  # only the worker encodes its paths
    return result


@pytest.mark.long
def test_an_overloaded_generator_makes_the_run_invalid(server, monkeypatch):
    monkeypatch.setattr(runner, "OverloadDetector", lambda *_: fixed_overload(2))
    result = measure(server, written(ONE_WORKLOAD))
    assert (result.rows, "generator was overloaded for 2.0 s" in result.invalid[0]) == ([], True)


@pytest.mark.long
def test_custom_resources_share_the_crd_of_their_manifest_and_wait_for_until(server):
    site = "{apiVersion: example.com/v1, kind: Site, metadata: {name: s}, spec: {pages: 2}}"
    file = written(f"{(EXAMPLE / 'crd.yaml').read_text()}\n---\n{site}")
    server.client.apply(EXAMPLE / "crd.yaml")
    assert medians(measure(server, file, "--count 2 --until spec.pages=2"))["create: throughput"] > 0
    assert "the Site s-0 never became ready" in measure(server, file, "--until Ready --timeout 3").invalid[0]
    server.client.delete("crds", "sites.example.com")  # the runs did not create it, so they left it
    server.client.wait_for_deletion("crds", "sites.example.com")


@pytest.mark.long
@pytest.mark.parametrize(
    ("text", "message"),
    [
        (APPLICATION.replace("port: 80", "port: 99999"), r"w.yaml:20: .*spec.ports\[0\].port"),
        (APPLICATION.replace("kind: Pod", "kind: Pot"), "w.yaml:5: the cluster has no kind Pot"),
        (
            ONE_WORKLOAD + "steps:\n- create: web\n- {patch: web, with: {spek: 1}}",
            r"w.yaml:5: steps\[1\].with.spek",
        ),
    ],
    ids=["value", "kind", "patch"],
)
def test_what_only_the_server_can_check_is_refused_before_any_load(server, text, message):
    with pytest.raises(BenchmarkError, match=message):
        measure(server, written(text))


@pytest.mark.long
def test_ctrl_c_removes_namespaced_and_cluster_scoped_objects(server, tmp_path):
    options = "--count=999", "--rate=1", f"--kubeconfig={server.kubeconfig}"
    running = kube(tmp_path, "bench", "run", str(written(APPLICATION).absolute()), *options)
    said(running, "pods: ")
    running.send_signal(signal.SIGINT)
    assert "Traceback" not in running.communicate(timeout=120)[0]
    assert running.returncode == 130


@pytest.mark.long
def test_thresholds_set_the_exit_status(server, monkeypatch):
    monkeypatch.setattr(command, "measure", lambda _, name, arguments: measure_as_worker(name, arguments))
    for limit, status in (("row: pod ready p99, max: 1h", 0), ("row: throughput, min: 1000000/s", 1)):
        written(f"description: <script>\n{ONE_WORKLOAD}expect: [{{{limit}}}]")
        assert exit_status("run", "w.yaml", f"--kubeconfig={server.kubeconfig}", "--runs=1") == status
    report = (RESULTS / "run-w.html").read_text(encoding="utf-8")
    assert "<h2>create: request to pod ready</h2>" in report
    assert "<script>" not in report


@pytest.mark.long
def test_one_call_in_python_starts_a_cluster_and_returns_the_rows():
    more = "pods: [{script: {start-delay: 300ms}}]\nexpect: [{row: pod ready p50, max: 100ms}]"
    result = run_benchmark(written(ONE_WORKLOAD + more), count=2, runs=1, up=["--kubernetes-version", "1.35"])
    assert result.rows["create: pods"].samples == (2,)
    assert result.rows["create: pod ready p50"].median >= 300
    assert result.server["version"].startswith("v1.35")
    assert result.failures[0].endswith("must be at most 100 ms")
    assert not RESULTS.exists()
    with pytest.raises(PublicBenchmarkError, match=r"^none.yaml: cannot read it"):
        run_benchmark("none.yaml")


@pytest.mark.parametrize(
    ("options", "before", "after"),
    [
        ("--up --replicas=1 --up --replicas=5", "--up=--replicas=1", "--up=--replicas=5"),
        (
            "--kubeconfig config --up= --nodes 9 --yes",
            "--yes --kubeconfig=config --context=x",
            "--nodes=9 --up=",
        ),
    ],
)
def test_two_clusters_alternate_and_share_one_report(options, before, after, monkeypatch):
    calls = []

    def measure(_python, _name, arguments):
        calls.append(" ".join(arguments).removeprefix("--runs=1 w.yaml "))
        rows = [Row("x", "ms", [12.0 if calls[-1] == after else 10.0])]
        return RunResult(benchmark="run/w", rows=rows, server={"address": calls[-1]})

    monkeypatch.setattr(command, "measure", measure)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        kubeconfig_of(f"http://127.0.0.1:{listener.getsockname()[1]}")
        assert exit_status("run", "w.yaml", *options.split(), "--fail-if-worse") == 1
    assert calls[:4] == [before, after, after, before]
    assert f"Server before: {before}" in (RESULTS / "run-w.html").read_text(encoding="utf-8")


def test_no_run_starts_before_a_remote_cluster_is_confirmed(monkeypatch, capsys):
    written(ONE_WORKLOAD)
    monkeypatch.setattr(sys, "stdin", io.StringIO("no\n"))
    monkeypatch.setattr(command, "measure", None)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        # The check takes 127.1 for the name of another machine.
        config = kubeconfig_of(f"http://127.1:{listener.getsockname()[1]}")
        with pytest.raises(click.ClickException, match="nothing was sent"):
            command.main(["run", "w.yaml", "--up=", "--kubeconfig", config])
    assert "4 copies of Pod" in capsys.readouterr().err

"""The clusters that runs start or borrow, and the facts that they report."""

import os
import signal
import socket
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from kube.bench import BenchmarkError, processes, servers
from kube.bench.inputs.plan import Plan
from kube.bench.reporting.report import Report
from kube.bench.reporting.results import RunResult
from kube.bench.run import RunOptions, run_plan
from kube.bench.running.preparation import NEW_CRD_SECONDS
from tests.bench.manifests import obj, plan_of, pod, pvc, save
from tests.bench.running.test_steps import READY, SECRET
from tests.cli.bench.test_command import kubeconfig_of
from tests.platforms import needs

USUAL = RunOptions(
    runs=1, kubeconfig=None, context=None, yes=True, allow=(), up=None, nodes=None, profile=None
)
REAL_NODE = obj("Node", status={"nodeInfo": {"containerRuntimeVersion": "containerd://2"}})


class Process:
    """Stands in for `kube up`."""

    def __init__(self):
        self.pid, self.returncode, self.signals = os.getpid(), None, []
        self.send_signal = self.signals.append

    def start(self, command, log):
        self.flags = [each.partition("=")[0] for each in command[command.index("up") + 4 :]]
        log.write_text("its log")
        log.with_name("written").touch()
        return nullcontext(self)

    def poll(self, *_):
        return self.returncode

    wait = poll

    def terminate(self):
        self.signals.append(signal.SIGTERM)


@pytest.fixture(autouse=True)
def process(fake, monkeypatch):
    started = Process()
    monkeypatch.setattr(servers, "process", started.start)
    monkeypatch.setattr(servers, "Endpoint", lambda *_: fake.endpoint)
    return started


@pytest.fixture
def kubeconfig():
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield Path(kubeconfig_of(f"http://127.0.0.1:{reserved.getsockname()[1]}"))


def run(plan, **options):
    report = Report(RunResult(benchmark="run", rows=[]))
    run_plan(report, plan, replace(USUAL, **options))
    return report.result


def plan_with(**fields):
    return Plan(save({"workloads": [{"name": "a", "manifest": SECRET}], **fields}))


def test_a_harmful_run_sends_no_write(fake, kubeconfig):
    with pytest.raises(BenchmarkError, match="nothing was created"):
        run(plan_of(obj("PersistentVolume")), kubeconfig=kubeconfig)
    assert fake.lines() == fake.lines("GET")


@pytest.mark.parametrize(
    ("tree", "watch", "facts"), [(SECRET, True, ["Pods"]), (SECRET, False, []), (pod(), True, [])]
)
def test_a_plain_run_starts_at_once_and_reports_only_what_applies(
    fake, kubeconfig, monkeypatch, tree, watch, facts
):
    monkeypatch.setattr("kube.bench.http.target.generate_run_id", lambda: "default")
    fake.put(pod("web-0") | READY, after=2)
    result = run(plan_of(tree, watch=watch), kubeconfig=kubeconfig)
    assert (list(result.facts), result.notes) == (["Workload", "Steps", "Nodes", *facts, "Figures"], [])
    assert fake.now < NEW_CRD_SECONDS


@pytest.mark.parametrize("is_borrowed", [False, True])
def test_an_invalid_run_is_the_last_and_has_no_figures(fake, kubeconfig, is_borrowed):
    fake.respond("POST .*/secrets$", 500)
    result = run(plan_of(SECRET), runs=2, kubeconfig=kubeconfig if is_borrowed else None)
    assert (len(result.invalid), result.rows, result.summary) == (1, [], [])


@pytest.mark.parametrize(
    ("node", "fact", "notes"),
    [
        (obj("Node"), "1 simulated", 1),
        (REAL_NODE, "1 real", 0),
        (None, "not known to be real or simulated", 0),
    ],
)
def test_stand_ins_are_added_once_and_only_for_simulated_nodes(fake, node, fact, notes):
    if node:
        fake.put(node)
    else:
        fake.respond("/nodes", 403)
    result = run(plan_of(pvc(storageClassName="fast")), runs=2)
    assert result.facts["Nodes"].replace(",", ".").partition(".")[0] == fact
    assert (str(result.notes).count("stand-ins"), len(fake.lines("/nodes"))) == (notes, 1)


@pytest.mark.parametrize(("namespace", "created"), [(None, 1), ("new", 1), ("default", 0)])
def test_the_own_cluster_gets_the_namespace_that_it_lacks(fake, namespace, created):
    fake.put(obj("Namespace", "default"))
    run(plan_of(SECRET, namespace=namespace))
    assert len(fake.lines("POST /api/v1/namespaces$")) == created


@pytest.mark.parametrize(
    ("fields", "up", "flags"),
    [
        ({}, None, ["--nodes"]),
        ({"nodes": [{"count": 1}]}, None, ["--simulation"]),
        ({}, "--simulation=a", ["--simulation"]),
    ],
)
def test_nodes_are_chosen_unless_the_user_has_described_them(process, fields, up, flags):
    run(plan_with(**fields), up=up)
    assert process.flags == [*flags, "--assume-success"]


@pytest.mark.parametrize("up", [None, "--data-dir=a"])
def test_only_a_cluster_with_the_users_options_is_cleaned_and_stopped_gracefully(fake, process, up):
    run(plan_of(SECRET), up=up)
    assert bool(fake.lines("DELETE")) == bool(process.signals) == bool(up)


@needs.signals
@pytest.mark.parametrize(("platform", "signals"), [("linux", ["SIGUSR1", "SIGUSR2"]), ("win32", [])])
def test_a_profiled_server_is_not_terminated_before_it_has_saved(process, monkeypatch, platform, signals):
    monkeypatch.setattr(servers, "sys", SimpleNamespace(platform=platform))
    run(plan_of(SECRET), up="--replicas=1", profile="profile")
    assert [each.name for each in process.signals] == signals


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"nodes": 20_001}, "--nodes can be at most"),
        ({"up": "--merge"}, "--up can't have --merge"),
        ({"up": "--simulation=a"}, "--up can't have --simulation"),
        ({"profile": "absent/profile"}, "cannot write"),
    ],
)
def test_options_that_cannot_work_are_refused(options, message):
    with pytest.raises(BenchmarkError, match=message):
        run(plan_with(nodes=[{"count": 1}]), **options)


@pytest.mark.parametrize("returncode", [None, 1])
def test_a_server_is_awaited_until_it_ends_or_the_time_is_up(fake, process, returncode):
    process.returncode = returncode
    fake.respond("readyz", 503)
    fake.delay("readyz", 100)
    with pytest.raises(BenchmarkError, match="did not start: its log"):
        run(plan_of(SECRET))
    assert (fake.now > servers.START_SECONDS) == (returncode is None)


def test_a_server_gets_no_requests_while_it_starts_its_nodes(fake):
    with servers.programs() as cluster:
        cluster.start("kube", "up")
        (cluster.folder / "written").unlink()
        fake.call_later(0.1, (cluster.folder / "written").touch)
        servers.wait_for_nodes(cluster)
    assert fake.now >= 0.1
    assert fake.lines() == []


def test_without_proc_memory_is_not_measured(monkeypatch):
    for module in ("run", "servers", "processes"):
        monkeypatch.setattr(f"kube.bench.{module}.HAS_PROC", False)
    assert "MiB" not in {row.unit for row in run(plan_of(SECRET)).rows}
    with pytest.raises(BenchmarkError, match="needs Linux"):
        processes.megabytes()

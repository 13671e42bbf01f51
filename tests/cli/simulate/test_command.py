"""``kube simulate`` as a user calls it."""

import json
import os
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from tests.cli.test_commands import kube, refusal

pytestmark = pytest.mark.long

SCENARIO = """\
duration: 1m
nodes:
- {count: 2, capacity: {cpu: 2}}
workloads:
- name: task
  arrivals: {burst: 3}
  manifest: {spec: {containers: [{name: task, image: task, resources: {requests: {cpu: 1500m}}}]}}
"""


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    (tmp_path / "burst.yaml").write_text(SCENARIO)
    monkeypatch.chdir(tmp_path)
    return tmp_path


def test_the_summary_says_how_the_pods_fared(folder: Path) -> None:
    done = kube("simulate", "burst.yaml", home=folder)
    assert done.returncode == 0, done.stderr
    assert done.stdout.startswith("burst: 60s, 2 nodes, seed 1\n")
    assert "\ntask: 1 pod waits: 0/2 nodes are available: 2 Insufficient cpu" in done.stdout
    assert done.stdout.endswith("The report is burst.html\n")
    assert done.stderr == ""
    assert (folder / "burst.html").read_text().startswith("<!doctype html>")


def test_an_interrupted_start_keeps_the_report_of_earlier_scenarios(folder: Path) -> None:
    (folder / "many.yaml").write_text(SCENARIO.replace("count: 2", "count: 2000"))
    terminal, end = os.openpty()
    command = [sys.executable, "-m", "kube", "simulate", "burst.yaml", "many.yaml", "--report", "both.html"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=end) as running:
        shown = b""
        while b"many: starting 2,000 nodes" not in shown:
            shown += os.read(terminal, 1000)
        running.send_signal(signal.SIGINT)
    assert running.returncode == 130
    assert "<title>burst</title>" in (folder / "both.html").read_text()
    os.close(end)
    os.close(terminal)


def test_programs_get_json_and_no_file(folder: Path) -> None:
    done = kube("simulate", "burst.yaml", "burst.yaml", "-o", "json", "--seed", "7", home=folder)
    first, second = map(json.loads, done.stdout.splitlines())
    assert first == second
    assert (first["seed"], first["duration"], first["workloads"][0]["created"]) == (7, 60, 3)
    assert [path.name for path in folder.glob("burst.*")] == ["burst.yaml"]


@pytest.mark.parametrize(
    ("wanted", "before"),
    [
        pytest.param(signal.SIGINT, signal.SIG_DFL, id="Ctrl-C"),
        pytest.param(signal.SIGTERM, signal.SIG_IGN, id="kill, for a background job of a script"),
    ],
)
def test_a_signal_ends_the_run_and_keeps_the_report(
    wanted: signal.Signals, before: signal.Handlers, folder: Path
) -> None:
    (folder / "long.yaml").write_text(SCENARIO.replace("1m", "1000h", 1))
    terminal, end = os.openpty()
    command = [sys.executable, "-m", "kube", "simulate", "long.yaml"]
    usual = signal.signal(signal.SIGINT, before)  # programs inherit whether a signal is ignored
    try:
        running = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=end, text=True)
    finally:
        signal.signal(signal.SIGINT, usual)
    with running:
        shown = b""
        while b" of 41d, 2 nodes ready" not in shown:
            shown += os.read(terminal, 1000)
        assert b"long: starting 2 nodes" in shown
        running.send_signal(wanted)
        assert running.stdout is not None
        printed = running.stdout.read()
    assert running.returncode == 130
    assert "of 41d, interrupted" in printed
    assert (folder / "long.html").exists()
    os.close(end)
    os.close(terminal)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (None, "cannot read it: No such file or directory"),
        ("duration: 1m\nworkloads: []", ":2: workloads: a list of 1 or more"),
    ],
)
def test_a_usage_error_is_one_line(text: str | None, message: str, folder: Path) -> None:
    if text is not None:
        (folder / "s.yaml").write_text(text)
    done = kube("simulate", "s.yaml", home=folder)
    assert done.returncode == 1
    assert message in refusal(done)


def test_the_report_has_what_came_before_a_rejected_scenario(folder: Path) -> None:
    """The API server finds this mistake, when the scenario creates its pods."""
    (folder / "bad.yaml").write_text(SCENARIO.replace("1500m}", "1500m}, limits: {cpu: 1}"))
    done = kube("simulate", "burst.yaml", "bad.yaml", "--report", "both.html", home=folder)
    assert done.stdout.startswith("burst: 60s")
    assert "bad.yaml:7: workloads[0].manifest" in refusal(done)
    assert "must be less than or equal to cpu limit" in done.stderr
    assert "burst" in (folder / "both.html").read_text()


@pytest.mark.parametrize(
    ("field", "flags", "place"),
    [("scheduler: {}\n", (), "s.yaml:1: scheduler"), ("", ("--scheduler-config", "c"), "--scheduler-config")],
)
def test_a_scheduler_of_another_process_is_not_configured(
    field: str, flags: tuple[str, ...], place: str, folder: Path
) -> None:
    field = field.replace(
        "{}", "{apiVersion: kubescheduler.config.k8s.io/v1, kind: KubeSchedulerConfiguration}"
    )
    (folder / "s.yaml").write_text(field + SCENARIO)
    done = kube("simulate", "s.yaml", "--scheduler-kubeconfig", "k", *flags, home=folder)
    assert f"{place}: the scheduler of --scheduler-kubeconfig can't be configured here" in refusal(done)


def test_another_file_is_not_replaced(folder: Path) -> None:
    (folder / "burst.html").write_text("my homepage")
    done = kube("simulate", "burst.yaml", home=folder)
    assert "burst.html exists and is not a report: name another file with --report" in refusal(done)
    assert (folder / "burst.html").read_text() == "my homepage"
    (folder / "burst.html").unlink()
    (folder / "burst.html").mkdir()
    assert "burst.html exists and is not a report" in refusal(kube("simulate", "burst.yaml", home=folder))


def test_another_process_can_schedule(folder: Path) -> None:
    """Here it is ``kube scheduler``. The scenario begins when it has placed a pod."""
    (folder / "short.yaml").write_text(SCENARIO.replace("1m", "2s", 1))
    command = [sys.executable, "-m", "kube"]
    flags = ["--scheduler-kubeconfig", "scheduler.yaml", "-o", "json"]
    pipes: dict[str, Any] = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    with subprocess.Popen([*command, "simulate", "short.yaml", *flags], **pipes) as simulation:
        assert simulation.stderr is not None
        assert "Waiting for a scheduler" in simulation.stderr.readline()
        scheduler = [*command, "scheduler", "--kubeconfig", "scheduler.yaml", "--leader-elect=false"]
        with subprocess.Popen(scheduler, **pipes) as other:
            result = json.loads(simulation.communicate(timeout=60)[0])
            other.terminate()
    assert (result["scheduler"], result["clock"]) == ("another process", "real")
    assert (result["workloads"][0]["created"], result["workloads"][0]["waiting"]) == (3, 1)

"""What the command prints, how it reports mistakes, and what it leaves behind."""

import json
import os
import signal
import socket
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
import yaml

from tests.e2e.harness import start, stop
from tests.platforms.home import home_variables
from tests.store.servers import free_port

CONFIG = {
    "clusters": [{"name": "c", "cluster": {"server": "https://127.0.0.1:1"}}],
    "users": [{"name": "u", "user": {"token": "t"}}],
    "contexts": [{"name": "x", "context": {"cluster": "c", "user": "u"}}],
    "current-context": "x",
}


def kube(*arguments: str, home: Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, "-m", "kube", *arguments],
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
        env={**os.environ, **home_variables(home)},
    )


def refusal(done: subprocess.CompletedProcess[str]) -> str:
    """The last line of an error message, which has no traceback."""
    assert "Traceback" not in done.stderr
    return done.stderr.strip().splitlines()[-1]


def test_version_prints_the_version(tmp_path: Path) -> None:
    version = tomllib.loads((Path(__file__).parents[2] / "pyproject.toml").read_text())["project"]["version"]
    assert kube("version", home=tmp_path).stdout.startswith(f"kube-actors {version} (Kubernetes v1.37.0")
    facts = json.loads(kube("version", "--output", "json", home=tmp_path).stdout)
    assert facts["kubernetesVersion"] == "v1.37.0"
    assert kube("--version", home=tmp_path).stdout == f"kube-actors {version}\n"


@pytest.mark.long
def test_help_names_every_command(tmp_path: Path) -> None:
    text = kube("--help", home=tmp_path).stdout
    for name in ("up", "version", "kubeconfig", "scheduler", "controller-manager", "kubelet", "bench"):
        assert name in text
        assert kube(name, "--help", home=tmp_path).returncode == 0


@pytest.mark.parametrize(
    ("arguments", "line"),
    [
        pytest.param(["up", "--frobnicate"], "No such option", id="unknown option"),
        pytest.param(["up", "--replicas", "2"], "'2' is not one of '1', '3', '5'", id="even replicas"),
        pytest.param(["up", "--port", "70000"], "70000 is not in the range", id="port out of range"),
        pytest.param(["up", "--nodes", "many"], "'many' is not a valid integer", id="nodes no number"),
        pytest.param(["up", "-d"], "--detach", id="short option of other tools"),
        pytest.param(["dwn"], "No such command", id="unknown command"),
        pytest.param(["kubelet"], "Missing option", id="missing option"),
        pytest.param(["scheduler"], "Missing option '--kubeconfig'", id="no API server"),
        pytest.param(
            ["up", "--port", "0", "--kubeconfig", "k", "--leader-elect-lease-duration=5s"],
            "leaseDuration must be greater than renewDeadline. Change one of --leader-elect-lease-duration=5s, "
            "--leader-elect-renew-deadline=10s",
            id="lease too short",
        ),
        pytest.param(
            ["scheduler", "--leader-elect-retry-period", "2"],
            "'2' is not a duration; write it like",
            id="no unit",
        ),
        pytest.param(["bench", "stor"], "there is no benchmark stor", id="unknown benchmark"),
        pytest.param(
            ["bench", "store", "--runs", "1"], "only one can take arguments", id="arguments of several"
        ),
    ],
)
def test_wrong_usage_exits_with_2(arguments: list[str], line: str, tmp_path: Path) -> None:
    done = kube(*arguments, home=tmp_path)
    assert done.returncode == 2
    assert line in refusal(done)


@pytest.mark.long
def test_a_busy_port_is_reported_in_one_line_and_leaves_no_files(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as busy:
        port = busy.getsockname()[1]
        path = tmp_path / "kubeconfig"
        done = kube("up", "--port", str(port), "--kubeconfig", str(path), home=tmp_path)
    assert done.returncode == 1
    assert f"cannot listen on 127.0.0.1:{port}: the port is in use" in refusal(done)
    assert list(tmp_path.iterdir()) == []


def test_an_unwritable_kubeconfig_is_reported_in_one_line(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    done = kube("up", "--port", "0", "--kubeconfig", str(tmp_path / "file" / "kubeconfig"), home=tmp_path)
    assert done.returncode == 1
    assert "cannot write the kubeconfig" in refusal(done)


@pytest.mark.long
def test_an_address_of_another_host_is_reported_in_one_line(tmp_path: Path) -> None:
    done = kube(
        "up", "--host", "192.0.2.1", "--port", "0", "--kubeconfig", str(tmp_path / "k"), home=tmp_path
    )
    assert done.returncode == 1
    assert "cannot listen on 192.0.2.1" in refusal(done)


@pytest.mark.long
def test_up_changes_no_other_kubeconfig_without_merge(tmp_path: Path) -> None:
    running = start(tmp_path, "--nodes", "1", "--replicas", "1")
    try:
        assert not (tmp_path / ".kube").exists()
        assert running.kubeconfig.stat().st_mode & 0o777 == 0o600
        printed = kube("kubeconfig", "--from", str(running.kubeconfig), home=tmp_path).stdout
        assert yaml.safe_load(printed)["clusters"][0]["cluster"]["server"] == running.server
        merged = kube("kubeconfig", "--from", str(running.kubeconfig), "--merge", home=tmp_path)
        assert merged.returncode == 0
        tree = yaml.safe_load((tmp_path / ".kube" / "config").read_text())
        assert tree["current-context"] == "kube-actors"
    finally:
        assert stop(running) == 0


INTERRUPTED_IMPORT = """
import importlib.abc, os, signal, sys, weakref

class Interrupt(importlib.abc.MetaPathFinder):
    def find_spec(self, name, *_):
        if name == "kube.actors.runtime.system":
            subject = Interrupt()
            weakref.finalize(subject, os.kill, os.getpid(), signal.SIGINT)

sys.meta_path.insert(0, Interrupt())
from kube.cli.main import main
main()
"""


@pytest.mark.long
@pytest.mark.skipif(sys.platform == "win32", reason="POSIX signals")
@pytest.mark.parametrize("command", ["up", "scheduler", "controller-manager", "kubelet"])
def test_an_early_ctrl_c_ends_the_command_at_once(command: str, tmp_path: Path) -> None:
    """Also when Python would lose the exception, in a callback during an import."""
    path = tmp_path / "kubeconfig"
    path.write_text(yaml.safe_dump(CONFIG))
    options = {"up": ["--port", "0"], "kubelet": ["--node-name", "n"]}.get(command, [])
    done = subprocess.run(
        [sys.executable, "-c", INTERRUPTED_IMPORT, command, "--kubeconfig", str(path), *options],
        capture_output=True,
        text=True,
        timeout=30,
        check=False,
        env={**os.environ, **home_variables(tmp_path)},
    )
    assert done.returncode == -signal.SIGINT
    assert done.stdout + done.stderr == ""


@pytest.mark.long
@pytest.mark.parametrize("command", [["up", "--port", "0", "--scheduler-config"], ["scheduler", "--config"]])
def test_mistakes_in_a_scheduler_configuration_have_line_and_field(
    command: list[str], tmp_path: Path
) -> None:
    file = tmp_path / "scheduler.yaml"
    fields = {"kind": "KubeSchedulerConfiguration", "apiVersion": "kubescheduler.config.k8s.io/v1"}
    file.write_text(yaml.safe_dump(fields | {"parallelism": 0}))
    done = kube(*command, str(file), home=tmp_path)
    assert done.returncode == 1
    assert f"{file}:3: parallelism: Invalid value: 0: should be an integer" in refusal(done)


@pytest.mark.long
def test_mistakes_in_a_simulation_have_line_and_field(tmp_path: Path) -> None:
    file = tmp_path / "f.yaml"
    file.write_text("nodes:\n- name: web\n  cuont: 3\n")
    done = kube("up", "--simulation", str(file), home=tmp_path)
    message = f"Error: {file}:3: nodes[0].cuont: there is no such field: did you mean count?"
    assert (done.returncode, refusal(done)) == (1, message)
    file.write_text("nodes:\n- name: web\n")
    done = kube("up", "--simulation", str(file), "--nodes", "3", home=tmp_path)
    assert (done.returncode, refusal(done)) == (2, f"Error: {file} has nodes: leave out --nodes")


def test_kubeconfig_without_a_cluster_says_what_to_do(tmp_path: Path) -> None:
    done = kube("kubeconfig", home=tmp_path)
    assert done.returncode == 1
    assert "start a cluster first: kube up" in refusal(done)


@pytest.mark.long
def test_a_component_reports_an_unresponsive_api_server(tmp_path: Path) -> None:
    port = free_port()
    config = {
        "clusters": [{"name": "c", "cluster": {"server": f"https://127.0.0.1:{port}"}}],
        "users": [{"name": "u", "user": {"token": "t"}}],
        "contexts": [{"name": "x", "context": {"cluster": "c", "user": "u"}}],
        "current-context": "x",
    }
    path = tmp_path / "kubeconfig"
    path.write_text(yaml.safe_dump(config))
    done = kube("scheduler", "--kubeconfig", str(path), home=tmp_path)
    assert done.returncode == 1
    assert f"cannot reach the API server at https://127.0.0.1:{port}" in refusal(done)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_kubeconfig_in_another_encoding_is_printed_as_text(encoding: str, tmp_path: Path) -> None:
    path = tmp_path / "kubeconfig"
    path.write_text(yaml.safe_dump(CONFIG), encoding=encoding)
    done = kube("kubeconfig", "--from", str(path), home=tmp_path)
    assert (done.returncode, done.stdout) == (0, yaml.safe_dump(CONFIG))

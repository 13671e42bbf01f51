"""A command of kubectl is answered with the line to use."""

import os
from pathlib import Path

import pytest
from click.testing import CliRunner

from kube.cli.main import kube
from kube.cluster.names import reserve_cluster_name


@pytest.fixture(autouse=True)
def _empty_machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("HOME", "USERPROFILE", "PATH"):
        monkeypatch.setenv(name, str(tmp_path))
    monkeypatch.delenv("KUBECONFIG", raising=False)


def answer(*arguments: str) -> list[str]:
    result = CliRunner().invoke(kube, arguments)
    assert result.exit_code
    return result.output.splitlines()


def test_without_a_cluster_one_is_started_first() -> None:
    assert answer("get", "pods", "-l", "tier in (web)") == [
        "Error: get is a command of kubectl. Run:",
        "  kube up --detach --merge",
        "  kubectl get pods -l 'tier in (web)'",
        "kubectl is not installed. Get it from https://kubernetes.io/docs/tasks/tools/",
    ]


def test_the_line_names_the_running_cluster() -> None:
    cluster = reserve_cluster_name("dev")
    try:
        with cluster.publish_in_cluster_list({"name": "dev", "pid": os.getpid(), "kubeconfig": "dev.yaml"}):
            assert answer("-n", "a", "logs", "web")[1] == "  kubectl --kubeconfig dev.yaml -n a logs web"
            assert answer("get", "no", "--kubeconfig=x")[1] == "  kubectl get no --kubeconfig=x"
    finally:
        cluster.release_name()


def test_other_mistakes_are_not_blamed_on_kubectl() -> None:
    assert answer("create", "cluster") == ["Error: create cluster is a command of kind. Here it is: kube up"]
    assert "No such command" in answer("tokn", "create")[-1]


@pytest.mark.parametrize(
    ("guess", "hint"),
    [
        ("start", "use kube up"),
        ("status", "use kube list"),
        ("watch pods", "kubectl get KIND --watch"),
        ("kubectl get nodes", "  kubectl get nodes"),
        ("node add", "kube up --nodes 5"),
        ("run operator.py", "  python operator.py"),
        ("completion bash", "_KUBE_COMPLETE=bash_source kube"),
        ("dashboard", "kube up --dashboard"),
    ],
)
def test_a_command_of_a_similar_tool_names_its_replacement(guess: str, hint: str) -> None:
    assert hint in "\n".join(answer(*guess.split()))


@pytest.mark.parametrize("command", [[], ["list"]])
def test_help_is_a_command_too(command: list[str]) -> None:
    shown = CliRunner().invoke(kube, ["help", *command])
    assert (shown.exit_code, shown.output) == (0, CliRunner().invoke(kube, [*command, "--help"]).output)


def test_the_help_begins_with_up_and_ends_with_the_standalone_components() -> None:
    sections = CliRunner().invoke(kube, ["--help"]).output.split("\n\n")
    assert sections[3].startswith("Run a cluster:\n  up ")
    assert sections[-2].startswith("Standalone components:")


@pytest.mark.parametrize(("line", "offered"), [("kube das", "dashboard"), ("kube list --ou", "--output")])
def test_a_shell_completes_commands_and_options(line: str, offered: str) -> None:
    shell = {"_KUBE_COMPLETE": "bash_complete", "COMP_WORDS": line, "COMP_CWORD": str(line.count(" "))}
    assert CliRunner().invoke(kube, env=shell).output.split() == [f"plain,{offered}"]

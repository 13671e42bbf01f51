"""Trials in worker processes and network namespaces, and with real pods."""

import json
import os
import shlex
import signal
import socket
import sys
from pathlib import Path
from typing import Any

import pytest

from kube.testing import shake
from tests.cli.kind.harness import require_runtime
from tests.cli.shake import test_project
from tests.cli.shake.test_command import CARELESS, DAEMON, KILL, OPERATOR, running, wait_until_gone
from tests.shake.planted import CRD

pytestmark = [pytest.mark.long, pytest.mark.skipif(sys.platform != "linux", reason="only Linux has workers")]

VERDICTS = [(KILL, "finding"), ("kill:create ConfigMap default/second", "clean")]
QUICK: dict[str, Any] = {"nodes": 0, "runs": 2, "quiet": 0.1, "patience": 1, "timeout": 300, "check": False}
"""Arguments of ``shake`` for short trials. It returns findings instead of raising them."""


def shake_script(source: str, only: str) -> tuple[list[tuple[str, str]], list[str]]:
    """Returns the verdicts and the notes."""
    result = shake([sys.executable, "-IS", "-c", f"import socket\n{source}"], "true", only=only, **QUICK)
    return [(each.trial, each.verdict) for each in result.outcomes], result.notes


@pytest.mark.usefixtures("real_node")
def test_a_fixed_port_does_not_serialize_the_trials() -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        source = f"own = socket.create_server({taken.getsockname()})\n{CARELESS}"
        assert shake_script(source, "kill") == (VERDICTS, [])


@pytest.mark.usefixtures("real_node")
@pytest.mark.parametrize(
    ("condition", "note"),
    [("if", "The trials share this machine's network"), ("elif", "were repeated in this machine's network")],
    ids=["always", "only after a fault"],
)
def test_a_server_on_the_host_stays_reachable(condition: str, note: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        # The operator ignores a failure, so only the attempt itself shows that it needs the server.
        repair = f"{condition} socket.socket().connect_ex({server.getsockname()}) == 0: create('second')"
        verdicts, (said,) = shake_script(
            CARELESS.replace("signal.pause()", f"{repair}\nsignal.pause()"), KILL
        )
        assert verdicts == [(KILL, "clean")]
        assert note in said
        assert f"127.0.0.1 port {server.getsockname()[1]}" in said


@pytest.mark.usefixtures("real_node")
@pytest.mark.parametrize(
    ("kind", "connects", "verdict"),
    [("pods", True, "not confirmed"), ("pods", False, "finding"), ("configmaps", True, "finding")],
)
def test_a_silently_failed_connection_casts_doubt_only_on_differences_in_pods(
    kind: str, connects: bool, verdict: str
) -> None:
    spec = '"spec": {"containers": [{"name": "db", "image": "db"}]}, '
    source = CARELESS.replace("configmaps", kind).replace(
        '"metadata"', spec * (kind == "pods") + '"metadata"'
    )
    attempt = "socket.socket().connect_ex(('10.244.0.7', 5432))\n"
    verdicts, notes = shake_script(attempt * connects + source, "kill:create */first")
    assert [each for _, each in verdicts] == [verdict]
    assert any("could not reach a pod or Service" in each for each in notes) == connects


@pytest.mark.usefixtures("real_node")
def test_without_namespaces_the_verdicts_are_the_same(tmp_path: Path) -> None:
    flags = ("--test=true", "--only=kill", "--jobs=3", "--output=json")
    # A user without an ID mapping may create no namespace.
    with running(tmp_path, *flags, "--", *OPERATOR, prefix=("unshare", "--user")) as process:
        result = json.loads(process.communicate()[0])
    assert [(each["trial"], each["verdict"]) for each in result["outcomes"]] == VERDICTS
    assert "Linux does not allow this user a network namespace" in result["notes"][0]


@pytest.mark.parametrize("number", [signal.SIGINT, getattr(signal, "SIGKILL", None)])
def test_no_worker_or_daemon_outlives_the_command(number: int, tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "started")
    test = f"echo $PPID >> pids; {DAEMON}; echo > started; sleep 600"
    with running(tmp_path, "--jobs=2", "--test", test, "--", *OPERATOR) as process:
        (tmp_path / "started").read_text()
        process.send_signal(number)
        assert process.communicate()[1] == ""
        wait_until_gone(tmp_path / "pids")


DATABASE = """
apiVersion: v1
kind: Pod
metadata: {name: db, labels: {app: db}}
spec: {containers: [{name: db, image: db, readinessProbe: {tcpSocket: {port: 5432}, periodSeconds: 1}}]}
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {selector: {app: db}, ports: [{port: 80, targetPort: 5432}]}
"""
CONNECT = """
    while True:
        try:
            socket.create_connection(("db", 80), timeout=5).close()
            break
        except OSError:
            __import__("time").sleep(0.1)
    call("POST\""""


@pytest.mark.usefixtures("real_node")
@pytest.mark.parametrize("flags", [["--runtime=process"], []], ids=["named", "automatic"])
def test_an_operator_with_a_webhook_reaches_its_database(tmp_path: Path, flags: list[str]) -> None:
    require_runtime("process")
    installation = f"{test_project.INSTALLATION}---{DATABASE}".replace(
        "\nmetadata: {", "\nmetadata: {namespace: sites, "
    )
    sample = "apiVersion: example.com/v1\nkind: Site\nmetadata: {name: blog}\nspec: {pages: 1}"
    files = {
        "manager.py": test_project.MANAGER.replace('\n    call("POST"', CONNECT),
        "all.yaml": installation,
        "site.yaml": sample,
    }
    test_project.write(tmp_path, files)
    kubectl = f"{test_project.first_kubectl()} --namespace sites"
    server = (
        "import socket; s = socket.create_server(('', 5432)); [s.accept()[0].close() for _ in iter(int, 1)]"
    )
    with running(
        tmp_path,
        *(f"--setup={CRD}", "--setup=all.yaml", "--nodes=1", *flags, "--only=kill:create *"),
        f"--test={kubectl} create -f site.yaml && until {kubectl} get cm blog; do sleep 0.5; done",
        f"--program=controller={shlex.join(test_project.OPERATOR)}",
        f"--program=db={shlex.join([sys.executable, '-IS', '-c', server])}",
    ) as process:
        output, errors = process.communicate()
    assert (process.returncode, errors) == (0, "[1/1] clean: kill:create ConfigMap sites/blog\n"), (
        output + errors
    )

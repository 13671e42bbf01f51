"""The commands of the test bench, and so its routes."""

from datetime import datetime, timedelta
from pathlib import Path

import pytest
from click.testing import CliRunner

from kube import ConflictError
from kube.api.types.authentication_v1 import UserInfo
from kube.cli.main import kube
from kube.testing import KubeServer
from tests.cri.programs.workloads import build_deployment


def said(path: str | Path, command: str) -> str:
    return CliRunner().invoke(kube, [*command.split(), "--kubeconfig", str(path)]).output


@pytest.mark.long
def test_commands_set_rules_and_read_requests_for_administrators(tmp_path: Path) -> None:
    tokens = {"secret": UserInfo(username="guest")}
    with KubeServer(nodes=0, controllers=(), scheduler=False, test_bench=True, tokens=tokens) as server:
        path = server.kubeconfig
        assert said(path, "fault add fail --verb list --resource po --status 409") == "1\n"
        with pytest.raises(ConflictError):
            server.client.list("pods")
        assert repr(list(server.faults)) == "[<rule 1: fail, 1 hits>]"
        assert said(path, "fault list").splitlines()[1].split()[:3] == ["1", "1", "fail"]
        assert said(path, "fault delete 1") == said(path, "settled --quiet 1ms") == ""
        assert "there is no rule 1" in said(path, "fault delete 1")
        assert said(path, "fault add drop --name absent") == "2\n"
        assert '"drop name=absent" never matched a request' in said(path, "fault delete 2")
        for option, status in (("", 1), ("--optional", 0)):
            number = said(path, f"fault add drop --name absent {option}").strip()
            assert (
                CliRunner().invoke(kube, ["fault", "delete", number, "--kubeconfig", path]).exit_code
                == status
            )
        assert "did you mean drop?" in said(path, "fault add dorp")
        before = server.advance(0)
        assert datetime.fromisoformat(said(path, "advance 1 min").strip()) - before >= timedelta(minutes=1)
        assert "time does not go back" in said(path, "advance -5m")
        assert "such as 500ms" in said(path, "advance tomorrow")
        assert "409" in said(path, "requests")
        assert "- pods" in said(path, "requests --role mine")
        with server.faults.fail(status=409) as rule, pytest.raises(ConflictError):
            server.client.list("pods")
        assert rule.hits == 1
        guest = tmp_path / "guest"
        guest.write_text(
            f"""{{current-context: a, contexts: [{{name: a, context: {{cluster: a, user: a}}}}],
            clusters: [{{name: a, cluster: {{server: "{server.url}", insecure-skip-tls-verify: true}}}}],
            users: [{{name: a, user: {{token: secret}}}}]}}"""
        )
        assert "for administrators" in said(guest, "fault add drop")
        assert "for administrators" in said(guest, "advance 1h")


def test_a_cluster_has_no_routes_without_the_flag() -> None:
    with KubeServer(nodes=0, controllers=(), scheduler=False) as server:
        assert "kube up --test-bench" in said(server.kubeconfig, "fault list")


@pytest.mark.long
def test_members_of_the_store_are_stopped_and_started_even_without_a_quorum() -> None:
    with KubeServer(nodes=0, controllers=(), scheduler=False, test_bench=True, replicas=3) as server:
        path = server.kubeconfig
        first = said(path, "fault stop leader").strip()
        assert "is not running" in said(path, f"fault stop {first}")
        assert "leader, follower or a number" in said(path, "fault stop boss")
        second, warning = said(path, "fault stop leader").splitlines()
        assert "no quorum" in warning
        assert "has no leader: 1 of its 3" in said(path, "fault stop leader")
        assert said(path, "fault start").split() == sorted([first, second])
        follower = said(path, "fault stop follower")
        server.client.create({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "a"}})
        assert said(path, f"fault start {follower}") == follower
        assert "running already" in said(path, "fault start")


@pytest.mark.long
@pytest.mark.parametrize(
    ("name", "missing_writer"),
    [
        ("controller-manager", "deployment-controller"),
        ("scheduler", "system:kube-scheduler"),
        ("node-0", "system:node:node-0"),
    ],
)
def test_a_stopped_component_writes_nothing_until_it_is_started(name: str, missing_writer: str) -> None:
    with KubeServer(test_bench=True) as server:
        path = server.kubeconfig
        assert "has not been stopped" in said(path, f"fault start {name}")
        for start, app in ((f"fault start {name}", "one"), ("fault start", "two")):
            assert said(path, f"fault stop {name}") == f"{name}\n"
            assert "stopped already" in said(path, f"fault stop {name}")
            said(path, "requests --clear")
            server.client.apply(build_deployment(2, name=app))
            server.advance("5s")
            assert missing_writer not in said(path, "requests --components --writes")
            assert said(path, start) == f"{name}\n"
            server.client.wait_for("deployment", app)
            assert missing_writer in said(path, "requests --components --writes")
            assert missing_writer not in said(path, "requests")

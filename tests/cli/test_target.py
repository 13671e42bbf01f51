"""All commands find their cluster by one rule."""

import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import click
import pytest
from click.testing import CliRunner

from kube.apiserver.pki import CertificateAuthority
from kube.base.chance import SeededRandom
from kube.cli.main import kube
from kube.client.kubeconfig import kubeconfig
from kube.cluster.names import reserve_cluster_name
from tests.cli.commands import leaf_commands
from tests.store.servers import free_port

FINDERS = {
    "advance": "1s",
    "env": "",
    "fault add": "fail",
    "fault delete": "1",
    "fault list": "",
    "fault start": "",
    "fault stop": "leader",
    "kubeconfig": "",
    "requests": "",
    "settled": "",
    "snapshot": "file",
    "token create": "",
    "token delete": "abcdef",
    "token list": "",
    "why": "web",
}
"""The commands that find a cluster, with their arguments."""
OTHERS = {"up", "simulate", "scheduler", "controller-manager", "kubelet", "proxy", "dns"}
"""They write the file of --kubeconfig, or require the flag."""
CREDENTIALS = ("env", "kubeconfig", "token create", "token delete", "token list")

CA = CertificateAuthority.create(SeededRandom(1)).certificate

Start = Callable[..., tuple[Path, str]]


@pytest.fixture
def start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Start]:
    """Returns a kubeconfig and its address. Nothing listens there, so the error of a command shows where it went."""
    for variable in ("HOME", "USERPROFILE"):
        monkeypatch.setenv(variable, str(tmp_path))
    monkeypatch.delenv("KUBECONFIG", raising=False)

    def start(name: str, context: str = "") -> tuple[Path, str]:
        """With a context, the cluster is not listed."""
        path, address = tmp_path / f"{name}.yaml", f"127.0.0.1:{free_port()}"
        server = f"https://{address}"
        config = kubeconfig.build_kubeconfig(context or f"kube-actors-{name}", server, ca=CA, token="t")
        kubeconfig.write(path, config)
        if not context:
            cluster = reserve_cluster_name(name)
            stack.callback(cluster.release_name)
            facts = {"name": name, "pid": os.getpid(), "kubeconfig": str(path), "server": server}
            stack.enter_context(cluster.publish_in_cluster_list(facts))
        return path, address

    with ExitStack() as stack:
        yield start


def output(command: str) -> str:
    return CliRunner().invoke(kube, f"{command} {FINDERS[command]}").output


def test_every_command_with_a_kubeconfig_is_tested() -> None:
    def has_flag(command: click.Command) -> bool:
        return any("--kubeconfig" in each.opts for each in command.params)

    found = {name for name, command in leaf_commands().items() if has_flag(command)}
    assert {name for name in found if not name.startswith("bench")} - OTHERS == FINDERS.keys() - {
        "kubeconfig"
    }


@pytest.mark.parametrize("command", FINDERS)
def test_the_target_cluster_is_chosen_in_order_of_precedence(
    command: str, start: Start, monkeypatch: pytest.MonkeyPatch
) -> None:
    shop_file, shop = start("shop")
    assert shop in output(command)
    start("dev")
    assert "several clusters are running (dev, shop)" in output(command)
    _, default = start("default")
    assert default in output(command)
    monkeypatch.setenv("KUBECONFIG", str(shop_file))
    assert shop in output(command)
    unnamed_file, unnamed = start("unnamed", "kube-actors")
    monkeypatch.setenv("KUBECONFIG", str(unnamed_file))
    assert unnamed in output(command)


@pytest.mark.parametrize("command", CREDENTIALS)
def test_credentials_of_another_cluster_need_the_flag(
    command: str, start: Start, monkeypatch: pytest.MonkeyPatch
) -> None:
    (_, own), (path, production) = start("default"), start("production", "production")
    monkeypatch.setenv("KUBECONFIG", str(path))
    said = output(command)
    assert "$KUBECONFIG is not used, because its context production is not a cluster of kube up" in said
    assert own in said
    assert production not in said

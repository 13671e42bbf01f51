"""A command replaces only a file that it has written."""

import pytest
from click.testing import CliRunner

from kube import Cluster
from kube.cli.bench import history
from kube.cli.errors import CommandError
from kube.cli.main import kube

NOTES = "# My notes\n"


@pytest.mark.parametrize(
    "command",
    [
        "snapshot mine --kubeconfig empty",
        "simulate scenario.yaml --report mine",
        "shake --junit mine --test true -- true",
    ],
)
def test_a_command_refuses_the_users_file(tmp_path, monkeypatch, command):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "mine").write_text(NOTES)
    (tmp_path / "empty").touch()
    (tmp_path / "scenario.yaml").write_text("duration: 1s")
    result = CliRunner().invoke(kube, command.split())
    assert "exists and is not a" in result.output
    assert result.exit_code
    assert (tmp_path / "mine").read_text() == NOTES


@pytest.mark.parametrize("name", ["shop.md", "shop.html", "shop.svg", "shop.csv"])
def test_a_benchmark_keeps_the_users_file_in_its_results_folder(tmp_path, name):
    (tmp_path / name).write_text(NOTES)
    with pytest.raises(CommandError, match="choose another folder"):
        history.save(tmp_path, name, "report")
    assert (tmp_path / name).read_text() == NOTES


async def test_a_snapshot_replaces_only_a_snapshot(tmp_path):
    async with Cluster(nodes=0) as cluster:
        snapshot = await cluster.snapshot()
    for _ in range(2):
        snapshot.save(tmp_path / "snapshot")
    (tmp_path / "mine").write_text(NOTES)
    with pytest.raises(FileExistsError, match="is not a snapshot"):
        snapshot.save(tmp_path / "mine")

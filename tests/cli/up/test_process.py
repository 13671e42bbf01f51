"""What ``kube up`` shows when its cluster is ready."""

import asyncio
import sys
from pathlib import Path
from unittest.mock import Mock

import pytest

from kube import open_store
from kube.cli.up import process
from kube.cluster.names import NamedCluster
from tests.platforms.home import set_home

BARE = {"nodes": 0, "replicas": 1, "controllers": (), "scheduler": False, "listen": ("127.0.0.1", 0)}


@pytest.fixture
def up(tmp_path, monkeypatch, capsys):
    """Returns the output of a cluster that stops as soon as it is ready."""
    stops, announce = [], process.print_ready_message

    def announce_and_stop(*arguments, **options):
        announce(*arguments, **options)
        stops.pop()()

    def show_status_line(_):
        sys.stdout.write("status line\n")
        return asyncio.sleep(0)

    async def run(*, is_terminal=True, as_json=False, **settings):
        monkeypatch.setattr(process, "_is_terminal_foreground_process", lambda: is_terminal)
        await process.run_cluster_until_stopped(
            BARE | settings, Path("~/config"), NamedCluster(), merge=False, as_json=as_json
        )
        return capsys.readouterr().out

    set_home(monkeypatch, tmp_path)
    monkeypatch.setattr(process, "gc", Mock())
    monkeypatch.setattr(process, "install_stop_handlers", stops.append)
    monkeypatch.setattr(process, "print_ready_message", announce_and_stop)
    monkeypatch.setattr("kube.cli.up.live.show_status_line", show_status_line)
    return run


@pytest.mark.parametrize("options", [{}, {"is_terminal": False}, {"as_json": True}, {"print_logs": True}])
async def test_the_status_line_needs_a_terminal_without_other_output(up, options):
    assert ("status line" in await up(**options)) == (not options)


async def test_a_cluster_without_an_application_names_only_its_store_and_kubeconfig(up, tmp_path):
    async with open_store() as store:
        ready, hint = (await up(is_terminal=False, store=store, data_dir=tmp_path / "data")).splitlines()
    assert ready.endswith("store: external)")
    assert ("--kubeconfig ~" in hint) == (sys.platform != "win32")

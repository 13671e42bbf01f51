"""What ``kube up`` shows when its cluster is ready."""

import asyncio
import os
import sys
from pathlib import Path
from unittest.mock import Mock

import pytest
from click.testing import CliRunner

from kube import open_store
from kube.base.terminal import BackgroundStderr
from kube.cli.main import kube
from kube.cli.up import command, process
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
    monkeypatch.setattr("kube.cli.up.process.show_status_line", show_status_line)
    return run


@pytest.mark.parametrize("options", [{}, {"is_terminal": False}, {"as_json": True}, {"print_logs": True}])
async def test_the_status_line_needs_a_terminal_without_other_output(up, options):
    assert ("status line" in await up(**options)) == (not options)


async def test_a_cluster_without_an_application_names_only_its_store_and_kubeconfig(up, tmp_path):
    async with open_store() as store:
        ready, hint = (await up(is_terminal=False, store=store, data_dir=tmp_path / "data")).splitlines()
    assert ready.endswith("store: external)")
    assert ("--kubeconfig ~" in hint) == (sys.platform != "win32")


@pytest.mark.parametrize("flags", [[], ["--print-logs"]])
def test_the_log_may_drop_lines_only_if_it_shares_the_terminal_with_pods(flags, tmp_path, monkeypatch):
    streams = []
    set_home(monkeypatch, tmp_path)
    monkeypatch.setattr(os, "environ", dict(os.environ))
    monkeypatch.setattr(command, "gc", Mock())
    monkeypatch.setattr(command, "exit_on_ctrl_c", Mock())
    monkeypatch.setattr(command, "run", lambda cluster: cluster.close())
    monkeypatch.setattr("kube.base.logging.configure", lambda stream, _: streams.append(stream))
    done = CliRunner().invoke(kube, ["up", "--kubeconfig", str(tmp_path / "config"), *flags])
    assert [isinstance(each, BackgroundStderr) for each in streams] == [bool(flags)], done.output

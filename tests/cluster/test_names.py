"""The registry of named clusters on this machine."""

import os
from contextlib import closing
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from kube.cli.main import kube
from kube.cluster import names
from kube.cluster.names import (
    ClusterNameError,
    NamedCluster,
    list_known_clusters,
    list_running_clusters,
    reserve_cluster_name,
)
from kube.store.wal.disk import OsDisk
from tests.platforms.home import set_home


@pytest.fixture
def shop(tmp_path, monkeypatch):
    set_home(monkeypatch, tmp_path)
    cluster = reserve_cluster_name("shop")
    cluster.write_info({"name": "shop", "pid": os.getpid()})
    yield cluster
    cluster.release_name()


def test_a_cluster_runs_and_keeps_its_name_while_it_holds_the_lock(shop):
    with pytest.raises(ClusterNameError, match="already running"):
        reserve_cluster_name("shop")
    shop.unregister_unless_name_reused({"name": "shop", "pid": 0})
    (facts,) = list_running_clusters()
    shop.release_name()
    assert (list_running_clusters(), len(list_known_clusters())) == ([], 1)
    shop.unregister_unless_name_reused(facts)
    assert list_known_clusters() == []


def test_a_cluster_without_a_reserved_name_is_not_listed(shop):
    unnamed = NamedCluster()
    with unnamed.publish_in_cluster_list({"name": "default"}):
        assert [each.name for each, _ in list_known_clusters()] == ["shop"]
    unnamed.release_name()


def test_an_entry_without_facts_is_not_listed(shop):
    (shop.directory / names.INFO_FILE).write_text("{}")
    assert list_running_clusters() == []


def test_a_process_that_is_suspended_while_it_checks_a_name_is_reported(shop, monkeypatch):
    monkeypatch.setattr(names, "GUARD_LOCK_TIMEOUT_SECONDS", 1)
    monkeypatch.setattr(names, "time", SimpleNamespace(sleep=lambda _: None))
    with closing(OsDisk(shop.directory / "guard")) as guard:
        guard.lock()
        with pytest.raises(ClusterNameError, match='blocks the name "shop"'):
            list_running_clusters()


@pytest.mark.parametrize(("argument", "code"), [("shop", 1), ("--all", 0)])
def test_kube_down_does_not_signal_the_program_of_an_embedded_cluster(shop, argument, code):
    shop.write_info({"name": "shop", "pid": os.getpid(), names.EMBEDDED_KEY: True})
    with pytest.MonkeyPatch.context() as patch:
        patch.delattr(os, "kill")
        done = CliRunner().invoke(kube, ["down", argument])
    assert (done.exit_code, "is embedded in the process" in done.output) == (code, True)

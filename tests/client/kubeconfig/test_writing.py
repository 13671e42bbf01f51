"""Writing a kubeconfig loses nothing that the file holds."""

import os

import pytest

from kube import Cluster, KubeconfigError, load_kubeconfig, write_kubeconfig
from kube.client.kubeconfig.kubeconfig import build_kubeconfig
from tests.platforms.home import set_home


def build(name, token="old"):
    return build_kubeconfig(name, f"https://{name}.invalid", ca=b"", token=token)


def test_other_clusters_stay_and_the_written_one_becomes_current(tmp_path):
    for config in (build("office"), build("shop"), build("home"), build("shop", "new")):
        write_kubeconfig(tmp_path / "config", config)
    loaded = load_kubeconfig(tmp_path / "config")
    assert {name: loaded.connection(name).token for name in loaded.contexts} == {
        "office": "old",
        "home": "old",
        "shop": "new",
    }
    assert loaded.current_context == "shop"


@pytest.mark.parametrize(
    "content", ["my notes", "replicas: 3", "kind: Pod\napiVersion: v1", "users: [{name: a"]
)
def test_a_file_that_is_no_kubeconfig_is_not_replaced(tmp_path, content):
    (path := tmp_path / "config").write_text(content)
    with pytest.raises(KubeconfigError):
        write_kubeconfig(path, build("shop"))
    assert path.read_text() == content


@pytest.mark.skipif(not hasattr(os, "mkfifo"), reason="Windows has no FIFOs")
def test_a_special_file_is_written_and_not_replaced(tmp_path):
    os.mkfifo(path := tmp_path / "pipe")
    with os.fdopen(os.open(path, os.O_RDONLY | os.O_NONBLOCK), "rb") as reader:
        write_kubeconfig(path, build("shop"))
        assert b"shop.invalid" in reader.read()


async def test_a_named_cluster_removes_only_its_own_entries_when_it_stops(tmp_path, monkeypatch):
    set_home(monkeypatch, tmp_path)
    path = tmp_path / ".kube" / "kube-actors-shop.yaml"
    async with Cluster(nodes=0, name="shop"):
        write_kubeconfig(path, build("office"))
    left = load_kubeconfig(path)
    assert (*left.clusters, *left.users, *left.contexts) == ("office", "office-admin", "office")

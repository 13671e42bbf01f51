"""A cluster in a thread, and the blocking methods that are derived from the asynchronous ones."""

import inspect
import os
import socket
import subprocess
import sys
import threading
from contextlib import ExitStack
from pathlib import Path

import pytest

from kube import ApiError, Client, Cluster, ListenError, load_kubeconfig
from kube.api.types.core_v1 import ConfigMap, Node
from kube.testing import BlockingClient, KubeServer, cluster_in_thread
from tests.platforms import needs

BARE = {"nodes": 0, "controllers": (), "scheduler": False}
SETTINGS = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings"}}
POD = """
apiVersion: v1
kind: Pod
metadata: {name: web}
spec: {containers: [{name: web, image: busybox, command: [sh, -c, "echo one; echo two; sleep 3600"]}]}
"""


@pytest.mark.parametrize(
    ("blocking", "original", "others"),
    [(BlockingClient, Client, {"aclose"}), (KubeServer, Cluster, {"start", "stop", "wait"})],
)
def test_type_checkers_know_every_asynchronous_method(
    blocking: type, original: type, others: set[str]
) -> None:
    methods = {
        name
        for name, method in inspect.getmembers(original, inspect.isfunction)
        if inspect.iscoroutinefunction(method) or inspect.isasyncgenfunction(inspect.unwrap(method))
    }
    assert {name for name in methods - set(vars(blocking)) if name[0] != "_"} == others


def test_methods_block_and_streams_are_iterators() -> None:
    with KubeServer(manifests=POD) as server:
        client = server.client
        assert client.wait_for("pod", "web", "Ready").spec.node_name == "node-0"
        with client.follow_logs("web") as lines:
            assert [next(lines), next(lines)] == ["one", "two"]
        with client.port_forward("web", 80) as port:
            socket.create_connection(("127.0.0.1", port)).close()
        with client.watch(ConfigMap, field_selector="metadata.name=settings") as events:
            client.create(SETTINGS)
            assert next(events).type == "ADDED"
        assert list(events) == []
        with pytest.raises(ApiError, match="not found"):
            client.get(Node, "absent")
        server.fail_node("node-0")
        server.repair_node("node-0")
        assert list(server.nodes) == ["node-0"]


def test_a_call_that_could_never_return_is_refused() -> None:
    with KubeServer(manifests=SETTINGS, **BARE) as server, pytest.raises(RuntimeError, match="own thread"):
        server.client.wait_for(ConfigMap, "settings", lambda _: bool(server.client.list(Node)))
    with pytest.raises(RuntimeError, match="not running"):
        server.client.list(Node)
    assert not Path(server.kubeconfig).exists()


def test_the_end_of_the_block_stops_the_cluster_and_its_thread(tmp_path: Path) -> None:
    before = threading.enumerate()
    with cluster_in_thread(tmp_path / "config", nodes=0):
        host, _, port = load_kubeconfig(tmp_path / "config").connection().server[8:].partition(":")
        socket.create_connection((host, int(port))).close()
    assert set(threading.enumerate()) <= set(before)
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection((host, int(port)))


def test_an_error_at_the_start_is_raised_in_the_calling_thread(tmp_path: Path) -> None:
    before = threading.enumerate()
    with socket.create_server(("127.0.0.1", 0)) as taken:
        thread = cluster_in_thread(tmp_path / "config", nodes=0, listen=taken.getsockname())
        with pytest.raises(ListenError, match="in use"), thread:
            raise AssertionError("entered")
    invalid = {**SETTINGS, "metadata": {"name": "_"}}
    with pytest.raises(ApiError, match="Invalid"), KubeServer(manifests=invalid, **BARE):
        raise AssertionError("entered")
    assert set(threading.enumerate()) <= set(before)
    assert not (tmp_path / "config").exists()


def test_the_server_closes_port_forwards_that_are_open_when_it_stops(caplog):
    with ExitStack() as outer:
        with KubeServer() as server:
            server.client.apply(POD)
            server.client.wait_for("pod/web", "Ready")
            for port in (80, 81):
                outer.enter_context(server.client.port_forward("web", port))
        assert not [record for record in caplog.records if record.name == "asyncio"]


@needs.proc
@pytest.mark.long
@pytest.mark.parametrize("flags", [(), ("-O",)])
def test_a_server_starts_where_the_modules_of_real_nodes_cannot_be_imported(flags: tuple[str, ...]) -> None:
    program = """
import sys
from kube.testing import KubeServer
with KubeServer(nodes=2) as server:
    print(len(server.client.list("nodes")), eval("sys.platform", {"sys": sys, "__name__": "kube"}))
"""
    variables = {**os.environ, "PYTHONPATH": str(Path(__file__).parents[1] / "platforms/macos")}
    found = subprocess.check_output((sys.executable, *flags, "-c", program), env=variables, text=True)
    assert found == "2 darwin\n"

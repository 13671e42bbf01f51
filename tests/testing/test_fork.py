"""The blocking objects in a forked child, which has none of its parent's threads."""

import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = [pytest.mark.long, pytest.mark.skipif(sys.platform == "win32", reason="it has no fork")]

USES_AND_EXITS = """
import asyncio, gc, os, signal, socket, sys
import pytest
from kube import Client
from kube.apimachinery import serializer
from kube.testing import KubeServer

POD = "{apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {containers: [{name: web, image: web}]}}"

async def create_over_https(name):
    async with Client.from_kubeconfig(server.kubeconfig) as client:
        await client.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}})

with KubeServer(manifests=POD) as server:
    client = server.client
    client.wait_for("pod", "web", "Ready")
    forward = client.port_forward("web", 80)
    with (
        client.watch("configmaps", field_selector="metadata.name=from-child") as events,
        client.follow_logs("web") as lines,
        forward as port,
        server.faults.fail(resource="secrets", optional=True) as rule,
    ):
        # The cluster's thread may hold this lock at any moment.
        lock = serializer._DECODERS._locks[os.getpid()]
        lock.acquire()
        if not (child := os.fork()):
            signal.alarm(200)
            for use in (
                lambda: client.wait_for("node", "node-0", timeout=1),
                lambda: client.watch("pods"),
                lambda: next(events),
                lambda: next(lines),
                lambda: rule.hits,
                lambda: server.requests,
                lambda: list(server.faults),
                forward.__enter__,
                rule.remove,
                server.__enter__,
                server.report,
                server.settled,
            ):
                with pytest.raises(RuntimeError, match="forked.*from_kubeconfig"):
                    use()
            assert server.url.startswith("https://")
            asyncio.run(create_over_https("from-child"))
            with KubeServer(nodes=0) as own:
                assert not own.client.list("pods")
            gc.collect()
            sys.exit()  # leaves the with blocks, and runs the interpreter's exit handlers
        lock.release()
        assert os.waitpid(child, 0)[1] == 0
        assert next(events).object.metadata.name == "from-child"
        assert len(list(server.faults)) == 1
        socket.create_connection(("127.0.0.1", port)).close()
        asyncio.run(create_over_https("from-parent"))
assert not os.path.exists(server.kubeconfig)
"""
OUTLIVES = """
import os, sys
from kube.testing import KubeServer

reader, writer = os.pipe()
with KubeServer(nodes=0, data_dir=sys.argv[1]):
    if not os.fork():
        os.close(writer)
        os.read(reader, 1)  # returns when the parent has exited
        os._exit(0)
with KubeServer(nodes=0, data_dir=sys.argv[1]):
    pass
"""


def run(program: str, *arguments: Path, warnings: tuple[str, ...] = ()) -> None:
    command = [sys.executable, "-W", "ignore::DeprecationWarning", "-c", program, *arguments]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    unexpected = [line for line in done.stderr.splitlines() if not line.startswith(warnings)]
    assert (done.returncode, unexpected) == (0, [])


def test_a_child_is_told_to_use_the_kubeconfig_and_its_exit_leaves_the_cluster_running() -> None:
    # The pod serves no port, and no request matches the fault.
    run(USES_AND_EXITS, warnings=("port-forward failed pod=web", 'the fault "fail resource=secrets'))


def test_a_child_does_not_keep_the_data_directory_locked(tmp_path: Path) -> None:
    run(OUTLIVES, tmp_path)

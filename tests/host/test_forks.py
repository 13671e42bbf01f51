"""A child that the host forks holds nothing whose closing means something."""

import json
import subprocess
import sys

import pytest

pytestmark = [pytest.mark.long, pytest.mark.skipif(sys.platform != "linux", reason="it reads /proc")]

HOST = r"""
import asyncio, contextlib, json, os, socket, sys
import kube, uvloop
from aiohttp import web

def list_descriptors():
    found = {}
    for number in os.listdir("/proc/self/fd"):
        with contextlib.suppress(OSError):
            name = os.readlink(f"/proc/self/fd/{number}")
            if name.startswith(("socket:", "pipe:")) or name.lower().endswith("lock"):
                found[int(number)] = name
    return found

def wsgi(environ, start_response):
    start_response("200 OK", [("Content-Length", "0")])
    return []

async def serve(pod):
    await pod.serve(wsgi if pod.name == "wsgi" else web.Application(), 80)

def build_objects(name):
    container = {"name": "a", "image": name}
    if name != "sleep":
        container["readinessProbe"] = {"tcpSocket": {"port": 80}, "periodSeconds": 1}
    head = {"apiVersion": "v1", "metadata": {"name": name, "labels": {"a": name}}}
    yield {**head, "kind": "Pod", "spec": {"containers": [container]}}
    yield {**head, "kind": "Service", "spec": {"selector": {"a": name}, "ports": [{"port": 80}]}}

async def main():
    programs = {"sleep": "sleep 600", "wsgi": serve, "aiohttp": serve}
    manifests = [each for name in programs for each in build_objects(name)]
    (await asyncio.start_server(print, "127.0.0.1", 0)).close()  # uvloop opens descriptors of its own
    own = [socket.socket(), socket.socket()]
    before = list_descriptors()
    async with kube.Cluster(runtime="simulated", name="shop", data_dir="data", programs=programs, manifests=manifests) as cluster:
        async with kube.Client.from_kubeconfig(cluster.kubeconfig()) as client, client.watch("pods"):
            for name in programs:
                await client.wait_for(f"pod/{name}")
            async with client.port_forward("wsgi", 80) as port:
                services = [await cluster.address(name, 80) for name in ("wsgi", "aiohttp")]
                for address in (("127.0.0.1", port), *services):
                    own.append(connection := await asyncio.to_thread(socket.create_connection, address))
                    connection.sendall(b"GET / HTTP/1.1\r\nHost: a\r\n\r\n")
                    assert await asyncio.to_thread(connection.recv, 100)
                expected = [*before.values(), *(list_descriptors()[each.fileno()] for each in own)]
                ours = set(list_descriptors().values()) - set(expected)
                if not (child := os.fork()):
                    print(json.dumps([[each for each in expected if 'socket' in each], list(ours), list(list_descriptors().values())]), flush=True)
                    os._exit(0)
                await asyncio.to_thread(os.waitpid, child, 0)
                await client.list("nodes")
                for each in own:
                    each.close()

if daemon := os.fork():
    sys.exit(os.waitstatus_to_exitcode(os.waitpid(daemon, 0)[1]))
os.setsid()
(uvloop.run if sys.argv[1] == "uvloop" else asyncio.run)(main())
"""


@pytest.mark.parametrize("loop", ["asyncio", "uvloop"])
def test_a_child_of_a_daemonized_host_holds_only_the_hosts_own_descriptors(tmp_path, loop):
    variables = {"HOME": str(tmp_path), "PATH": "/usr/bin:/bin"}
    done = subprocess.run(
        [sys.executable, "-c", HOST, loop],
        cwd=tmp_path,
        env=variables,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    sockets_of_host, ours, held = map(set, json.loads(done.stdout))
    assert len(ours) > 15
    assert not ours & held
    assert sockets_of_host <= held


EXITING_CHILD = """
import asyncio, os, sys, kube

async def main():
    pod = {"restartPolicy": "Never", "containers": [{"name": "a", "image": "a"}]}
    manifest = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}, "spec": pod}
    async with kube.Cluster(runtime="simulated", programs={"a": "host-image sleep 600"}, manifests=manifest) as cluster:
        await cluster.client.wait_for("pod/a")
        if not (child := os.fork()):
            exec(sys.argv[1])
            return
        status = os.waitpid(child, 0)[1]
        await cluster.client.exec("a", ["true"])
        print(os.waitstatus_to_exitcode(status), (await cluster.client.get("pod/a")).status.phase)

asyncio.run(main())
"""


@pytest.mark.parametrize(
    ("statement", "code", "message"),
    [
        ("pass", 0, ""),
        ("sys.exit(7)", 7, ""),
        ("sys.exit('why')", 1, "why"),
        ("1 / 0", 1, "ZeroDivisionError"),
    ],
)
def test_a_child_that_leaves_the_clusters_block_exits_without_stopping_pods(
    tmp_path, statement, code, message
):
    variables = {"HOME": str(tmp_path), "PATH": "/usr/bin:/bin"}
    command = [sys.executable, "-c", EXITING_CHILD, statement]
    done = subprocess.run(command, env=variables, capture_output=True, text=True, check=False, timeout=60)
    assert done.stdout == f"{code} Running\n", done.stderr
    assert message in done.stderr


REUSED_DESCRIPTORS = """
import asyncio, os, kube

async def main():
    async with kube.Cluster(data_dir="data"):
        targets = {int(each): os.path.realpath(f"/proc/self/fd/{each}") for each in os.listdir("/proc/self/fd")}
    locks = {number: path for number, path in targets.items() if path.lower().endswith("lock")}
    assert locks
    for number, path in locks.items():  # the same number and inode, as when a file system reuses the inode
        os.dup2(os.open(path, os.O_WRONLY | os.O_APPEND), number)
    if not os.fork():
        for number in locks:
            os.write(number, b"from the child")
        os._exit(0)
    os.wait()
    for path in locks.values():
        assert open(path).read().endswith("from the child")

asyncio.run(main())
"""


def test_a_child_keeps_a_file_of_the_host_that_has_the_number_and_inode_of_a_closed_lock(tmp_path):
    subprocess.run([sys.executable, "-c", REUSED_DESCRIPTORS], cwd=tmp_path, check=True)

"""A cluster whose nodes have different runtimes. Its pods run in ``process``, as programs of this host and coroutines."""

import asyncio
import os
import signal
from pathlib import Path

import pytest
import pytest_asyncio

from kube import Cluster, ImageRule
from kube.api.types.core_v1 import Node, Pod, PodLogOptions
from kube.cri.interface import RuntimeServiceError, RuntimeUnavailableError
from tests.cri.gate import refuse

pytestmark = pytest.mark.asyncio(loop_scope="module")
PROGRAMS = [
    ImageRule(image="host:///bin/sh"),
    ImageRule(image=f"python://{__name__}:*"),
    ImageRule(image="example.com/greeter", command="echo hello"),
]
POD = """
apiVersion: v1
kind: Pod
metadata: {{name: {name}}}
spec:
  nodeName: node-1
  restartPolicy: Never
  terminationGracePeriodSeconds: 5
  containers: [{{name: main, image: "{image}", {fields}}}]
"""


async def serve(pod):
    """Answers with the file of a volume, until the pod ends."""

    async def answer(_, writer):
        writer.write(pod.path("/data/words").read_bytes())
        writer.close()

    async with await asyncio.start_server(answer, "127.0.0.1", pod.port(8080)) as server:
        pod.log("ready")
        await server.serve_forever()


async def fail(pod):
    pod.log(f"got {' '.join(pod.args)}")
    return 7


SERVER = """
apiVersion: v1
kind: ConfigMap
metadata: {{name: words}}
data: {{words: hello}}
---
apiVersion: v1
kind: Pod
metadata: {{name: server}}
spec:
  nodeName: node-1
  containers:
  - name: main
    image: {image}
    ports: [{{containerPort: 8080}}, {{containerPort: 8080, protocol: UDP}}]
    readinessProbe: {{exec: {{command: [/bin/sh, -c, 'exit 0']}}}}
    volumeMounts: [{{name: data, mountPath: /data}}, {{name: data, mountPath: /usr/bin}}]
  volumes: [{{name: data, configMap: {{name: words}}}}]
"""


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def cluster(real_node):
    made = Cluster(nodes={"simulated": 1, "process": 1, "oci": 1}, programs=PROGRAMS, dns_upstreams=())
    try:
        await made.start()
    except (RuntimeServiceError, RuntimeUnavailableError) as error:
        refuse(error)
    yield made
    await made.stop()


async def test_one_cluster_has_nodes_with_different_runtimes(cluster):
    nodes = await cluster.client.list(Node)
    versions = {each.metadata.name: each.status.node_info.container_runtime_version for each in nodes}
    assert [versions[name].partition("://")[0] for name in sorted(versions)] == [
        "simulated",
        "process",
        "oci",
    ]
    assert cluster.runtime == ("1 simulated, 1 process, 1 oci", "")


async def test_pods_run_the_programs_that_the_owner_allows(cluster):
    client = cluster.client

    async def create(name, image, fields=""):
        await client.create_from_manifest(POD.format(name=name, image=image, fields=fields))

    async def log(name):
        pieces = cluster.nodes["node-1"].server.container_logs("default", name, "main", PodLogOptions())
        return b"".join([piece async for piece in pieces]).decode()

    async def ended(name):
        pod = await client.wait_for(
            Pod, name, lambda pod: pod.status.phase in ("Succeeded", "Failed"), timeout=120
        )
        return pod.status.container_statuses[0].state.terminated

    async def waiting(name, reason):
        def shown(pod):
            statuses = pod.status.container_statuses
            return bool(statuses) and statuses[0].state.waiting.reason == reason

        return (
            (await client.wait_for(Pod, name, shown, timeout=120)).status.container_statuses[0].state.waiting
        )

    await create("program", "host:///bin/sh", 'args: [-c, "hostname; ps -e | wc -l; touch /made; exit 3"]')
    await create("image", "example.com/greeter", "command: [/bin/echo, world]")
    await create("coroutine", f"python://{__name__}:fail", "args: [a, b]")
    await create("denied", "host:///bin/date")
    await create("unknown", "nginx")
    await create("unreadable", "python://no-function")
    assert (await ended("program")).exit_code == 3
    host, processes = (await log("program")).split()
    assert host == "program"
    assert int(processes) < 8
    assert not await asyncio.to_thread(Path("/made").exists)
    assert (await ended("image")).exit_code == 0
    assert await log("image") == "hello world\n"
    assert (await ended("coroutine")).exit_code == 7
    assert await log("coroutine") == "got a b\n"
    assert "pull access denied" in (await waiting("denied", "ErrImagePull")).message
    assert "--program 'nginx=COMMAND'" in (await waiting("unknown", "ErrImagePull")).message
    assert "invalid reference format" in (await waiting("unreadable", "InvalidImageName")).message


async def test_a_coroutine_is_reached_at_its_pod(cluster):
    """Its volume does not hide the programs of the host, and commands are chosen by the owner too."""
    client, machine = cluster.client, cluster.nodes["node-1"].machine
    await client.create_from_manifest(SERVER.format(image=f"python://{__name__}:serve"))
    pod = await client.wait_for(Pod, "server", "Ready", timeout=120)
    container = pod.status.container_statuses[0].container_id.removeprefix("process://")
    reader, writer = await machine.streams.dial(pod.status.pod_ip, 8080)
    assert await reader.read() == b"hello"
    writer.close()
    assert (await machine.runtime.exec_sync(container, ("/bin/sh", "-c", "kill -0 1"), 60)).exit_code == 0
    with pytest.raises(RuntimeServiceError, match="only commands that the cluster's owner allows"):
        await machine.runtime.exec_sync(container, ("date",), 60)
    await machine.runtime.stop_container(container, 30)
    (status,) = (await machine.runtime.pod_status(pod.metadata.uid)).containers[-1:]
    assert status.exit_code == 143


async def test_a_node_without_its_runtime_is_not_ready(cluster):
    os.kill(cluster.nodes["node-1"].machine.machine.pid, signal.SIGKILL)

    def is_broken(node):
        ready = node.status.conditions[-1]
        return ready.status == "False" and "container runtime not ready" in ready.message

    found = await cluster.client.wait_for(Node, "node-1", is_broken, timeout=120)
    assert found.status.conditions[-1].reason == "KubeletNotReady"

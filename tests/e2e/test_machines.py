"""A node joins from another machine: each of the two has a network of its own, and a cable connects them."""

import asyncio
import os
import shlex
import signal
import sys
from asyncio.subprocess import PIPE, STDOUT
from collections.abc import AsyncIterator
from contextlib import suppress
from pathlib import Path

import pytest

from kube.cri.images.store import ImageStore
from tests.actors.node.container_node.conftest import busybox
from tests.cri.gate import refuse
from tests.cri.images.building import push
from tests.cri.images.conftest import registry
from tests.e2e.harness import READY, REPOSITORY, first_kubectl

SERVER, WORKER = "10.9.0.1", "10.9.0.2"
POD = """
apiVersion: v1
kind: Pod
metadata:
  name: talker
  annotations:
    sim.kube-actors.dev/logs: hello
    sim.kube-actors.dev/exec: |
      $ hostname
      talker
spec:
  containers: [{name: main, image: talker}]
"""

__all__ = ["registry"]

REAL = """
apiVersion: v1
kind: Pod
metadata: {{name: server, labels: {{app: web}}}}
spec:
  nodeName: {server}
  containers:
  - name: main
    image: {image}
    command: [sh, -c, 'mkdir www; echo hello >www/index.html; httpd -f -p 80 -h www']
    ports: [{{name: http, containerPort: 80}}]
    readinessProbe: {{tcpSocket: {{port: 80}}, periodSeconds: 1}}
---
apiVersion: v1
kind: Service
metadata: {{name: web}}
spec: {{selector: {{app: web}}, clusterIP: 10.96.9.9, ports: [{{port: 8080, targetPort: http}}]}}
---
apiVersion: v1
kind: Pod
metadata: {{name: client}}
spec:
  nodeName: {client}
  containers: [{{name: main, image: "{image}"}}]
"""
NO_CLIENTS = """
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: no-clients}
spec: {podSelector: {matchLabels: {app: web}}}
"""
GET = "printf 'GET / HTTP/1.0\\r\\n\\r\\n' | nc -w 2 10.96.9.9 8080 | tail -1"
ANSWERED = f'until [ "$({GET})" = hello ]; do sleep 0.1; done'
"""Loops inside the pod cost less than one kubectl after the other."""


class Host:
    """A machine, and the commands that its user runs."""

    def __init__(self, machine, home: Path) -> None:
        self.machine = machine
        self.home = home
        self.started: list[asyncio.subprocess.Process] = []
        # Processes that are killed leave their temporary files.
        own = {"HOME": str(home), "TMPDIR": str(home)}
        self.environment = {**os.environ, **own, "PYTHONPATH": str(REPOSITORY)}

    async def starts(self, *command: str, until: str) -> None:
        """Start a command that goes on, and wait for a line with this text."""
        process = await self.machine.spawn(
            *command, stdout=PIPE, stderr=STDOUT, env=self.environment, cwd=self.home
        )
        self.started.append(process)
        lines = []
        async with asyncio.timeout(READY):
            while until not in (line := (await process.stdout.readline()).decode()):
                assert line, lines
                lines.append(line)

    async def off(self) -> None:
        await self.machine.close()
        for process in self.started:
            await process.communicate()

    async def __call__(self, *command: str, stdin: str = "") -> str:
        """The output of a command that must succeed."""
        process = await self.machine.spawn(
            *command, stdin=PIPE, stdout=PIPE, stderr=PIPE, env=self.environment, cwd=self.home
        )
        output, errors = await asyncio.wait_for(process.communicate(stdin.encode()), READY)
        assert not process.returncode, (command, output, errors)
        return output.decode()


@pytest.fixture
async def hosts(real_node: None, tmp_path: Path) -> AsyncIterator[tuple[Host, Host]]:
    from kube.cri.machine import NodeCommandError, NodeLinuxNamespaces

    server = NodeLinuxNamespaces("server", tmp_path / "server")
    worker = NodeLinuxNamespaces("worker", tmp_path / "worker", within=server)
    hosts = Host(server, tmp_path / "server"), Host(worker, tmp_path / "worker")
    try:
        await server.start()
        await worker.start()
        enter = ("nsenter", "--target", str(server.pid), "--net", *(() if server.is_root else ("--user",)))
        cable = (
            "ip",
            "link",
            "add",
            "eth0",
            "type",
            "veth",
            "peer",
            "name",
            "eth0",
            "netns",
            str(worker.pid),
        )
        connected = await asyncio.create_subprocess_exec(*enter, *cable, stderr=PIPE)
        _, errors = await connected.communicate()
        if connected.returncode:
            refuse(errors.decode())
        for machine, address in ((server, SERVER), (worker, WORKER)):
            await machine.run("ip", "address", "add", f"{address}/24", "dev", "eth0")
            await machine.run("ip", "link", "set", "eth0", "up")
        # It shows which address is the server's own.
        await server.run("ip", "route", "add", "default", "via", WORKER)
        yield hosts
    except NodeCommandError as error:
        refuse(error)
    finally:
        for host in reversed(hosts):
            await host.off()


async def test_a_machine_joins_with_the_printed_command(hosts: tuple[Host, Host]):
    kubectl = first_kubectl()
    server, worker = hosts
    kube = (sys.executable, "-m", "kube")
    await server.starts(*kube, "up", "--nodes", "0", "--host", "0.0.0.0", until="ready")
    program, *join = shlex.split(await server(*kube, "token", "create"))
    assert (program, join[:2]) == ("kube", ["join", f"{SERVER}:6443"])
    await worker.starts(*kube, *join, "--node-name", "far", until="The node far has joined")

    to = (kubectl, "--kubeconfig", str(server.home / ".kube" / "kube-actors.yaml"))
    address = "jsonpath={.status.addresses[0].address}:{.status.daemonEndpoints.kubeletEndpoint.Port}"
    assert await server(*to, "get", "node", "far", "-o", address) == f"{WORKER}:10250"
    await server(*to, "apply", "-f", "-", stdin=POD)
    await server(*to, "wait", "pod/talker", "--for=condition=Ready", "--timeout=90s")
    assert await server(*to, "logs", "talker") == "hello\n"
    assert await server(*to, "exec", "talker", "--", "hostname") == "talker\n"


async def test_pods_of_two_machines_share_services_names_and_policies(
    hosts: tuple[Host, Host], registry: str
):
    kubectl = first_kubectl()
    server, worker = hosts
    image = f"{registry}/busybox:1"
    await push(registry, "busybox", busybox())
    for host in hosts:  # the registry is not in their network
        await ImageStore(host.home / ".local" / "share" / "kube-actors" / "images").pull(image)
    kube = (sys.executable, "-m", "kube")
    await server.starts(
        *kube, "up", "--nodes", "1", "--runtime", "oci", "--host", "0.0.0.0", until="Containers: oci"
    )
    join = shlex.split(await server(*kube, "token", "create"))[1:]
    await worker.starts(*kube, *join, "--node-name", "far", "--runtime", "oci", until="far has joined")

    to = (kubectl, "--kubeconfig", str(server.home / ".kube" / "kube-actors.yaml"))
    await server(*to, "apply", "-f", "-", stdin=REAL.format(image=image, server="node-0", client="far"))
    await server(*to, "wait", "pod", "--all", "--for=condition=Ready", "--timeout=90s")
    within = (*to, "exec", "client", "--", "sh", "-c")
    await server(*within, ANSWERED)  # until the worker knows the endpoint
    assert "10.96.9.9" in await server(*within, "nslookup -type=a web.default.svc.cluster.local")

    os.killpg(worker.started[-1].pid, signal.SIGKILL)
    await worker.started[-1].communicate()
    await worker.starts(*kube, *join, "--node-name", "far", "--runtime", "oci", until="far has joined")
    async with asyncio.timeout(READY):
        while True:
            with suppress(AssertionError):  # until the pod has its new container
                await server(*within, ANSWERED)
                break

    await server(*to, "apply", "-f", "-", stdin=NO_CLIENTS)
    await server(*within, f'while [ -n "$({GET})" ]; do sleep 0.1; done')

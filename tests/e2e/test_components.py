"""The scheduler, the controllers and a node run in separate processes, over HTTPS to an API server without
them.
"""

import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import aiohttp
import pytest
from msgspec.structs import replace

from kube import Client
from kube.api.helpers.nodes import is_node_ready
from kube.api.helpers.pods import is_pod_ready
from kube.api.types.apps_v1 import Deployment
from kube.api.types.core_v1 import Node, Pod
from kube.client.http.transport import HTTPTransport
from kube.client.kubeconfig.kubeconfig import load
from kube.testing.thread import cluster_in_thread
from tests.e2e.harness import interrupt, kube, said
from tests.e2e.objects import deployment
from tests.store.servers import free_port
from tests.store.waiting import IdleTime

pytestmark = pytest.mark.long

STOP_SECONDS = 2.0


def interrupted(process: subprocess.Popen[str]) -> tuple[int, str]:
    """Send Ctrl-C, and return the exit code and the output. The process must end without waiting for a timer."""
    idle = IdleTime(process.pid)
    process.send_signal(signal.SIGINT)
    while True:
        try:
            printed, _ = process.communicate(timeout=0.1)
            return process.returncode, printed
        except subprocess.TimeoutExpired:
            if idle.seconds() > STOP_SECONDS:
                raise


async def metrics(kubeconfig: Path, port: int) -> str:
    """What the component on the port shows to the user of the kubeconfig."""
    connection = load(kubeconfig).connection()
    transport = HTTPTransport(replace(connection, server=f"https://127.0.0.1:{port}", insecure=True))
    try:
        return (await transport.get_raw("/metrics")).decode()
    finally:
        await transport.aclose()


@pytest.fixture
def api_server(tmp_path: Path) -> Iterator[Path]:
    """The kubeconfig of a cluster that has only an API server and a store."""
    path = tmp_path / "kubeconfig"
    with cluster_in_thread(path, nodes=0, controllers=(), scheduler=False):
        yield path


async def test_each_component_runs_in_a_process_of_its_own(api_server: Path, tmp_path: Path) -> None:
    """Together, the processes make a Deployment ready. Ctrl-C ends each of them at once."""
    to, port = ("--kubeconfig", str(api_server)), free_port()
    processes: list[subprocess.Popen[str]] = []
    try:
        processes += [
            kube(tmp_path, *command)
            for command in (
                ("controller-manager", *to, "--secure-port", str(port)),
                ("scheduler", *to),
                ("kubelet", *to, "--node-name", "n1", "--node-ip", "10.1.0.1"),
                ("kubelet", *to, "--node-name", "n2", "--node-ip", "10.1.0.2"),
            )
        ]
        for process in processes:
            said(process, "runs against https://127")
        async with Client.from_kubeconfig(api_server) as client:
            for name in ("n1", "n2"):
                await client.wait_for(Node, name, is_node_ready)
            await client.create(deployment("web", 4))
            await client.wait_for(
                Deployment, "web", lambda found: found.status.ready_replicas == 4, timeout=30
            )
            pods = (await client.list(Pod, namespace="default")).items
        running = 'running_managed_controllers{manager="kube-controller-manager",name="deployment"} 1.0'
        assert running in (await metrics(api_server, port)).splitlines()
        assert {pod.spec.node_name for pod in pods} == {"n1", "n2"}
        assert all(is_pod_ready(pod) for pod in pods)
        assert len({pod.status.pod_ip for pod in pods}) == 4
        while processes:
            assert interrupted(processes[-1]) == (0, "")
            processes.pop()
    finally:
        for process in processes:
            process.kill()
            process.communicate()


async def test_a_deployment_waits_for_the_component_that_is_missing(api_server: Path, tmp_path: Path) -> None:
    """Without a scheduler, the pods are created and stay Pending. They run when a scheduler starts."""
    to = ("--kubeconfig", str(api_server))
    manager, node = (
        kube(tmp_path, "controller-manager", *to),
        kube(tmp_path, "kubelet", *to, "--node-name", "n1"),
    )
    scheduler = None
    try:
        for process in (manager, node):
            said(process, "runs against https://127")
        async with Client.from_kubeconfig(api_server) as client:
            await client.create(deployment("web", 2))
            await client.wait_for(Deployment, "web", lambda found: found.status.replicas == 2, timeout=30)
            pods = (await client.list(Pod, namespace="default")).items
            assert [(pod.spec.node_name, pod.status.phase) for pod in pods] == [("", "Pending")] * 2
            scheduler = kube(tmp_path, "scheduler", *to, f"--secure-port={(port := free_port())}")
            said(scheduler, "runs against https://127")
            await client.wait_for(
                Deployment, "web", lambda found: found.status.ready_replicas == 2, timeout=30
            )
        url = f"https://127.0.0.1:{port}/readyz?verbose"
        async with aiohttp.ClientSession() as session, session.get(url, ssl=False) as response:
            assert "[+]sched-handler-sync ok\n[+]shutdown ok\nreadyz check passed" in await response.text()
    finally:
        codes = [interrupt(process) for process in (manager, node, scheduler) if process is not None]
    assert codes == [0, 0, 0]

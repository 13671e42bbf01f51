"""Programs and the clients of Services leave the host its reserve of file descriptors."""

import asyncio
import os
import subprocess
import sys

import pytest

from kube import Cluster
from kube.base.process.descriptors import are_file_descriptors_scarce, count_free_descriptors
from kube.cri.programs.processes.admission import ProcessAdmission
from tests.cri.oci.test_host_images import running
from tests.cri.programs.workloads import (
    READY_WHEN_LISTENING,
    ask_name,
    build_pod,
    build_service,
    greet_and_echo,
)
from tests.platforms import needs
from tests.store.waiting import until

pytestmark = [needs.shell, pytest.mark.long]
CLIENTS = """
import socket, sys
kept = [socket.create_connection((sys.argv[1], sys.argv[2])) for _ in range(120)]
print(flush=True)
sys.stdin.read()
"""


@pytest.fixture
def leave_free():
    """Returns a function that lowers the limit until only this many descriptors are free beside the reserve."""
    import resource

    before = resource.getrlimit(resource.RLIMIT_NOFILE)

    def lower(count):
        for limit in range(count, before[0]):
            resource.setrlimit(resource.RLIMIT_NOFILE, (limit, before[1]))
            if count_free_descriptors() >= count and not are_file_descriptors_scarce():
                return

    yield lower
    resource.setrlimit(resource.RLIMIT_NOFILE, before)


async def test_a_burst_of_idle_clients_is_rejected_before_the_host_runs_out(leave_free, caplog):
    manifests = [build_pod(**READY_WHEN_LISTENING), build_service()]
    async with Cluster(programs={"web": greet_and_echo}, manifests=manifests) as cluster:
        await cluster.client.wait_for("pod/web")
        address = await cluster.address("web", 80)
        command = [sys.executable, "-c", CLIENTS, *map(str, address)]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as clients:  # noqa: ASYNC220  # all clients must connect before the loop runs again
            clients.stdout.readline()
            leave_free(40)
            for _ in range(500):
                await asyncio.sleep(0)
                os.close(os.open(os.devnull, os.O_RDONLY))
        await until(lambda: count_free_descriptors() > 30, pause=0.01)
        assert await ask_name(address) == "web"
    assert "rejecting connections" in caplog.text
    assert "Traceback" not in caplog.text


async def test_processes_without_room_wait_with_an_event_and_then_run(leave_free, tmp_path, monkeypatch):
    monkeypatch.setattr("kube.kubelet.pods.container_start.RETRY_SECONDS", 3600)
    command = ["sh", "-c", 'until [ -e "$0" ]; do sleep 0.1; done', str(tmp_path / "go")]
    async with Cluster(programs={"web": command}) as cluster:
        client = cluster.client
        leave_free(30)
        pods = [
            await client.create(build_pod(f"p{each}", spec={"restartPolicy": "Never"})) for each in range(16)
        ]
        async with client.watch("events", field_selector="reason=WaitingForHost") as events:
            assert "ulimit -n" in (await anext(events)).object.message
        (tmp_path / "go").touch()
        for pod in pods:
            await client.wait_for(pod, "Succeeded", timeout=300)


@pytest.mark.long
async def test_thirty_pods_that_wait_for_each_other_run_at_the_limit_of_macos(monkeypatch):
    admission, running, changed = ProcessAdmission(), [], asyncio.Event()
    monkeypatch.setattr(
        "kube.cri.programs.processes.admission.count_free_descriptors", lambda: 192 - 12 - 3 * len(running)
    )
    for uid in map(str, range(30)):
        while not admission.admit(uid, changed.set):
            await asyncio.wait_for(changed.wait(), 60)
            changed.clear()
        admission.finish_start(uid)
        admission.add_job(uid)
        running.append(uid)


async def test_a_burst_of_containers_waits_for_descriptors_instead_of_failing(real_node, leave_free, caplog):
    async with running(programs={"web": ["sleep", "1"]}, runtime="process", nodes=2) as client:
        leave_free(30)
        once = {"restartPolicy": "Never"}
        pods = await asyncio.gather(*(client.create(build_pod(f"p{each}", spec=once)) for each in range(24)))
        for pod in pods:
            await client.wait_for(pod, "Succeeded", timeout=300)
    assert "Too many open files" not in caplog.text

"""Programs are measured, and can be held to the size of the machine."""

import asyncio
import sys
from contextlib import aclosing

import pytest

from kube import Cluster, ImageRule
from kube.base.process import machine_size
from kube.cri.interface import ContainerConfig, PodSandboxConfig
from kube.cri.programs import capacity
from kube.cri.programs.processes.usage import enforce_memory_limits
from kube.cri.programs.runner import HostProgramRunner
from kube.cri.programs.running import ContainerProcessOrTask
from kube.simulation.loop import run
from tests.clock import FakeClock
from tests.cri.programs.workloads import build_pod, idle, wait_for_message
from tests.platforms import needs
from tests.simulation.patches.runs import simulate

FORKING = """
import os, sys, time
model = b"x" * (int(sys.argv[1]) << 20)
if all(os.fork() for _ in range(3)):
    print("ready", flush=True)
time.sleep(600)
"""
BUSY_CHILD = """
import os, time
if not os.fork():
    while time.process_time() < 0.5:
        pass
    os._exit(0)
os.wait()
print("ready", flush=True)
time.sleep(600)
"""


@pytest.fixture
def small_machine(monkeypatch):
    monkeypatch.setattr(capacity, "get_machine_memory", lambda: 4 << 30)


async def create_pods(client, names):
    for name in names:
        await client.wait_for(await client.create(build_pod(name, resources={"requests": {"memory": "2Gi"}})))


async def measure_when_ready(cluster, name):
    await cluster.client.wait_for("pod", name, timeout=300)
    async with aclosing(cluster.client.follow_logs(name)) as lines:
        await anext(lines)
    (stats,) = await cluster.nodes["node-0"].runtime.list_pod_sandbox_stats()
    return stats.containers[0]


@pytest.mark.usefixtures("small_machine")
async def test_requests_beyond_the_machine_get_one_warning(caplog):
    async with Cluster(programs={"web": idle}) as cluster:
        await create_pods(cluster.client, "ab")
        await cluster.client.delete("pod/a")
        await cluster.client.wait_for_deletion("pod/a")
        await create_pods(cluster.client, "c")
        assert "Programs request" not in caplog.text
        await create_pods(cluster.client, "de")
    assert caplog.text.count("Programs request") == 1
    assert "6.0 GiB of memory, but this machine has 4.0" in caplog.text


@pytest.mark.usefixtures("small_machine")
async def test_the_nodes_of_an_existing_cluster_divide_the_machine(tmp_path):
    async with Cluster(nodes=2, data_dir=tmp_path):
        pass
    async with Cluster(nodes=2, data_dir=tmp_path, programs={"web": idle}, fit_machine=True) as cluster:
        await create_pods(cluster.client, "ab")
        await cluster.client.create(build_pod("c", resources={"requests": {"memory": "1Gi"}}))
        await wait_for_message(cluster.client, "c", "2 Insufficient memory")


@pytest.mark.parametrize(
    "files",
    [
        {
            "own": "0::/a/b",
            "a/b/memory.max": "max",
            "a/memory.max": "4096",
            "a/b/cpu.max": "50 100",
            "cpu.max": "max 100",
        },
        {
            "own": "2:memory:/a\n1:cpu,cpuacct:/outside",
            "memory/a/memory.limit_in_bytes": "4096",
            "cpu/cpu.cfs_quota_us": "50",
            "cpu/cpu.cfs_period_us": "100",
        },
    ],
    ids=["version 2", "version 1"],
)
def test_the_tightest_cgroup_limits_the_machine(files, tmp_path, monkeypatch):
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    monkeypatch.setattr(machine_size, "_CGROUPS", tmp_path)
    monkeypatch.setattr(machine_size, "_MEMBERSHIP", tmp_path / "own")
    assert capacity.divide_machine(2) == {"cpu": "250m", "memory": "2Ki"}


@needs.proc
@pytest.mark.long
async def test_only_the_process_over_its_limit_is_killed_and_shared_memory_counts_once():
    def build(name, megabytes):
        limits = {"limits": {"memory": "100Mi"}}
        return build_pod(name, spec={"restartPolicy": "Never"}, args=[megabytes], resources=limits)

    async with Cluster(programs={"web": [sys.executable, "-c", FORKING]}) as cluster:
        client = cluster.client
        await client.create(build("modest", "50"))
        assert 50 << 20 < (await measure_when_ready(cluster, "modest")).memory.working_set_bytes < 100 << 20
        pod = await client.wait_for(await client.create(build("greedy", "120")), "Failed", timeout=300)
        state = pod.status.container_statuses[0].state.terminated
        assert (state.reason, state.exit_code) == ("OOMKilled", 137)
        assert (await client.get("pod/modest")).status.container_statuses[0].state.running
        assert not [each for each in await client.events("pod/modest") if "no effect" in each.message]


@needs.proc
@pytest.mark.long
async def test_the_cpu_time_of_ended_children_counts():
    async with Cluster(
        programs={"web": [sys.executable, "-c", BUSY_CHILD]}, manifests=build_pod()
    ) as cluster:
        assert (await measure_when_ready(cluster, "web")).cpu.usage_core_nano_seconds >= 0.48e9


def test_the_checks_of_memory_end_when_no_program_has_a_limit():
    async def main():
        program = ContainerProcessOrTask(ContainerConfig("main", "web", ""), None, None)
        await asyncio.wait_for(enforce_memory_limits([program]), 60)

    run(main())


async def test_a_coroutine_gets_no_memory_limit():
    async with aclosing(HostProgramRunner((), FakeClock(), lambda: None)) as runner:
        rule, config = ImageRule(image="web", run=idle), ContainerConfig("main", "web", "")
        program = await runner.start(rule, PodSandboxConfig("a", "a", "a"), config, id)
        runner.limit_memory(program, 1 << 40)
        assert program.memory_limit == 0


@pytest.mark.usefixtures("small_machine")
def test_requests_on_virtual_time_are_not_compared_with_the_machine(caplog):
    simulate(lambda kube_cluster: create_pods(kube_cluster.client, "abc"), programs={"web": idle})
    assert "Programs request" not in caplog.text

"""What the kubelet's pages add to the figures of the container runtime."""

import re
from types import SimpleNamespace

import pytest

from kube.api.types.core_v1 import Node, Pod
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.cri.interface import RuntimeServiceError
from kube.cri.stats import CpuUsage, MemoryUsage, PodSandboxStats, PsiData, PsiStats, RuntimeContainerStats
from kube.kubelet.stats.cadvisor_metrics import render_cadvisor_metrics
from kube.kubelet.stats.pages import StatsHandler
from kube.kubelet.stats.usage import NodeUsage, UsageCollector, sum_usage
from tests.clock import FakeClock

SECOND = 10**9
PODS = [Pod(metadata=ObjectMeta(name="web", uid="u"))]


class Runtime:
    """Reports the sum of processor time, as cgroups do."""

    def __init__(self) -> None:
        self.used: dict[str, float] = {}
        self.now = 100.0

    async def list_pod_sandbox_stats(self):
        if not self.used:
            raise RuntimeServiceError("the runtime is down")
        containers = [
            RuntimeContainerStats(
                name, name, cpu=CpuUsage(self.now, int(used * SECOND)), memory=MemoryUsage(self.now, 10)
            )
            for name, used in self.used.items()
        ]
        return (PodSandboxStats("sandbox", "u", containers=tuple(containers)), PodSandboxStats("old", "gone"))


def node(runtime: Runtime) -> SimpleNamespace:
    return SimpleNamespace(
        runtime=runtime, runtimes=(runtime,), clock=FakeClock(), node=Node(), declared=None
    )


async def test_current_usage_is_the_mean_since_the_last_sample():
    runtime = Runtime()
    collector = UsageCollector(node(runtime))
    seen = []
    for seconds, main, helper in ((0, 5, 1), (10, 10, 1), (2, 12, 1), (8.5, 8, 21)):
        runtime.now += seconds
        runtime.used = {"main": main, "helper": helper}
        ((_, stats),) = (await collector.collect(PODS)).pods
        seen.append([each.cpu.usage_nano_cores for each in (*stats.containers, stats)])
    assert seen == [
        [None, None, None],
        [SECOND // 2, 0, SECOND // 2],
        [SECOND // 2, 0, SECOND // 2],  # two seconds are too short for a new mean
        [0, int(20 / 10.5 * SECOND), int(18 / 10.5 * SECOND)],  # main has restarted, so it counts from zero
    ]
    assert stats.memory.working_set_bytes == 20


async def test_the_processor_time_of_a_simulated_node_only_grows():
    runtime, seen = Runtime(), []
    machine = node(runtime)
    collector = UsageCollector(machine)
    for used in ({"main": 100}, {"main": 200}, {"other": 0}):
        machine.clock.advance(10)
        runtime.now, runtime.used = machine.clock.now(), used
        seen.append((await collector.collect(PODS)).cpu.usage_core_nano_seconds)
    assert seen == [0, 10 * 10**10 + 10**8, 10 * 10**10 + 2 * 10**8]


def test_a_sum_covers_what_was_measured():
    assert sum_usage([None, None]) is None
    parts = [CpuUsage(5, 1), None, CpuUsage(7, 2, 3)]
    assert sum_usage(parts) == CpuUsage(7, 3, 3)


async def test_stats_report_an_error_while_the_runtime_is_down():
    pages = StatsHandler(node(Runtime()), PODS.copy, tuple)
    with pytest.raises(
        RuntimeServiceError, match="Internal Error: failed to list pod stats: the runtime is down"
    ):
        await pages.render_endpoint("/stats/summary", {})
    _, text = await pages.render_endpoint("/metrics/resource", {})
    assert "\nresource_scrape_error 1.0\n" in text.decode()


def test_cadvisor_gives_all_times_in_seconds():
    cpu = CpuUsage(100.0, usage_core_nano_seconds=2 * SECOND, throttled_nano_seconds=3 * SECOND)
    pressure = PsiStats(full=PsiData(4_000_000, 0, 0, 0), some=PsiData(5_000_000, 0, 0, 0))
    page = render_cadvisor_metrics(Node(), NodeUsage(cpu, MemoryUsage(100.0), (), pressure={"io": pressure}))
    assert dict(re.findall(r"container_(\w+)_seconds_total{.*} (\S+)", page.decode())) == {
        "cpu_usage": "2.0",
        "cpu_cfs_throttled": "3.0",
        "pressure_io_stalled": "4.0",
        "pressure_io_waiting": "5.0",
    }

"""Probes: thresholds, order and timing."""

import asyncio

import pytest

from kube.api.types.core_v1 import Container, EnvVar, ExecAction, Probe
from kube.kubelet.containers.prober import ContainerProbes, ProbeState
from kube.testing.seeded_run import SeededRun
from tests.cri.programs.workloads import build_pod

THRICE = Probe(period_seconds=5, success_threshold=2, failure_threshold=3)


@pytest.mark.parametrize(
    ("kind", "good", "results", "expected"),
    [
        ("Readiness", False, [True], False),
        ("Readiness", False, [True, True], True),
        ("Readiness", False, [True, False, True], False),
        ("Readiness", True, [False, False], True),
        ("Readiness", True, [False, False, False], False),
        ("Liveness", True, [False, False, True, False, False], True),
        ("Liveness", True, [False, False, False], False),
    ],
)
def test_thresholds_count_results_in_a_row(kind, good, results, expected):
    prober = ProbeState(kind, THRICE, 0.0, good)
    for number, result in enumerate(results):
        prober.record_result(result, number * 5.0)
    assert prober.good is expected
    assert prober.on_hold is (kind == "Liveness" and not expected)


def test_a_probe_runs_once_a_period_even_after_missed_ones():
    prober = ProbeState("Readiness", THRICE, 10.0, good=False)
    prober.record_result(success=True, now=10.0)
    assert prober.due == 15.0
    prober.record_start(33.0)
    prober.record_result(success=True, now=33.0)
    assert prober.due == 38.0


def test_the_startup_probe_runs_before_the_other_probes():
    probe = Probe(period_seconds=1, failure_threshold=1, success_threshold=1)
    container = Container(name="a", startup_probe=probe, liveness_probe=probe, readiness_probe=probe)
    probes = ContainerProbes(container, 100.0)
    [startup] = probes.active_probers()
    assert (startup.kind, probes.has_passed_startup_probe, probes.ready) == ("Startup", False, False)
    startup.record_result(success=True, now=100.0)
    assert [prober.kind for prober in probes.active_probers()] == ["Liveness", "Readiness"]
    assert probes.has_passed_startup_probe
    assert not probes.ready


def test_after_a_fatal_failure_nothing_is_probed():
    probe = Probe(period_seconds=1, failure_threshold=1, success_threshold=1)
    probes = ContainerProbes(Container(name="a", liveness_probe=probe, readiness_probe=probe), 0.0)
    probes.active_probers()[0].record_result(success=False, now=0.0)
    assert probes.active_probers() == ()
    assert probes.probe_health.failed == "failed liveness probe"


def test_the_first_try_is_after_the_initial_delay():
    probe = Probe(initial_delay_seconds=7, period_seconds=1)
    assert ContainerProbes(Container(name="a", readiness_probe=probe), 100.0).probers[0].due == 107.0


def test_a_command_has_the_values_of_the_pods_own_variables():
    command = ("test", "$(COLOR)", "$(SECRET)", "$$(COLOR)")
    container = Container(
        name="a",
        env=(EnvVar(name="COLOR", value="blue"),),
        readiness_probe=Probe(exec=ExecAction(command=command)),
    )
    [prober] = ContainerProbes(container, 0.0).probers
    assert prober.probe.exec.command == ("test", "blue", "$(SECRET)", "$(COLOR)")


@pytest.mark.parametrize(("timeout", "interval"), [(2, 5), (5, 5), (8, 8)])
def test_a_probe_that_outlasts_its_period_is_repeated_immediately(timeout, interval):
    class Silent(asyncio.Protocol):
        def connection_made(self, _):
            times.append(asyncio.get_running_loop().time())

    async def web(_):
        await (await asyncio.get_running_loop().create_server(Silent, "0.0.0.0", 80)).serve_forever()

    times = []
    pod = build_pod(readinessProbe={"httpGet": {"port": 80}, "periodSeconds": 5, "timeoutSeconds": timeout})
    SeededRun(0, is_verbose=False, programs={"web": web}, manifests=pod).call(lambda: asyncio.sleep(60), {})
    assert times[3] - times[0] == pytest.approx(3 * interval, abs=0.5)


def test_an_attempt_that_starts_a_little_late_keeps_the_schedule():
    prober = ProbeState("Readiness", THRICE, 0.0, True)
    prober.record_start(1.0)
    prober.schedule_next_probe(1.0)
    assert prober.due == 5.0

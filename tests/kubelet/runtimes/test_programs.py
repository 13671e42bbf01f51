"""The hooks, probes and termination messages of containers with programs."""

import asyncio
import sys
from contextlib import aclosing
from functools import partial
from types import SimpleNamespace

import msgspec
import pytest
from msgspec.structs import replace

from kube import Cluster
from kube.api.types.core_v1 import Pod
from kube.client.event_broadcaster import SourceEventRecorder
from kube.cri.interface import NO_STATUS, ContainerState, ContainerStatus, PodStatus
from kube.cri.programs.processes import admission
from kube.cri.programs.runner import HostProgramRunner
from kube.cri.simulated.behaviour import PROGRAM_ID_PREFIX
from kube.cri.simulated.runtime import SimulatedRuntime
from kube.kubelet.runtimes.programs import HostProcessRuntimeHelper
from tests.clock import FakeClock
from tests.cri.programs.workloads import build_pod, idle

FAIL = {"exec": {"command": ["false"]}}
GET = {"httpGet": {"port": 80}}


async def finish(pod):
    code, message = pod.args
    pod.log("log")
    pod.path("/dev/termination-log").write_text(message)
    return int(code)


simulate = partial(pytest.mark.kube_simulation, seeds=1, patch=False)


@simulate(programs={"finish": finish})
async def test_the_log_is_the_termination_message_only_on_request_after_a_silent_failure(
    kube_cluster, caplog
):
    fallback = "FallbackToLogsOnError"
    rows = [("File", "1", ""), (fallback, "1", ""), (fallback, "0", ""), (fallback, "1", "why")]
    containers = [
        {"name": f"c{number}", "image": "finish", "terminationMessagePolicy": policy, "args": args}
        for number, (policy, *args) in enumerate(rows)
    ]
    await kube_cluster.client.apply(build_pod(spec={"restartPolicy": "Never", "containers": containers}))
    pod = await kube_cluster.client.wait_for("pod/web", "Failed")
    assert "has exited" not in caplog.text, "a simulation has its own report"
    assert [each.state.terminated.message for each in pod.status.container_statuses] == [
        "",
        "log\n",
        "",
        "why",
    ]


@simulate(programs={"web": idle})
async def test_only_the_failed_hook_of_a_program_is_reported(kube_cluster):
    client = kube_cluster.client
    containers = [
        {"name": "good", "image": "web", "lifecycle": {"preStop": {"exec": {"command": ["true"]}}}},
        {"name": "bad", "image": "web", "lifecycle": {"preStop": FAIL}},
        {"name": "plain", "image": "web"},
        {"name": "simulated", "image": "other", "lifecycle": {"postStart": GET, "preStop": GET}},
    ]
    await client.apply(build_pod(spec={"containers": containers}))
    await client.wait_for("pod/web")
    await client.delete("pod/web")
    await client.wait_for_deletion("pod/web")
    await asyncio.sleep(1)
    failures = [each for each in await client.list("events") if each.reason.startswith("Failed")]
    assert [(each.reason, each.involved_object.field_path) for each in failures] == [
        ("FailedPreStopHook", "spec.containers{bad}")
    ]


RUNNING = ContainerStatus(PROGRAM_ID_PREFIX, "main", 0, ContainerState.RUNNING, 0, "web", "")
FAILED = replace(RUNNING, state=ContainerState.EXITED, exit_code=1)


@pytest.fixture
def warnings():
    return []


@pytest.fixture
async def helper(warnings):
    """The runtime knows no container, as after a restart, so each hook fails."""
    clock = FakeClock()
    async with aclosing(HostProgramRunner((), clock, lambda: None)) as programs:
        runtime = SimulatedRuntime(clock, None, None, programs)
        node = SimpleNamespace(runtime=runtime, images=None, script=None, clock=clock, pod_ip=str)
        node.record_warning = lambda *event: warnings.append(event)
        yield HostProcessRuntimeHelper(programs, runtime, None, None, node)


@pytest.mark.parametrize(
    ("status", "grace", "runs"),
    [
        (RUNNING, 600, True),
        (RUNNING, 0, False),
        (FAILED, 600, False),
        (replace(RUNNING, name="unknown"), 600, False),
    ],
)
async def test_a_pre_stop_hook_needs_a_running_container_and_a_grace_period(
    helper, warnings, status, grace, runs
):
    await helper.pre_stop(
        msgspec.convert(build_pod(lifecycle={"preStop": FAIL}), Pod), NO_STATUS, status, grace
    )
    assert bool(warnings) == runs


async def test_a_lost_log_gives_no_termination_message(helper):
    pod = msgspec.convert(build_pod(terminationMessagePolicy="FallbackToLogsOnError"), Pod)
    assert helper.add_kubelet_fields_to_status(pod, PodStatus(None, (FAILED,)), ()).containers == (FAILED,)


async def test_a_pod_without_programs_gets_no_directory(tmp_path):
    pod = build_pod(
        spec={"volumes": [{"name": "v", "emptyDir": {}}]}, volumeMounts=[{"name": "v", "mountPath": "/v"}]
    )
    async with Cluster(data_dir=tmp_path, programs={"other": idle}, manifests=pod) as cluster:
        await cluster.client.wait_for("pod/web")
        assert not list(tmp_path.glob("nodes/program_pods/*"))


@pytest.mark.parametrize("lifecycle", [None, {"postStart": FAIL}])
async def test_a_container_without_a_pre_stop_hook_keeps_its_grace_period(helper, warnings, lifecycle):
    pod = msgspec.convert(build_pod(lifecycle=lifecycle), Pod)
    assert (await helper.pre_stop(pod, NO_STATUS, RUNNING, 600), warnings) == (0, [])


@simulate(programs={"web": idle})
async def test_a_failed_post_start_hook_ends_a_containers_first_run(kube_cluster):
    await kube_cluster.client.apply(build_pod(spec={"restartPolicy": "Never"}, lifecycle={"postStart": FAIL}))
    await kube_cluster.client.wait_for("pod/web", "Failed", timeout=10)


@simulate(programs={"web": lambda _: asyncio.sleep(10)})
async def test_the_status_of_a_running_pod_does_not_wait_for_its_events(kube_cluster, monkeypatch):
    client = kube_cluster.client
    await client.apply(build_pod())
    await client.wait_for("pod/web")
    await asyncio.sleep(1)
    monkeypatch.setattr(SourceEventRecorder, "give_head_start", lambda *_: asyncio.sleep(600))
    await client.wait_for("pod/web", lambda pod: pod.status.container_statuses[0].restart_count, timeout=30)


async def test_a_container_that_waits_for_the_host_gets_one_event_for_all_retries(monkeypatch):
    free = iter([0, 0, 0])
    monkeypatch.setattr(admission, "count_free_descriptors", lambda: next(free, 1000))
    monkeypatch.setattr("kube.kubelet.pods.container_start.RETRY_SECONDS", 0.01)
    pod = build_pod(spec={"restartPolicy": "Never"})
    async with Cluster(
        runtime="simulated", programs={"web": [sys.executable, "-S", "-c", ""]}, manifests=pod
    ) as cluster:
        async with cluster.client.watch("events", field_selector="reason=Started") as started:
            await anext(started)
        events = await cluster.client.events("pod/web")
    assert [each.count for each in events if each.reason == "WaitingForHost"] == [1]

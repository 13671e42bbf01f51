"""The hooks, probes and termination messages of containers with programs, on virtual time."""

import asyncio
from functools import partial

import pytest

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
async def test_the_log_is_the_termination_message_only_on_request_after_a_silent_failure(kube_cluster):
    fallback = "FallbackToLogsOnError"
    rows = [("File", "1", ""), (fallback, "1", ""), (fallback, "0", ""), (fallback, "1", "why")]
    containers = [
        {"name": f"c{number}", "image": "finish", "terminationMessagePolicy": policy, "args": args}
        for number, (policy, *args) in enumerate(rows)
    ]
    await kube_cluster.client.apply(build_pod(spec={"restartPolicy": "Never", "containers": containers}))
    pod = await kube_cluster.client.wait_for("pod/web", "Failed")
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


@simulate(programs={"web": idle})
async def test_an_exec_probe_of_a_coroutine_is_interpreted(kube_cluster):
    containers = [
        {"name": each, "image": "web", "readinessProbe": {"exec": {"command": [each]}}}
        for each in ("false", "true")
    ]
    await kube_cluster.client.apply(build_pod(spec={"containers": containers}))
    await asyncio.sleep(15)
    assert [each.ready for each in (await kube_cluster.client.get("pod/web")).status.container_statuses] == [
        False,
        True,
    ]

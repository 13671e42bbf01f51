"""The probes and hooks of simulated containers follow the exec script and plain commands."""

import asyncio

import pytest

from kube import Cluster
from kube.simulation import LoopClock
from tests.cluster.harness import on_virtual_time

SCRIPT = "$ pg_isready\n2> no response\n[exit 2]\n$ ping\npong\n$ slow\n[sleep 5s]\n"


def run(*command):
    return {"exec": {"command": list(command)}}


def build_pod(name, annotations=None, **fields):
    container = {
        "name": "main",
        "image": "web",
        "ports": [{"name": "http", "containerPort": 80}],
        "env": [{"name": "CODE", "value": "1"}],
        **fields,
    }
    script = {
        f"sim.kube-actors.dev/{key}": text for key, text in {"exec": SCRIPT, **(annotations or {})}.items()
    }
    metadata = {"name": name, "annotations": script}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {"containers": [container]}}


async def run_for_a_minute(cluster, pods):
    """Returns the status of each pod's container."""
    await cluster.client.apply(pods)
    await asyncio.sleep(60)
    return {pod.metadata.name: pod.status.container_statuses[0] for pod in await cluster.client.list("pods")}


FAILING = {
    "false": run("false"),
    "variable": run("sh", "-c", "exit $CODE"),
    "scripted": run("sh", "-c", "pg_isready"),
    "slow-script": run("slow"),
    "slow-command": run("sleep", "2"),
}
PASSING = {
    "true": run("true"),
    "unknown": run("curl", "localhost"),
    "answered": run("ping"),
    "patient": run("slow") | {"timeoutSeconds": 6},
    "file": run("sh", "-c", "if [ -f /data/ready ]; then exit 0; else exit 1; fi"),
    "named-port": {"httpGet": {"port": "http"}},
    "other-port": {"tcpSocket": {"port": 81}},
}
MISTYPED = {"http": {"httpGet": {"port": "htpp"}}, "tcp": {"tcpSocket": {"port": "htpp"}}}


@pytest.mark.parametrize("field", ["readinessProbe", "startupProbe", "livenessProbe"])
@on_virtual_time
async def test_a_probe_fails_only_if_the_manifest_shows_that_it_must(field):
    pods = [build_pod(name, **{field: probe}) for name, probe in (FAILING | PASSING | MISTYPED).items()]
    async with Cluster(clock=LoopClock(1_800_000_000)) as cluster:
        statuses = await run_for_a_minute(cluster, pods)
    restarted = {name for name, each in statuses.items() if each.restart_count}
    assert restarted == (set() if field == "readinessProbe" else set(FAILING))
    if field != "livenessProbe":
        assert {name for name, each in statuses.items() if each.ready} == set(PASSING)


@on_virtual_time
async def test_the_annotation_for_a_probe_overrides_its_command():
    pods = [
        build_pod("scripted", {"readiness": "true"}, readinessProbe=run("false")),
        build_pod("delayed", {"readiness-delay": "1s"}, readinessProbe=run("pg_isready")),
    ]
    async with Cluster(clock=LoopClock(1_800_000_000)) as cluster:
        statuses = await run_for_a_minute(cluster, pods)
        assert (statuses["scripted"].ready, statuses["delayed"].ready) == (True, False)
        assert "no response" in await cluster.client.why("pod/delayed")


async def idle(_pod):
    await asyncio.Event().wait()


@pytest.mark.parametrize("programs", [{}, {"other": idle}])
@on_virtual_time
async def test_a_post_start_hook_delays_or_kills_its_container(programs):
    hooks = {
        "false": run("false"),
        "scripted": run("pg_isready"),
        "port": MISTYPED["http"],
        "slow": run("sleep", "600"),
        "unknown": run("curl"),
        "http": PASSING["named-port"],
    }
    pods = [build_pod(name, lifecycle={"postStart": hook}) for name, hook in hooks.items()]
    async with Cluster(clock=LoopClock(1_800_000_000), programs=programs) as cluster:
        statuses = await run_for_a_minute(cluster, pods)
        assert {name for name, each in statuses.items() if each.restart_count} == {
            "false",
            "scripted",
            "port",
        }
        assert {name for name, each in statuses.items() if each.ready} == {"unknown", "http"}
        await cluster.client.delete("pod/slow")
        await cluster.client.wait_for_deletion("pod/slow", timeout=35)


@pytest.mark.parametrize(
    ("hook", "seconds", "fails"),
    [
        (run("sh", "-c", "sleep 7"), 7, False),
        (run("slow"), 5, False),
        (run("sleep", "infinity"), 30, False),
        (run("nodetool", "drain"), 0, False),
        (run("pg_isready"), 0, True),
    ],
)
@on_virtual_time
async def test_a_pre_stop_hook_takes_its_time_within_the_grace_period(hook, seconds, fails):
    async with Cluster(clock=LoopClock(1_800_000_000)) as cluster:
        client = cluster.client
        pod = await client.wait_for(await client.create(build_pod("a", lifecycle={"preStop": hook})))
        began = client.now()
        await client.delete(pod)
        await client.wait_for_deletion(pod, timeout=60)
        assert (client.now() - began).total_seconds() == pytest.approx(seconds, abs=1)
        await asyncio.sleep(1)
        assert ("FailedPreStopHook" in [each.reason for each in await client.list("events")]) is fails

"""The explanations are true of pods that run programs, and of their Services."""

import asyncio
import socket
import sys

import aiohttp
import pytest

from kube import Cluster
from kube.api.types.core_v1 import Service
from kube.why.services import explain_service, select_pods
from tests.cri.programs.workloads import build_service
from tests.why.test_findings import made, pod


def manifest(**container):
    spec = {"containers": [{"name": "web", "image": "web", **container}]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": spec}


async def wait_for_explanation(cluster, *parts):
    async with asyncio.timeout(30):
        while True:
            text = " ".join((await cluster.client.why("web")).split())
            if all(each in text for each in parts):
                return text
            await asyncio.sleep(0.1)


@pytest.mark.long
async def test_a_restart_of_the_cluster_is_no_kill_and_a_missing_program_is_no_simulation(tmp_path):
    async def web(_):
        await asyncio.Event().wait()

    for _ in range(2):
        async with Cluster(data_dir=tmp_path, programs={"web": web}) as cluster:
            await cluster.client.apply(manifest())
            await cluster.client.wait_for("pod/web")
            text = await wait_for_explanation(cluster)
    assert "has restarted once" in text
    assert "it ended with exit code 143 (SIGTERM)" in text
    assert "not found" not in text
    async with Cluster(data_dir=tmp_path) as cluster:
        assert "pod is simulated" not in await wait_for_explanation(cluster, "MissingProgram:")


@pytest.mark.long
async def test_a_failed_process_shows_the_port_in_use_and_what_was_rewritten():
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        ports = [{"containerPort": port}, {"containerPort": 8080}]
        async with Cluster(
            programs={"web": {"command": [sys.executable, "-c", "exit(1)"], "python_hook": False}}
        ) as cluster:
            await cluster.client.apply(manifest(ports=ports, env=[{"name": "PORT", "value": "8080"}]))
            await wait_for_explanation(cluster, f"The port {port} is in use", "Rewritten for this host")


@pytest.mark.long
async def test_a_refused_connection_is_reported_unless_the_pods_are_only_not_ready(caplog):
    unready = manifest()
    unready["metadata"]["labels"] = {"app": "web"}
    unready["spec"]["readinessGates"] = [{"conditionType": "Never"}]

    async def connect(name):
        spec = {"selector": {"app": name}, "ports": [{"port": 80}]}
        await cluster.client.apply(
            {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec}
        )
        host, port = await cluster.address(name, 80)
        with pytest.raises(aiohttp.ClientError):
            async with aiohttp.request("GET", f"http://{host}:{port}"):
                pass

    async with Cluster() as cluster:
        await cluster.client.apply(unready)
        await asyncio.gather(connect("web"), connect("typo"))
    (warning,) = [each for each in caplog.messages if "refused" in each]
    assert "selects app=typo" in warning


@pytest.mark.long
async def test_an_address_that_was_not_rewritten_is_a_finding_of_a_failed_process():
    programs = {"web": {"command": [sys.executable, "-I", "-c", "exit(1)"]}}
    async with Cluster(runtime="simulated", programs=programs, manifests=build_service("cache")) as cluster:
        await cluster.client.apply(manifest(env=[{"name": "REDIS", "value": "cache"}]))
        text = await wait_for_explanation(cluster, "Rewritten: The container web")
    assert text.count("name a Service: REDIS") == 1


HTTP = [{"name": "http", "containerPort": 8080}]


@pytest.mark.parametrize(
    ("spec", "target", "declared", "expected"),
    [
        ({}, "http", HTTP, []),
        ({}, 8080, HTTP, []),
        ({}, 80, HTTP, ["UndeclaredTargetPort"]),
        ({}, 80, [], []),
        ({"clusterIP": "None"}, 80, HTTP, []),
        ({}, "web", [], ["UnknownTargetPort"]),
        ({"selector": {"app": "other"}}, "http", HTTP, ["NoPods"]),
        ({"selector": {}}, "web", HTTP, []),
        ({"type": "ExternalName"}, "web", HTTP, []),
    ],
)
def test_a_service_is_checked_against_the_live_pods_of_its_namespace(spec, target, declared, expected):
    spec = {"selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": target}], **spec}
    service = made(Service, {"metadata": {"name": "web", "namespace": "default"}, "spec": spec})
    pods = [
        pod(meta={"labels": {"app": "web"}}, container={"ports": declared}),
        pod(meta={"labels": {"app": "other"}, "namespace": "elsewhere"}),
        pod(meta={"labels": {"app": "other"}}, phase="Failed"),
    ]
    findings = explain_service(service, select_pods(service, pods), service.spec.ports)
    assert [each.reason for each in findings] == expected


@pytest.mark.long
async def test_a_ready_program_without_the_hook_is_named_in_the_answer():
    command = [sys.executable, "-I", "-c", "import time; time.sleep(600)"]
    async with Cluster(runtime="simulated", programs={"web": command}, manifests=manifest()) as cluster:
        await cluster.client.wait_for("pod/web")
        await wait_for_explanation(cluster, "are not adapted", "--runtime process")

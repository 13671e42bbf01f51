"""`kubectl top` and autoscalers get their numbers from the cluster itself or, if it has one, from an extension server,
which the API server forwards requests to.
"""

import asyncio
import json
import re
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Any

import pytest

from tests.apiserver.webhook.servers import answer, serve
from tests.e2e.harness import Kubectl

GROUP_VERSION = "metrics.k8s.io/v1beta1"
RESOURCES = {
    "kind": "APIResourceList",
    "apiVersion": "v1",
    "groupVersion": GROUP_VERSION,
    "resources": [
        {
            "name": "nodes",
            "singularName": "",
            "namespaced": False,
            "kind": "NodeMetrics",
            "verbs": ["get", "list"],
        }
    ],
}
USAGE = {"timestamp": "2027-01-15T08:00:00Z", "window": "10s", "usage": {"cpu": "250m", "memory": "512Mi"}}


def manifest(namespace: str, port: int) -> str:
    service = {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "metrics", "namespace": namespace},
        "spec": {"type": "ExternalName", "externalName": "localhost"},
    }
    api_service = {
        "apiVersion": "apiregistration.k8s.io/v1",
        "kind": "APIService",
        "metadata": {"name": "v1beta1.metrics.k8s.io"},
        "spec": {
            "group": "metrics.k8s.io",
            "version": "v1beta1",
            "groupPriorityMinimum": 100,
            "versionPriority": 100,
            "insecureSkipTLSVerify": True,
            "service": {"name": "metrics", "namespace": namespace, "port": port},
        },
    }
    return json.dumps({"apiVersion": "v1", "kind": "List", "items": [service, api_service]})


def objects(kind: str, items: list[Any]) -> bytes:
    found = {"kind": f"{kind}List", "apiVersion": GROUP_VERSION, "metadata": {}, "items": items}
    return answer(json.dumps(found).encode(), "200 OK", "Content-Type: application/json")


@asynccontextmanager
async def extension_server(
    kubectl: Kubectl, namespace: str, metrics: Callable[[], Awaitable[bytes]]
) -> AsyncIterator[Any]:
    """Runs while the API server knows it as available."""

    async def reply(request: Any) -> bytes:
        if request.target.partition("?")[0] == f"/apis/{GROUP_VERSION}":
            return answer(json.dumps(RESOURCES).encode(), "200 OK", "Content-Type: application/json")
        return await metrics()

    authentication = await asyncio.to_thread(
        kubectl.json, "get", "-n", "kube-system", "configmap", "extension-apiserver-authentication"
    )
    front_proxy = authentication["data"]["requestheader-client-ca-file"].encode()
    async with serve(reply, clients=front_proxy) as server:
        await asyncio.to_thread(kubectl, "apply", "-f", "-", stdin=manifest(namespace, server.port))
        try:
            await asyncio.to_thread(
                kubectl, "wait", "apiservice/v1beta1.metrics.k8s.io", "--for=condition=Available"
            )
            yield server
        finally:
            await asyncio.to_thread(kubectl, "delete", "apiservice", "v1beta1.metrics.k8s.io")


@pytest.mark.long
def test_top_works_without_an_extension_server(kubectl: Kubectl, namespace: str):
    assert re.search(r"node-0 +10m +0% +100Mi +0%", kubectl("top", "nodes"))
    assert "PodMetrics" in kubectl("api-resources", "--api-group=metrics.k8s.io")
    kubectl(
        "-n", namespace, "run", "web", "--image=nginx", "--annotations=sim.kube-actors.dev/cpu-usage=250m"
    )
    kubectl("-n", namespace, "wait", "pod/web", "--for=condition=Ready")
    assert re.search(
        r"web +web +250m +1Mi", kubectl("-n", namespace, "top", "pod", "--containers", "-l", "run=web")
    )
    table = kubectl("-n", namespace, "get", "pods.metrics.k8s.io").splitlines()
    assert [line.split() for line in table] == [
        ["NAME", "CPU", "MEMORY", "WINDOW"],
        ["web", "250m", "1Mi", "10s"],
    ]
    kubectl("-n", namespace, "create", "serviceaccount", "viewer")
    viewer = f"system:serviceaccount:{namespace}:viewer"
    kubectl(
        "-n",
        namespace,
        "create",
        "rolebinding",
        "v",
        "--clusterrole=view",
        f"--serviceaccount={namespace}:viewer",
    )
    assert "250m" in kubectl("-n", namespace, "top", "pod", "--as", viewer)


async def test_kubectl_top_uses_the_extension_server(kubectl: Kubectl, namespace: str):
    async def metrics() -> bytes:
        nodes = (await asyncio.to_thread(kubectl.json, "get", "nodes"))["items"]
        return objects(
            "NodeMetrics", [{"metadata": {"name": node["metadata"]["name"]}, **USAGE} for node in nodes]
        )

    async with extension_server(kubectl, namespace, metrics) as server:
        assert "NodeMetrics" in await asyncio.to_thread(
            kubectl, "api-resources", "--api-group=metrics.k8s.io"
        )
        assert "250m" in await asyncio.to_thread(kubectl, "top", "nodes")
        last = next(request for request in reversed(server.received) if "/nodes" in request.target)
        assert last.target.startswith(f"/apis/{GROUP_VERSION}/nodes")
        assert last.headers["x-remote-user"] == "kubernetes-admin"
        assert last.headers["x-remote-group"] in ("system:masters", "system:authenticated")
    assert " 10m " in await asyncio.to_thread(kubectl, "top", "nodes")


@pytest.mark.long
async def test_busy_pods_scale_up(kubectl: Kubectl, namespace: str):
    async def run(*arguments: str, **more: str) -> str:
        return await asyncio.to_thread(kubectl, "-n", namespace, *arguments, **more)

    async def metrics() -> bytes:
        pods = json.loads(await run("get", "pods", "-l", "app=web", "-o", "json"))["items"]
        used = {"timestamp": "2100-01-01T00:00:00Z", "window": "10s"}
        containers = [{"name": "nginx", "usage": {"cpu": "400m"}}]
        return objects(
            "PodMetrics",
            [
                {"metadata": {"name": pod["metadata"]["name"]}, "containers": containers, **used}
                for pod in pods
            ],
        )

    await run("create", "deployment", "web", "--image=nginx")
    await run("set", "resources", "deployment/web", "--requests=cpu=100m")
    await run("rollout", "status", "deployment/web")
    async with extension_server(kubectl, namespace, metrics):
        await run("autoscale", "deployment", "web", "--max=3")
        ready = ("get", "deployment/web", "-o", "jsonpath={.status.readyReplicas}")
        async with asyncio.timeout(50):
            while await run(*ready) != "3":  # noqa: ASYNC110  # old versions of kubectl can't wait for a field
                await asyncio.sleep(0.1)
    assert "400%/80%" in await run("get", "horizontalpodautoscalers")

"""Counts the function calls of the hot paths. ``python -m tests.integration.hot_paths`` prints them.

Everything runs on virtual time with a seed, and HTTP passes through memory, so the counts depend only on the code. A count
includes what follows from an operation, such as its watch events. Only calls of functions of ``kube`` and its
calls of built-in functions count, so that the versions of Python and of the libraries hardly matter.
"""

import asyncio
import sys
from collections.abc import AsyncIterator, Awaitable, Callable
from pathlib import Path
from types import FrameType
from typing import Any

import kube
from kube.base.clock import LoopClock
from kube.cluster.cluster import Cluster
from kube.simulation.loop import run
from tests.apiserver.wire import served

ROUNDS = 10
"""Each operation runs so often to fill the caches, and then as often while the calls are counted."""
WATCHERS = 100
REPLICAS = 10

SOURCE = str(Path(kube.__file__).parent)

PODS = "/api/v1/namespaces/default/pods"
MAPS = "/api/v1/namespaces/default/configmaps"
WIDGETS = "/apis/example.com/v1/namespaces/default/widgets"
MERGE, APPLY = "application/merge-patch+json", "application/apply-patch+yaml"

Operation = Callable[[int], Awaitable[object]]
"""Takes the number of the round."""


def pod_spec(number: int) -> dict[str, Any]:
    container = {
        "name": "app",
        "image": "registry.example/app:1",
        "env": [{"name": "SHARD", "value": str(number)}],
        "ports": [{"containerPort": 8080}],
        "resources": {"requests": {"cpu": "10m", "memory": "16Mi"}},
    }
    return {"containers": [container]}


def manifest(api_version: str, kind: str, name: str, **fields: object) -> dict[str, Any]:
    metadata = {"name": name, "labels": {"app": "shop"}}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}


def widget(name: str, size: int) -> dict[str, Any]:
    ports = [{"name": "http", "port": 80}, {"name": "metrics", "port": 9090}]
    return manifest("example.com/v1", "Widget", name, spec={"size": size, "image": "app:1", "ports": ports})


def widget_definition() -> dict[str, Any]:
    text, number = {"type": "string", "maxLength": 63}, {"type": "integer", "minimum": 0}
    ports = {
        "type": "array",
        "items": {"type": "object", "required": ["name"], "properties": {"name": text, "port": number}},
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["name"],
    }
    spec = {
        "type": "object",
        "properties": {"size": number, "image": text, "ports": ports, "mode": text | {"default": "fast"}},
        "x-kubernetes-validations": [{"rule": "self.size < 1000000"}],
    }
    status = {"type": "object", "properties": {"ready": number}}
    version = {
        "name": "v1",
        "served": True,
        "storage": True,
        "subresources": {"status": {}},
        "schema": {"openAPIV3Schema": {"type": "object", "properties": {"spec": spec, "status": status}}},
    }
    names = {"plural": "widgets", "kind": "Widget"}
    spec = {"group": "example.com", "scope": "Namespaced", "names": names, "versions": [version]}
    return manifest("apiextensions.k8s.io/v1", "CustomResourceDefinition", "widgets.example.com", spec=spec)


def started(**settings: Any) -> Cluster:
    return Cluster(seed=1, replicas=3, clock=LoopClock(1_700_000_000.0), **settings)


async def of_the_api_server() -> AsyncIterator[tuple[str, Operation]]:
    """The requests pass RBAC, which grants their user all permissions."""
    async with served() as (cluster, connect):
        await cluster.client.create(widget_definition())
        await asyncio.sleep(12)  # the server's repair loop starts after ten seconds
        wire = connect("operator")

        async def send(*request: Any) -> None:
            assert await wire.send(*request) in (200, 201), wire.received

        yield "store put", lambda n: cluster.store.put(b"/other/%d" % n, b"value")
        yield "create a pod", lambda n: send("POST", PODS, manifest("v1", "Pod", f"p{n}", spec=pod_spec(n)))
        yield "get a pod", lambda n: send("GET", f"{PODS}/p{n}")
        yield "list pods", lambda _: send("GET", PODS)
        labels = {"metadata": {"labels": {"app": "other"}}}
        yield "patch a pod", lambda n: send("PATCH", f"{PODS}/p{n}", labels, MERGE)
        yield "create a custom resource", lambda n: send("POST", WIDGETS, widget(f"w{n}", n))
        yield (
            "patch a custom resource's status",
            lambda n: send("PATCH", f"{WIDGETS}/w{n}/status", {"status": {"ready": n}}, MERGE),
        )
        yield (
            "apply a custom resource",
            lambda n: send(
                "PATCH", f"{WIDGETS}/applied?fieldManager=a&force=true", widget("applied", n), APPLY
            ),
        )
        for _ in range(WATCHERS):
            assert await connect("operator").send("GET", f"{MAPS}?watch=1") == 200
        yield (
            f"a write to {WATCHERS} watchers",
            lambda n: send("POST", MAPS, manifest("v1", "ConfigMap", f"m{n}")),
        )


async def of_the_components() -> AsyncIterator[tuple[str, Operation]]:
    async with started(nodes=0, controllers=["serviceaccount"]) as cluster:
        status = {"allocatable": {"cpu": "4", "memory": "8Gi", "pods": "110"}}
        for number in range(10):
            await cluster.client.create(manifest("v1", "Node", f"n{number}", status=status))
        anywhere = {"tolerations": [{"operator": "Exists"}]}

        async def schedule(number: int) -> None:
            pod = await cluster.client.create(
                manifest("v1", "Pod", f"p{number}", spec=pod_spec(0) | anywhere)
            )
            await cluster.client.wait_for(pod, lambda pod: pod.spec.node_name)

        yield "create and schedule a pod", schedule

    async with started(nodes=3) as cluster:

        async def roll_out(number: int) -> None:
            labels = {"app": f"d{number}"}
            template = {"metadata": {"labels": labels}, "spec": pod_spec(0)}
            spec = {"replicas": REPLICAS, "selector": {"matchLabels": labels}, "template": template}
            made = await cluster.client.create(manifest("apps/v1", "Deployment", f"d{number}", spec=spec))
            await cluster.client.wait_for(made, lambda found: found.status.ready_replicas == REPLICAS)

        yield f"roll out {REPLICAS} pods", roll_out


async def calls_of(operation: Operation) -> int:
    """The calls of one operation, on average."""
    calls = 0

    def count(frame: FrameType, event: str, _: object) -> None:
        nonlocal calls
        code = frame.f_code
        if code.co_filename.startswith(SOURCE):
            calls += event in ("call", "c_call")

    for number in range(2 * ROUNDS):
        if number == ROUNDS:
            sys.setprofile(count)
        await operation(number)
        await asyncio.sleep(0.05)
    sys.setprofile(None)
    return round(calls / ROUNDS)


async def main() -> None:
    for operations in (of_the_api_server, of_the_components):
        async for name, operation in operations():
            sys.stdout.write(f"{name}\t{await calls_of(operation)}\n")


if __name__ == "__main__":
    run(main())

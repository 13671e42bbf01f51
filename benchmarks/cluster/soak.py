"""Memory and file descriptors under a repeated mixed load."""

import asyncio
import gc
import json
import sys
from argparse import Namespace
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, NamedTuple

import aiohttp
from aiohttp import web

from benchmarks.harness import Parser, Report
from kube import Cluster
from kube.bench.processes import megabytes
from kube.cli.heap import find_malloc_trim
from kube.client.tls import create_tls_context
from kube.cri.programs.rules import ImageRule
from kube.sdk.programs.program import PodProgram

DESCRIPTION = (
    "In each round, five clients each create a namespace and a CRD with new names, over HTTPS. They use custom "
    "resources, a ConfigMap of 1 MB with patches, an active and a stalled watch, pods, logs that are followed and "
    "dropped, exec, and the proxy to a pod and a node. Then they delete everything. Measured after each round, with "
    "the store's history compacted as it would be ten minutes later. The clients run in the same process. Growth is "
    "counted in the second half. Checked: every response."
)

POSITIONAL = ("--rounds",)
CLIENTS = 5
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
MERGE = {"Content-Type": "application/merge-patch+json"}
APPLY = {"Content-Type": "application/apply-patch+yaml"}
TABLE = {"Accept": "application/json;as=Table;g=meta.k8s.io;v=v1"}
PROTOBUF = {"Accept": "application/vnd.kubernetes.protobuf,application/json"}


async def web_server(pod: PodProgram) -> None:
    async def answer(_: web.BaseRequest) -> web.Response:
        return web.Response(text="hello")

    async with await asyncio.get_running_loop().create_server(web.Server(answer), "127.0.0.1", pod.port(80)):
        pod.log("listening")
        await asyncio.Event().wait()


def new_cluster() -> Cluster:
    return Cluster(nodes=1, listen=("127.0.0.1", 0), programs=[ImageRule(image="web", run=web_server)])


class Load:
    """The work of one client in a round. The names of all objects that it creates contain ``name``."""

    def __init__(self, session: aiohttp.ClientSession, name: str, patches: int) -> None:
        self._session = session
        self._name = name
        self._patches = patches
        self._space = f"/api/v1/namespaces/{name}"

    async def run(self) -> None:
        await self._call("POST", "/api/v1/namespaces", {"metadata": {"name": self._name}})
        await self._custom_resources()
        await self._large_object()
        await self._pods()
        await self._delete(self._space)

    async def _call(self, method: str, path: str, body: Any = None, headers: Any = None) -> bytes:
        async with self._session.request(method, path, json=body, headers=headers) as response:
            answer = await response.read()
            assert response.ok, (method, path, answer)
            return answer

    async def _until(self, path: str, condition: Callable[[Any], object]) -> None:
        """``condition`` gets the object, or an empty dictionary if it does not exist."""
        async with asyncio.timeout(60):
            while True:
                async with self._session.get(path) as response:
                    assert response.status in {200, 404}, (path, await response.read())
                    if condition(await response.json() if response.ok else {}):
                        return
                await asyncio.sleep(0.1)

    async def _delete(self, path: str) -> None:
        await self._call("DELETE", path)
        await self._until(path, lambda found: not found)

    async def _custom_resources(self) -> None:
        name, group = self._name, f"{self._name}.example.com"
        await self._call("POST", DEFINITIONS, definition(name, group))
        things = f"/apis/{group}/v1/namespaces/{name}/things"
        await self._until(things, bool)
        thing = {"apiVersion": f"{group}/v1", "kind": "Thing", "metadata": {"name": name}}
        async with self._session.get(f"{things}?watch=1") as watch:
            for fields in ({"spec": {name: name}, name: 1}, {"spec": {name: name}}):
                await self._call("PATCH", f"{things}/{name}?fieldManager={name}", thing | fields, APPLY)
            await self._call("PATCH", f"{things}/{name}", {"metadata": {"labels": {name: name}}}, MERGE)
            assert json.loads(await watch.content.readline())["type"] == "ADDED"
        for headers in (TABLE, PROTOBUF):
            await self._call("GET", f"{things}?labelSelector={name}", headers=headers)
        await self._call("GET", f"/openapi/v3/apis/{group}/v1")
        await self._delete(f"{DEFINITIONS}/things.{group}")

    async def _large_object(self) -> None:
        name, maps = self._name, f"{self._space}/configmaps"
        await self._call("POST", maps, {"metadata": {"name": name}, "data": {name: "x" * 1_000_000}})
        watched = f"{maps}?watch=1&fieldSelector=metadata.name={name}"
        async with self._session.get(watched), self._session.ws_connect(watched) as reader:
            for number in range(self._patches):
                await self._call("PATCH", f"{maps}/{name}", {"data": {"number": str(number)}}, MERGE)
                assert (await reader.receive_json())["type"] == ("MODIFIED" if number else "ADDED")

    async def _pods(self) -> None:
        name, pods = self._name, f"{self._space}/pods"
        await self._until(f"{self._space}/serviceaccounts/default", bool)
        await self._call("POST", f"/apis/apps/v1/namespaces/{name}/deployments", deployment(name))
        service = {"selector": {name: name}, "ports": [{"port": 80}]}
        await self._call("POST", f"{self._space}/services", {"metadata": {"name": name}, "spec": service})
        script = {"sim.kube-actors.dev/exec": f"$ hostname\n{name}\n"}
        for image, annotations in (("web", {}), (name, script)):
            container = {"name": name, "image": image, "ports": [{"containerPort": 80}]}
            spec = {"containers": [container], "terminationGracePeriodSeconds": 1}
            await self._call(
                "POST", pods, {"metadata": {"name": image, "annotations": annotations}, "spec": spec}
            )
        await self._until(
            pods, lambda found: [pod["status"]["phase"] for pod in found["items"]] == ["Running"] * 5
        )
        for _ in range(3):
            async with self._session.get(f"{pods}/web/log?follow=true") as log:
                assert await log.content.readline() == b"listening\n"
            assert await self._call("GET", f"{pods}/web:80/proxy/") == b"hello"
            async with self._session.ws_connect(
                f"{pods}/{name}/exec?command=hostname&stdout=true", protocols=["v5.channel.k8s.io"]
            ) as command:
                assert name.encode() in b"".join([message.data async for message in command])
        await self._call("GET", "/api/v1/nodes/node-0/proxy/stats/summary")


def definition(name: str, group: str) -> dict[str, Any]:
    field = {
        "type": "string",
        "pattern": f"^{name}$",
        "x-kubernetes-validations": [{"rule": f"self == '{name}'"}],
    }
    schema = {
        "type": "object",
        "x-kubernetes-preserve-unknown-fields": True,
        "properties": {"spec": {"type": "object", "properties": {name: field}}},
    }
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}
    names = {"plural": "things", "kind": "Thing"}
    spec = {"group": group, "scope": "Namespaced", "names": names, "versions": [version]}
    return {"metadata": {"name": f"things.{group}"}, "spec": spec}


def deployment(name: str) -> dict[str, Any]:
    pod = {"containers": [{"name": name, "image": name}], "terminationGracePeriodSeconds": 1}
    template = {"metadata": {"labels": {name: name}}, "spec": pod}
    spec = {"replicas": 3, "selector": {"matchLabels": {name: name}}, "template": template}
    return {"metadata": {"name": name}, "spec": spec}


@asynccontextmanager
async def session_of(cluster: Cluster) -> AsyncIterator[aiohttp.ClientSession]:
    connection = cluster.kubeconfig().connection()
    connector = aiohttp.TCPConnector(ssl=create_tls_context(connection))
    async with aiohttp.ClientSession(cluster.url, connector=connector) as session:
        yield session


class Use(NamedTuple):
    megabytes: float
    objects: int
    descriptors: int
    tasks: int
    series: int


async def at_rest(cluster: Cluster) -> Use:
    await cluster.store.compact(await cluster.store.current_revision())
    await asyncio.sleep(1)  # the store frees its history gradually, and connections close
    gc.collect()
    if (trim := find_malloc_trim()) is not None:
        trim(0)
    return Use(
        megabytes=megabytes(),
        objects=sys.getallocatedblocks(),
        descriptors=descriptors(),
        tasks=len(asyncio.all_tasks()),
        series=cluster.metrics.render().count(b"\n"),
    )


def descriptors() -> int:
    return len(list(Path("/proc/self/fd").iterdir()))


async def soak(report: Report, rounds: int) -> list[Use]:
    uses = []
    async with new_cluster() as cluster:
        for number in range(1, rounds + 1):
            async with session_of(cluster) as session:
                # Twenty patches fill the buffers of the stalled watch. One such watch per round is enough.
                loads = [
                    Load(session, f"soak{number}x{client}", patches=1 if client else 20)
                    for client in range(CLIENTS)
                ]
                await asyncio.gather(*(load.run() for load in loads))
            uses.append(await at_rest(cluster))
            report.progress(f"round {number} of {rounds}: {uses[-1]}")
    return uses


def add_options(parser: Parser) -> None:
    parser.option("--rounds", 100, "number of rounds, at least two")


def run(report: Report, options: Namespace) -> None:
    rounds = max(options.rounds, 2)
    uses = asyncio.run(soak(report, rounds))
    half, last = uses[rounds // 2 - 1], uses[-1]
    for number, use in ((1, uses[0]), (rounds // 2, half), (rounds, last)):
        report.row(f"after round {number}", "MB").samples.append(use.megabytes)
    for name, unit in (("megabytes", "MB"), ("descriptors", ""), ("tasks", ""), ("series", "")):
        growth = (getattr(last, name) - getattr(half, name)) / (rounds - rounds // 2)
        report.row(f"growth of {name} in a round", unit).samples.append(growth)

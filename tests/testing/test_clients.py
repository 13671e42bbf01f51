"""Each Python client that the manual names works in two tests in a row, and gets any text from a watch."""

import os
import subprocess
import sys

import httpx
import pytest

from kube.apiserver.loopback import ADMIN
from tests.platforms import needs
from tests.platforms.home import home_variables

TESTS = """
import asyncio, gc, inspect, pytest
import kr8s, kr8s.asyncio, kubernetes, kubernetes.aio.client, kubernetes.aio.config, kubernetes.aio.watch
import kubernetes_asyncio, lightkube, kube
from lightkube.resources.core_v1 import ConfigMap

gc.disable()  # kr8s keeps its clients until they are collected
ONE = "metadata.name=text"

def official():
    kubernetes.config.load_kube_config()
    api = kubernetes.client.CoreV1Api()
    for event in kubernetes.watch.Watch().stream(api.list_namespaced_config_map, "default", field_selector=ONE):
        return event["object"].data

async def watch_with(package):
    await package.config.load_kube_config()
    async with package.client.ApiClient() as client, package.watch.Watch() as watch:
        list_ = package.client.CoreV1Api(client).list_namespaced_config_map
        async for event in watch.stream(list_, "default", field_selector=ONE):
            return event["object"].data

async def official_async():
    return await watch_with(kubernetes.aio)

async def kubernetes_asyncio_():
    return await watch_with(kubernetes_asyncio)

def kr8s_blocking():
    for _, found in kr8s.api().watch("configmaps", namespace="default", field_selector=ONE):
        return found.raw["data"]

async def kr8s_async():
    async for _, found in (await kr8s.asyncio.api()).watch("configmaps", namespace="default", field_selector=ONE):
        return found.raw["data"]

def lightkube_blocking():
    for _, found in lightkube.Client().watch(ConfigMap, fields={"metadata.name": "text"}):
        return found.data

async def lightkube_async():
    async for _, found in lightkube.AsyncClient().watch(ConfigMap, fields={"metadata.name": "text"}):
        return found.data

async def own():
    async with kube.Client.from_kubeconfig() as client:
        return (await client.wait_for("configmap/text")).data

CLIENTS = [official, official_async, kubernetes_asyncio_, kr8s_blocking, kr8s_async, lightkube_blocking, lightkube_async, own]

@pytest.fixture(scope="session")
def runner():
    with asyncio.Runner() as runner:  # as with pytest-asyncio's loop_scope="session"
        yield runner

@pytest.mark.parametrize("turn", [1, 2])
@pytest.mark.parametrize("read", CLIENTS)
@pytest.mark.kube_cluster(nodes=0, controllers=(), scheduler=False)
def test_client(kube_server, runner, read, turn):
    data = {"text": "one\\u2028two\\u2029three", "cluster": kube_server.url}
    kube_server.client.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "text"}, "data": data})
    assert (runner.run(read()) if inspect.iscoroutinefunction(read) else read()) == data
"""


@pytest.mark.long
@needs.lightkube
def test_each_client_reaches_the_cluster_of_each_test(tmp_path):
    (tmp_path / "test_table.py").write_text(TESTS)
    (tmp_path / "config").touch()
    outer = {"KUBECONFIG": str(tmp_path / "config"), **home_variables(tmp_path)}
    subprocess.run([sys.executable, "-m", "pytest", "-q"], cwd=tmp_path, env=os.environ | outer, check=True)


@pytest.mark.kube_cluster(nodes=0, controllers=(), scheduler=False, tokens={"secret": ADMIN})
def test_every_form_of_json_escapes_the_line_separators(kube_server):
    metadata = {"name": "text", "annotations": {"text": "one\u2028two\u2029three"}}
    kube_server.client.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata})
    url = f"{kube_server.url}/api/v1/namespaces/default/configmaps"
    with httpx.Client(verify=False, trust_env=False, headers={"Authorization": "Bearer secret"}) as client:
        for path in ("/text", "/text?pretty=true", "", "?pretty=true", "?watch=true"):
            for accept in ("application/json", "application/json;as=Table;g=meta.k8s.io;v=v1"):
                with client.stream("GET", url + path, headers={"Accept": accept}) as response:
                    line = next(each for each in response.iter_lines() if '"one' in each)
                assert r'"one\u2028two\u2029three"' in line, (path, accept)

"""A coroutine's default clients reach its pod's cluster, and never that of the host's user."""

import asyncio
import os
import subprocess
import sys
from functools import partial
from importlib import import_module
from inspect import isawaitable

import pytest

from kube import (
    Client,
    Cluster,
    ForbiddenError,
    ImageRule,
    KubeconfigError,
    load_kubeconfig,
    write_kubeconfig,
)
from kube.sdk.programs import host_clusters
from kube.testing import BlockingClient
from tests.cri.programs.workloads import build_pod
from tests.platforms.home import home_variables

LOOPBACK = ("127.0.0.1", 0)
PRINT_VARIABLES = [
    sys.executable,
    "-ISc",
    "import os; print(os.environ.get('KUBECONFIG'), os.environ.get('HELM_KUBECONTEXT'), sep='\\n')",
]


@pytest.fixture(params=["variable", "home"])
async def own(request, tmp_path, monkeypatch):
    """The path of the user's own kubeconfig, which default clients find."""
    for name, value in home_variables(tmp_path).items():
        monkeypatch.setenv(name, value)
    monkeypatch.setenv("HELM_KUBECONTEXT", "production")
    path = tmp_path / ".kube" / "config"
    monkeypatch.delenv("KUBECONFIG", raising=False)
    if request.param == "variable":
        monkeypatch.setenv("KUBECONFIG", str(path := tmp_path / "own"))
    path.parent.mkdir(exist_ok=True)
    async with Cluster(nodes=0, listen=LOOPBACK) as cluster:
        write_kubeconfig(path, cluster.kubeconfig())
        yield path


async def run_in_pod(function, *, rule=None, prepare=lambda _: None, **settings):
    outcome = asyncio.get_running_loop().create_future()

    async def main(pod):
        try:
            outcome.set_result(await function(pod))
        except Exception as error:  # noqa: BLE001  # raised in the test
            outcome.set_exception(error)

    async with Cluster(programs=[ImageRule(image="web", run=main, **(rule or {}))], **settings) as cluster:
        prepare(cluster)
        await cluster.client.apply(build_pod(spec={"restartPolicy": "Never"}))
        return await outcome


async def list_nodes(path=None):
    async with Client.from_kubeconfig(path) as client:
        return list(await client.list("nodes"))


@pytest.mark.parametrize("listen", [None, LOOPBACK])
async def test_a_default_client_is_the_pods_service_account_also_in_a_further_task(own, listen):
    with pytest.raises(ForbiddenError, match="serviceaccount:default:default"):
        await run_in_pod(lambda _: asyncio.create_task(list_nodes()), listen=listen)
    assert await list_nodes() == []


async def test_the_default_kubeconfig_is_the_pods_or_its_error_names_the_remedy(own):
    async def load(pod):
        return load_kubeconfig().files, pod.environment.get("KUBECONFIG")

    files, of_pod = await run_in_pod(load, listen=LOOPBACK)
    assert list(map(str, files)) == [of_pod]
    with pytest.raises(KubeconfigError, match=r"pod\.client, or pass listen="):
        await run_in_pod(load)


async def test_another_library_cant_read_the_users_kubeconfig_but_the_host_can(own):
    async def read(_):
        with pytest.raises(PermissionError, match=r"use pod\.client"):
            await asyncio.to_thread(own.read_text)
        return (own.parent / "neighbour").read_text()

    (own.parent / "neighbour").write_text("readable")
    assert await run_in_pod(read) == "readable"
    assert own.read_text()


async def test_a_pod_reaches_the_users_cluster_if_its_code_or_its_rule_names_it(own):
    async def use_default(_):
        assert own.read_text()
        return await list_nodes()

    assert await run_in_pod(lambda _: list_nodes(own)) == []
    assert await run_in_pod(use_default, rule={"environment": {"KUBECONFIG": str(own)}}) == []


async def test_a_default_kubeconfig_that_leads_to_the_pods_cluster_stays_readable(own):
    async def read(_):
        return own.read_text()

    assert await run_in_pod(read, listen=LOOPBACK, prepare=lambda it: write_kubeconfig(own, it.kubeconfig()))


async def test_a_blocking_client_in_a_pod_reaches_the_pods_cluster(own):
    def list_nodes_blocking():
        with BlockingClient.from_kubeconfig() as client:
            return client.list("nodes")

    with pytest.raises(ForbiddenError, match="serviceaccount:default:default"):
        await run_in_pod(lambda _: asyncio.to_thread(list_nodes_blocking), listen=LOOPBACK)
    with pytest.raises(KubeconfigError, match="pass listen="):
        await run_in_pod(lambda _: asyncio.to_thread(list_nodes_blocking))


@pytest.mark.medium
@pytest.mark.parametrize("name", ["kubernetes", "kubernetes_asyncio"])
async def test_a_pod_and_its_host_dont_share_the_official_clients_default(own, name, monkeypatch):
    library = import_module(name)
    monkeypatch.setattr(library.client.Configuration, "_default", None)

    async def load(path):
        if isawaitable(loading := library.config.load_kube_config(str(path))):
            await loading

    def get_server():
        return library.client.Configuration.get_default_copy().host

    async def configure(pod):
        before = get_server()
        await load(pod.environment["KUBECONFIG"])
        return before, get_server(), load_kubeconfig().connection().server

    await load(own)
    before, after, of_pod = await run_in_pod(configure, listen=LOOPBACK)
    assert before.endswith(".invalid")
    assert after == of_pod
    assert get_server() == load_kubeconfig(own).connection().server


async def test_a_pod_cant_load_the_hosts_service_account(tmp_path, monkeypatch):
    async def read(_):
        with pytest.raises(PermissionError, match=r"use pod\.client"):
            (tmp_path / "ca.crt").read_text()
        return (tmp_path / "token").read_text()

    for name in ("ca.crt", "token"):
        (tmp_path / name).write_text(name)
    monkeypatch.setattr(host_clusters, "SERVICE_ACCOUNT_DIR", tmp_path)
    assert await run_in_pod(read) == "token"


async def run_with_asyncio():
    process = await asyncio.create_subprocess_exec(*PRINT_VARIABLES, stdout=subprocess.PIPE)
    return (await process.communicate())[0].decode().splitlines()


async def run_in_thread(get_environment=lambda: None):
    run = partial(subprocess.check_output, PRINT_VARIABLES, env=get_environment(), text=True)
    return (await asyncio.to_thread(run)).splitlines()


@pytest.mark.parametrize("run", [run_with_asyncio, run_in_thread, partial(run_in_thread, os.environ.copy)])
async def test_a_subprocess_gets_the_pods_cluster_or_none(own, run):
    async def compare(pod):
        return await run() == [pod.environment["KUBECONFIG"], "None"]

    assert await run_in_pod(compare, listen=LOOPBACK)
    assert "has-no-address" in (await run_in_pod(lambda _: run()))[0]
    assert await run() == [str(os.environ.get("KUBECONFIG")), "production"]


async def test_a_subprocess_keeps_a_kubeconfig_that_the_pod_has_chosen(own):
    printed = await run_in_pod(lambda _: run_in_thread(lambda: os.environ | {"KUBECONFIG": "chosen"}))
    assert printed == ["chosen", "None"]


async def test_the_shell_runs_no_kubectl():
    async def call_shell(_):
        with pytest.raises(PermissionError, match=r"use subprocess\.run"):
            await asyncio.to_thread(os.system, "exit 0 && kubectl version --client")
        return await asyncio.to_thread(os.system, "exit 0")

    assert await run_in_pod(call_shell) == 0

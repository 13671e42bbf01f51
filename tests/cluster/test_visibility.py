"""An embedded cluster with a name is found by the commands."""

import asyncio
import os
import subprocess
import sys
import time
from types import SimpleNamespace

import aiohttp
import pytest

from kube import Cluster
from kube.apiserver.http.tls import CHECK_SECONDS
from kube.base.concurrency.tasks import TaskOwner
from kube.client.kubeconfig.kubeconfig import build_kubeconfig
from kube.cluster.config import ClusterConfig
from kube.cluster.names import list_known_clusters
from kube.cluster.visibility import describe_cluster, renew_kubeconfig
from tests.clock import FakeClock
from tests.cri.programs.workloads import build_pod
from tests.platforms.home import set_home
from tests.store.waiting import until


@pytest.fixture(autouse=True)
def _home(tmp_path, monkeypatch):
    set_home(monkeypatch, tmp_path)
    monkeypatch.delenv("KUBECONFIG", raising=False)


async def kube(arguments):
    command = [sys.executable, "-m", "kube", *arguments.split()]
    done = await asyncio.to_thread(subprocess.run, command, capture_output=True, text=True, check=False)
    return done.returncode, done.stdout + done.stderr


@pytest.mark.long
async def test_the_commands_find_a_named_cluster_and_kube_down_leaves_its_program_alone():
    async with Cluster(name="shop", manifests=build_pod()) as cluster:
        await cluster.client.wait_for("pod/web")
        for command, status, text in (
            ("down shop", 1, f"embedded in the process {os.getpid()}"),
            ("down --all", 0, "embedded"),
            ("list", 0, cluster.url),
            ("kubeconfig", 0, cluster.url),
            ("dashboard", 0, cluster.dashboard_link),
            ("why pod/web", 0, "node-0"),
        ):
            code, output = await kube(command)
            assert (code, text in output) == (status, True), output


async def test_a_named_cluster_needs_credentials_and_removes_them_when_it_stops(tmp_path):
    config = tmp_path / ".kube/kube-actors-shop.yaml"
    async with Cluster(name="shop") as cluster:
        assert os.name == "nt" or config.stat().st_mode & 0o077 == 0
        for url in (cluster.url, cluster.dashboard_link.partition("/#")[0]):
            async with aiohttp.request("GET", f"{url}/api/v1/pods", ssl=False) as response:
                assert (response.url.host, response.status in (401, 403)) == ("127.0.0.1", True)
    assert (config.exists(), list_known_clusters(), cluster.dashboard_link) == (False, [], "")


async def test_without_a_name_nothing_is_served_or_written(tmp_path):
    async with Cluster() as cluster:
        assert (cluster.url, cluster.dashboard_link, list(tmp_path.iterdir())) == ("", "", [])


async def test_a_name_that_is_taken_gets_a_number(caplog):
    async with Cluster(name="shop"), Cluster(name="shop"):
        assert sorted(each.name for each, _ in list_known_clusters()) == ["shop", "shop-2"]
    assert '"shop-2"' in caplog.text
    assert caplog.text.count("another cluster has the name") == 1


def test_a_name_cannot_lead_out_of_the_registry():
    with pytest.raises(ValueError, match="use up to 50"):
        Cluster(name="../shop")


@pytest.mark.long
async def test_a_call_that_blocks_the_loop_is_named_while_it_blocks(caplog):
    async with Cluster(name="shop"):
        for _ in range(1200):
            if "blocks the event loop" not in caplog.text:
                time.sleep(0.1)  # noqa: ASYNC251  # the subject of the test
    assert __file__ in caplog.text


@pytest.mark.long
def test_the_report_of_a_blocking_call_lets_the_process_exit_while_stderr_is_stalled():
    program = f"""
import asyncio, time, kube
async def web(pod):
    for _ in range(1000):
        pod.log("x" * 1000)
    time.sleep(3)
async def main():
    async with kube.Cluster(name="shop", print_logs=True, programs=dict(web=web)) as cluster:
        await cluster.client.apply({build_pod(spec={"restartPolicy": "Never"})!r})
        await cluster.client.wait_for("pod/web", "Succeeded")
asyncio.run(main())
"""
    with subprocess.Popen([sys.executable, "-c", program], stderr=subprocess.PIPE) as process:
        assert process.wait(60) == 0


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({}, {"store": "memory"}),
        ({"store": "etcd://127.0.0.1:2379"}, {"store": "external"}),
        ({"runtime": "process", "host_images": ["shop"]}, {"store": "memory", "hasHostImages": True}),
        (
            {"programs": [{"image": "shop", "command": ["shop"], "host_image": True}]},
            {"store": "memory", "hasHostImages": True},
        ),
    ],
)
def test_the_facts_have_only_what_applies(settings, expected, tmp_path):
    cluster = SimpleNamespace(
        config=ClusterConfig(**settings),
        url="",
        kubernetes_version="",
        nodes={},
        runtime=("", ""),
        published={},
    )
    facts = describe_cluster(cluster, "shop", tmp_path)
    assert {key: facts[key] for key in facts.keys() & {"store", "hasHostImages", "published"}} == expected


async def test_the_kubeconfig_is_written_only_with_new_credentials_of_a_serving_cluster():
    url, clock, written = "https://cluster.invalid", FakeClock(), []
    old, new = (build_kubeconfig("c", url, ca=b"", token=token) for token in ("old", "new"))
    cluster = SimpleNamespace(system=SimpleNamespace(clock=clock), kubeconfig=lambda _: cluster.current)
    async with TaskOwner("test") as tasks:
        tasks.start(renew_kubeconfig(cluster, old, written.append), name="renew")
        await until(clock.sleepers)
        for state in ((url, old), (url, new), (url, new), ("", old)):
            cluster.url, cluster.current = state
            clock.advance(CHECK_SECONDS)
            await until(clock.sleepers)
    assert written == [new]

"""The rules of a running cluster change."""

import asyncio
import sys

import pytest

from kube import Cluster, ConfigurationError, ImageRule
from kube.cluster.config import ClusterConfig
from kube.cluster.rule_changes import explain_refusal, insert_rule
from tests.cri.programs.workloads import build_deployment, build_pod, idle, wait_for_reason

SECONDS = 120


def say(text):
    async def program(pod):
        pod.log(text)
        await asyncio.Event().wait()

    return program


async def read_first_line(client, name):
    await client.wait_for("pod", name, "Running", timeout=SECONDS)
    async for line in client.follow_logs(name):
        return line
    raise AssertionError


async def read_releases(client):
    await client.wait_for("deployment/web", timeout=SECONDS)
    pods = [each.metadata for each in await client.list("pods")]
    return [await read_first_line(client, each.name) for each in pods if not each.deletion_timestamp]


async def test_a_new_tag_rolls_out_and_back():
    async with Cluster(programs={"web": say("one")}, manifests=build_deployment(2, image="web:1")) as cluster:
        await cluster.set_program("web:2", say("two"))
        assert await read_releases(cluster.client) == ["one", "one"]
        for image, expected in (("web:2", "two"), ("web:1", "one")):
            await cluster.client.apply(build_deployment(2, image=image))
            assert await read_releases(cluster.client) == [expected, expected]


async def check_replacement_and_removal(cluster, first, second):
    client = cluster.client
    await cluster.set_program("web", first)
    await client.create(build_pod("a", image="web"))
    assert await read_first_line(client, "a") == "one"
    await cluster.set_program("web", second)
    await client.create(build_pod("b", image="web"))
    assert await read_first_line(client, "b") == "two"
    await cluster.remove_program("web")
    await client.create(build_pod("c", image="web"))
    await wait_for_reason(client, "MissingProgram", "c")
    await cluster.set_program("web", first)
    assert await read_first_line(client, "c") == "one"
    for name in ("a", "b"):
        (status,) = (await client.get("pod", name)).status.container_statuses
        assert (status.ready, status.restart_count) == (True, 0)


async def test_running_containers_keep_their_program_in_a_cluster_that_started_without_any():
    async with Cluster(nodes=2) as cluster:
        await check_replacement_and_removal(cluster, say("one"), say("two"))


@pytest.mark.parametrize("settings", [{"programs": {"other": "sleep 1"}}, {"runtime": "process"}])
async def test_real_containers_keep_their_program(real_node, settings):
    async with Cluster(**settings) as cluster:
        script = "trap exit TERM; echo {}; sleep 600 & wait"
        first = {"command": ["sh", "-c", script.format("one")], "hostImage": True}
        await check_replacement_and_removal(cluster, first, ["sh", "-c", script.format("two")])


@pytest.mark.long
async def test_the_process_of_a_new_rule_reaches_the_api_of_a_cluster_that_did_not_listen(tmp_path):
    (tmp_path / "work.py").write_text(
        "async def main(pod):\n    await pod.client.discover('pods')\n    await pod.client.version()\n"
    )
    async with Cluster() as cluster:
        await cluster.set_program("web", {"app": "work:main", "directory": tmp_path})
        await cluster.client.create(build_pod(image="web", spec={"restartPolicy": "Never"}))
        await cluster.client.wait_for("pod/web", "Succeeded", timeout=SECONDS)


async def test_a_refused_rule_changes_nothing_and_concurrent_ones_all_count():
    async with Cluster() as cluster:
        with pytest.raises(ConfigurationError, match=r'needs containers.*runtime="process"'):
            await cluster.set_program("web", "host-image")
        with pytest.raises(ConfigurationError, match="no directory"):
            await cluster.set_program("web", {"command": [sys.executable], "directory": "/missing"})
        with pytest.raises(KeyError, match="no rule for 'web'"):
            await cluster.remove_program("web")
        await asyncio.gather(cluster.set_program("a", idle), cluster.set_program("b", idle))
        assert {each.image for each in cluster.config.image_rules} == {"a", "b"}


def test_nodes_that_pull_images_take_only_host_images():
    config = ClusterConfig(runtime="oci")
    assert "would pull" in explain_refusal(config, ImageRule(image="web", run=idle), {"oci"})
    assert not explain_refusal(config, ImageRule(image="web", host_image=True), {"oci"})
    assert "would pull" in explain_refusal(config, ImageRule(image="web", host_image=True), {"containerd"})


def test_a_new_rule_precedes_only_less_specific_ones():
    rules = ()
    for image in ("web", "*", "web:2", "w*", "web"):
        rules = insert_rule(rules, ImageRule(image=image, run=idle))
    assert [each.image for each in rules] == ["web:2", "web", "w*", "*"]

"""A simulated pod can't be taken for one that has run its image."""

import asyncio

import pytest

from kube import Cluster, ImageRule
from kube.client.interface import Request
from tests.sdk.contract.world import manifest

HOOK = {"helm.sh/hook": "pre-install, test"}


def pod(name, *images, annotations=None, **spec):
    containers = [{"name": image, "image": image} for image in images]
    spec = {"containers": containers, "restartPolicy": "Never", **spec}
    return manifest("v1", "Pod", name, spec=spec) | {"metadata": {"name": name, "annotations": annotations}}


async def succeed(_):
    await asyncio.sleep(0)


SETTINGS = {
    "listen": ("127.0.0.1", 0),
    "programs": [ImageRule(image="program", run=succeed)],
    "simulation": {"strict": True, "pods": [{"image": "accepted"}, {"owner": "Job/ruled"}]},
}


async def warnings_of(cluster, tree):
    client, warnings = cluster.client, []
    obj = await client.create(tree, dry_run=True)
    request = Request(
        verb="create", resource=client.resource(type(obj)), namespace="default", body=obj, warnings=warnings
    )
    await client.transport.call(request)
    return warnings


@pytest.mark.long
async def test_a_helm_test_gets_a_warning_for_each_image_that_will_not_run():
    def job(name):
        metadata = {"name": name, "labels": {"a": "b"}, "annotations": HOOK}
        template = {"metadata": {"labels": {"a": "b"}}, "spec": pod("", "curl")["spec"]}
        spec = {"template": template, "manualSelector": True, "selector": {"matchLabels": {"a": "b"}}}
        return manifest("batch/v1", "Job", name, spec=spec) | {"metadata": metadata}

    real = manifest("v1", "Node", "real", status={"nodeInfo": {"containerRuntimeVersion": "containerd://2"}})
    script = {**HOOK, "sim.kube-actors.dev/exit-code.scripted": "0"}
    async with Cluster(**SETTINGS) as cluster:
        [warning] = await warnings_of(
            cluster, pod("a", "curl", "accepted", "program", "scripted", annotations=script)
        )
        assert "the Helm test a gets a simulated node, which does not run curl, so" in warning
        assert len(await warnings_of(cluster, job("plain"))) == 1
        assert await warnings_of(cluster, job("ruled")) == []
        assert await warnings_of(cluster, pod("b", "curl", annotations={"helm.sh/hook": "pre-install"})) == []
        await cluster.client.create(real)
        await cluster.client.wait_for("node/real", "create")
        assert (
            "may get a simulated node" in (await warnings_of(cluster, pod("c", "curl", annotations=HOOK)))[0]
        )
        assert await warnings_of(cluster, pod("d", "curl", annotations=HOOK, nodeName="real")) == []


@pytest.mark.parametrize("is_strict", [True, False])
async def test_a_strict_cluster_fails_the_containers_without_a_script_or_rule(is_strict):
    settings = SETTINGS | {"simulation": SETTINGS["simulation"] | {"strict": is_strict}}
    script = {"sim.kube-actors.dev/run-time.scripted": "10ms"}
    async with Cluster(**settings) as cluster:
        client = cluster.client
        made = await client.create(pod("a", "accepted", "curl", "program", "scripted", annotations=script))
        done = await client.wait_for(made, "Failed" if is_strict else "Succeeded")
        failed = [each.name for each in done.status.container_statuses if each.state.terminated.exit_code]
        assert failed == ["curl"] * is_strict
        why = await client.why(made)
        assert "The pod is simulated" in why
        assert ("does not run curl" in why) is is_strict

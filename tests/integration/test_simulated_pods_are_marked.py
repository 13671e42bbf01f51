"""A simulated pod can't be taken for one that has run its image."""

import asyncio

import pytest

from kube import Cluster, ImageRule
from tests.sdk.contract.world import manifest


def pod(name, *images, annotations=None, **spec):
    containers = [{"name": image, "image": image} for image in images]
    spec = {"containers": containers, "restartPolicy": "Never", **spec}
    return manifest("v1", "Pod", name, spec=spec) | {"metadata": {"name": name, "annotations": annotations}}


async def succeed(_):
    await asyncio.sleep(0)


SETTINGS = {
    "assume_success": True,
    "programs": [ImageRule(image="program", run=succeed)],
    "simulation": {"strict": True, "pods": [{"image": "accepted"}]},
}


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

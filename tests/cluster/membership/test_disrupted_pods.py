"""A pod that ends with its cluster says so, and a Job can ignore that failure."""

import pytest

from kube import Cluster
from kube.api.helpers.pods import DISRUPTION_TARGET

ENDLESS = {"name": "main", "image": "work", "command": ["sleep", "3600"]}
IGNORE_DISRUPTIONS = {"rules": [{"action": "Ignore", "onPodConditions": [{"type": DISRUPTION_TARGET}]}]}


def is_disrupted(pod):
    return any(each.type == DISRUPTION_TARGET for each in pod.status.conditions)


@pytest.mark.long
async def test_a_restart_marks_the_pods_that_it_has_ended_and_not_those_that_restart(tmp_path):
    template = {"spec": {"restartPolicy": "Never", "containers": [ENDLESS]}}
    spec = {"backoffLimit": 0, "podFailurePolicy": IGNORE_DISRUPTIONS, "template": template}
    job = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "j"}, "spec": spec}
    server = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "web"},
        "spec": {"containers": [ENDLESS]},
    }
    async with Cluster(data_dir=tmp_path, manifests=[job, server]) as cluster:
        await cluster.client.wait_for("pod/web")
        await cluster.client.wait_for("job/j", lambda job: job.status.ready == 1)
        (first,) = (await cluster.client.list("pods", label_selector="job-name=j")).items
    async with Cluster(data_dir=tmp_path) as cluster:
        assert is_disrupted(await cluster.client.wait_for(f"pod/{first.metadata.name}", "Failed"))
        assert not is_disrupted(await cluster.client.wait_for("pod/web"))
        # The Job gets a second pod, although it allows no failure.
        job = await cluster.client.wait_for("job/j", lambda job: job.status.ready == 1, timeout=60)
        assert not job.status.failed

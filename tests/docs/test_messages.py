"""The messages that pages quote outside of console blocks are those of the code."""

import re
from pathlib import Path

import pytest

from kube import Cluster, ConfigurationError
from kube.api.types.core_v1 import Pod
from tests.docs.test_documents import blocks
from tests.e2e.harness import REPOSITORY

SCHEDULER = list(blocks(REPOSITORY / "docs/guides/scheduler.md"))
INVALID, UNSCHEDULABLE, DECISION = (
    " ".join(each.text.split()) for each in SCHEDULER if each.language == "text"
)
POD = """
apiVersion: v1
kind: Pod
metadata: {name: web, annotations: {scheduler.kube-actors.dev/explain: ""}}
spec: {containers: [{name: web, image: web, resources: {requests: {cpu: "CPU", memory: 1Gi}}}]}
"""


async def test_the_message_for_an_invalid_scheduler_configuration_matches_the_manual(tmp_path: Path) -> None:
    valid = next(each.text for each in SCHEDULER if each.language == "yaml")
    path = tmp_path / "scheduler.yaml"
    path.write_text(valid.replace("podMaxBackoffSeconds: 5", "podMaxBackoffSeconds: 0"))
    with pytest.raises(ConfigurationError, match=rf"\b4: {re.escape(INVALID)}"):
        async with Cluster(nodes=0, scheduler_config=path):
            pass


async def test_a_pod_that_fits_nowhere() -> None:
    async with Cluster(nodes=3) as cluster:
        await cluster.client.create_from_manifest(POD.replace("CPU", "100"))
        await cluster.client.wait_for(
            Pod, "web", lambda pod: any(each.message == UNSCHEDULABLE for each in pod.status.conditions)
        )


async def test_the_annotation_with_a_decision() -> None:
    async with Cluster(nodes=3) as cluster:
        await cluster.client.create_from_manifest(POD.replace("CPU", "4"))
        pod = await cluster.client.wait_for(Pod, "web", "PodScheduled")
    decision = pod.metadata.annotations["scheduler.kube-actors.dev/decision"]
    assert decision.replace(pod.spec.node_name, "node-2", 1).startswith(DECISION.removesuffix("…")), decision

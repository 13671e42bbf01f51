"""Operators whose pods don't all fit on the cluster's one node."""

from contextlib import suppress
from typing import Any

import pytest

from kube import AlreadyExistsError, Client
from kube.shake.core.report import format_report
from tests.shake import test_samples
from tests.shake.test_shaker import forever, put, shaken

pytestmark = pytest.mark.long

ONE_NODE: dict[str, Any] = {"nodes": 1, "scheduler": True, "controllers": ["*"]}


async def create_pods(client: Client, names: str) -> None:
    """Only the first pod gets the node, because they all need the same host port."""
    container = {"name": "c", "image": "c", "ports": [{"containerPort": 80, "hostPort": 80}]}
    for name in names:
        with suppress(AlreadyExistsError):
            await client.create(
                {
                    "apiVersion": "v1",
                    "kind": "Pod",
                    "metadata": {"name": name},
                    "spec": {"containers": [container]},
                }
            )


@pytest.mark.parametrize(
    ("after_restart", "verdict"), [("ab", "clean"), ("ba", "not confirmed"), ("a", "finding")]
)
def test_it_is_no_finding_that_another_pod_gets_the_node(after_restart: str, verdict: str) -> None:
    async def operator(client: Client) -> None:
        await create_pods(client, "ab" if await put(client, "first") else after_restart)
        await forever()

    result = shaken(operator, only="kill:create ConfigMap *", **ONE_NODE)
    (outcome,) = result.outcomes
    assert outcome.verdict == verdict, format_report(result)
    assert outcome.reason.endswith("use more --nodes") is (verdict == "not confirmed")
    assert "Even without faults, Pod default/b fits on no node." in format_report(result)


def test_another_pod_may_get_the_node_with_a_fresh_object() -> None:
    class Shops(test_samples.Shops):
        async def reconcile(self, client: Client, shop: Any) -> None:
            await create_pods(client, "ab" if shop.spec["public"] else "ba")
            for pod in (await client.list("pods", field_selector="spec.nodeName!=")).items:
                await client.patch(pod, {"metadata": {"labels": {"role": "leader"}}})
            await super().reconcile(client, shop)

    result = test_samples.shaken(Shops(""), only="change:* set spec.public *", **ONE_NODE)
    (outcome,) = result.outcomes
    assert outcome.verdict == "not confirmed", format_report(result)
    assert outcome.reason.endswith("use more --nodes")

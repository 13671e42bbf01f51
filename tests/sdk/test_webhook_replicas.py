"""An in-process webhook is configured while a replica serves it."""

import pytest

from kube import ApiError, Cluster
from kube.api.types.admissionregistration_v1 import ValidatingWebhookConfiguration as Configuration
from kube.api.types.core_v1 import LimitRange
from kube.sdk.webhooks import replicas
from tests.cluster.harness import build, create_api, create_cluster, list_writes, on_virtual_time
from tests.sdk.test_webhooks import refuse, serving


def build_configuration(*names, host="rules.in-process.invalid"):
    return build(
        Configuration,
        "rules",
        webhooks=[{"name": each, "clientConfig": {"url": f"https://{host}/"}} for each in names],
    )


@pytest.mark.parametrize(
    ("ended", "have_exited", "left"),
    [((), False, ["b", "a"]), (["a"], False, ["b"]), (None, False, []), ((), True, [])],
)
async def test_a_webhook_ends_with_its_replica(ended, have_exited, left, monkeypatch):
    monkeypatch.setattr(replicas, "has_process_exited", lambda _: have_exited)
    _, client = create_api(build_configuration("obsolete"))
    for name in "ab":
        written = await replicas.add_replica(client, build_configuration(name), name)
    assert [each.name for each in written.webhooks] == ["b", "a"]
    await replicas.remove_replicas(client, Configuration, "rules", ended)
    assert [each.name for found in await client.list(Configuration) for each in found.webhooks] == left


async def test_the_configuration_of_an_external_webhook_is_not_written():
    api, client = create_api(build_configuration("a", host="example.com"))
    await replicas.remove_replicas(client, Configuration, "rules", None)
    assert list_writes(api) == set()


@on_virtual_time
async def test_a_private_cluster_needs_no_record_and_no_wait_for_its_cache():
    async with create_cluster(nodes=0) as cluster, serving(cluster.client, validate=refuse):
        assert [each.verb for each in cluster.requests if each.resource.startswith("validating")] == [
            "create"
        ]
        (found,) = await cluster.client.list(Configuration)
        assert not replicas.has_replica_record(found)


async def test_the_failure_policy_applies_after_a_restart_until_the_operator_runs_again(tmp_path):
    def limit(limits):
        if limits.metadata.name == "bad":
            raise ValueError("not today")

    def build_limits(name):
        return {"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": name}}

    async with (
        Cluster(nodes=0, data_dir=tmp_path) as cluster,
        serving(cluster.client, LimitRange, validate=limit),
    ):
        pass
    async with Cluster(nodes=0, data_dir=tmp_path) as cluster:
        with pytest.raises(ApiError, match="is not running"):
            await cluster.client.create(build_limits("bad"))
        async with serving(cluster.client, LimitRange, validate=limit):
            await cluster.client.create(build_limits("good"))
            with pytest.raises(ApiError, match="not today"):
                await cluster.client.create(build_limits("bad"))

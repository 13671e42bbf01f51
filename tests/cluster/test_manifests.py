"""A start applies the manifests that have changed since the last one."""

import asyncio
from contextlib import aclosing

import pytest

from kube import ApiError
from kube.cluster.manifests import ManifestRecord, apply_changed_manifests
from kube.cluster.start import StartupTaskRunner
from tests.cluster.harness import create_cluster, on_virtual_time

INVALID = "{apiVersion: v1, kind: Secret, metadata: {name: In_valid}}"
ABSENT_WEBHOOK = """{apiVersion: admissionregistration.k8s.io/v1, kind: MutatingWebhookConfiguration,
  metadata: {name: absent}, webhooks: [{name: a.example.com, admissionReviewVersions: [v1], sideEffects: None,
  clientConfig: {service: {namespace: default, name: absent}},
  rules: [{apiGroups: [""], apiVersions: [v1], resources: [secrets], operations: ["*"]}]}]}"""


def build_setting(name, value):
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "labels": {"value": value}}}


async def start(cluster, *source, place="", has_data=True):
    async with aclosing(StartupTaskRunner()) as steps:
        steps.has_data = has_data
        await apply_changed_manifests(
            cluster.client, ManifestRecord(cluster.store, place, bool(place)), source, steps
        )


async def read_settings(cluster):
    found = await cluster.client.list("configmaps", namespace="default")
    return {each.metadata.name: each.metadata.labels["value"] for each in found}


@pytest.mark.parametrize("place", ["", "replica"])
@on_virtual_time
async def test_a_manifest_is_applied_again_only_after_it_was_changed_or_left_out(place):
    a, b = build_setting("a", "1"), build_setting("b", "1")
    async with create_cluster(nodes=0) as cluster:
        await start(cluster, a, place=place)
        await start(cluster, a, b, place=place)
        await cluster.client.delete_collection("configmaps", namespace="default")
        records = (await cluster.store.range(b"/kube-actors/", prefix=True)).kvs
        await start(cluster, a, b, place=place)
        assert (await cluster.store.range(b"/kube-actors/", prefix=True)).kvs == records
        await start(cluster, a, place=place)
        await start(cluster, a, b, place=place)
        assert await read_settings(cluster) == {"b": "1"}


@on_virtual_time
async def test_an_old_replica_keeps_the_record_of_newer_manifests():
    async with create_cluster(nodes=0) as cluster:
        await start(cluster, build_setting("a", "old"), place="first")
        await start(cluster, build_setting("a", "new"), place="second")
        await cluster.client.delete("configmap/a")
        await start(cluster, build_setting("a", "old"), place="first")
        await start(cluster, build_setting("a", "new"), place="third")
        assert await read_settings(cluster) == {}


@on_virtual_time
async def test_an_invalid_manifest_fails_at_once_and_a_rollback_restores_only_what_was_written():
    good = [build_setting(name, "1") for name in "abc"]
    async with create_cluster(nodes=0) as cluster:
        await start(cluster, *good)
        await cluster.client.delete_collection("configmaps", namespace="default")
        with pytest.raises(ApiError, match="is invalid"):
            await asyncio.wait_for(start(cluster, *map(build_setting, "abc", ("2", "in valid", "2"))), 0.4)
        await start(cluster, *good)
        assert await read_settings(cluster) == {"a": "1"}
        with pytest.raises((ApiError, ValueError), match="name"):
            await start(cluster, "{apiVersion: v1, kind: Secret}")


@on_virtual_time
async def test_only_a_restart_waits_for_a_webhook_and_only_until_another_error_occurs():
    async with create_cluster(nodes=0, manifests=ABSENT_WEBHOOK) as cluster:
        assert await cluster.store.get(b"/kube-actors/", prefix=True) == {}
        with pytest.raises(ApiError, match="failed calling webhook"):
            await start(cluster, INVALID, has_data=False)
        restarting = asyncio.create_task(start(cluster, INVALID))
        await asyncio.sleep(2)
        await cluster.client.delete("mutatingwebhookconfiguration/absent")
        with pytest.raises(ApiError, match="is invalid"):
            await restarting

"""Controllers treat custom resources like built-in ones: they have owners and dependents, and go with their namespace."""

import asyncio
from collections.abc import AsyncIterator
from typing import Any

import pytest

from kube import Client, Cluster
from kube.api.apiextensions.custom_object import CustomObject
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.api.types.core_v1 import ConfigMap, Namespace, ResourceQuota, ResourceQuotaSpec
from kube.apimachinery.errors import ApiError, is_not_found
from kube.apimachinery.meta.accessor import owner_reference
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.quantity import Quantity
from kube.apimachinery.serializer import decode, encode
from kube.client.custom_kinds import CustomResourceTracker
from tests.apiserver.apiextensions.conftest import definition

WIDGETS = ("example.com", "v1", "widgets")


@pytest.fixture
async def client() -> AsyncIterator[Client]:
    """Knows the widgets of a cluster with controllers."""
    async with Cluster(nodes=0) as cluster:
        client = cluster.client
        made = await client.create(decode(CustomResourceDefinition, encode(definition())))
        made = await client.wait_for(CustomResourceDefinition, made.metadata.name, "Established")
        CustomResourceTracker(client.resources).apply_crd_change(None, made)
        yield client


def widget(name: str, *owners: Any, namespace: str = "default") -> CustomObject:
    references = tuple(owner_reference(owner, controller=False) for owner in owners)
    metadata = ObjectMeta(name=name, namespace=namespace, owner_references=references)
    return CustomObject(kind="Widget", api_version="example.com/v1", metadata=metadata)


async def until_gone(client: Client, kind: Any, name: str, namespace: str = "default") -> None:
    async with asyncio.timeout(60):
        while True:
            try:
                await client.get(kind, name, namespace=namespace)
            except ApiError as error:
                if is_not_found(error):
                    return
                raise
            await asyncio.sleep(0.01)


async def test_custom_resources_are_collected_with_their_owners_and_can_own_others(client: Client) -> None:
    root = await client.create(ConfigMap(metadata=ObjectMeta(name="root")))
    kept = await client.create(ConfigMap(metadata=ObjectMeta(name="kept")))
    made = await client.create(widget("w", root))
    shared = await client.create(widget("shared", root, kept))
    leaf = ObjectMeta(name="leaf", owner_references=(owner_reference(made),))
    await client.create(ConfigMap(metadata=leaf))
    await client.delete(ConfigMap, "root")
    await until_gone(client, WIDGETS, "w")
    await until_gone(client, ConfigMap, "leaf")
    async with asyncio.timeout(60):
        while len(shared.metadata.owner_references) > 1:  # each turn reads the store
            await asyncio.sleep(0.01)
            shared = await client.get(WIDGETS, "shared")
    assert [owner.name for owner in shared.metadata.owner_references] == ["kept"]


async def test_custom_resources_are_deleted_with_their_namespace(client: Client) -> None:
    await client.create(Namespace(metadata=ObjectMeta(name="n")))
    await client.create(widget("w", namespace="n"))
    await client.delete(Namespace, "n")
    await until_gone(client, Namespace, "n", "")
    assert (await client.list(WIDGETS, namespace="n")).items == ()


async def test_quotas_keep_working_after_a_crd_is_deleted(client: Client) -> None:
    hard = {"count/widgets.example.com": Quantity("5"), "configmaps": Quantity("5")}
    await client.create(ResourceQuota(metadata=ObjectMeta(name="q"), spec=ResourceQuotaSpec(hard=hard)))
    await client.wait_for(ResourceQuota, "q", lambda found: "configmaps" in found.status.used)
    await client.delete(CustomResourceDefinition, "widgets.example.com")
    await until_gone(client, CustomResourceDefinition, "widgets.example.com", "")
    await client.create(ResourceQuota(metadata=ObjectMeta(name="new"), spec=ResourceQuotaSpec(hard=hard)))
    await client.wait_for(ResourceQuota, "new", lambda found: "configmaps" in found.status.used)

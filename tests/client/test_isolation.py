"""Objects are copied between a program and the cluster in its process."""

import asyncio
from unittest.mock import Mock

import pytest
from memory_api import MemoryApi

from kube import InvalidError
from kube.api.types.core_v1 import Container, Pod, PodSpec, ResourceRequirements
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.base.concurrency.checkpoints import checkpoint
from kube.base.concurrency.cost import SLICE
from kube.client.interface import ApiRequest, Patch
from kube.client.isolation import CopyingTransport, wait_for_time_to_convert
from kube.sdk.client import Client
from kube.sdk.sources import read_objects
from tests.cluster.harness import create_cluster, on_virtual_time
from tests.sdk.sites import Site, SiteSpec, site


@pytest.fixture
def api():
    return MemoryApi()


@pytest.fixture
def client(api):
    return Client(CopyingTransport(api.transport()), resources=api.resources)


def pod(**labels: str) -> Pod:
    return Pod(metadata=ObjectMeta(name="a", namespace="default", labels=labels))


async def test_what_a_program_keeps_and_changes_does_not_change_what_is_stored(client, api):
    labels = {"app": "web"}
    await client.create(Pod(metadata=ObjectMeta(name="a", labels=labels)))
    labels["app"] = "db"
    [stored] = api.objects.values()
    assert stored.metadata.labels == {"app": "web"}


@pytest.mark.parametrize("how", ["get", "list", "watch"])
async def test_a_program_gets_its_own_copy_of_a_result(client, api, how):
    stored = api.put(pod(app="web"))
    if how == "get":
        given = await client.get(Pod, "a")
    elif how == "list":
        [given] = (await client.list(Pod)).items
    else:
        async with client.watch(Pod) as events:
            given = (await anext(events)).object
    assert given == stored
    given.metadata.labels["app"] = "db"
    assert stored.metadata.labels == {"app": "web"}


async def test_input_objects_are_canonicalized(client, api):
    containers = [Container(name="c", resources=ResourceRequirements(requests={"cpu": "0.5"}))]
    await client.create(Pod(metadata=ObjectMeta(name="a"), spec=PodSpec(containers=containers)))
    [stored] = api.objects.values()
    assert isinstance(stored.spec.containers, tuple)
    assert stored.spec.containers[0].resources.requests == {"cpu": "500m"}


async def test_a_value_of_the_wrong_type_is_a_bad_request(client):
    with pytest.raises(ApiError, match=r"Pod: spec\.node_name: pass str, not int") as refused:
        await client.create(Pod(metadata=ObjectMeta(name="a"), spec=PodSpec(node_name=7)))
    assert refused.value.code == 400


async def test_patches_and_selectors_pass(client, api):
    api.put(pod(app="web"))
    patched = await client.patch(Pod, "a", {"metadata": {"labels": {"x": "y"}}})
    assert patched.metadata.labels == {"app": "web", "x": "y"}


@pytest.mark.parametrize(
    ("source", "is_busy", "waits"),
    [({}, False, False), ({}, True, True), ("", True, True), (pod(), True, True), ([], True, False)],
)
@on_virtual_time
async def test_on_a_busy_loop_only_what_can_be_saved_waits_for_its_conversion(source, is_busy, waits):
    await checkpoint(10 * SLICE if is_busy else 0, "writes")
    iterated = asyncio.Event()
    asyncio.get_running_loop().call_soon(iterated.set)
    assert await wait_for_time_to_convert(source, None) is source
    assert iterated.is_set() == waits


@on_virtual_time
async def test_an_instance_that_changes_while_it_waits_is_restored():
    source = Site(metadata=ObjectMeta(name="a", labels={"app": "web"}), spec=SiteSpec(image="web"))
    await checkpoint(10 * SLICE, "writes")
    asyncio.get_running_loop().call_soon(source.metadata.labels.clear)
    assert (await wait_for_time_to_convert(source, None)).metadata.labels == {"app": "web"}


async def test_the_metadata_of_a_manifest_may_be_typed_or_a_dict(client, api):
    stored, header = api.put(pod()), {"apiVersion": "v1", "kind": "Pod"}
    for metadata in (ObjectMeta(name="a"), {"name": "a", "ignored": object()}):
        assert await client.get(header | {"metadata": metadata}) == stored
    assert [each.tree for each in read_objects(header)] == [header]


@on_virtual_time
async def test_a_restored_instance_is_invalid_in_the_same_way_as_any_other():
    source = site(replicas=50, routes=[])
    await checkpoint(10 * SLICE, "writes")
    asyncio.get_running_loop().call_soon(source.spec.routes.append, None)
    with pytest.raises(InvalidError, match=r"spec\.replicas"):
        await wait_for_time_to_convert(source, None)


@pytest.mark.parametrize(
    "fields",
    [
        {"verb": "get"},
        {"verb": "patch", "body": Patch("application/merge-patch+json", b"{}")},
        {"verb": "update", "body": pod(), "is_body_copied": True},
    ],
)
async def test_a_request_that_its_program_cannot_change_is_not_copied(api, fields):
    request = ApiRequest(resource=api.row(api.put(pod())), namespace="default", name="a", **fields)
    await CopyingTransport(api.transport()).call(request)
    assert api.requests[0] is request


@on_virtual_time
async def test_an_apply_waits_for_its_whole_source_and_not_again_for_each_object(monkeypatch):
    wait = Mock(wraps=wait_for_time_to_convert)
    source = "{apiVersion: v1, kind: Secret, metadata: {name: a}}"
    async with create_cluster(nodes=0) as cluster:
        monkeypatch.setattr("kube.sdk.client.wait_for_time_to_convert", wait)
        await cluster.client.apply(source)
    assert [each.args[0] for each in wait.mock_calls] == [source]

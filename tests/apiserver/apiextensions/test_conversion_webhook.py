"""Objects pass the definition's webhook on their way to and from other versions."""

import asyncio
import base64
import json
from collections.abc import AsyncIterator
from typing import Any

import pytest

from kube.apimachinery.errors import ApiError
from kube.apiserver.webhook.client import WebhookClient
from kube.client.interface import ApiRequest, Patch, RequestOptions
from tests.apiserver.apiextensions.conftest import CustomApi, definition
from tests.apiserver.webhook.servers import HTTPSServer, Received, answer, serve


class Webhook:
    """``spec.size`` of v1 is ``spec.length`` in v2."""

    def __init__(self) -> None:
        self.reviews: list[dict[str, Any]] = []
        self.changes: dict[str, Any] = {}
        """Changes of the response."""

    async def __call__(self, received: Received) -> bytes:
        review = json.loads(received.body)
        self.reviews.append(review)
        request = review["request"]
        wanted = request["desiredAPIVersion"]
        old, new = ("size", "length") if wanted.endswith("v2") else ("length", "size")
        converted = [
            {**obj, "apiVersion": wanted, "spec": {new: obj["spec"][old]}} for obj in request["objects"]
        ]
        response = {"uid": request["uid"], "result": {"status": "Success"}, "convertedObjects": converted}
        return answer(json.dumps({**review, "request": None, "response": response | self.changes}).encode())


def _schema(field: str) -> dict[str, Any]:
    spec = {"type": "object", "properties": {field: {"type": "integer"}}}
    return {"type": "object", "properties": {"spec": spec}}


@pytest.fixture
def webhook() -> Webhook:
    return Webhook()


@pytest.fixture
async def server(webhook) -> AsyncIterator[HTTPSServer]:
    async with serve(webhook) as server:
        yield server


@pytest.fixture
async def custom(api, server) -> AsyncIterator[CustomApi]:
    """Widgets are stored as v1 and served as v1 and v2."""
    client = WebhookClient(None)
    custom = CustomApi(api, client)
    await custom.controller.start()
    tree = definition(_schema("size"), selectableFields=[{"jsonPath": ".spec.size"}])
    second = definition(_schema("length"), selectableFields=[{"jsonPath": ".spec.length"}])
    tree["spec"]["versions"].append({**second["spec"]["versions"][0], "name": "v2", "storage": False})
    config = {"url": server.url, "caBundle": base64.b64encode(server.ca).decode()}
    webhook = {"clientConfig": config, "conversionReviewVersions": ["v1"]}
    tree["spec"]["conversion"] = {"strategy": "Webhook", "webhook": webhook}
    await custom.create_definition(tree)
    yield custom
    await custom.controller.aclose()
    await custom.tasks.aclose()
    await client.aclose()


async def test_both_versions_read_and_write_the_same_objects(custom, webhook):
    await custom.create("a", {"spec": {"size": 1}})
    assert webhook.reviews == []
    made = await custom.create("b", {"spec": {"length": 2}}, version="v2")
    assert made["spec"] == {"length": 2}
    assert [each["spec"] for each in await custom.call("list")] == [{"size": 1}, {"size": 2}]
    webhook.reviews.clear()
    for _ in range(2):
        assert [each["spec"] for each in await custom.call("list", version="v2")] == [
            {"length": 1},
            {"length": 2},
        ]
    assert [len(each["request"]["objects"]) for each in webhook.reviews] == [2]
    await custom.merge("a", {"spec": {"length": 3}}, version="v2")
    assert (await custom.call("get", "a"))["spec"] == {"size": 3}


async def test_a_long_list_is_converted_in_batches(custom, webhook):
    for number in range(6):
        metadata = {"name": f"w{number}", "annotations": {"text": "a" * 100_000 * (number % 2)}}
        await custom.create("", {"metadata": metadata, "spec": {"size": number}})
    found = await custom.call("list", version="v2")
    assert [each["spec"]["length"] for each in found] == [0, 1, 2, 3, 4, 5]
    assert [len(each["request"]["objects"]) for each in webhook.reviews] == [5, 1]


async def test_managers_of_other_versions_lose_and_keep_fields_by_the_webhooks_names(custom, webhook):
    async def managers() -> dict[str, Any]:
        found = (await custom.call("get", "a"))["metadata"]["managedFields"]
        return {entry["manager"]: entry["fieldsV1"]["f:spec"] for entry in found}

    await custom.create("a", {"spec": {"size": 1}}, field_manager="one")
    webhook.reviews.clear()
    await custom.merge("a", {"spec": {"length": 1}}, version="v2", field_manager="two")
    assert await managers() == {"one": {".": {}, "f:size": {}}}
    await custom.merge("a", {"spec": {"length": 2}}, version="v2", field_manager="two")
    assert await managers() == {"one": {}, "two": {"f:length": {}}}
    assert {
        each["metadata"]["name"] for review in webhook.reviews for each in review["request"]["objects"]
    } == {"a"}
    applied = json.dumps({"apiVersion": "example.com/v1", "kind": "Widget", "spec": {"size": 3}}).encode()
    patch = Patch("application/apply-patch+yaml", applied)
    with pytest.raises(ApiError) as caught:
        await custom.call("patch", "a", patch, field_manager="three")
    assert 'conflict with "two" using example.com/v2: .spec.length' in caught.value.message


async def test_a_watch_delivers_converted_events_in_order(custom, make_sink):
    await custom.create("a", {"spec": {"size": 1}})
    row = custom.api.table.get("example.com", "v2", "widgets")
    sink = make_sink()
    handle = await custom.api.client.watch(ApiRequest(verb="watch", resource=row, namespace="default"), sink)
    assert [event.object.spec for event in sink.events] == [{"length": 1}]
    await custom.create("b", {"spec": {"size": 2}})
    await custom.merge("b", {"spec": {"size": 3}})
    async with asyncio.timeout(5):
        while len(sink.events) < 3:  # noqa: ASYNC110  # the sink only collects
            await asyncio.sleep(0)
    assert [event.object.spec for event in sink.events] == [{"length": 1}, {"length": 2}, {"length": 3}]
    handle.cancel()


async def test_field_selectors_compare_the_converted_objects(custom, make_sink):
    for name, size in (("a", 1), ("b", 2), ("c", 1), ("d", 1)):
        await custom.create(name, {"spec": {"size": size}})
    row = custom.api.table.get("example.com", "v2", "widgets")

    def request(verb: Any, **more: Any) -> ApiRequest:
        options = RequestOptions(field_selector="spec.length=1", **more)
        return ApiRequest(verb=verb, resource=row, namespace="default", options=options)

    pages, token = [], ""
    while not pages or token:
        page = await custom.api.client.call(request("list", limit=2, continue_=token))
        pages.append([item.metadata.name for item in page.items])
        token = page.continue_
    assert pages == [["a", "c"], ["d"]]
    sink = make_sink()
    handle = await custom.api.client.watch(request("watch"), sink)
    for name, size in (("a", 3), ("b", 1), ("a", 4)):
        await custom.merge(name, {"spec": {"size": size}})
    await custom.call("delete", "c")
    async with asyncio.timeout(5):
        while len(sink.events) < 6:  # noqa: ASYNC110  # the sink only collects
            await asyncio.sleep(0)
    seen = [(event.type, event.object.metadata.name, event.object.spec["length"]) for event in sink.events]
    assert seen[:3] == [("ADDED", name, 1) for name in "acd"]
    assert seen[3:] == [("DELETED", "a", 1), ("ADDED", "b", 1), ("DELETED", "c", 1)]
    handle.cancel()


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"result": {"status": "Failure", "message": "too long"}}, "failed: too long"),
        ({"uid": "x"}, "failed: expected response.uid="),
        ({"convertedObjects": []}, "returned 0 objects, expected 1"),
        (
            {
                "convertedObjects": [
                    {"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "a"}}
                ]
            },
            "invalid groupVersion (expected example.com/v2, received example.com/v1)",
        ),
        (
            {
                "convertedObjects": [
                    {"apiVersion": "example.com/v2", "kind": "Widget", "metadata": {"name": "b"}}
                ]
            },
            "must have the same name: a != b",
        ),
    ],
    ids=["refused", "another uid", "nothing", "another version", "another name"],
)
async def test_an_invalid_response_is_an_error_that_names_the_webhook(custom, webhook, changes, message):
    await custom.create("a", {"spec": {"size": 1}})
    webhook.changes = changes
    with pytest.raises(ApiError) as error:
        await custom.call("get", "a", version="v2")
    assert error.value.code == 500
    assert error.value.message.startswith("conversion webhook for example.com/v1, Kind=Widget")
    assert message in error.value.message
    assert (await custom.call("get", "a"))["spec"] == {"size": 1}


async def test_another_kind_in_the_group_is_not_taken_for_a_version(custom):
    other = definition() | {"metadata": {"name": "zippers.example.com"}}
    other["spec"]["names"] = {"plural": "zippers", "kind": "Zipper"}
    await custom.create_definition(other)
    await custom.create("a", {"spec": {"size": 1}}, field_manager="one")
    written = await custom.merge("a", {"spec": {"length": 2}}, version="v2", field_manager="two")
    owned = {each["manager"]: each["fieldsV1"]["f:spec"] for each in written["metadata"]["managedFields"]}
    assert owned == {"one": {}, "two": {"f:length": {}}}

"""Definitions get their status, and their objects are served until the definition is gone."""

import json

import pytest
from msgspec.structs import replace

from kube.api.discovery import DiscoveryDocuments
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.apimachinery.errors import ApiError, is_forbidden, is_not_found
from kube.apimachinery.serializer import decode
from kube.apiserver.apiextensions import controller
from kube.apiserver.registry.store import RegistryStore
from kube.client.interface import ApiRequest
from tests.apiserver.apiextensions.conftest import DEFINITIONS, CustomApi, definition

NAME = "widgets.example.com"


def conditions(found: CustomResourceDefinition) -> dict[str, tuple[str, str]]:
    return {each.type: (each.status, each.reason) for each in found.status.conditions}


async def test_a_crd_is_established_and_its_objects_support_crud(custom):
    made = await custom.define(subresources={"status": {}})
    assert conditions(made) == {
        "NamesAccepted": ("True", "NoConflicts"),
        "Established": ("True", "InitialNamesAccepted"),
    }
    assert made.status.accepted_names == made.spec.names
    assert made.status.stored_versions == ("v1",)

    created = await custom.create("w", {"spec": {"size": 1}, "status": {"ready": True}})
    assert created["spec"] == {"size": 1}
    assert "status" not in created
    assert created["metadata"]["generation"] == 1

    with_status = await custom.merge("w", {"status": {"ready": True}, "spec": {}}, subresource="status")
    assert (with_status["spec"], with_status["status"]) == ({"size": 1}, {"ready": True})
    assert with_status["metadata"]["generation"] == 1

    changed = await custom.merge("w", {"status": None, "spec": {"size": 2}})
    assert (changed["spec"], changed["status"]) == ({"size": 2}, {"ready": True})
    assert changed["metadata"]["generation"] == 2

    assert await custom.call("list") == [changed]
    await custom.call("delete", "w")
    assert await custom.call("list") == []


async def test_a_webhook_with_an_unusable_ca_bundle_keeps_a_crd_from_being_established(custom):
    tree = definition()
    config = {"url": "https://localhost/", "caBundle": "Cg=="}
    webhook = {"clientConfig": config, "conversionReviewVersions": ["v1"]}
    tree["spec"]["conversion"] = {"strategy": "Webhook", "webhook": webhook}
    made = await custom.create_definition(tree)
    assert conditions(made)["Established"] == ("False", "InvalidCABundle")
    for verb, name in (("list", ""), ("get", "w"), ("deletecollection", "")):
        with pytest.raises(ApiError, match="Internal error occurred: error resolving resource"):
            await custom.call(verb, name)
    assert DiscoveryDocuments(custom.api.table).resource_list("example.com", "v1") is None
    change = {"spec": {"conversion": {"webhook": {"clientConfig": {"caBundle": None}}}}}
    await custom.typed.patch(CustomResourceDefinition, NAME, change)
    await custom.until(NAME, lambda found: conditions(found)["Established"][0] == "True")
    assert await custom.call("list") == []
    change["spec"]["conversion"]["webhook"]["clientConfig"]["caBundle"] = "Cg=="
    with pytest.raises(ApiError, match="unable to parse bytes as PEM block"):
        await custom.typed.patch(CustomResourceDefinition, NAME, change)


async def test_names_that_another_crd_uses_are_rejected_until_they_are_free(custom):
    first, second = definition(), definition()
    second["metadata"]["name"] = "gadgets.example.com"
    second["spec"]["names"] = {
        "plural": "gadgets",
        "singular": "widget",
        "kind": "Widget",
        "listKind": "GadgetList",
    }
    await custom.create_definition(first)
    refused = await custom.create_definition(second)
    assert conditions(refused) == {
        "NamesAccepted": ("False", "KindConflict"),
        "Established": ("False", "NotAccepted"),
    }
    assert refused.status.conditions[0].message == '"Widget" is already in use'
    assert custom.api.table.get("example.com", "v1", "gadgets") is None

    await custom.typed.delete(CustomResourceDefinition, NAME)
    await custom.until("gadgets.example.com", lambda found: conditions(found)["Established"][0] == "True")
    assert custom.api.table.get("example.com", "v1", "gadgets") is not None


async def test_a_deleted_crd_waits_for_its_objects(custom):
    await custom.define()
    await custom.call("create", "", {"metadata": {"name": "free"}})
    await custom.call("create", "", {"metadata": {"name": "held", "finalizers": ["example.com/wait"]}})
    deleted = await custom.typed.delete(CustomResourceDefinition, NAME)
    assert conditions(deleted)["Terminating"] == ("True", "InstanceDeletionPending")
    await custom.until(
        NAME, lambda found: conditions(found)["Terminating"][1] == "InstanceDeletionInProgress"
    )
    with pytest.raises(ApiError) as refused:
        await custom.create("late", {})
    assert is_forbidden(refused.value)
    assert "create" not in custom.api.table.get("example.com", "v1", "widgets").discovery_verbs

    await custom.merge("held", {"metadata": {"finalizers": None}})
    with pytest.raises(ApiError) as gone:
        await custom.until(NAME, lambda _: False)
    assert is_not_found(gone.value)
    assert custom.api.table.get("example.com", "v1", "widgets") is None


async def test_a_deleted_crd_reports_objects_that_remain_for_too_long(custom, monkeypatch):
    monkeypatch.setattr(controller, "_CLEANUP_SECONDS", -1)
    await custom.define()
    await custom.call("create", "", {"metadata": {"name": "held", "finalizers": ["example.com/wait"]}})
    await custom.typed.delete(CustomResourceDefinition, NAME)
    await custom.until(NAME, lambda found: conditions(found)["Terminating"][1] == "InstanceDeletionCheck")
    await custom.merge("held", {"metadata": {"finalizers": None}})
    with pytest.raises(ApiError, match="not found"):
        await custom.until(NAME, lambda _: False)


async def test_a_deleted_crd_reports_why_its_objects_cannot_be_deleted(custom, monkeypatch):
    async def refuse(*_):
        raise ApiError(500, "InternalError", "the webhook is down")

    await custom.define()
    with monkeypatch.context() as patched:
        patched.setattr(RegistryStore, "delete_collection", refuse)
        await custom.typed.delete(CustomResourceDefinition, NAME)
        found = await custom.until(
            NAME, lambda found: conditions(found)["Terminating"] == ("True", "InstanceDeletionFailed")
        )
    assert found.status.conditions[-1].message == "could not issue all deletes: the webhook is down"
    with pytest.raises(ApiError, match="not found"):
        await custom.until(NAME, lambda _: False)


async def test_another_server_over_the_same_store_serves_what_is_defined(custom):
    await custom.define()
    await custom.create("w", {"spec": 1})
    custom.api.table.remove("example.com", "v1", "widgets")
    second = CustomApi(custom.api)
    await second.controller.start()
    assert (await second.call("get", "w"))["spec"] == 1
    await second.controller.aclose()


async def test_a_schema_from_an_older_server_may_not_be_structural(api):
    schema = {"type": "object", "properties": {"spec": {"properties": {"a": {"type": "string"}}}}}
    stored = decode(CustomResourceDefinition, json.dumps(definition(schema)).encode())
    store = api.stores[DEFINITIONS]
    await store.storage.create(store.key("", NAME), stored)
    custom = CustomApi(api)
    await custom.controller.start()
    found = await custom.until(NAME, lambda found: "NonStructuralSchema" in conditions(found))
    assert found.status.conditions[-1].message == (
        "spec.versions[0].schema.openAPIV3Schema.properties[spec].type: Required value: "
        "must not be empty for specified object fields"
    )
    schema["properties"]["spec"]["type"] = "object"
    await custom.typed.patch(CustomResourceDefinition, NAME, {"spec": definition(schema)["spec"]})
    await custom.until(NAME, lambda found: "NonStructuralSchema" not in conditions(found))
    await custom.controller.aclose()


async def test_a_changed_crd_is_served_at_once(custom):
    made = await custom.define()
    spec = replace(
        made.spec, versions=(*made.spec.versions, replace(made.spec.versions[0], name="v2", storage=False))
    )
    await custom.create("w", {"spec": 1})
    await custom.typed.update(replace(made, spec=spec))
    assert (await custom.call("get", "w", version="v2"))["apiVersion"] == "example.com/v2"


async def test_a_client_with_a_stale_resource_does_not_keep_the_old_schema(custom):
    made = await custom.define({"type": "object", "properties": {"old": {"type": "string"}}})
    row = custom.api.table.get("example.com", "v1", "widgets")
    versions = definition({"type": "object", "properties": {"new": {"type": "string"}}})["spec"]["versions"]
    await custom.typed.patch(type(made), made.metadata.name, {"spec": {"versions": versions}})
    await custom.until(made.metadata.name, lambda _: custom.api.table.get(*row.gvr) is not row)
    await custom.api.client.call(ApiRequest(verb="list", resource=row, namespace="default"))
    assert (await custom.create("w", {"new": "x"}))["new"] == "x"

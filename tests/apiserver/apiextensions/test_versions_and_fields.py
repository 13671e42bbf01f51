"""Schemas, selectable fields, scale and several versions, as clients see them."""

import asyncio
import json
from functools import partial

import pytest
from msgspec.structs import replace

from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.apimachinery.errors import ApiError
from kube.apimachinery.managedfields.manager import FieldManager
from kube.client.interface import Patch
from tests.apiserver.apiextensions.conftest import definition

TEXT, NUMBER = {"type": "string"}, {"type": "integer"}


def fields(**properties):
    return {"type": "object", "properties": properties}


async def refusal(call):
    with pytest.raises(ApiError) as error:
        await call
    return error.value


async def test_objects_are_completed_and_validated(custom):
    await custom.define(fields(spec=fields(size={**NUMBER, "default": 3, "maximum": 5}, colour=TEXT)))
    made = await custom.create("w", {"spec": {"colour": "red"}})
    assert made["spec"] == {"colour": "red", "size": 3}
    error = await refusal(custom.merge("w", {"spec": {"size": 6}}))
    assert error.code == 422
    assert error.message == (
        'Widget.example.com "w" is invalid: spec.size: Invalid value: 6: spec.size in body should be less than or equal to 5'
    )
    assert (await custom.merge("w", {"spec": {"shape": "round"}}))["spec"] == {"colour": "red", "size": 3}


async def test_the_generation_distinguishes_true_from_1(custom):
    await custom.define(fields(spec={"type": "object", "x-kubernetes-preserve-unknown-fields": True}))
    await custom.create("w", {"spec": {"values": {"ready": 1}}})
    changed = await custom.merge("w", {"spec": {"values": {"ready": True}}})
    assert changed["spec"]["values"]["ready"] is True
    assert changed["metadata"]["generation"] == 2
    labelled = await custom.merge("w", {"metadata": {"labels": {"a": "b"}}})
    assert labelled["metadata"]["generation"] == 2


async def test_field_selectors_support_the_selectable_fields_of_the_crd(custom):
    await custom.define(fields(spec=fields(colour=TEXT)), selectableFields=[{"jsonPath": ".spec.colour"}])
    for name, colour in (("a", "red"), ("b", "blue")):
        await custom.create(name, {"spec": {"colour": colour}})
    found = await custom.call("list", field_selector="spec.colour=red")
    assert [item["metadata"]["name"] for item in found] == ["a"]
    error = await refusal(custom.call("list", field_selector="spec.size=1"))
    assert error.message == "field label not supported: spec.size"


async def test_scale_uses_the_paths_that_the_crd_specifies(custom):
    paths = {"specReplicasPath": ".spec.pods.wanted", "statusReplicasPath": ".status.pods"}
    await custom.define(subresources={"status": {}, "scale": paths})
    await custom.create("w", {"spec": {"pods": {"wanted": 2, "most": 9}}})
    await custom.merge("w", {"status": {"pods": 1}}, subresource="status")
    scale = await custom.call("get", "w", subresource="scale")
    assert (scale.spec.replicas, scale.status.replicas) == (2, 1)
    scaled = await custom.merge("w", {"spec": {"replicas": 4}}, subresource="scale")
    assert scaled.spec.replicas == 4
    assert (await custom.call("get", "w"))["spec"] == {"pods": {"wanted": 4, "most": 9}}
    assert (await refusal(custom.merge("w", {"spec": {"pods": {"wanted": "4"}}}))).message == (
        'Widget.example.com "w" is invalid: .spec.pods.wanted: Invalid value: 0:'
        " .spec.pods.wanted accessor error: 4 is of the type string, expected int64"
    )
    assert "non-negative" in (await refusal(custom.merge("w", {"spec": {"pods": {"wanted": -1}}}))).message
    await custom.create("unscaled", {})
    why = 'the spec replicas field ".spec.pods.wanted"'
    unread = await refusal(custom.call("get", "unscaled", subresource="scale"))
    assert (unread.code, unread.message) == (500, f"Internal error occurred: {why} does not exist")
    unwritten = await refusal(custom.merge("unscaled", {}, subresource="scale"))
    assert (unwritten.code, unwritten.message) == (400, f"{why} cannot be empty")


async def test_finalizers_need_no_domain(custom):
    await custom.define()
    await custom.create("w", {"metadata": {"name": "w", "finalizers": ["cleanup"]}})
    await custom.merge("w", {"metadata": {"finalizers": ["cleanup", "report"]}})
    await custom.call("delete", "w")
    assert list((await custom.call("get", "w"))["metadata"]["finalizers"]) == ["cleanup", "report"]


async def test_each_version_has_its_own_schema(custom):
    tree = definition(fields(spec=fields(old=TEXT, new=TEXT)))
    later = {**tree["spec"]["versions"][0], "name": "v2", "storage": False}
    later["schema"] = {"openAPIV3Schema": fields(spec=fields(new={**TEXT, "maxLength": 3}))}
    tree["spec"]["versions"].append(later)
    await custom.create_definition(tree)
    await custom.create("w", {"spec": {"old": "x", "new": "longer"}})
    assert (await custom.call("get", "w", version="v2"))["spec"] == {"new": "longer"}
    assert (await refusal(custom.merge("w", {"spec": {"new": "changed"}}, version="v2"))).code == 422
    await custom.merge("w", {"spec": {"new": "y"}}, version="v2")
    assert (await custom.call("get", "w"))["spec"] == {"new": "y"}


async def test_objects_in_a_version_removed_from_the_crd_cannot_be_read(custom):
    tree = definition()
    later = {**tree["spec"]["versions"][0], "name": "v2", "storage": False}
    tree["spec"]["versions"].append(later)
    made = await custom.create_definition(tree)
    await custom.create("old", {})
    first, second = made.spec.versions

    def with_versions(*versions):
        return lambda found: replace(found, spec=replace(found.spec, versions=versions))

    async def change(make, **more):
        found = await custom.typed.get(CustomResourceDefinition, made.metadata.name)
        return await custom.typed.update(make(found), **more)

    await change(with_versions(replace(first, storage=False), replace(second, storage=True)))
    found = await custom.typed.get(CustomResourceDefinition, made.metadata.name)
    await custom.typed.update_status(replace(found, status=replace(found.status, stored_versions=("v2",))))
    await change(with_versions(replace(second, storage=True)))
    async with asyncio.timeout(5):
        while custom.api.table.get("example.com", "v1", "widgets") is not None:  # noqa: ASYNC110  # the definition is served anew
            await asyncio.sleep(0)
    error = await refusal(custom.call("get", "old", version="v2"))
    assert error.code == 500
    assert "request to convert CR from an invalid group/version: example.com/v1" in error.message
    await custom.create("new", {}, version="v2")
    assert (await custom.call("get", "new", version="v2"))["metadata"]["name"] == "new"


async def test_rules_in_cel_are_checked_last(custom):
    spec = fields(size=NUMBER, least=NUMBER)
    spec["x-kubernetes-validations"] = [
        {"rule": "self.size >= self.least", "message": "too small"},
        {"rule": "self.size >= oldSelf.size", "message": "never shrinks"},
    ]
    await custom.define(fields(spec=spec))
    await custom.create("w", {"spec": {"size": 3, "least": 2}})
    assert (await refusal(custom.merge("w", {"spec": {"least": 4}}))).message == (
        'Widget.example.com "w" is invalid: spec: Invalid value: too small'
    )
    assert "never shrinks" in (await refusal(custom.merge("w", {"spec": {"size": 2}}))).message
    assert (
        "some validation rules were not checked"
        in (await refusal(custom.merge("w", {"spec": {"size": "x"}}))).message
    )


async def test_ratcheting_allows_unchanged_parts_that_violate_new_rules(custom):
    made = await custom.define(fields(spec=fields(size=NUMBER, colour=TEXT)))
    await custom.create("w", {"spec": {"size": 9}})
    rule = {"rule": "self.size < 5", "message": "too large"}
    schema = fields(spec={**fields(size=NUMBER, colour=TEXT), "x-kubernetes-validations": [rule]})
    versions = definition(schema)["spec"]["versions"]
    await custom.typed.patch(type(made), made.metadata.name, {"spec": {"versions": versions}})
    assert "too large" in (await refusal(custom.merge("w", {"spec": {"colour": "red"}}))).message
    labelled = await custom.merge("w", {"metadata": {"labels": {"a": "b"}}})
    assert labelled["spec"] == {"size": 9}


async def test_defaults_are_those_of_the_version_that_is_written_or_stored(custom):
    tree = definition(fields(spec=fields(size=NUMBER, first={**NUMBER, "default": 1})))
    later = {**tree["spec"]["versions"][0], "name": "v2", "storage": False}
    later["schema"] = {"openAPIV3Schema": fields(spec=fields(size=NUMBER, second={**NUMBER, "default": 2}))}
    tree["spec"]["versions"].append(later)
    await custom.create_definition(tree)
    await custom.create("w", {"spec": {"size": 3}}, version="v2")
    assert (await custom.call("get", "w"))["spec"] == {"first": 1, "size": 3}
    assert (await custom.call("get", "w", version="v2"))["spec"] == {"size": 3}


async def apply_size(custom, size, version, manager):
    head = {"apiVersion": f"example.com/{version}", "kind": "Widget", "metadata": {"name": "w"}}
    body = json.dumps({**head, "spec": {"size": size}})
    patch = Patch("application/apply-patch+yaml", body.encode())
    return await custom.call("patch", "w", patch, version=version, field_manager=manager)


async def apply_in_v2_and_retire_it(custom, *, is_removed):
    tree = definition()
    tree["spec"]["versions"].append({**tree["spec"]["versions"][0], "name": "v2", "storage": False})
    made = await custom.create_definition(tree)
    await apply_size(custom, 1, "v2", "old")
    first, second = made.spec.versions
    versions = (first,) if is_removed else (first, replace(second, served=False))
    found = await custom.typed.get(CustomResourceDefinition, made.metadata.name)
    await custom.typed.update(replace(found, spec=replace(found.spec, versions=versions)))
    await custom.until(made.metadata.name, lambda _: not custom.api.table.get("example.com", "v2", "widgets"))


async def test_a_manager_keeps_its_fields_in_a_version_that_is_not_served(custom):
    await apply_in_v2_and_retire_it(custom, is_removed=False)
    await custom.merge("w", {"spec": {"color": "red"}})
    error = await refusal(apply_size(custom, 2, "v1", "new"))
    assert (error.code, error.message) == (
        409,
        'Apply failed with 1 conflict: conflict with "old": .spec.size',
    )


async def test_a_manager_of_a_removed_version_fails_applies_until_an_update_clears_all_managers(custom):
    await apply_in_v2_and_retire_it(custom, is_removed=True)
    error = await refusal(apply_size(custom, 1, "v1", "new"))
    assert error.code == 500
    assert error.message == "request to convert CR to an invalid group/version: example.com/v2"
    assert "managedFields" not in (await custom.merge("w", {"spec": {"color": "red"}}))["metadata"]
    await apply_size(custom, 1, "v1", "new")


async def test_scaling_in_another_version_takes_over_the_replica_count(custom):
    paths = {"specReplicasPath": ".spec.size", "statusReplicasPath": ".status.size"}
    tree = definition(fields(spec=fields(size=NUMBER)), subresources={"scale": paths})
    tree["spec"]["versions"].append({**tree["spec"]["versions"][0], "name": "v2", "storage": False})
    await custom.create_definition(tree)
    await apply_size(custom, 1, "v1", "author")
    await custom.merge(
        "w", {"spec": {"replicas": 3}}, subresource="scale", version="v2", field_manager="scaler"
    )
    error = await refusal(apply_size(custom, 1, "v1", "author"))
    assert error.code == 409
    assert '"scaler"' in error.message


async def test_other_versions_need_no_scale_subresource(custom):
    paths = {"specReplicasPath": ".spec.size", "statusReplicasPath": ".status.size"}
    tree = definition(fields(spec=fields(size=NUMBER)), subresources={"scale": paths})
    versions = tree["spec"]["versions"]
    for name, subresources in (("v2", None), ("v3", {"status": {}})):
        versions.append({**versions[0], "name": name, "storage": False, "subresources": subresources})
    await custom.create_definition(tree)
    await apply_size(custom, 1, "v2", "author")
    await custom.merge("w", {"spec": {"replicas": 3}}, subresource="scale")
    assert (await custom.call("get", "w"))["spec"] == {"size": 3}


async def test_a_write_takes_over_all_of_a_map_that_has_become_atomic(custom):
    made = await custom.create_definition(definition(fields(spec=fields(size=NUMBER, colour=TEXT))))
    await apply_size(custom, 1, "v1", "author")
    served = partial(custom.api.table.get, "example.com", "v1", "widgets")
    before, path = served(), "/spec/versions/0/schema/openAPIV3Schema/properties/spec/x-kubernetes-map-type"
    await custom.typed.patch(
        CustomResourceDefinition, made.metadata.name, [{"op": "add", "path": path, "value": "atomic"}]
    )
    await custom.until(made.metadata.name, lambda _: served() is not before)
    written = await custom.merge("w", {"spec": {"colour": "red"}}, field_manager="painter")
    assert [each["manager"] for each in written["metadata"]["managedFields"]] == ["painter"]


async def test_an_ordinary_patch_does_not_need_the_general_algorithm_for_managed_fields(custom, monkeypatch):
    await custom.define(fields(spec=fields(size=NUMBER)))
    await custom.create("w", {"spec": {"size": 1}})
    monkeypatch.delattr(FieldManager, "update")
    assert (await custom.merge("w", {"spec": {"size": 2}}))["spec"] == {"size": 2}

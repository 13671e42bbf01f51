"""What is stored stays, and can be changed, whatever happens to its definition."""

import pytest

from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.api.types.apiregistration_v1 import APIService, APIServiceSpec
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.serializer import DecodeError, decode, encode
from kube.apiserver.admission.versions import _decode_with_defaults
from tests.apiserver.apiextensions.conftest import DEFINITIONS, definition

NAME = "widgets.example.com"
TEXT = {"type": "string"}


def schema_with(**fields):
    return {"type": "object", "properties": fields}


async def test_a_copied_crd_with_the_cleanup_finalizer_keeps_its_objects(custom):
    tree = definition()
    tree["metadata"]["finalizers"] = ["customresourcecleanup.apiextensions.k8s.io"]
    await custom.create_definition(tree)
    await custom.create("w", {})
    found = await custom.typed.get(CustomResourceDefinition, NAME)
    assert found.metadata.finalizers
    assert [each.type for each in found.status.conditions] == ["NamesAccepted", "Established"]
    await custom.typed.delete(CustomResourceDefinition, NAME)
    with pytest.raises(ApiError, match="not found"):
        await custom.until(NAME, lambda _: False)


async def test_a_crd_for_a_built_in_resource_leaves_its_objects_alone(custom):
    spec = APIServiceSpec(group="a.example.com", version="v1", group_priority_minimum=1, version_priority=1)
    await custom.typed.create(APIService(metadata=ObjectMeta(name="v1.a.example.com"), spec=spec))
    name, tree = "apiservices.apiregistration.k8s.io", definition()
    tree["metadata"] = {"name": name, "annotations": {"api-approved.kubernetes.io": "unapproved"}}
    tree["spec"] |= {
        "group": "apiregistration.k8s.io",
        "scope": "Cluster",
        "names": {"plural": "apiservices", "kind": "APIService"},
    }
    await custom.create_definition(tree)
    await custom.typed.delete(CustomResourceDefinition, name)
    with pytest.raises(ApiError, match="not found"):
        await custom.until(name, lambda _: False)
    assert await custom.typed.get(APIService, "v1.a.example.com")


@pytest.mark.parametrize(
    ("field", "complaint"),
    [
        ({**TEXT, "$schema": "draft-04"}, "'schema' is not supported"),
        ({**TEXT, "default": "a", "x-kubernetes-validations": [{"rule": "self != oldSelf"}]}, "failed rule"),
    ],
)
async def test_a_crd_may_keep_the_errors_that_an_earlier_release_accepted(custom, field, complaint):
    with pytest.raises(ApiError, match=complaint):
        await custom.define(schema_with(a=field))
    store = custom.api.stores[DEFINITIONS]
    stored = decode(CustomResourceDefinition, encode(definition(schema_with(a=field))))
    await store.storage.create(store.key("", NAME), store.resource.objects.default(stored))
    await custom.until(NAME, lambda found: len(found.status.conditions) == 2)

    async def add(other):
        versions = definition(schema_with(a=field, b=other))["spec"]["versions"]
        await custom.typed.patch(CustomResourceDefinition, NAME, {"spec": {"versions": versions}})

    await add(TEXT)
    assert (await custom.create("w", {"b": "x"}))["b"] == "x"
    with pytest.raises(ApiError, match="compilation failed"):
        await add({**TEXT, "x-kubernetes-validations": [{"rule": "self > 1"}]})


async def test_an_object_that_was_stored_without_its_status_is_read_with_the_default(custom):
    status = {**schema_with(stage=TEXT), "default": {"stage": "Waiting"}}
    await custom.define(schema_with(status=schema_with(stage=TEXT)), subresources={"status": {}})
    await custom.create("w", {})
    versions = definition(schema_with(status=status), subresources={"status": {}})["spec"]["versions"]
    await custom.typed.patch(CustomResourceDefinition, NAME, {"spec": {"versions": versions}})
    assert [each["status"] for each in await custom.call("list")] == [{"stage": "Waiting"}]


async def test_a_null_from_mutating_admission_is_left_for_validation(custom):
    await custom.define(schema_with(a=TEXT, b={**TEXT, "default": "x"}))
    objects = custom.api.table.get("example.com", "v1", "widgets").objects
    mutated = _decode_with_defaults(
        objects, b'{"apiVersion":"example.com/v1","kind":"Widget","a":null,"b":null}', "Ignore"
    )
    assert (mutated.a, mutated.b) == (None, "x")


async def test_a_top_level_name_that_needs_escaping_is_refused_with_the_remedy(custom):
    await custom.define()
    with pytest.raises(DecodeError, match="move it into spec"):
        await custom.create("w", {'a"b': 1})

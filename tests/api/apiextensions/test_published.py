"""The schemas of custom resources in OpenAPI v2 and v3."""

import json

import pytest

from kube.api.apiextensions.served_resources import iter_served_custom_resources
from kube.api.descriptions import OpenAPITypeDescriptions
from kube.api.openapi.documents import OpenAPIDocumentBuilder
from kube.api.releases.features import LATEST
from kube.api.resources import build_builtin_resource_table
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.apimachinery.serializer import decode, encode

SCHEMA = {
    "type": "object",
    "properties": {
        "port": {"x-kubernetes-int-or-string": True},
        "maybe": {"type": "string", "nullable": True},
        "any": {"type": "object", "x-kubernetes-preserve-unknown-fields": True, "properties": {"a": {"type": "string"}}},
        "template": {"type": "object", "x-kubernetes-embedded-resource": True, "properties": {"spec": {"type": "object"}}},
    },
    "required": ["maybe", "port"],
}  # fmt: skip


def published(path: str) -> dict:
    names = {"plural": "widgets", "singular": "widget", "kind": "Widget", "listKind": "WidgetList"}
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": SCHEMA}}
    version["selectableFields"] = [{"jsonPath": ".port"}]
    tree = {
        "spec": {"group": "example.com", "names": names, "versions": [version]},
        "status": {"acceptedNames": names},
    }
    table = build_builtin_resource_table()
    for row in iter_served_custom_resources(decode(CustomResourceDefinition, encode(tree))):
        table.add(row)
    documents = OpenAPIDocumentBuilder(table, LATEST, texts=lambda: OpenAPITypeDescriptions("", {}))
    if path == "v2":
        found = json.loads(documents.v2_json().body)["definitions"]
    else:
        found = json.loads(documents.get_v3_document_builder("apis/example.com/v1")().body)["components"][
            "schemas"
        ]
    assert found["com.example.v1.WidgetList"]["properties"]["items"]["type"] == "array"
    return found["com.example.v1.Widget"]


@pytest.mark.parametrize(
    ("path", "changes"),
    [
        ("v3", {}),
        ("v2", {"maybe": {}, "any": {"x-kubernetes-preserve-unknown-fields": True}}),
    ],
)
def test_the_schema_of_a_crd_is_published(path, changes):
    found = published(path)
    root = "#/components/schemas/" if path == "v3" else "#/definitions/"
    reference = {"$ref": f"{root}io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta"}
    more = "https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#metadata"
    meta = {"description": f"Standard object's metadata. More info: {more}"}
    meta |= {"allOf": [reference]} if path == "v3" else reference
    text, port = {"type": "string"}, {"x-kubernetes-int-or-string": True}
    if path == "v3":
        port["anyOf"] = [{"type": "integer"}, {"type": "string"}]
    template = SCHEMA["properties"]["template"]
    embedded = {"apiVersion": text, "kind": text, "metadata": meta, "spec": {"type": "object"}}
    assert found["properties"] == {
        **SCHEMA["properties"],
        "port": port,
        "template": {**template, "properties": embedded, "required": ["kind", "apiVersion"]},
        **changes,
        "apiVersion": text,
        "kind": text,
        "metadata": meta,
    }
    assert found["required"] == (["maybe", "port"] if path == "v3" else ["port"])
    assert found["x-kubernetes-selectable-fields"] == [{"fieldPath": "port"}]
    assert found["x-kubernetes-group-version-kind"] == [
        {"group": "example.com", "kind": "Widget", "version": "v1"}
    ]
